//! SQL tests against an in-memory catalog.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod fixture;
mod freshness;
mod grants;
mod harness;
mod history;
mod result_hints;
mod rules;
mod slt;
mod statements;
mod tables_doc;
mod views;
mod windows;
mod workarounds;
