//! The runtime of `unum agent`.
//!
//! `supervisor` runs the nodes declared in `agent.toml` (`manifest`) and `agent.d` (`drop_ins`). Each node holds a
//! `lease` on its name and has a `push_loop` that publishes the tables its feeds collect (`host`, `source`, `checks`,
//! `command_table`). `config`, `config_file` and `settings` apply `SET CONFIG` changes, `kill` handles
//! `KILL … ON NODE`, and `collectors` runs users' queries.

mod capabilities;
pub mod check;
mod checks;
mod cluster;
mod collectors;
pub mod command_table;
pub mod config;
mod config_file;
mod discovery;
mod drop_ins;
mod feed;
pub mod file_problem;
pub mod host;
mod kill;
pub mod lease;
mod lifecycle;
mod logins;
pub mod manifest;
mod merge;
mod node_info;
mod outages;
mod poll;
pub mod push_loop;
mod settings;
mod source;
mod source_state;
pub mod supervisor;
mod update;
pub(crate) mod warnings;
