//! The Raft group: one log, the same state on every replica, and reads that are never stale.
//!
//! This is the only place that names openraft.
//!
//! - [`Group`] is the handle that `service` and `frontend` hold: propose a command, take a read barrier, ask who leads.
//! - `propose` brings commands into the log, here or at the leader.
//! - `log_store` keeps the log and the vote, `state_machine` applies entries, `raft_snapshot` turns a state into bytes and back, and
//!   `saved` keeps the newest of these for the next start.
//! - `compaction` asks for raft snapshots and purges the log behind them; `replica_progress` and `progress_exchange` compare the replicas'
//!   states;
//!   `come_back` hears what others remember of this one (`had`); `change` adds, promotes and removes members and moves the lead.
//! - [`Alarm`] is what is wrong with a replica, `room` how much all of them can hold; `condition` is how they hear of it.
//! - [`ReadBarrier`] is the coalesced ReadIndex: the arrival order of queries and rounds is what makes it right; `asker_quorum`
//!   saves most rounds their second half.
//! - [`transport`] carries messages between replicas.
//!
//! It does not know SQL, nor what a command means: the catalog does.

mod alarm;
#[cfg(test)]
pub mod alone;
mod asker_quorum;
mod cancel_safe;
mod change;
mod come_back;
mod compaction;
mod condition;
#[cfg(test)]
mod conformance;
mod contents;
mod entry;
mod error;
mod fencing;
mod fingerprint;
pub mod format_1;
mod group;
mod had;
mod log_store;
mod membership;
mod newest_state;
mod observer;
mod progress_exchange;
mod propose;
mod raft_snapshot;
mod read_barrier;
mod replica_progress;
mod revocation;
mod room;
mod rounds;
mod saved;
mod seed;
mod sending;
mod state_machine;
mod stop;
pub mod transport;
mod types;

pub use alarm::{Alarm, AlarmKind};
pub use compaction::Bounds as CompactionBounds;
pub use contents::Contents;
pub use error::{BarrierError, Failure, ProposeError, StartError};
pub use fingerprint::Fingerprint;
pub use group::{Group, Options, StateReader, Tasks, Timing};
pub use had::Had;
pub use membership::{Member, Members, Role, listed};
pub use progress_exchange::ReportError;
pub use raft_snapshot::Content;
pub use read_barrier::{ReadBarrier, RoundError, RoundSource};
pub use replica_progress::Progress;
pub use rounds::{Leader, Route};
pub use seed::seed;
pub use state_machine::wanted_settings;
pub use stop::{Stop, StopReason};
pub use transport::roster::Member as KnownMember;
