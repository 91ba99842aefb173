//! Tables from structs and back, and providers that misbehave.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::Result;
use serde::{Deserialize, Serialize};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::query::{first, reaches, texts};
use unum_chaos_tests::harness::rollouts::sample_quickly;

use super::{Reading, builder, push_all};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Phase {
    Queued,
    Running,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct JobId(u32);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Job {
    id: JobId,
    phase: Phase,
    owner: Option<String>,
    priority: i8,
    is_urgent: bool,
    #[serde(rename = "elapsed_s")]
    elapsed: Duration,
    started_at: Option<SystemTime>,
    digest: Vec<u8>,
}

fn jobs() -> Vec<Job> {
    let running = Job {
        id: JobId(1),
        phase: Phase::Running,
        owner: Some("ann".into()),
        priority: -3,
        is_urgent: true,
        elapsed: Duration::from_millis(1500),
        started_at: Some(UNIX_EPOCH + Duration::from_secs(1_700_000_000)),
        digest: vec![0xca, 0xfe],
    };
    let queued = Job { id: JobId(2), phase: Phase::Queued, owner: None, started_at: None, ..running.clone() };
    vec![running, queued]
}

#[tokio::test(flavor = "multi_thread")]
async fn structs_are_published_with_node_info_in_one_push_and_decode_again() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let node = builder(&cluster, "a").interval(Duration::from_secs(3600)).label("zone", "east").version("1.2.3");
    let node = node.table("jobs", jobs).table("idle_jobs", Vec::<Job>::new).start()?;
    let revision = push_all(&node).await?;
    assert!(node.status().revision >= Some(revision));

    let result = client.query("SELECT * FROM cluster_jobs ORDER BY id").await?;
    assert!(result.revision >= revision);
    assert_eq!(result.decode::<Job>()?, jobs());
    let shown = "SELECT CONCAT_WS(' ', phase, elapsed_s, YEAR(started_at), HEX(digest)) FROM cluster_jobs WHERE id = 1";
    assert_eq!(texts(&client, shown).await?, ["running 1.5 2023 CAFE"]);
    assert_eq!(client.query("SELECT phase, elapsed_s, started_at FROM cluster_idle_jobs").await?.row_count(), 0);

    let info = "SELECT version FROM cluster_node_infos WHERE id = 'a' AND process_memory > 0 AND process_cpu >= 0";
    assert_eq!(texts(&client, info).await?, ["1.2.3"]);
    assert!(first::<String>(&client, "SELECT labels FROM nodes WHERE id = 'a'", "labels").await?.contains("east"));

    // Each Raft command of a publisher has a sequence number of its own.
    let calls = Arc::new(AtomicU64::new(0));
    let count = || {
        let calls = Arc::clone(&calls);
        move || [Reading { value: calls.fetch_add(1, Ordering::SeqCst) }]
    };
    let node = builder(&cluster, "b").interval(Duration::from_secs(3600));
    let node = node.table("ones", count()).table("others", count()).start()?;
    push_all(&node).await?;
    let sequence: u64 = first(&client, "SELECT sequence FROM nodes WHERE id = 'b'", "sequence").await?;
    assert!(2 * sequence <= calls.load(Ordering::SeqCst), "{sequence} commands for {calls:?} calls of two providers");
    let revisions = "SELECT revision FROM cluster_ones UNION SELECT revision FROM cluster_others";
    assert_eq!(client.query(revisions).await?.row_count(), 1);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn decoding_accepts_computed_columns_and_names_the_column_of_an_error() -> Result<()> {
    #[derive(Deserialize)]
    struct Computed {
        total: u16,
        ratio: f32,
        is_less: bool,
        taken_at: SystemTime,
        nothing: Option<String>,
    }
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let sql =
        "SELECT SUM(id) AS total, 1 / 4 AS ratio, 1 < 2 AS is_less, NOW() AS taken_at, NULL AS nothing FROM replicas";
    let Computed { total, ratio, is_less, taken_at, nothing } =
        client.query(sql).await?.decode::<Computed>()?.remove(0);
    assert_eq!((total, ratio, is_less, nothing), (1, 0.25, true, None));
    assert!(taken_at > UNIX_EPOCH + Duration::from_secs(1_700_000_000));

    for (sql, expected) in [
        ("SELECT 1 AS other", "row 1 of the result: missing field `value`"),
        ("SELECT NULL AS value", "column \"value\": it is NULL; use an Option"),
        ("SELECT -1 AS value", "column \"value\": invalid value: integer `-1`, expected u64"),
        ("SELECT 'many' AS value", "column \"value\": invalid type: string \"many\", expected u64"),
    ] {
        assert_fails(client.query(sql).await?.decode::<Reading>(), expected);
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct Page {
    body: String,
}

#[tokio::test(flavor = "multi_thread")]
async fn provider_that_fails_panics_hangs_or_never_ends_makes_only_its_table_stale() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let (is_broken, hangs) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let broken = || {
        let is_broken = Arc::clone(&is_broken);
        move || is_broken.load(Ordering::SeqCst)
    };
    let (fails, panics, blocks, grows, hung) = (broken(), broken(), broken(), broken(), Arc::clone(&hangs));
    let mut value = 0_u64;
    let node = builder(&cluster, "a")
        .table("blocking", move || {
            if blocks() {
                hung.fetch_add(1, Ordering::SeqCst);
                while blocks() {
                    std::thread::sleep(Duration::from_millis(10));
                }
            }
            [Reading { value: 1 }]
        })
        .try_table("failing", move || if fails() { Err("the broker is away") } else { Ok([Reading { value: 1 }]) })
        .table("panicking", move || {
            assert!(!panics(), "index out of range");
            [Reading { value: 1 }]
        })
        .table("growing", move || {
            let rows = if grows() { usize::MAX } else { 1 };
            std::iter::repeat_with(|| Page { body: "x".repeat(50_000) }).take(rows)
        })
        .table("healthy", move || {
            value += 1;
            [Reading { value }]
        })
        .start()?;
    push_all(&node).await?;

    is_broken.store(true, Ordering::SeqCst);
    let causes = [
        "blocking stale: the provider has not returned within 1s",
        "failing stale: the broker is away",
        "growing stale: the table exceeds 32 MiB; publish fewer rows",
        "panicking stale: the provider panicked: index out of range",
    ];
    let problems =
        "SELECT CONCAT(table_name, ' ', message) FROM cluster_agents WHERE node_id = 'a' ORDER BY table_name";
    reaches(&client, problems, &causes).await?;
    assert_eq!(texts(&client, "SELECT CONCAT(value, ' ', status) FROM cluster_failing").await?, ["1 stale"]);
    let before: u64 = first(&client, "SELECT value FROM cluster_healthy", "value").await?;
    reaches(&client, &format!("SELECT status FROM cluster_healthy WHERE value > {before} + 2"), &["up"]).await?;
    assert_eq!(node.status().table_errors["failing"], "the broker is away");
    assert_eq!(hangs.load(Ordering::SeqCst), 1, "a hung provider must not be called again");
    sample_quickly(&client, &["table_failing"]).await?;
    let findings = "SELECT item FROM inspection.findings WHERE state IN ('pending', 'firing') ORDER BY item";
    reaches(&client, findings, &["blocking", "failing", "growing", "panicking"]).await?;

    is_broken.store(false, Ordering::SeqCst);
    reaches(&client, problems, &[]).await?;
    reaches(&client, "SELECT status FROM cluster_blocking", &["up"]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn table_that_is_rejected_or_no_longer_registered_is_stale() -> Result<()> {
    const STATUS: &str = "SELECT status FROM cluster_pages";
    const PROBLEMS: &str = "SELECT message FROM cluster_agents WHERE table_name = 'pages'";
    let cluster = Cluster::start_with(1, "[limits]\nnode_bytes_max = 1048576\n").await?;
    let client = cluster.client(1)?;
    let is_large = Arc::new(AtomicBool::new(false));
    let grows = Arc::clone(&is_large);
    // The SDK does not know the quota, so it is the cluster that rejects the large table.
    let pages = move || {
        let count = if grows.load(Ordering::SeqCst) { 25 } else { 1 };
        (0..count).map(|number| Page { body: format!("{number:50000}") })
    };
    let node = builder(&cluster, "a").table("pages", pages).start()?;
    push_all(&node).await?;

    is_large.store(true, Ordering::SeqCst);
    reaches(&client, STATUS, &["stale"]).await?;
    // `push_rejected` ignores messages that start with "stale: ".
    let causes = "SELECT table_name FROM cluster_agents WHERE node_id = 'a' AND message NOT LIKE 'stale: %'";
    reaches(&client, causes, &["pages"]).await?;
    assert_eq!(texts(&client, PROBLEMS).await?.len(), 1);
    is_large.store(false, Ordering::SeqCst);
    reaches(&client, STATUS, &["up"]).await?;

    drop(node);
    let successor = builder(&cluster, "a").start()?;
    push_all(&successor).await?;
    assert_eq!(texts(&client, STATUS).await?, ["stale"]);
    assert_eq!(texts(&client, PROBLEMS).await?, ["stale: the node's last push did not update this table"]);
    Ok(())
}
