//! Linearizable reads with the ReadIndex protocol.

pub(crate) mod barrier;
pub(crate) mod follower_fast_path;
pub(crate) mod read_index;
