//! Nothing that anyone says ends a replica, holds it, or stays for good.
//!
//! Each test hurts real processes, and then the group has to serve as before. Those that take minutes or gigabytes run by
//! command: `cargo test -p unum-chaos-tests --test withstand -- --ignored`; docs/RELIABILITY.md has what they found.

mod catalog;
mod connections;
mod queries;
mod regressions;
mod replicas;
mod unauthenticated;
