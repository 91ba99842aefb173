//! The Unum agent: collects tables from hosts, databases, commands and files, and pushes them to a cluster.
//!
//! **Internal to Unum; no stability guarantee.** Depend on `unum-client` instead.
//!
//! - [`sources`] reads databases and other programs.
//! - [`parsers`] converts text to tables.
//! - [`config`] applies configuration changes through files and hook commands.
//! - [`transaction`] records, checks and undoes those changes, and those of databases.
//! - [`runtime`] schedules collection and pushes the results.
//! - [`setup`] adds databases to the configuration file.

pub mod config;
pub mod released;
pub mod runtime;
pub mod setup;
pub mod sources;
pub mod transaction;

pub use unum_parsers as parsers;

pub use self::sources::logs::check::{check_logs, log_examples};
pub use self::sources::postgres::login::password_file::{check_password_file, password_file_examples};
pub use self::sources::pprof::check::{check_heap_profile, heap_profile_examples};
