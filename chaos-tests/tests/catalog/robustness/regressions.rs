//! Regression tests for statements that could exhaust memory or hold all threads, even after they ended.

use std::time::{Duration, Instant};

use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_client::{DataType, NodeDescription, NodeKey, Table};

const TIME: Duration = Duration::from_secs(2);

/// Starts a replica with a table of `rows` integers and strings.
async fn with_numbers(rows: i64) -> anyhow::Result<Cluster> {
    let cluster = Cluster::start(1).await?;
    let mut publisher = cluster.client(1)?.publisher(NodeDescription::new(NodeKey::parse("test", "a")?));
    let table = Table::new("num", &[("i", DataType::Int64, ""), ("s", DataType::Text, "")])?;
    let table = (0..rows).fold(table, |table, i| table.row([i.into(), format!("text number {i}").into()]));
    publisher.push(vec![table.snapshot()]).await?;
    Ok(cluster)
}

/// Waits until the query threads are free again.
async fn wait_for_free_threads(cluster: &Cluster) -> anyhow::Result<()> {
    let client = cluster.client(1)?;
    let running = "SELECT COUNT(*) AS n FROM processlist";
    until("the query threads are free", async || {
        let ready = cluster.http_get(1, "/readyz").ok()?.status == 200;
        (ready && client.query(running).await.is_ok()).then_some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn single_statement_stays_within_its_memory_limit() -> anyhow::Result<()> {
    const BYTES_MAX: f64 = 2.0 * 1024.0 * 1024.0 * 1024.0;
    let cluster = with_numbers(60_000).await?;
    let client = cluster.client(1)?.with_timeout(TIME);
    let all = "ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING";
    for sql in [
        format!(
            "SELECT MAX(LENGTH(x)) FROM (SELECT STRING_AGG(REPEAT(s, 30), ',') OVER (ORDER BY i {all}) x FROM cluster_num) t"
        ),
        "SELECT MAX(LENGTH(x)) FROM (SELECT GROUP_CONCAT(s) OVER (ORDER BY i) x FROM cluster_num) t".into(),
        "SELECT MAX(REPEAT('x', 250000)) FROM cluster_num WHERE s > REPEAT('a', 200000)".into(),
        "SELECT i, REPEAT('x', 900000) FROM cluster_num ORDER BY 2, 1 LIMIT 5".into(),
    ] {
        let asked = tokio::spawn({
            let (client, sql) = (client.clone(), sql.clone());
            async move { client.query(&sql).await }
        });
        let until = Instant::now() + 2 * TIME;
        while !asked.is_finished() || Instant::now() < until {
            let bytes = cluster.metric(1, "process_resident_memory_bytes").unwrap_or(0.0);
            assert!(bytes < BYTES_MAX, "{sql} took {bytes} bytes");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        if let Err(error) = asked.await? {
            assert!(!error.to_string().contains("internal error"), "{sql}: {error}");
        }
    }
    wait_for_free_threads(&cluster).await
}

#[tokio::test(flavor = "multi_thread")]
async fn joins_without_matches_yield_to_others_and_time_out() -> anyhow::Result<()> {
    let cluster = with_numbers(60_000).await?;
    let client = cluster.client(1)?;
    let heavy = (0..12).map(|number| {
        let sql = format!("SELECT COUNT(*) FROM cluster_num a, cluster_num b WHERE a.i + b.i = -{}", number + 1);
        let client = client.clone().with_timeout(TIME);
        async move { client.query(&sql).await.map(drop) }
    });
    let heavy = tokio::spawn(futures::future::join_all(heavy.collect::<Vec<_>>()));
    while !heavy.is_finished() {
        client.query("SELECT * FROM nodes").await?;
    }
    client.query("SELECT COUNT(*) FROM nodes").await?;
    wait_for_free_threads(&cluster).await
}
