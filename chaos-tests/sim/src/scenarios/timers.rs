//! When the leader's timers change a node's status, and when they remove things. The times are those of the manual.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::time::sleep;
use unum_catalog::NodeStatus;
use unum_chaos_tests::counter::counter;
use unum_chaos_tests::harness::cluster::until_in;
use unum_chaos_tests::harness::query::texts;
use unum_client::{Client, DataType, NodeDescription, NodeKey, Table, TableSnapshot};
use unum_sim_kernel::Link;

use super::Setup;
use crate::cluster::Cluster;
use crate::faults::random_time;
use crate::fleet::App;
use crate::presence::Presence;
use crate::trace;

pub(super) const SECOND: Duration = Duration::from_secs(1);

/// The defaults of a `Node`.
pub(super) const INTERVAL: Duration = Duration::from_secs(5);
pub(super) const TTL: Duration = Duration::from_secs(15);

pub(super) async fn isolation(mut setup: Setup) -> anyhow::Result<()> {
    let (cluster, follower, apps) = nodes_at_a_follower(&mut setup).await?;
    cluster.set_peer_links(follower, Link::Down);
    sleep(TTL).await;
    check_presence(&cluster, &apps)
}

pub(super) async fn hang(mut setup: Setup) -> anyhow::Result<()> {
    let (cluster, follower, apps) = nodes_at_a_follower(&mut setup).await?;
    // Some nodes get a slow reply first, and therefore wait longer for the next.
    pause(&cluster, &[follower], 2 * SECOND).await;
    pause(&cluster, &[follower], 2 * TTL).await;
    check_presence(&cluster, &apps)
}

pub(super) async fn relapse(mut setup: Setup) -> anyhow::Result<()> {
    let (cluster, follower, apps) = nodes_at_a_follower(&mut setup).await?;
    pause(&cluster, &cluster.ids(), 4 * SECOND).await;
    pause(&cluster, &[follower], 2 * TTL).await;
    check_presence(&cluster, &apps)
}

pub(super) async fn pursuit(mut setup: Setup) -> anyhow::Result<()> {
    let (mut cluster, follower, apps) = nodes_at_a_follower(&mut setup).await?;
    let next = cluster.ids().into_iter().find(|id| *id != follower).context("no other replica")?;

    // After a power cut, the nodes' connections hang although the replica is back.
    cluster.replica(follower).host.power_off();
    cluster.kill(follower, &mut setup.random);
    sleep(3 * SECOND / 2).await;
    cluster.launch(follower);
    sleep(SECOND / 4).await;

    pause(&cluster, &[next], 2 * TTL).await;
    check_presence(&cluster, &apps)
}

/// Pauses replicas, and then gives them just enough time to reply.
async fn pause(cluster: &Cluster, ids: &[u64], time: Duration) {
    let replicas = Vec::from_iter(ids.iter().filter_map(|id| cluster.process(*id)));
    replicas.iter().for_each(|replica| replica.pause());
    sleep(time).await;

    replicas.iter().for_each(|replica| replica.resume());
    sleep(SECOND / 10).await;
}

/// Starts a cluster, and nodes with short and default intervals that push to one follower.
pub(super) async fn nodes_at_a_follower(setup: &mut Setup) -> anyhow::Result<(Cluster, u64, Vec<App>)> {
    let cluster = setup.start_cluster(3, "").await?;
    let follower = cluster.follower()?;
    let mut endpoints = cluster.endpoints();
    endpoints.sort_by_key(|endpoint| *endpoint != cluster.endpoint(follower));
    let new_app = |number| App::new(number, if number <= 12 { 2 * SECOND } else { INTERVAL });
    let mut apps = Vec::from_iter((1..=24).map(new_app));
    apps.iter_mut().for_each(|app| app.start(&endpoints));
    sleep(INTERVAL + random_time(&mut setup.random, 0.1, 5.0)).await;
    Ok((cluster, follower, apps))
}

pub(super) fn check_presence(cluster: &Cluster, apps: &[App]) -> anyhow::Result<()> {
    Presence::default().check(apps, cluster.observer.take_changes())
}

pub(super) async fn liveness(setup: Setup) -> anyhow::Result<()> {
    let cluster = setup.start_cluster(3, "").await?;
    let client = cluster.client()?;
    let (lasting, pod) = (push_once(&client, "lasting", false).await?, push_once(&client, "pod", true).await?);
    let pushed = trace::now();

    expect_status(&cluster, &lasting, NodeStatus::Stale, around(pushed + TTL)).await?;
    expect_status(&cluster, &pod, NodeStatus::Removed, pushed + 2 * TTL..pushed + 2 * TTL + 2 * SECOND).await?;
    expect_status(&cluster, &lasting, NodeStatus::Down, around(pushed + 3 * TTL)).await?;

    let result = client.query("SELECT id FROM nodes").await?;
    let warnings = result.warnings.join("\n");
    ensure!(result.nodes_total as usize == result.row_count(), "the count of nodes is wrong");
    ensure!(warnings.contains("test/lasting") && !warnings.contains("test/pod"), "wrong warnings: {warnings}");
    Ok(())
}

pub(super) async fn outage(mut setup: Setup) -> anyhow::Result<()> {
    let mut cluster = setup.start_cluster(3, "").await?;
    let client = cluster.client()?;
    let pod = push_once(&client, "pod", true).await?;
    expect_status(&cluster, &pod, NodeStatus::Stale, around(trace::now() + TTL)).await?;
    let lasting = push_once(&client, "lasting", false).await?;

    cluster.ids().into_iter().for_each(|id| cluster.kill(id, &mut setup.random));
    sleep(3600 * SECOND).await;
    cluster.ids().into_iter().for_each(|id| cluster.launch(id));
    let restarted = trace::now();

    let warnings = client.query("SELECT value FROM cluster_counter WHERE node_id = 'lasting'").await?.warnings;
    ensure!(warnings.iter().any(|warning| warning.starts_with("node test/lasting ")), "no warning: {warnings:?}");

    // The timers start with the election.
    let after = |time: Duration| restarted + time..restarted + time + 4 * SECOND;
    expect_status(&cluster, &lasting, NodeStatus::Stale, after(TTL)).await?;
    expect_status(&cluster, &pod, NodeStatus::Removed, after(2 * TTL)).await
}

