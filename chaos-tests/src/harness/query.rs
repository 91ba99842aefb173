//! Shorthands that run a query and extract one value or column.

use anyhow::Context;
use unum_client::{Client, Error, FromValue};

/// One column of the first row.
pub async fn first<T: FromValue>(client: &Client, sql: &str, column: &str) -> anyhow::Result<T> {
    Ok(client.query(sql).await?.rows().next().with_context(|| format!("no rows: {sql}"))?.get(column)?)
}

/// The column `n` of the first row. Any failure gives `None`, which suits polling.
pub async fn number(client: &Client, sql: &str) -> Option<i64> {
    first(client, sql, "n").await.ok()
}

/// The first column of every row.
pub async fn texts(client: &Client, sql: &str) -> Result<Vec<String>, Error> {
    let result = client.query(sql).await?;
    let column = result.schema.field(0).name();
    result.rows().map(|row| row.get(column)).collect()
}

/// The highest Raft term of any replica.
pub async fn term(client: &Client) -> anyhow::Result<u64> {
    first(client, "SELECT max(term) AS term FROM replicas", "term").await
}
