//! The Raft layer: a replicated log, the same state on every replica, and linearizable reads.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! No other server crate uses openraft's API.
//!
//! - [`Group`] is the handle with which the server proposes commands, takes read barriers and finds the leader.
//! - `propose` submits commands locally or forwards them to the leader. `node_writes` batches those of nodes.
//! - `log` stores the log and the vote, and schedules compaction.
//! - `state_machine` applies committed entries, and `node_streams` wakes the streams of the nodes that they affect.
//! - [`PendingSamples`] hands the state at each sample marker to the history writer.
//! - `snapshot` serializes the state and persists the latest snapshot for the next start.
//! - `membership` adds, promotes and removes members, and transfers leadership.
//! - `recovery` handles rolled-back data directories and restores from backups.
//! - `health` compares the replicas' states and propagates each [`Alarm`] and capacity limit.
//! - `read` batches ReadIndex rounds ([`ReadBarrier`]); correctness depends on the order of queries and rounds. A fast
//!   path lets most rounds skip the leader's quorum round trip.
//! - [`transport`] carries messages between replicas.
//!
//! This crate is independent of SQL and leaves the meaning of commands to `unum_catalog`.
//!
//! # Writes
//!
//! Raft elects at most one leader per term, and only a replica that has every committed entry can win.
//!
//! 1. The leader appends a command to its log and sends the entry to the followers.
//! 2. Each replica syncs the entry to disk before acknowledging it.
//! 3. The entry is committed once a majority of voters (a quorum) has it. Any two quorums overlap, so it survives every
//!    later election.
//! 4. Each replica applies committed entries in order. Applying is deterministic, so replicas at the same log index
//!    (the *revision*) have the same state. The proposer gets its reply after the leader has applied the entry.
//!
//! A proposal that times out may still commit, so only idempotent commands may be retried.
//!
//! # Reads
//!
//! Local state can be stale, even on a leader, which may have been deposed without knowing it. A linearizable read
//! therefore uses ReadIndex: the leader notes its commit index and confirms with a quorum that it still leads. The
//! serving replica waits until it has applied that index, and then reads its own state. Nothing is written to the log.
//!
//! # Restarts
//!
//! The state lives in memory. A replica rebuilds it from its latest Raft snapshot and the log after it. A follower that
//! needs entries that the leader has purged receives the leader's snapshot instead.

mod applied_state;
#[cfg(test)]
mod conformance;
mod error;
pub mod format_1;
mod group;
mod health;
mod log;
mod membership;
mod node_streams;
mod node_writes;
mod pending_samples;
mod propose;
mod read;
mod recovery;
mod snapshot;
mod state_machine;
#[allow(clippy::unwrap_used)]
pub mod test_util;
pub mod transport;
mod types;

pub use error::{BarrierError, Failure, ProposeError, StartError};
pub use group::{Group, Options, Resources, StateReader, Tasks, Timing};
pub use health::alarm::{Alarm, AlarmKind};
pub use health::gossip::ReportError;
pub use health::progress::Progress;
pub use log::compaction::Bounds as CompactionBounds;
pub use log::fingerprint::Fingerprint;
pub use membership::eviction::{Stop, StopReason};
pub use membership::{Member, Members, Role, listed};
pub use node_streams::NodeUpdates;
pub use pending_samples::PendingSamples;
pub use read::barrier::{ReadBarrier, RoundError, RoundSource};
pub use read::read_index::{Leader, Route};
pub use recovery::durable_state::DurableState;
pub use recovery::inspect::Contents;
pub use recovery::restore::seed;
pub use snapshot::format::Content;
pub use state_machine::wanted_settings;
pub use transport::roster::Member as KnownMember;
