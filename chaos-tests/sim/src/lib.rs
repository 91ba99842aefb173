//! `unum-sim` runs real replicas and nodes in one program, on a simulated clock, network and disk.
//!
//! - `cluster` and `fleet` are the replicas and the programs with a `Node`. `disk` is a replica's store.
//! - `faults` breaks and heals the cluster.
//! - `observer` checks each state that a replica publishes, and `presence` compares nodes' statuses with their processes.
//! - `scenarios` combine these. `run` performs one, `trace` records it, and `sweep` repeats it with many seeds.

#![cfg(all(target_os = "linux", target_env = "gnu"))]
#![allow(clippy::print_stdout, reason = "it is a program")]

mod cli;
mod cluster;
mod disk;
mod faults;
mod fleet;
mod observer;
mod presence;
mod run;
mod scenarios;
mod sweep;
mod trace;

pub use cli::main;
