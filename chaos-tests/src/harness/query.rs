//! Shorthands that run a query and extract one value or column.

use anyhow::Context;
use unum_client::{Client, Error, FromValue};

use super::cluster::until;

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

/// Waits until the first column of a query has these values.
pub async fn reaches(client: &Client, sql: &str, expected: &[&str]) -> anyhow::Result<()> {
    let mut last = Ok(Vec::new());
    let matched = until(sql, async || {
        last = texts(client, sql).await;
        last.as_ref().is_ok_and(|values| values == expected).then_some(())
    });
    matched.await.with_context(|| format!("expected {expected:?}, found {last:?}"))
}

/// The ID of the latest configuration change.
pub async fn last_change(client: &Client) -> anyhow::Result<u64> {
    first(client, "SELECT MAX(id) AS id FROM config_changes", "id").await
}

/// The highest Raft term of any replica.
pub async fn term(client: &Client) -> anyhow::Result<u64> {
    first(client, "SELECT max(term) AS term FROM replicas", "term").await
}
