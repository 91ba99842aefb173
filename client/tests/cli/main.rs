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
