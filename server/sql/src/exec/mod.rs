//! Plan execution: memory accounting and result streaming under the query limits.

pub mod execution;
pub mod memory;
