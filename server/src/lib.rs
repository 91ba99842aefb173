//! The Unum server, `unumd`, which runs one replica of a cluster.
//!
//! Layers, from lowest to highest:
//!
//! 1. `unum_common`.
//! 2. `unum_catalog` and `unum_storage`, which are independent of each other.
//! 3. `unum_raft` and `unum_sql`, also independent of each other.
//! 4. `service`: application logic.
//! 5. `frontend`: network protocols.
//! 6. Startup and commands: `config`, `bootstrap`, `replica`, `serve`, `check`, `demo`, `self_report`, `cli`.
//!
//! A layer never depends on a higher one. Cargo enforces this between crates, and `tests/structure` checks the imports
//! of `service` and `frontend`.

mod bootstrap;
mod check;
mod cli;
mod config;
mod demo;
mod frontend;
mod replica;
mod self_report;
mod serve;
mod service;
mod telemetry;
mod test_alert;
pub mod test_support;

pub use cli::commands::main;
