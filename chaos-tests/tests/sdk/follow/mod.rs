//! Live queries through the SDKs, `unum sql` and server-sent events.

mod access;
mod outages;
mod pauses;
mod proxy;

use std::time::{Duration, SystemTime};

use anyhow::Result;
use serde::Deserialize;
use serde_json::{Value as Json, json};
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, until};
use unum_chaos_tests::harness::http::Http;
use unum_chaos_tests::harness::{assert_fails, query};
use unum_client::{DataType, Follower, Node, Table, TableSnapshot};

use crate::sdk::watch::Events;

const COUNTER: &str = "SELECT value FROM cluster_counter";

/// Waits until the follower has these rows, without prompting it.
async fn reaches(follower: &Follower<Json>, expected: Json) -> Result<()> {
    let is_reached = async || follower.get().filter(|now| now.is_current() && json!(*now.rows) == expected);
    let reached = until(&format!("the rows are {expected}"), is_reached).await;
    reached.map(drop).map_err(|late| late.context(format!("{:?}, {:?}", follower.get(), follower.error())))
}

async fn fails_with<T: Send + Sync + 'static>(follower: &Follower<T>, expected: &str) -> Result<()> {
    let failed = until(expected, async || follower.error().filter(|error| error.to_string().contains(expected))).await;
    failed.map(drop).map_err(|late| late.context(format!("{:?}", follower.error())))
}

