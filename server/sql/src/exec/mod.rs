//! Plan execution: memory accounting and result streaming under the query limits.

pub(crate) mod batches;
pub(crate) mod execution;
pub(crate) mod memory;
pub(crate) mod parallel;
pub(crate) mod partitions;
pub(crate) mod shared_memory;
