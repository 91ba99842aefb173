//! TODO

pub mod config;
pub mod parsers;
pub mod runtime;
pub mod sources;
