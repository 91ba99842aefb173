//! Utilities shared by all server layers: time, disk and process monitoring, task supervision, a thread pool, rate
//! limits, temporary files, value formatting, runtime options and test support.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! This crate is independent of tables, statements and protocols. Only `fault_injection` refers to higher layers, to
//! name the bugs that it injects.

pub mod background;
pub mod clock;
pub mod disk;
pub mod fair_share;
pub mod fault_injection;
#[allow(clippy::unwrap_used)]
pub mod fixtures;
pub mod log_throttle;
pub mod process;
pub mod rate_limit;
pub mod run_queue;
pub mod runtime;
pub mod scratch_file;
pub mod tasks;
pub mod text;
pub mod thread_pool;
pub mod ticker;
pub mod tunable;
