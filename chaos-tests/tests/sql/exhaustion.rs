//! Tests of queries that exhaust resources and statements that wait indefinitely.

use std::time::{Duration, Instant};

use futures::future::join_all;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_client::{Client, Consistency, Error};
use unum_proto::wire::query_client::QueryClient;
use unum_proto::wire::{QueryReply, QueryRequest};

/// Calls that could take minutes or gigabytes between cancellation checks.
const HEAVY: &[&str] = &[
    "LENGTH(BTRIM(REPEAT('ab', 400000), REPEAT('cdefgh', 100000)))",
    "INSTR(REPEAT('a', 900000), CONCAT(REPEAT('a', 400000), 'b'))",
    "REPLACE(REPEAT('a', 900000), REPEAT('a', 1000), 'b')",
    "REPEAT('a', 900000) LIKE CONCAT('%', REPEAT('a%', 300), 'b')",
    "REPEAT('a', 900000) REGEXP '(a*)*b'",
    "LPAD('a', 900000, REPEAT('b', 900000))",
    "FIND_IN_SET('x', REPEAT('a,', 400000))",
    "SUBSTRING_INDEX(REPEAT('a,', 400000), ',', -300000)",
    "JSON_SEARCH(CONCAT('[\"', REPEAT('a', 800000), '\"]'), 'all', CONCAT('%', REPEAT('a%', 200), 'b'))",
    "REVERSE(UPPER(REPEAT('ß', 400000)))",
    "SOUNDEX(REPEAT('ab', 400000))",
    "SHA2(REPEAT('a', 900000), 512)",
    "BIT_COUNT(CONV(REPEAT('f', 900000), 16, 10))",
];

/// Slack after a query's deadline, for a busy machine.
const GRACE: Duration = Duration::from_secs(8);

#[tokio::test(flavor = "multi_thread")]
async fn expensive_functions_respect_the_query_deadline() -> anyhow::Result<()> {
    const TIME: Duration = Duration::from_secs(1);
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    // Use a thousand rows, so that the query outlasts any single call.
    let rows = "(WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 1000) SELECT i FROM n) t";
    for heavy in HEAVY {
        let sql = format!("SELECT COUNT({}) FROM {rows}", heavy.replace("REPEAT('a", "REPEAT(CHAR(97 + i % 2) || 'a"));
        let started = Instant::now();
        // Any outcome is acceptable if it arrives in time.
        let _ = client.clone().with_timeout(TIME).query(&sql).await;
        let took = started.elapsed();
        assert!(took < TIME + GRACE, "{heavy} took {took:?}");
    }
    // The replica still serves other queries.
    client.query("SELECT COUNT(*) FROM nodes").await?;
    Ok(())
}

