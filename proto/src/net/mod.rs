//! TODO

pub mod connector;
pub mod resolver;

pub mod write_coalescing;
