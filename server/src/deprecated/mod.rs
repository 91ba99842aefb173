//! Module paths of earlier releases.

pub mod catalog;
pub mod consensus;
mod methods;
pub mod sql;
pub mod storage;

pub use crate::bootstrap::restore;
pub use crate::replica as node;

/// Now the crate `unum_common`.
pub mod base {
    pub use unum_common::{
        clock, disk, fair_share as fair, fault_injection as planted, log_throttle as seldom, process,
        rate_limit as rates, scratch_file as scratch, tasks, text, thread_pool as crew, ticker as looks, tunable,
    };
    pub use unum_host::memory;

    pub use crate::service::audit::sink as journal;
    pub use crate::telemetry;
}
