//! Tests of the `unum` binary that need no cluster.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod arguments;
mod collect;
mod drawn_tables;
mod earlier_values;
mod generate;
mod outputs;
mod round_trip;

/// Read at run time, because checkouts can share a build.
fn unum_path() -> std::path::PathBuf {
    std::env::var_os("CARGO_BIN_EXE_unum").expect("set by Cargo").into()
}
