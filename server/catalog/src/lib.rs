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
//! - [`change`] has the idempotent catalog changes that statements make.
//! - [`config`] has node configuration changes and their progress.
//! - [`rbac`] has users, roles and privileges.
//! - [`views`] has view definitions, and [`kills`] has requests to kill database sessions.
//! - [`collectors`] has the queries that agents run on their databases.
//! - [`history`] has the index of samples, and [`rules`] has rules and their findings.
//! - [`table_options`] has the keys and reservations of tables, and [`producers`] follows their counters' processes.
//! - [`past`] limits finished changes, tombstones and unused leases.
//! - [`pace`] has the factor by which nodes slow down under overload.
//! - [`columnar`] has Arrow views of tables, and [`differences`] compares two states.
//!
//! This crate is independent of Raft, storage and SQL. A state is serialized through [`State::encoded_records`].

mod addresses;
mod apply;
pub mod change;
pub mod collectors;
pub mod columnar;
mod command;
#[cfg(test)]
mod compatibility;
pub mod config;
mod declared_types;
mod delta;
pub mod differences;
mod encoding;
pub mod history;
mod invariants;
pub mod kills;
#[cfg(test)]
mod model_tests;
mod node;
mod omitted_columns;
pub mod pace;
pub mod past;
pub mod producers;
mod proposal;
mod publisher;
mod publisher_identity;
pub mod pushed_rows;
pub mod rbac;
mod refusal;
mod replay;
pub mod rules;
mod schema;
mod segments;
mod state;
mod stored;
pub mod table_options;
mod unused;
mod usage;
pub mod views;
mod widening;

pub use addresses::Addresses;
pub use apply::Affected;
pub use apply::Applied;
pub use command::{Command, DecodeError, LivenessChange, Outcome, StampedPush, TooLarge};
pub use delta::Deltas;
pub use encoding::format_1;
pub use encoding::record::{Record, RecordError, RecordKey, RecordRef};
pub use encoding::state_hash::Hashed;
pub use node::{Node, NodeStatus, Repeated, TTLS_UNTIL_DOWN};
pub use proposal::Proposal;
pub use publisher::{Publisher, Rival};
pub use publisher_identity::{AuthMethod, PublisherCredentials};
pub use replay::level_of_builtin_rule;
pub use schema::{ColumnFacts, KnownSchema, Widened};
pub use segments::{Abandoned, PackedRun, Piece, Pieces, Provenance, Unfinished, UploadProgress};
pub use state::{NODES_MAX, Snapshot, State, TABLES_MAX, Table};
pub use stored::{ROW_BYTES, StoredRow, StoredRows};
pub use unused::{SchemaObject, Unused};
pub use usage::QuotaUsage;
