//! Replica configuration: all options, their defaults and their validation.
//!
//! Defaults are defined only here; the option types of other modules have none. Options that are not `unumd serve`
//! flags come from the `--config` file ([`File`]) and can be changed through SQL ([`settings`]).

mod edits;
mod file;
mod options;
pub(crate) mod settings;
mod tunables;
mod warnings;

pub(crate) use edits::edits;
pub(crate) use file::File;
pub(crate) use options::{Enrolment, Entry, Flags, Options, Served, build, enrolment};
pub(crate) use options::{PEER_PORT, join_endpoints, parse_members};
