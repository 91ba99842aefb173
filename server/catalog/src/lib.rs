//! The catalog: the replicated state, and the one function that changes it.
//!
//! - [`Command`] is what a log entry carries, in a versioned encoding of our own.
//! - [`Proposal`] is a command by the type of its outcome.
//! - [`State`] is an immutable value: nodes, table schemas, table snapshots. Cloning it is cheap, so every reader
//!   keeps the revision it started with.
//! - [`State::apply`] is deterministic: no clock, no randomness, no hash order, no I/O. Time arrives in the entry.
//! - The state hash is equal on all replicas at equal revision: [`State::hash`].
//! - [`change`]: what else a statement changes, once for its change key.
//! - [`config`]: changes of the nodes' configuration, and how far they are.
//! - [`access`]: users, roles, and what they may do.
//! - [`columnar`] shows a table of one state as Arrow, built when first asked for.
//!
//! It does not know Raft, storage or SQL. A state is written as its records: [`State::records`].

mod addresses;
mod apply;
pub mod change;
pub mod columnar;
mod command;
#[cfg(test)]
mod compatibility;
mod compression;
pub mod config;
pub mod format_1;
mod invariants;
#[cfg(test)]
mod model_tests;
mod proposal;
mod publisher;
mod push_encoding;
pub mod rbac;
mod record;
mod refusal;
mod schema;
mod segments;
mod snapshot_records;
mod state;
mod state_hash;
mod unused;
mod usage;

pub use addresses::Addresses;
pub use apply::Applied;
pub use command::{Command, DecodeError, Outcome, Silence, StampedPush, TooLarge};
pub use proposal::Proposal;
pub use publisher::{Publisher, Rival};
// Names in earlier releases.
#[doc(hidden)]
pub use rbac as access;
pub use record::{Record, RecordError, RecordKey, RecordRef};
pub use refusal::reworded;
pub use schema::{ColumnFacts, KnownSchema, Widened};
pub use segments::{Abandoned, Begun, Came, Piece, Pieces, Run, Unfinished};
pub use state::{NODES_MAX, Node, NodeStatus, Repeated, Snapshot, State, TABLES_MAX, TTLS_UNTIL_DOWN, Table};
pub use state_hash::{Hashed, ROW_BYTES};
pub use unused::{Place, Unused};
pub use usage::Held;
