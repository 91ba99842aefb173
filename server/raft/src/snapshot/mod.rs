//! Raft snapshots: format, persistence, and support for transfers between replicas.

pub(crate) mod format;
pub(crate) mod log_pin;
pub(crate) mod resume;
pub(crate) mod store;
