//! TODO

pub(crate) mod allowlist;
pub mod command;
pub mod file;
pub mod hook;

pub use allowlist::SettableKeys;
