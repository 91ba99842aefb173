//! Helpers for tests that step rules through manual samples.

use unum_client::Client;
use unum_client::result::shown;

use crate::harness::cluster::{Cluster, WAIT_TIMEOUT, until, until_in};
use crate::harness::query::first;

/// A rule that fires for each node whose counter exceeds 10. Append it to `CREATE RULE name SEVERITY …`.
pub const HIGH_COUNTER: &str = "HINT 'Lower it.' AS SELECT node_type, node_id, 'counter' AS item, value, 10 AS reference \
                                FROM cluster_counter WHERE value > 10";

/// The rows of a query, each as its values joined by `|`.
pub async fn rows(client: &Client, sql: &str) -> anyhow::Result<Vec<String>> {
    let result = client.query(sql).await?;
    let rows = result.batches().iter().flat_map(|batch| {
        (0..batch.num_rows()).map(|row| {
            let values = batch.columns().iter().map(|column| shown(column, row).unwrap_or_else(|| "NULL".to_owned()));
            values.collect::<Vec<_>>().join("|")
        })
    });
    Ok(rows.collect())
}

/// A client of a cluster that takes only manual samples, and whose built-in rules are disabled.
pub async fn without_builtin_rules(cluster: &Cluster) -> anyhow::Result<Client> {
    let client = cluster.client_of_all()?;
    client.query("ALTER HISTORY OFF").await?;
    // Use a long interval, because rules run once per interval even without samples.
    client.query("ALTER HISTORY INTERVAL 1 DAY").await?;
    let installed =
        async || rows(&client, "SELECT name FROM inspection.rules").await.ok().filter(|all| !all.is_empty());
    for name in until("the built-in rules are installed", installed).await? {
        client.query(&format!("ALTER RULE {name} DISABLE")).await?;
    }
    Ok(client)
}

/// Takes a sample and waits until all enabled rules have run on it. Returns its ID.
pub async fn evaluate(client: &Client) -> anyhow::Result<u64> {
    let sample = first::<u64>(client, "CREATE SAMPLE", "sample_id").await?;
    let behind = format!("SELECT name FROM inspection.rules WHERE enabled AND COALESCE(last_sample_id, 0) < {sample}");
    // An analysis of an earlier sample may have just begun. It runs, pauses for as long, and only then runs on this one.
    let have_run = async || rows(client, &behind).await.ok().filter(Vec::is_empty);
    until_in(3 * WAIT_TIMEOUT, "the rules have run", have_run).await?;
    Ok(sample)
}
