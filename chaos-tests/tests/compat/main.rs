//! Tests against third-party clients, databases and configuration parsers.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod add_database;
mod alertmanager;
mod built_in_table;
mod config_files;
mod console;
mod export;
mod flight;
mod getting_started;
mod go_example;
mod grafana;
mod http;
mod integrations;
mod kubernetes;
mod languages;
mod mistakes;
mod monitoring;
mod mysql;
mod python_node;
mod report;
mod snapshot_transactions;
mod source_values;
mod sources;
mod tidb;
mod views;
