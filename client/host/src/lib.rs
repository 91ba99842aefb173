//! Operating system support for Unum's programs: host and process metrics, file access, signals and log output.
//!
//! **Internal to Unum; no stability guarantee.** Depend on `unum-client` instead.
//!
//! Calls that can block forever on a hung mount run in helper subprocesses of the same executable. A program that uses
//! them must call [`this_program`] at the start of `main`.
//!
//! Without the default feature `full`, the crate has little more than [`EmbeddedCollector`].

pub mod collect;
#[cfg(feature = "full")]
mod dispatch;
#[cfg(feature = "full")]
pub mod file_kind;
mod identity;
#[cfg(feature = "full")]
pub mod log_filter;
#[cfg(feature = "full")]
pub mod log_writer;
mod loopback;
#[cfg(feature = "full")]
pub mod memory;
#[cfg(feature = "full")]
pub mod output_file;
pub mod process;
#[cfg(feature = "full")]
#[doc(hidden)]
pub mod shared_file;
#[cfg(feature = "full")]
pub mod signal;
#[cfg(feature = "full")]
mod subprocess;
#[cfg(feature = "full")]
pub mod tail;
#[cfg(feature = "full")]
pub mod terminal;
#[cfg(feature = "full")]
pub mod usage;
#[cfg(feature = "full")]
mod user_path;

pub use collect::embedded::EmbeddedCollector;
#[cfg(feature = "full")]
pub use dispatch::this_program;
pub use identity::identity_warnings;
pub use loopback::is_loopback;
#[cfg(feature = "full")]
pub use shared_file::{Contents, SharedFile, Stamp};
#[cfg(feature = "full")]
pub use subprocess::Program;
#[cfg(feature = "full")]
pub use user_path::user_path;

/// Size limit for the text input of one table. A replica accepts 64 MiB of values by default, and NDJSON repeats the
/// column names in every row.
pub const TEXT_BYTES_MAX: usize = 256 * 1024 * 1024;
