//! Plan execution: memory accounting and result streaming under the query limits.

pub(crate) mod execution;
pub(crate) mod memory;
