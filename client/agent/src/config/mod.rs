//! Targets for `SET CONFIG` on a node: configuration files and hook commands, restricted by a key allowlist.

pub(crate) mod allowlist;
pub mod command;
pub mod file;
pub mod hook;
pub(crate) mod option_files;

pub use allowlist::SettableKeys;
