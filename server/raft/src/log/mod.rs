//! The Raft log: storage, encoding, compaction and fork detection.

pub(crate) mod codec;
pub(crate) mod compaction;
pub(crate) mod fingerprint;
pub(crate) mod store;
