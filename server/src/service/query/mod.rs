//! A query: barrier, state, SQL. All of it runs on threads of its own ([`threads`]), so no query can starve Raft; but for what only
//! looks up a few rows ([`lookup`]). [`overseer`] sees what a query takes that nobody counts.
//!
//! A caller that goes away ends its query, and so do KILL and the deadline, also while the caller reads nothing. The
//! caller is told at once; the operators end where they next yield, ask for memory or hand over rows.

mod lifecycle;
mod live;
mod lookup;
mod replica;
mod result;
mod service;
mod task;
mod thread_pool;
mod time_limit;
mod watchdog;

pub use self::lookup::{Answer, Found};
pub use self::result::{Head, Part, Parts, ResultStream, ResultTime};
pub use self::service::QueryService;
pub use self::thread_pool::Threads;
pub use crate::service::error::Error;
