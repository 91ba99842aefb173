//! Tables that SQL statements write.

mod features;
mod load;
mod random;
mod statements;

use anyhow::Result;
use unum_client::Client;

/// Runs a write, and returns its affected rows.
async fn affected(client: &Client, sql: &str) -> Result<u64> {
    client.query(sql).await?.affected_rows().ok_or_else(|| anyhow::anyhow!("{sql} has no count"))
}

/// A result, with a comma between values and a space between rows.
async fn shown(client: &Client, sql: &str) -> Result<String> {
    let result = client.query(sql).await?;
    let mut rows = Vec::new();
    for row in result.rows() {
        let cells = result.schema.fields().iter().map(|field| row.get::<Option<String>>(field.name()));
        let cells = cells.map(|cell| Ok(cell?.unwrap_or("NULL".into()))).collect::<Result<Vec<_>>>()?;
        rows.push(cells.join(","));
    }
    Ok(rows.join(" "))
}
