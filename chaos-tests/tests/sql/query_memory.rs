//! A heavy reader stays within the replica's limits, and leaves room for other users and for rules.
//!
//! Set `UNUM_MEASURED_UNUMD` to the absolute path of a `unumd` to run these tests against another build.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use futures::future::{join_all, try_join_all};
use mysql_async::prelude::Queryable;
use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, Setup, until};
use unum_chaos_tests::harness::host::skip;
use unum_chaos_tests::harness::http::Http;
use unum_client::{Client, DataType, Table};

const LIMIT_MIB: u64 = 128;
const READERS: usize = 24;
const ROWS: i64 = 7000;
const VALUE_BYTES: usize = 4000;

/// The pause between the queries of one client.
const PAUSE: Duration = Duration::from_millis(50);

/// History queries that each read 28 MB. `$A` and `$B` stand for the IDs of consecutive samples.
const HISTORY_QUERIES: [&str; 7] = [
    "SELECT MAX(LENGTH(value)) FROM history.load WHERE sample_id = $B",
    "SELECT value FROM history.load WHERE sample_id = $B",
    "SELECT MAX(LENGTH(value)) FROM cluster_load AS OF SAMPLE $B",
    "SELECT MAX(LENGTH(value)) FROM information_schema.cluster_load AS OF SAMPLE $B",
    "SELECT COUNT(*) FROM deltas('totals', $A, $B, 'value', 'total')",
    "SELECT COUNT(*) FROM diff('load', $A, $B)",
    "SELECT COUNT(*) FROM changes('load', $A, $B)",
];

const CURRENT_QUERIES: [&str; 5] = [
    "SELECT MAX(LENGTH(value)) FROM cluster_load",
    "SELECT MAX(CONCAT(value, name)) FROM cluster_load",
    "SELECT MAX(LENGTH(value)) FROM information_schema.cluster_load",
    "SELECT value FROM information_schema.cluster_load",
    "SELECT COUNT(DISTINCT value) FROM information_schema.cluster_load",
];

const POINT_QUERIES: [&str; 3] = [
    "SELECT status FROM nodes WHERE id = 'large'",
    "SELECT COUNT(*) FROM cluster_load WHERE name = '7'",
    "SELECT MAX(sample_id) FROM history.nodes WHERE id = 'large'",
];

async fn start(setup: Setup) -> anyhow::Result<Cluster> {
    // These tests measure what queries hold. How much freed memory the allocator's delay adds depends on timing.
    let env = vec![("MIMALLOC_PURGE_DELAY".to_owned(), "0".to_owned())];
    let mut cluster = Cluster::prepare_with(Setup { env, ..setup })?;
    if let Ok(program) = std::env::var("UNUM_MEASURED_UNUMD") {
        cluster.set_program(&program);
    }
    cluster.start_all().await?;
    let root = cluster.client(1)?;
    until("history is available", async || root.query("ALTER HISTORY INTERVAL 1 HOUR").await.ok()).await?;
    Ok(cluster)
}

/// A replica with the readers `ann` and `bob`, and a rule.
async fn start_secured(config: &str) -> anyhow::Result<Cluster> {
    let cluster = start(Setup { certificates: true, ..Setup::plain(1, config) }).await?;
    let root = cluster.client(1)?;
    for name in ["ann", "bob"] {
        root.query(&format!("CREATE USER {name}")).await?;
        root.query(&format!("GRANT reader TO {name}")).await?;
    }
    let select = "SELECT DISTINCT node_type, id AS node_id, id AS item, 1 AS value, 0 AS reference FROM nodes";
    root.query(&format!("CREATE RULE any_node SEVERITY INFO AS {select}")).await?;
    Ok(cluster)
}

fn user(cluster: &Cluster, name: &str) -> anyhow::Result<Client> {
    let certificates = cluster.authority.as_ref().context("no CA")?.certificates(&format!("user/{name}"))?;
    Ok(Client::builder(cluster.endpoints())
        .timeout(Duration::from_secs(120))
        .certificates(Some(certificates))
        .build()?)
}

async fn create_sample(root: &Client) -> anyhow::Result<u64> {
    Ok(root.query("CREATE SAMPLE").await?.rows().next().context("no sample")?.get("sample_id")?)
}

/// Takes a sample, and returns the status of the rule for it.
async fn evaluate_rule(root: &Client, reader: &Client) -> anyhow::Result<String> {
    let sample = create_sample(root).await?;
    let sql = format!("SELECT status FROM inspection.rules WHERE name = 'any_node' AND last_sample_id >= {sample}");
    until("the rule has run", async || reader.query(&sql).await.ok()?.rows().next()?.get("status").ok()).await
}

