//! The catalog: the replicated state and its transition function.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! - [`Command`] is the payload of a log entry, in Unum's own versioned encoding.
//! - [`Proposal`] is a command typed by its outcome.
//! - [`State`] is an immutable value with the nodes, table schemas and table snapshots. Cloning is cheap, so every
//!   reader keeps the revision that it started with.
//! - [`State::apply`] is deterministic: it uses no clock, randomness, hash iteration order or I/O. The entry supplies
//!   the time.
//! - [`State::hash`] is equal on all replicas at the same revision.
//! - [`differences`] compares two states.
//!
//! The records are divided into areas: [`access`], [`nodes`], [`tables`], [`history`], [`settings`] and [`rules`].
//! `apply` dispatches commands, and has those that span several areas. `replay` has the behavior of earlier feature levels.
//!
//! This crate is independent of Raft, storage and SQL. A state is serialized through [`State::encoded_records`].

pub mod access;
mod affected;
mod apply;
pub mod change;
mod command;
#[cfg(test)]
mod compatibility;
pub mod differences;
mod encoding;
pub mod history;
#[cfg(test)]
mod model_tests;
pub mod nodes;
mod replay;
pub mod rules;
mod sample;
pub mod settings;
mod state;
pub mod tables;
mod transition;

pub use affected::Affected;
pub use apply::{Applied, past};
pub use command::delta::Deltas;
pub use command::proposal::Proposal;
pub use command::{Command, DecodeError, LivenessChange, Outcome, StampedPush, TooLarge};
pub use encoding::state_hash::Hashed;
pub use nodes::addresses::Addresses;
pub use nodes::node::{Node, NodeStatus, Repeated, TTLS_UNTIL_DOWN};
pub use nodes::publisher::{Publisher, Rival};
pub use nodes::publisher_identity::{AuthMethod, PublisherCredentials};
pub use nodes::records::NODES_MAX;
pub use replay::{Database, format_1, level_of_builtin_rule, level_of_builtin_text};
pub use sample::SampleRecord;
pub use state::State;
pub use tables::schema::{ColumnFacts, KnownSchema, Widened};
pub use tables::segments::{Abandoned, PackedRun, Piece, Pieces, Provenance, Unfinished, UploadProgress};
pub use tables::stored::{ROW_BYTES, StoredRow, StoredRows};
pub use tables::table::{Snapshot, TABLES_MAX, Table};
pub use tables::unused::{SchemaObject, Unused};
pub use tables::usage::QuotaUsage;