pub(super) async fn suspension(mut setup: Setup) -> anyhow::Result<()> {
    // A single replica needs no election, which would restart the timers.
    let cluster = setup.start_cluster(1, "").await?;
    let node = push_once(&cluster.client()?, "a", false).await?;
    let pushed = trace::now();
    sleep(random_time(&mut setup.random, 0.5, 5.0)).await;

    let (replica, suspended_for) = (cluster.process(1).context("the replica has ended")?, 10 * TTL);
    replica.pause();
    sleep(suspended_for).await;
    replica.resume();

    let due = pushed + suspended_for + TTL;
    expect_status(&cluster, &node, NodeStatus::Stale, due - 2 * SECOND..due + 6 * SECOND).await
}

pub(super) async fn expiry(setup: Setup) -> anyhow::Result<()> {
    const KEPT: Duration = Duration::from_secs(60);
    const TABLES: &str = "SELECT name FROM tables WHERE name LIKE 'day%' ORDER BY name";
    const COLUMNS: &str = "SELECT column_name FROM columns WHERE table_name = 'day_1' ORDER BY column_name";

    let settings = format!("[nodes]\nreap_after_ms = {0}\n[limits]\nunused_kept_ms = {0}\n", KEPT.as_millis());
    let cluster = setup.start_cluster(3, &settings).await?;
    let client = cluster.client()?;
    let mut stays = client.publisher(NodeDescription { ttl_ms: 3_600_000, ..description("stays")? });
    stays.push_whole(vec![table("day_1", &["a", "b"])?, table("day_2", &["a"])?]).await?;
    let (leaves, tables) = (description("leaves")?, vec![table("day_1", &["a", "b", "c"])?, table("day_3", &["a"])?]);
    client.publisher(leaves.clone()).push_whole(tables.clone()).await?;

    // Each check runs ten times per retention period.
    let after_retention = |from: Duration| from + KEPT..from + KEPT + KEPT / 4;
    let down_at = trace::now() + 3 * TTL;
    let is_gone = async || (!cluster.observer.state().nodes.contains_key(&leaves.key)).then_some(());
    expect_within("the down node is removed", after_retention(down_at), is_gone).await?;
    let removed_at = trace::now();
    let have_expired = async || {
        let (tables, columns) = (texts(&client, TABLES).await.ok()?, texts(&client, COLUMNS).await.ok()?);
        (tables == ["day_1", "day_2"] && columns == ["a", "b"]).then_some(())
    };
    sleep(KEPT - SECOND).await;
    ensure!(texts(&client, TABLES).await?.len() == 3, "the table has expired early");
    expect_within("the unused table and column expire", after_retention(removed_at), have_expired).await?;

    stays.push_whole(tables).await?;
    ensure!(texts(&client, TABLES).await? == ["day_1", "day_2", "day_3"], "a push does not recreate the table");
    ensure!(texts(&client, COLUMNS).await? == ["a", "b", "c"], "a push does not recreate the column");

    let status = client.query("SHOW TABLE STATUS LIKE 'cluster_day%'").await?;
    let lengths = status.rows().map(|row| row.get("Data_length")).collect::<Result<Vec<u64>, _>>()?;
    ensure!(lengths.len() == 3 && !lengths.contains(&0), "the tables have the sizes {lengths:?}");
    Ok(())
}

fn description(id: &str) -> anyhow::Result<NodeDescription> {
    Ok(NodeDescription { ttl_ms: TTL.as_millis().try_into()?, ..NodeDescription::new(NodeKey::parse("test", id)?) })
}

/// A table with one row of numbers.
fn table(name: &str, columns: &[&str]) -> anyhow::Result<TableSnapshot> {
    let schema = Vec::from_iter(columns.iter().map(|column| (*column, DataType::Int64, "")));
    Ok(Table::new(name, &schema)?.row(columns.iter().map(|_| 1_i64.into())).snapshot())
}

async fn push_once(client: &Client, id: &str, is_ephemeral: bool) -> anyhow::Result<NodeKey> {
    let mut node = description(id)?;
    node.labels.insert("unum.ephemeral".to_owned(), is_ephemeral.to_string());
    client.publisher(node.clone()).push(counter(1)).await?;
    Ok(node.key)
}

/// The leader looks at the nodes four times a second, both to see a push and to see its absence.
fn around(time: Duration) -> Range<Duration> {
    time - SECOND / 10..time + SECOND
}

pub(super) async fn expect_status(
    cluster: &Cluster,
    key: &NodeKey,
    status: NodeStatus,
    when: Range<Duration>,
) -> anyhow::Result<()> {
    let has_status = async || cluster.observer.state().nodes.get(key).filter(|node| node.status == status).map(drop);
    expect_within(&format!("{key} is {status:?}"), when, has_status).await
}

pub(super) async fn expect_within(
    what: &str,
    when: Range<Duration>,
    holds: impl AsyncFnMut() -> Option<()>,
) -> anyhow::Result<()> {
    let timeout = when.end.checked_sub(trace::now()).context("the time has passed")?;
    until_in(timeout, what, holds).await?;
    ensure!(trace::now() >= when.start, "too early: {what} at {:.3?}, not within {when:.3?}", trace::now());
    Ok(())
}
