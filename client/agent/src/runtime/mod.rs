//! TODO

pub mod check;
mod cluster;
pub mod command_table;
pub mod config;
mod feed;
pub mod host;
pub mod lease;
mod manifest;
mod node_info;
pub mod push_loop;
mod settings;
mod source;
pub mod supervisor;
