//! Routine operations over the life of a cluster: auditing, certificate maintenance and a changing fleet.

mod audit;
mod certificates;
mod fleet;

use unum_client::Client;

/// The number of rows that a query returns; `None` if it fails.
async fn count(client: &Client, sql: &str) -> Option<usize> {
    Some(client.query(sql).await.ok()?.rows().count())
}