/// Sends a query whose minimum revision the cluster will never reach, as a client of a former cluster at the same
/// addresses might. Returns the error.
async fn query_future_revision(client: &mut QueryClient<tonic::transport::Channel>) -> tonic::Status {
    let request =
        QueryRequest { sql: "SELECT 1".into(), timeout_ms: 40_000, min_revision: 1 << 40, ..QueryRequest::default() };
    let answered = async { client.execute(request).await?.into_inner().message().await };
    match answered.await {
        Err(status) => status,
        Ok(reply) => {
            panic!("unexpected reply for a nonexistent revision: {:?}", reply.map(|reply: QueryReply| reply.header))
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_waiting_for_a_future_revision_hold_no_slots() -> anyhow::Result<()> {
    const WAITING: usize = 600;
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let setting = "SELECT count(*) AS n FROM cluster_config WHERE `key` = 'sql.queries_max'";
    until("the replica has published its settings", async || {
        client.query(setting).await.ok()?.rows().next()?.get::<i64>("n").ok().filter(|n| *n == 1)
    })
    .await?;
    let query = QueryClient::connect(format!("http://{}", cluster.member(1).addr)).await?;
    let waiting = tokio::spawn(join_all((0..WAITING).map(|_| {
        let mut query = query.clone();
        async move { query_future_revision(&mut query).await }
    })));
    while !waiting.is_finished() {
        client.query("SHOW PROCESSLIST").await?;
        client.query("SET CONFIG unum sql.queries_max = 300").await?;
        client.query("SELECT COUNT(*) FROM nodes").await?;
        assert_eq!(cluster.http_get(1, "/readyz")?.status, 200);
    }
    for status in waiting.await? {
        assert!(status.message().contains("was recreated"), "{status}");
    }
    Ok(())
}

/// Waits until one of the replicas `ids` runs the statement `what`, and returns its ID.
async fn replica_running(cluster: &Cluster, ids: &[u64], what: &str) -> anyhow::Result<u64> {
    let stale = |id| anyhow::Ok(cluster.client(id)?.with_consistency(Consistency::Stale));
    let clients: Vec<(u64, Client)> = ids.iter().map(|id| anyhow::Ok((*id, stale(*id)?))).collect::<Result<_, _>>()?;
    until("a replica runs the statement", async || {
        for (id, client) in &clients {
            let Ok(running) = client.query("SHOW PROCESSLIST").await else { continue };
            let is_it = |row: unum_client::Row<'_>| row.get::<String>("Info").is_ok_and(|info| info == what);
            if running.rows().any(is_it) {
                return Some(*id);
            }
        }
        None
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn crashing_query_is_not_retried_on_every_replica() -> anyhow::Result<()> {
    const FATAL: &str = "SELECT SLEEP(50)";
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?.with_consistency(Consistency::Stale).with_timeout(Duration::from_secs(60));
    let asked = tokio::spawn(async move { client.query(FATAL).await });
    let mut alive = vec![1, 2, 3];
    for _ in 0..2 {
        let id = replica_running(&cluster, &alive, FATAL).await?;
        cluster.kill(id)?;
        alive.retain(|other| *other != id);
    }
    match asked.await? {
        Err(Error::OutcomeUnknown { last, .. }) => {
            assert!(last.contains("two replicas went down while running"), "{last}")
        }
        other => panic!("{other:?}"),
    }
    Ok(())
}

/// These DataFusion operators allocate gigabytes within seconds without reserving the memory.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn concurrent_queries_stay_within_the_memory_limit() -> anyhow::Result<()> {
    const BYTES_MAX: f64 = 2.0 * 1024.0 * 1024.0 * 1024.0;
    let cluster = Cluster::start_with(1, "[sql]\nqueries_memory_bytes_max = 536870912\n").await?;
    let numbers = "(WITH RECURSIVE n AS (SELECT 1 AS i UNION ALL SELECT i + 1 FROM n WHERE i < 3000) SELECT i FROM n)";
    let heavy = [
        "SELECT STRING_AGG(REPEAT('x', 100), ',') OVER (ORDER BY a.i ROWS BETWEEN UNBOUNDED PRECEDING AND UNBOUNDED FOLLOWING)",
        "SELECT SUM(b.i) OVER (ORDER BY a.i)",
        "SELECT DISTINCT CONCAT(a.i, '-', b.i)",
        "SELECT a.i, b.i, REPEAT('x', 500) AS x",
    ];
    let started = Instant::now();
    let asked = (0..16).map(|number| {
        let sql = format!("{} FROM {numbers} a CROSS JOIN {numbers} b ORDER BY 1 DESC", heavy[number % heavy.len()]);
        let client = cluster.client(1).map(|client| client.with_timeout(Duration::from_secs(5)));
        async move { client?.query(&sql).await.map(drop).map_err(anyhow::Error::from) }
    });
    let asked = tokio::spawn(join_all(asked.collect::<Vec<_>>()));
    let mut most = 0.0f64;
    while !asked.is_finished() {
        most = most.max(cluster.metric(1, "process_resident_memory_bytes").unwrap_or(f64::MAX));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let ended = asked.await?.into_iter().filter(Result::is_err).count();
    let (took, after) = (started.elapsed(), Instant::now());
    cluster.client(1)?.query("SELECT COUNT(*) FROM nodes").await?;
    println!("peak {:.0} MB; {ended} of 16 ended; {took:?} in total; then served in {:?}", most / 1e6, after.elapsed());
    assert!(most < BYTES_MAX, "{most} bytes");
    Ok(())
}
