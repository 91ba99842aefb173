//! How records are stored and hashed. Released formats must not change.

pub(crate) mod codec;
pub(crate) mod compression;
pub(crate) mod record_map;
pub(crate) mod records;
pub(crate) mod state_hash;
