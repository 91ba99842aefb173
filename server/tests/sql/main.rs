//! SQL tests against an in-memory catalog.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod evaluation;
mod fixture;
mod freshness;
mod grants;
mod harness;
mod history;
mod rules;
mod slt;
mod statements;
mod tables_doc;
mod valid_queries;
mod views;
mod windows;
mod workarounds;
