//! The Unum server, `unumd`, which runs one replica of a cluster.
//!
//! Layers, from lowest to highest:
//!
//! 1. `unum_common`.
//! 2. `unum_catalog` and `unum_storage`, which are independent of each other.
//! 3. `unum_raft` and `unum_sql`, also independent of each other.
//! 4. `unum_service`: application logic.
//! 5. `unum_frontend`: network protocols.
//! 6. Startup and commands: `config`, `bootstrap`, `replica`, `serve`, `check`, `demo`, `self_report`, `cli`.
//!
//! A layer never depends on a higher one. Cargo enforces this, with the rules in `deny.toml`.

mod bootstrap;
mod check;
mod cli;
mod config;
mod demo;
mod replica;
mod self_report;
mod serve;
mod telemetry;
mod test_alert;
pub mod test_support;

pub use cli::commands::main;
