//! The read path: waits for the read barrier, takes the state and runs SQL on it.
//!
//! Queries run on dedicated threads (`thread_pool`) so that they cannot starve Raft; only lookups of a few rows run
//! inline (`lookup`). `watchdog` monitors untracked resource use.
//!
//! A disconnect, `KILL` or the deadline cancels a query, even while the caller is not reading. The caller is notified
//! immediately; operators stop when they next yield, reserve memory or emit rows.

mod command;
mod error_code;
mod lifecycle;
mod live;
mod lookup;
mod replica;
mod result;
mod rule;
mod service;
mod task;
mod thread_pool;
mod time_limit;
mod watchdog;
mod write;

pub use self::error_code::ErrorCode;
pub use self::lookup::{Answer, Found};
pub use self::result::{Head, Part, Parts, ResultStream, ResultTime};
pub use self::service::QueryService;
pub use self::thread_pool::Threads;
pub use crate::error::Error;
