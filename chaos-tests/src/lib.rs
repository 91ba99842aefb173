//! Black-box tests of Unum, using real `unumd` and `unum` processes, disks and sockets.
//!
//! This crate uses the client SDK and never the server's code.
//!
//! - `scenarios` are run by `unum-chaos`: a `workload` drives a cluster while `faults` are injected, `checker` verifies
//!   the recorded `op_log`, and `run_report` summarizes the result.
//! - `trials` are run by `unum-trial`. Each verifies one guarantee whose test is slow or nondeterministic, or needs
//!   load or root.
//! - `sql_diff` is a differential test of Unum's SQL against MariaDB.
//! - `byzantine` is a cluster member that violates the protocol.
//! - `harness` provides clusters, sandboxes, terminals, release fixtures and third-party programs.
//! - `counter`, `load`, `sample_model` and `violation` are shared helpers.

pub mod byzantine;
pub mod checker;
pub mod counter;
pub mod faults;
pub mod findings;
pub mod harness;
pub mod load;
pub mod op_log;
pub mod run_report;
pub mod sample_model;
pub mod scenarios;
pub mod sql_diff;
pub mod trials;
pub mod violation;
pub mod webhook_receiver;
pub mod workload;
