//! Fails over between replicas, and falls back to a stale read when the cluster has no quorum.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 cargo run --example failover`

#![allow(clippy::print_stdout)]

use std::time::Duration;

use unum_client::{Client, Consistency, Error};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::var("UNUM_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".into());
    // The timeout covers a whole call, including retries at other replicas.
    let client = Client::builder(endpoints.split(',')).timeout(Duration::from_secs(3)).connect().await?;
    // Long-running programs repeat this to follow membership changes.
    client.discover_endpoints().await?;
    let sql = "SELECT id FROM nodes";
    let (level, result) = match client.query(sql).await {
        Err(Error::Deadline { .. }) => ("stale", client.with_consistency(Consistency::Stale).query(sql).await?),
        result => ("linearizable", result?),
    };
    println!("{level} read from replica {}: {} nodes", result.replica, result.row_count());
    Ok(())
}