fn items(values: impl IntoIterator<Item = i64>) -> Result<Vec<TableSnapshot>> {
    let table = Table::new("items", &[("n", DataType::Int64, "")])?;
    Ok(vec![values.into_iter().fold(table, |table, n| table.row([n.into()])).snapshot()])
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_has_the_rows_in_order_from_before_the_first_push_to_after_a_schema_change() -> Result<()> {
    #[derive(Debug, Deserialize, PartialEq)]
    struct Item {
        n: i64,
    }
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let follower = client.follow::<Item>("SELECT * FROM cluster_items ORDER BY n DESC");
    fails_with(&follower, "cluster_items").await?;
    assert!(follower.get().is_none());

    let mut node = publisher(&client, "a");
    node.push(items([])?).await?;
    let mut now = follower.wait_for_result(WAIT_TIMEOUT).await?;
    assert!(now.rows.is_empty() && now.is_current());
    node.push(items([1, 3, 2, 3])?).await?;
    now = follower.wait_for_change(&now, WAIT_TIMEOUT).await?;
    assert_eq!(*now.rows, [3, 3, 2, 1].map(|n| Item { n }));

    let wider = Table::new("items", &[("n", DataType::Int64, ""), ("note", DataType::Text, "")])?;
    node.push(vec![wider.row([7.into(), "x".into()]).snapshot()]).await?;
    assert_eq!(*follower.wait_for_change(&now, WAIT_TIMEOUT).await?.rows, [Item { n: 7 }]);

    node.push(vec![Table::new("items", &[("n", DataType::Text, "")])?.row(["many".into()]).snapshot()]).await?;
    fails_with(&follower, "cannot be ordered").await?;
    now = follower.get().unwrap();
    assert!(*now.rows == [Item { n: 7 }] && !now.is_current(), "{now:?}");
    node.push(items([8])?).await?;
    assert_eq!(*follower.wait_for_change(&now, WAIT_TIMEOUT).await?.rows, [Item { n: 8 }]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn node_reads_its_own_push_and_decodes_like_the_client() -> Result<()> {
    #[derive(Debug, Deserialize, PartialEq)]
    struct Mixed {
        total: u64,
        ratio: Json,
        day: chrono::NaiveDate,
        at: SystemTime,
        text: chrono::DateTime<chrono::Utc>,
        flag: bool,
        nothing: Option<i64>,
        list: Vec<u8>,
    }
    const MIXED: &str = "SELECT SUM(value) AS total, 1.5 AS ratio, DATE '2024-02-29' AS day, FROM_UNIXTIME(86400) AS `at`, \
        MAX(received_at) AS `text`, 2 > 1 AS flag, NULL AS nothing, '[1,2]' AS list FROM cluster_counter";
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    publisher(&client, "a").push(counter(5)).await?;
    let node = Node::builder(cluster.endpoints(), "web", "w1").start()?;
    assert_eq!(*node.query::<Mixed>(MIXED).wait()?.rows, *client.query(MIXED).await?.decode::<Mixed>()?);
    assert_fails(node.query::<Json>("DROP TABLE cluster_counter").await, "only a SELECT");
    assert_fails(node.query::<Json>("SELECT * FROM history.counter").await, "cannot read the history");

    let follower = node.follow_with::<Json>("SELECT value FROM cluster_counter WHERE node_id = ?", ["a".into()]);
    reaches(&follower, json!([{"value": 5}])).await?;
    let runs = cluster.metric(1, "unum_live_runs_total").unwrap();
    // The push does not change the result, and the timeout is shorter than the time between progress messages.
    let revision = node.push_now().await?;
    assert!(follower.wait_for_revision(revision, Duration::from_secs(7)).wait()?.revision >= revision);
    assert_eq!(cluster.metric(1, "unum_live_runs_total"), Some(runs));

    node.stop();
    fails_with(&follower, "has stopped").await?;
    assert_eq!(json!(*follower.get().unwrap().rows), json!([{"value": 5}]));
    assert_fails(node.query::<Json>(COUNTER).wait(), "has stopped");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn events_have_positions_resume_and_end_with_their_own_kill() -> Result<()> {
    const SQL: &str = "SELECT n FROM cluster_items ORDER BY n";
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    assert_eq!(Events::request(&cluster, 1, "POST /v1/follow", "", SQL).await?.0.status, 400);
    node.push(items([10, 20, 30])?).await?;
    let (_, mut first) = Events::request(&cluster, 1, "POST /v1/follow", "", SQL).await?;
    let snapshot = first.next().await?;
    assert_eq!(
        (snapshot.name.as_str(), &snapshot.data["columns"]),
        ("snapshot", &json!([{"name": "n", "type": "BIGINT"}]))
    );
    let id: u64 =
        query::first(&client, "SELECT id AS id FROM information_schema.processlist WHERE state = 'following'", "id")
            .await?;
    let (_, mut second) = Events::request(&cluster, 1, "POST /v1/follow", &snapshot.id, SQL).await?;
    assert_eq!(second.next().await?.name, "progress");

    client.query(&format!("KILL {id}")).await?;
    let revision = node.push(items([10, 30, 40])?).await?.revision;
    assert_eq!(first.failure().await?["diagnostic"]["code"], "killed");
    let changes = second.next_but_progress().await?.data;
    assert_eq!(
        changes["changes"],
        json!([{"diff": -1, "index": 1, "row": {"n": 20}}, {"diff": 1, "index": 2, "row": {"n": 40}}])
    );
    assert!(changes["revision"].as_u64() >= Some(revision) && changes["age_ms"].is_u64(), "{changes}");
    assert_eq!(cluster.stop(1)?, Some(0));
    assert_eq!(second.failure().await?["status"], 503);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn shell_prints_changes_as_they_happen() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut node = publisher(&cluster.client(1)?, "a");
    node.push(counter(71)).await?;
    let statement = format!("WATCH ON CHANGE {COUNTER}");
    let arguments = ["sql", "--endpoints", &cluster.member(1).addr, "--format", "csv", "-e", &statement];
    let shell = Process::spawn(&binary("unum")?, &arguments.map(str::to_owned), &cluster.dir().join("shell.log"))?;
    until("the first result is printed", async || shell.log().contains(",1,71").then_some(())).await?;
    node.push(counter(72)).await?;
    until("the change is printed", async || shell.log().contains(",1,72").then_some(())).await?;
    assert!(shell.log().contains(",-1,71"), "{}", shell.log());
    assert!(cluster.metric(1, "unum_live_runs_total") >= Some(2.0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn stalled_clients_and_oversized_results_harm_no_other_follower() -> Result<()> {
    const WIDE: &str = "SELECT n, REPEAT('x', 700) AS padding FROM cluster_items";
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    node.push(items(0..10_000)?).await?;
    // More than the HTTP port's own slots, and more than one connection's streams.
    let http = Http::new(&cluster.member(1).http_addr);
    let count = "SELECT COUNT(*) AS n FROM cluster_items";
    let _idle = (0..300).map(|_| http.start("POST /v1/follow", count)).collect::<Result<Vec<_>>>()?;
    let counts: Vec<_> = (0..300).map(|_| client.follow(count)).collect();
    let _stalled = http.start("POST /v1/follow", WIDE)?;
    let wide = client.follow::<Json>(WIDE);
    for first in [5_000, 20_000, 20_001] {
        let revision = node.push(items(first..first + 10_000)?).await?.revision;
        let now = wide.wait_for_revision(revision, WAIT_TIMEOUT).await?;
        assert!(now.rows.iter().map(|row| row["n"].as_i64().unwrap()).eq(first..first + 10_000));
    }
    node.push(items(0..10_001)?).await?;
    fails_with(&wide, "limited to 10000 rows").await?;
    for follower in &counts {
        reaches(follower, json!([{"n": 10_001}])).await?;
    }
    assert!(cluster.metric(1, "unum_live_followers") >= Some(600.0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn follower_keeps_its_rows_without_a_quorum_and_says_so() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    node.push(counter(1)).await?;
    let follower = client.follow(COUNTER);
    reaches(&follower, json!([{"value": 1}])).await?;
    cluster.kill(2)?;
    cluster.kill(3)?;
    fails_with(&follower, "quorum").await?;
    let kept = follower.get().unwrap();
    assert!(!kept.is_current() && json!(*kept.rows) == json!([{"value": 1}]), "{kept:?}");
    cluster.spawn(2)?;
    cluster.wait_until_answers(2).await?;
    node.push(counter(2)).await?;
    reaches(&follower, json!([{"value": 2}])).await
}
