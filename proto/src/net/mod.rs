//! TODO

pub mod connector;
pub mod error_number;
pub mod resolver;

pub mod write_coalescing;
