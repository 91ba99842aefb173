//! Tests against third-party clients, databases and configuration parsers.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod alertmanager;
mod config_files;
mod console;
mod export;
mod flight;
mod http;
mod kubernetes;
mod languages;
mod monitoring;
mod mysql;
mod report;
mod snapshot_transactions;
mod source_values;
mod sources;
mod tidb;
mod views;
