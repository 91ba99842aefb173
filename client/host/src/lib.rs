//! Operating system support for Unum's programs: host and process metrics, file access, signals and log output.
//!
//! **Internal to Unum; no stability guarantee.** Depend on `unum-client` instead.
//!
//! Calls that can block forever on a hung mount run in helper subprocesses of the same executable. A program that uses
//! them must call [`this_program`] at the start of `main`.

pub mod collect;
mod dispatch;
pub mod file_kind;
pub mod flag_search;
mod identity;
pub mod log_filter;
pub mod log_writer;
mod loopback;
pub mod memory;
pub mod process;
pub mod remedy;
#[doc(hidden)]
pub mod shared_file;
pub mod signal;
mod subprocess;
pub mod tail;
pub mod tasks;
pub mod terminal;
pub mod usage;
mod user_path;

pub use collect::embedded::EmbeddedCollector;
pub use dispatch::this_program;
pub use identity::identity_warnings;
pub use loopback::is_loopback;
pub use shared_file::{Contents, SharedFile, Stamp};
pub use subprocess::Program;
pub use user_path::user_path;

/// Size limit for the text input of one table. A replica accepts 64 MiB of values by default, and NDJSON repeats the
/// column names in every row.
pub const TEXT_BYTES_MAX: usize = 256 * 1024 * 1024;
