//! Delta pushes through the SDK and real replicas: what they cost, and when they fall back to full snapshots.

use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_client::{Client, DataType, Kept, Table, TableSnapshot, Value};

/// The number of rows in the test table, enough to require a multipart push.
const ROWS: u64 = 6_000;

fn statements(counts: impl Fn(u64) -> Value) -> TableSnapshot {
    let of = counts(0).data_type().unwrap();
    let table = Table::new("statements", &[("text", DataType::Text, ""), ("calls", of, "")]).unwrap();
    (0..ROWS).fold(table, |table, row| table.row([format!("{row:0100}").into(), counts(row)])).snapshot()
}

/// Row `n` has `n` calls, and the row `busy` has `more` in addition.
fn with_busy(busy: u64, more: u64) -> TableSnapshot {
    statements(|row| (row + if row == busy { more } else { 0 }).into())
}

async fn extra_calls(client: &Client) -> anyhow::Result<u64> {
    let result =
        client.query("SELECT COUNT(*) AS n, CAST(SUM(calls) AS UNSIGNED) AS calls FROM cluster_statements").await?;
    let row = result.rows().next().unwrap();
    assert_eq!(row.get::<u64>("n")?, ROWS);
    Ok(row.get::<u64>("calls")? - ROWS * (ROWS - 1) / 2)
}

fn total(cluster: &Cluster, metric: &str) -> f64 {
    cluster.members.iter().filter_map(|member| cluster.metric(member.id, metric)).sum()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn pushes_stay_deltas_across_failover_and_restart() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    let mut node = publisher(&client, "a");
    node.push(vec![with_busy(0, 0)]).await?;
    let received = |cluster: &Cluster| total(cluster, "unum_push_received_bytes_total");
    assert!(received(&cluster) > 600_000.0);
    for turn in 1..=3 {
        // Kill the leader before reading the byte counters, so that the measurement covers only the surviving replicas.
        let leader = cluster.leader(1).await?;
        cluster.kill(leader)?;
        let before = received(&cluster);
        node.push(vec![with_busy(turn * 1_000, turn)]).await?;
        let sent = received(&cluster) - before;
        assert!((1.0..10_000.0).contains(&sent), "{sent} bytes, with retries");
        cluster.spawn(leader)?;
        cluster.wait_until_answers(leader).await?;
        assert_eq!(extra_calls(&cluster.client(leader)?).await?, turn);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn delta_without_its_base_is_resent_in_full_without_duplicating_appended_rows() -> anyhow::Result<()> {
    // Make the replica publish rarely. Its own delta pushes can also fall back to full pushes, which would distort the
    // count.
    let cluster = Cluster::start_with(1, "[publish]\ninterval_ms = 60000").await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    let event =
        || Table::new("events", &[("n", DataType::Int64, "")]).unwrap().row([1.into()]).snapshot().added(Kept::ALL);
    node.push(vec![with_busy(0, 0), event()]).await?;
    let statements = ["DROP TABLE cluster_statements", "ALTER TABLE cluster_statements MODIFY calls DOUBLE"];
    for (turn, statement) in (1..).zip(statements) {
        client.query(statement).await?;
        node.push(vec![with_busy(7, 2 * turn), event()]).await?;
        assert_eq!(extra_calls(&client).await?, 2 * turn);
        assert_eq!(total(&cluster, "unum_push_fallbacks_total"), turn as f64);
        node.push(vec![with_busy(8, 2 * turn + 1), event()]).await?;
        assert_eq!(extra_calls(&client).await?, 2 * turn + 1);
    }
    assert_eq!(client.query("SELECT n FROM cluster_events").await?.row_count(), 5);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn deltas_respect_quotas_and_the_range_of_times() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[limits]\nnode_bytes_max = 1048576").await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    let table = |rows: usize, at_us: i64| {
        let table = Table::new("t", &[("text", DataType::Text, ""), ("at", DataType::Timestamp, "")]).unwrap();
        let row = |table: Table, row| table.row([format!("{row:010000}").into(), Value::Timestamp(at_us)]);
        vec![(0..rows).fold(table, row).snapshot()]
    };
    node.push(table(20, 1)).await?;
    let refused = node.push(table(20, i64::MAX)).await?.refused;
    assert!(refused[0].why.contains("outside the years 1 to 9999"), "{refused:?}");
    // Each step adds 200 kB.
    for rows in [20, 40, 60, 80, 100] {
        assert_eq!(node.push(table(rows, 1)).await?.refused, []);
    }
    assert!(total(&cluster, "unum_push_deltas_total") >= 5.0);
    let refused = node.push(table(120, 1)).await?.refused;
    assert!(refused[0].why.contains("limits.node_bytes_max"), "{refused:?}");
    assert_eq!(client.query("SELECT at FROM cluster_t").await?.row_count(), 100);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn deltas_respect_the_row_limit_of_a_table() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[limits]\ntable_rows_max = 12000").await?;
    let mut node = publisher(&cluster.client(1)?, "a");
    let table = |rows: i64| {
        let table = Table::new("t", &[("n", DataType::Int64, "")]).unwrap();
        vec![(0..rows).fold(table, |table, row| table.row([row.into()])).snapshot()]
    };
    for rows in [11_000, 12_000] {
        assert_eq!(node.push(table(rows)).await?.refused, []);
    }
    let refused = node.push(table(12_001)).await?.refused;
    assert!(refused[0].why.contains("limits.table_rows_max"), "{refused:?}");
    Ok(())
}
