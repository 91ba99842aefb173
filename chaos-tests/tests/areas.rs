//! Black-box tests of real `unumd` and `unum` processes, with a folder for each area of `.ci/areas.toml`.
//!
//! They are one program, because linking each area separately would take longer than compiling it.

// Test helpers may unwrap, like the tests themselves.
#![allow(clippy::unwrap_used)]

mod agent;
mod catalog;
mod clients;
mod config;
mod console;
mod databases;
mod history;
mod operations;
mod raft;
mod reports;
mod routing;
mod rules;
mod sdk;
mod security;
mod sql;
mod storage;

use unum_client::Client;

/// The number of rows that a query returns; `None` if it fails.
async fn count(client: &Client, sql: &str) -> Option<usize> {
    Some(client.query(sql).await.ok()?.rows().count())
}