/// A replica with large tables in two samples, and the ID of the second.
async fn start_with_large_table() -> anyhow::Result<(Cluster, u64)> {
    let limit = LIMIT_MIB << 20;
    let config = format!("[sql]\nqueries_memory_bytes_max = {limit}\nquery_memory_bytes_max = {limit}\n");
    let cluster = start_secured(&config).await?;
    let root = user(&cluster, "root")?;
    let columns = [("name", DataType::Text, ""), ("value", DataType::Text, ""), ("total", DataType::Int64, "")];
    let mut publisher = publisher(&root, "large");
    // The built-in table `load` cannot have a counter.
    for (name, width) in [("load", 2), ("totals", 3)] {
        let table = (0..ROWS).fold(Table::new(name, &columns[..width])?, |table, row| {
            let values = [row.to_string().into(), format!("{row:0>8}").repeat(VALUE_BYTES / 8).into(), row.into()];
            table.row(values.into_iter().take(width))
        });
        let refused = publisher.push(vec![table.snapshot()]).await?.refused;
        assert!(refused.is_empty(), "{refused:?}");
    }
    create_sample(&root).await?;
    Ok((cluster, create_sample(&root).await?))
}

fn at_sample(sample: u64) -> impl Iterator<Item = String> {
    let (before, sample) = ((sample - 1).to_string(), sample.to_string());
    HISTORY_QUERIES.into_iter().map(move |sql| sql.replace("$A", &before).replace("$B", &sample))
}

/// A memory figure from the kernel.
fn status_mib(process: u32, field: &str) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    let value = status.lines().find_map(|line| line.strip_prefix(field)).context("no such field")?;
    Ok(value.trim_end_matches("kB").trim().parse::<u64>()? / 1024)
}

#[derive(Debug)]
struct Measurement {
    before_mib: u64,
    peak_mib: u64,
    heavy: Outcomes,
    point: Outcomes,
    rule_status: String,
}

#[derive(Debug, Default)]
struct Outcomes {
    succeeded: usize,
    out_of_memory: usize,
}

impl Measurement {
    fn is_within_limits(&self) -> bool {
        self.peak_mib <= self.before_mib + LIMIT_MIB * 3 / 2
            && self.heavy.succeeded > 0
            && self.point.out_of_memory == 0
            && self.rule_status == "ok"
    }
}

/// Repeats each query concurrently until `stop` is set. Any error other than a lack of memory fails the test.
async fn repeat(client: &Client, queries: &[&str], stop: &AtomicBool) -> anyhow::Result<Outcomes> {
    let all = try_join_all(queries.iter().map(|sql| async move {
        let mut own = Outcomes::default();
        while !stop.load(Ordering::Relaxed) {
            match client.query(sql).await {
                Ok(_) => own.succeeded += 1,
                Err(error) if error.to_string().contains("memory_bytes_max") => own.out_of_memory += 1,
                Err(error) => anyhow::bail!("{sql}: {error}"),
            }
            tokio::time::sleep(PAUSE).await;
        }
        Ok(own)
    }));
    let all = all.await?;
    Ok(Outcomes {
        succeeded: all.iter().map(|own| own.succeeded).sum(),
        out_of_memory: all.iter().map(|own| own.out_of_memory).sum(),
    })
}

