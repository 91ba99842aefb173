//! The compatibility guarantees: data and programs of every release keep working.

// Helpers of tests may unwrap as tests do.
#![allow(clippy::unwrap_used)]

mod directories;
mod finalize;
mod format_1;
