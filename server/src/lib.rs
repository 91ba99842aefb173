//! The Unum server, `unumd`, which runs one replica of a cluster.
//!
//! Layers, from lowest to highest:
//!
//! 1. `unum_common`.
//! 2. `unum_catalog` and `unum_storage`, which are independent of each other.
//! 3. `unum_raft` and `unum_sql`, also independent of each other.
//! 4. [`service`]: application logic.
//! 5. [`frontend`]: network protocols.
//! 6. Startup and commands: [`config`], [`bootstrap`], [`replica`], [`serve`], [`check`], [`demo`], `self_report`.
//!
//! A layer never depends on a higher one. Cargo enforces this between crates, and `tests/structure` checks the imports
//! of `service` and `frontend`.

pub mod bootstrap;
pub mod check;
pub mod config;
pub mod demo;
pub mod frontend;
pub mod replica;
mod self_report;
pub mod serve;
pub mod service;
pub mod telemetry;
#[doc(hidden)]
pub mod test_alert;

#[doc(hidden)]
pub use service::ingest::upload::{check_keys_label, keys_label_examples};