/// Keeps [`READERS`] heavy queries running for `duration`, and until a rule has been evaluated.
async fn measure(cluster: &Cluster, queries: &[String], duration: Duration) -> anyhow::Result<Measurement> {
    let (root, ann, bob) = (user(cluster, "root")?, user(cluster, "ann")?, user(cluster, "bob")?);
    let queries: Vec<&str> = queries.iter().map(String::as_str).cycle().take(READERS).collect();
    let process = cluster.process(1)?.id();
    // Resets the kernel's high-water mark.
    std::fs::write(format!("/proc/{process}/clear_refs"), "5")?;
    let (before_mib, started) = (status_mib(process, "VmRSS:")?, Instant::now());
    let code_mib = status_mib(process, "RssFile:")?;
    let (stop_heavy, stop_point) = (AtomicBool::new(false), AtomicBool::new(false));
    let heavy =
        async { repeat(&ann, &queries, &stop_heavy).await.inspect(|_| stop_point.store(true, Ordering::Relaxed)) };
    let rule = async {
        let status = evaluate_rule(&root, &bob).await;
        tokio::time::sleep(duration.saturating_sub(started.elapsed())).await;
        stop_heavy.store(true, Ordering::Relaxed);
        status
    };
    let (heavy, point, rule_status) = tokio::try_join!(heavy, repeat(&bob, &POINT_QUERIES, &stop_point), rule)?;

    // The first queries also load the pages of their code, of which a debug build has many.
    let loaded_mib = status_mib(process, "RssFile:")?.saturating_sub(code_mib);
    Ok(Measurement { before_mib, peak_mib: status_mib(process, "VmHWM:")? - loaded_mib, heavy, point, rule_status })
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mixed_heavy_queries_stay_within_the_memory_limit() -> anyhow::Result<()> {
    if !cfg!(target_os = "linux") {
        skip("the measurement needs /proc");
        return Ok(());
    }
    let (cluster, sample) = start_with_large_table().await?;
    let queries: Vec<String> = at_sample(sample).chain(CURRENT_QUERIES.map(String::from)).collect();
    let measured = measure(&cluster, &queries, Duration::ZERO).await?;
    println!("{measured:?}");
    assert!(measured.is_within_limits());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn each_kind_of_heavy_query_stays_within_the_memory_limit() -> anyhow::Result<()> {
    const IN_SECOND_BLOCK: u64 = 62;
    let (mut cluster, sealed) = start_with_large_table().await?;
    let root = user(&cluster, "root")?;
    while create_sample(&root).await? < IN_SECOND_BLOCK {}
    let mut failed = Vec::new();
    for sql in CURRENT_QUERIES.map(String::from).into_iter().chain(at_sample(IN_SECOND_BLOCK)).chain(at_sample(sealed))
    {
        // Memory retained by the allocator would hide growth. Restart the replica, then give the allocator time to
        // release the memory freed after startup.
        cluster.stop(1)?;
        cluster.start_all().await?;
        evaluate_rule(&root, &root).await?;
        tokio::time::sleep(Duration::from_secs(2)).await;
        let measured = measure(&cluster, std::slice::from_ref(&sql), Duration::from_secs(3)).await?;
        println!("{sql}\n  +{} MiB: {measured:?}", measured.peak_mib.saturating_sub(measured.before_mib));
        if !measured.is_within_limits() {
            failed.push(sql);
        }
    }
    assert!(failed.is_empty(), "{failed:#?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn other_users_and_rules_can_query_while_one_user_floods_the_replica_with_queries() -> anyhow::Result<()> {
    let cluster = start_secured("[sql]\nqueries_max = 8\n").await?;
    let (root, ann, bob) = (cluster.client(1)?, user(&cluster, "ann")?, user(&cluster, "bob")?);
    let flood = join_all((0..READERS).map(|_| ann.query("SELECT SLEEP(100)")));
    let others = async {
        let running = "SELECT 1 FROM information_schema.processlist WHERE user = 'ann' AND state = 'sending rows'";
        until("ann has her share", async || (root.query(running).await.ok()?.rows().count() == 6).then_some(()))
            .await?;
        assert_eq!(evaluate_rule(&root, &bob).await?, "ok");
        Ok(())
    };
    tokio::select! {
        ended = flood => panic!("{ended:?}"),
        result = others => result,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn query_errors_are_counted_once_for_every_protocol() -> anyhow::Result<()> {
    const WRONG: &str = "SELECT * FROM absent";
    let cluster = start(Setup::plain(1, "")).await?;
    let errors = |code: &str| -> anyhow::Result<u64> {
        let (page, series) =
            (cluster.http_get(1, "/metrics")?.text(), format!("unum_query_errors_total{{code=\"{code}\"}} "));
        Ok(page.lines().find_map(|line| line.strip_prefix(&series)).context("no such series")?.parse()?)
    };
    assert_eq!((errors("Internal")?, errors("ResourceExhausted")?, errors("DeadlineExceeded")?), (0, 0, 0));
    let (before, member) = (errors("InvalidArgument")?, cluster.member(1));

    assert_fails(cluster.client(1)?.query(WRONG).await, "unknown table");
    let mut mysql =
        mysql_async::Conn::from_url(format!("mysql://root@{}/?prefer_socket=false", member.mysql_addr)).await?;
    assert_fails(mysql.query_drop(WRONG).await, "unknown table");
    assert_fails(mysql.prep(format!("{WRONG} WHERE id = ?")).await, "unknown table");
    let response = Http::new(&member.http_addr).send("POST /v1/query", WRONG)?.text();
    assert!(response.contains("unknown table"), "{response}");
    assert_eq!(errors("InvalidArgument")? - before, 4);

    // This one fails after its header has been sent.
    mysql.query_drop("SET max_execution_time = 300").await?;
    assert_fails(mysql.query_drop("SELECT SLEEP(60)").await, "max_execution_time");
    assert_eq!(errors("DeadlineExceeded")?, 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn published_process_list_has_literals_only_without_redact_statements() -> anyhow::Result<()> {
    let cluster = start(Setup::plain(1, "[publish]\ninterval_ms = 200\n")).await?;
    let client = cluster.client(1)?.with_timeout(Duration::from_secs(120));
    let is_published = async |text: &str| {
        let rows = client.query("SELECT info FROM cluster_processlist").await.ok()?;
        rows.rows().any(|row| row.get::<String>("info").is_ok_and(|info| info == text)).then_some(())
    };
    let sql = "SELECT SLEEP(100) = 'ann@example.org'";
    let check = async {
        until("the statement is redacted", async || is_published("select sleep ( ? ) = ?").await).await?;
        let disable = "SET CONFIG unum sql.redact_statements = 0";
        until("the setting is published", async || client.query(disable).await.ok()).await?;
        until("the statement is published", async || is_published(sql).await).await
    };
    tokio::select! {
        ended = client.query(sql) => panic!("{ended:?}"),
        result = check => result,
    }
}
