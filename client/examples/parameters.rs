//! Binds parameters, and handles a failure by its error code.
//!
//! `UNUM_ENDPOINTS=127.0.0.1:7400 cargo run --example parameters`

#![allow(clippy::print_stdout)]

use unum_client::{Client, ErrorCode};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let endpoints = std::env::var("UNUM_ENDPOINTS").unwrap_or_else(|_| "127.0.0.1:7400".into());
    let client = Client::connect(endpoints.split(',')).await?;
    // Values are never parsed as SQL, so they need no escaping.
    let sql = "SELECT node_id FROM cluster_backlog WHERE node_type = ? AND depth > ?";
    match client.query_with(sql, ["tikv".into(), 0.1.into()]).await {
        Ok(result) => {
            for row in result.rows() {
                println!("{} has a backlog", row.get::<String>("node_id")?);
            }
        }
        Err(failure) if failure.code() == ErrorCode::UnknownTable => println!("no node has pushed a backlog yet"),
        Err(failure) => return Err(failure.into()),
    }
    Ok(())
}
