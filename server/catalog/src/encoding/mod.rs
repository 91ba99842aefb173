//! The stored formats of the state, and the state hash. Released formats must not change.

pub(crate) mod compression;
pub(crate) mod record;
pub(crate) mod record_kind;
pub(crate) mod record_map;
mod snapshot_records;
pub(crate) mod state_hash;
