//! Tests against third-party clients, databases and configuration parsers.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod config_files;
mod export;
mod flight;
mod http;
mod languages;
mod mysql;
mod report;
mod snapshot_transactions;
mod source_values;
mod sources;
mod tidb;
mod views;
