//! Robustness tests: no input may crash or stall a replica, or leave state that cannot be removed.
//!
//! Each test sends hostile input to real processes, then checks that the cluster serves as before. Tests that need
//! minutes or gigabytes are ignored by default, and `docs/design/testing.md` has their results. Run them with
//! `cargo test --workspace --test areas robustness -- --ignored`.

mod catalog;
pub(crate) mod connections;
mod http_port;
mod overload;
mod own_trouble;
mod regressions;
