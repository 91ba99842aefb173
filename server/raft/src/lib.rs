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

mod applied_state;
mod cancel_safe;
#[cfg(test)]
mod conformance;
mod error;
pub mod format_1;
mod group;
mod health;
mod log;
mod membership;
mod propose;
mod read;
mod recovery;
mod snapshot;
mod state_machine;
#[doc(hidden)]
#[allow(clippy::unwrap_used)]
pub mod test_util;
pub mod transport;
mod types;

// Names in earlier releases.
#[doc(hidden)]
pub use DurableState as Had;
pub use error::{BarrierError, Failure, ProposeError, StartError};
pub use group::{Group, Options, StateReader, Tasks, Timing};
pub use health::alarm::{Alarm, AlarmKind};
pub use health::gossip::ReportError;
pub use health::progress::Progress;
pub use log::compaction::Bounds as CompactionBounds;
pub use log::fingerprint::Fingerprint;
pub use membership::eviction::{Stop, StopReason};
pub use membership::{Member, Members, Role, listed};
pub use read::barrier::{ReadBarrier, RoundError, RoundSource};
pub use read::read_index::{Leader, Route};
pub use recovery::durable_state::DurableState;
pub use recovery::inspect::Contents;
pub use recovery::restore::seed;
pub use snapshot::format::Content;
pub use state_machine::wanted_settings;
pub use transport::roster::Member as KnownMember;
