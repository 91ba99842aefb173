//! What every floor may use: the clock, the disk's free space, the task group, what the process uses and may use, what one of many may
//! have, when one looks again, files for a while, telemetry, lines that others keep, texts of values, options that change, bugs that are planted for the
//! chaos tests.
//!
//! It knows no table, no statement and no protocol; only `planted` names what the chaos tests break.

pub mod clock;
pub mod disk;
pub mod fair_share;
pub mod fault_injection;
#[doc(hidden)]
#[allow(clippy::unwrap_used)]
pub mod fixtures;
pub mod log_throttle;
pub mod process;
pub mod rate_limit;
pub mod scratch_file;
pub mod tasks;
pub mod text;
pub mod thread_pool;
pub mod ticker;
pub mod tunable;
