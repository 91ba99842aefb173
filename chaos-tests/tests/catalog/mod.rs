//! The state machine, pushes, nodes and limits.

mod bad_input;
mod defaults;
mod deltas;
mod large_tables;
mod nodes;
mod push_memory;
pub(crate) mod robustness;
mod shared_pushes;
