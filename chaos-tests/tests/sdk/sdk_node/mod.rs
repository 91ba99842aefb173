//! `Node`: a program's own tables and settings.

mod lifecycle;
mod manual;
mod nested;
mod process;
mod reserved_tables;
mod security;
mod service;
mod settings;
mod tables;

use std::time::Duration;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT, until};
use unum_client::{Node, NodeBuilder};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Reading {
    value: u64,
}

/// The node `test/ID`. It pushes often, and gives a busy replica time to release its lease.
fn builder(cluster: &Cluster, id: &str) -> NodeBuilder {
    Node::builder(cluster.endpoints(), "test", id).interval(Duration::from_millis(200)).stop_timeout(WAIT_TIMEOUT)
}

/// Pushes until no table is left out, which a busy machine can cause.
async fn push_all(node: &Node) -> Result<u64> {
    let push = async || node.push_now().await.ok().filter(|_| node.status().table_errors.is_empty());
    until("all tables are pushed", push).await.with_context(|| format!("{:?}", node.status()))
}
