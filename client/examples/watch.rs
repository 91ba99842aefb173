//! Prints the nodes and then every change of their status, across failovers and outages.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 cargo run --example watch`

#![allow(clippy::print_stdout)]

use unum_client::{Client, Error};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::var("UNUM_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".into());
    let client = Client::connect(endpoints.split(',')).await?;
    let mut watch = client.watch("SELECT id, status FROM nodes").await?;
    loop {
        match watch.next().await {
            Ok(batch) => {
                for (count, row) in batch.changes() {
                    println!("{count:+} {} is {}", row.get::<String>("id")?, row.get::<String>("status")?);
                }
            }
            // No replica has a quorum. The next call resumes after the last batch.
            Err(error @ (Error::Deadline { .. } | Error::Unreachable { .. })) => println!("out of date: {error}"),
            Err(error) => return Err(error.into()),
        }
    }
}
