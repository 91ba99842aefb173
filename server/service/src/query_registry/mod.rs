//! The query log: this replica's running queries, slow queries and per-digest statistics.
//!
//! It also assigns query ids, implements `KILL` and limits concurrency. Its data is held in memory and reaches the
//! catalog when the replica publishes it as tables ([`QueryRegistry::running_table`], [`QueryRegistry::history_tables`]).

mod admission;
mod connections;
mod end;
mod followers;
mod handle;
pub mod processlist;
mod registry;
pub mod slow_query;
mod snapshots;
pub mod statements_summary;

pub(crate) use self::admission::{AdmissionError, HELD_MAX};
pub use self::connections::OpenConnection;
pub(crate) use self::end::End;
pub(crate) use self::followers::ListedFollower;
pub(crate) use self::handle::{QueryHandle, Request, SENDS_ROWS};
pub use self::registry::{HistoryMark, Options, QueryRegistry, Tracked};
