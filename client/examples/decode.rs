//! Reads the table of unum-node's `quick_start` example into structs. docs/QUERY.md quotes it.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 cargo run --example decode`

#![allow(clippy::print_stdout)]

use unum_client::{Client, Error};

#[derive(serde::Deserialize)]
struct Backlog {
    name: String,
    total: u64,
}

#[tokio::main]
async fn main() -> Result<(), Error> {
    let endpoints = std::env::var("UNUM_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".into());

    let client = Client::connect(endpoints.split(',')).await?;
    let result = client.query("SELECT name, SUM(depth) AS total FROM cluster_queues GROUP BY name").await?;
    for Backlog { name, total } in result.decode::<Backlog>()? {
        println!("{name}: {total}");
    }
    Ok(())
}
