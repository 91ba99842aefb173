//! The Unum agent: collects tables from hosts, databases, commands and files, and pushes them to a cluster.
//!
//! **Internal to Unum; no stability guarantee.** Depend on `unum-client` instead.
//!
//! Each layer uses only those below it:
//!
//! 1. [`setup`] adds databases to the configuration file.
//! 2. [`runtime`] schedules collection and pushes the results.
//! 3. `engines` has a module for each kind of source, and the one table that lists them.
//! 4. `readers` has what engines share to read a server. `transaction` records, checks and undoes changes of settings,
//!    and [`config`] edits files and runs hook commands.
//! 5. [`source`] has the traits and types that all layers use.
//!
//! [`parsers`] converts text to tables.

pub mod config;
mod engines;
mod readers;
pub mod runtime;
pub mod setup;
pub mod source;
mod transaction;

pub use unum_parsers as parsers;

pub use self::engines::{
    check_heap_profile, check_logs, check_password_file, heap_profile_examples, log_examples, open,
    password_file_examples,
};
