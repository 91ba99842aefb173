//! Test helpers that push and read a monotonic per-node counter, and check that statements fail without a quorum.

use anyhow::bail;
use unum_client::{Client, DataType, Error, NodeDescription, NodeKey, Publisher, Table, TableSnapshot};

use crate::harness::cluster::until;

/// A publisher for the node `test/<id>`.
pub fn publisher(client: &Client, id: &str) -> Publisher {
    client.publisher(NodeDescription::new(NodeKey::parse("test", id).expect("a valid name")))
}

/// The table `counter` with one row.
pub fn counter(value: i64) -> Vec<TableSnapshot> {
    let table =
        Table::new("counter", &[("value", DataType::Int64, "a number that only grows")]).expect("a valid schema");
    vec![table.row([value.into()]).snapshot()]
}

/// The `counter` table, plus a table with `payload` bytes of pseudo-random text that differs per value and barely
/// compresses.
pub fn counter_with(value: i64, payload: usize) -> Vec<TableSnapshot> {
    let mut tables = counter(value);
    if payload > 0 {
        let mut random = (value as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let letter = |_| {
            random ^= random << 13;
            random ^= random >> 7;
            random ^= random << 17;
            char::from(b' ' + (random % 95) as u8)
        };
        let text: String = (0..payload).map(letter).collect();
        let table = Table::new("payload", &[("text", DataType::Text, "anything")]).expect("a valid schema");
        tables.push(table.row([text.into()]).snapshot());
    }
    tables
}

/// Reads a node's counter value.
pub async fn read_counter(client: &Client, id: &str) -> Result<i64, Error> {
    let sql = format!("SELECT value FROM cluster_counter WHERE node_id = '{id}'");
    let result = client.query(&sql).await?;
    let row = result.rows().next().ok_or_else(|| Error::Protocol("no row".into()))?;
    row.get("value")
}

/// Returns the error message for a statement that cannot reach a quorum. Retries on an unknown outcome, which a late
/// response on a busy machine can cause.
///
/// # Errors
/// Fails if the statement succeeds or returns a different error.
pub async fn no_quorum_error(client: &Client, sql: &str) -> anyhow::Result<String> {
    let result = until("a replica reports that it has no quorum", async || match client.query(sql).await {
        Err(Error::OutcomeUnknown { .. }) => None,
        other => Some(other),
    });
    match result.await? {
        Err(error @ Error::Deadline { .. }) => Ok(error.to_string()),
        other => bail!("{sql}: {other:?}"),
    }
}
