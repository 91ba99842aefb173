//! Slow disks overload the cluster, and its leader slows the nodes down.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use unum_catalog::NodeStatus;
use unum_chaos_tests::counter::counter;
use unum_chaos_tests::harness::cluster::{until, until_in};
use unum_chaos_tests::harness::query::first;
use unum_client::{Client, NodeDescription, NodeKey, Publisher};

use super::Setup;
use crate::cluster::Cluster;
use crate::disk::SYNC_TIME;
use crate::faults::random_time;
use crate::fleet::NODE_TYPE;
use crate::trace;

const NODES: usize = 150;
const INTERVAL: Duration = Duration::from_secs(2);
const TTL: Duration = Duration::from_secs(6);
const PACE_MAX: u32 = 3;

/// With much slower disks, no election would end within its timeout.
const SLOW_SYNC_TIME: Duration = Duration::from_millis(400);

/// The pace falls from 16 to 1 within this time.
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(100);

pub(super) async fn run(mut setup: Setup) -> anyhow::Result<()> {
    let mut cluster = setup.start_cluster(3, &format!("[nodes]\npace_max = {PACE_MAX}\n")).await?;
    let (client, mut nodes) = (cluster.client()?, JoinSet::new());
    for number in 0..NODES {
        let mut node = publisher(&client, NODE_TYPE, &format!("n{number}"))?;
        node.push(counter(0)).await?;
        nodes.spawn(push_at_the_pace(node));
    }
    ensure!(pace(&client).await? == 1.0, "a healthy cluster is paced");

    set_sync_time(&cluster, SLOW_SYNC_TIME);
    let is_highest = async || pace(&client).await.ok().filter(|pace| *pace == f64::from(PACE_MAX));
    until("the pace is at its maximum", is_highest).await?;
    let mut dead = publisher(&client, "test", "dead")?;
    let died_at = trace::now();
    dead.push(counter(0)).await?;

    // The next leader must stretch its timers too.
    sleep(random_time(&mut setup.random, 0.01, 5.0)).await;
    set_sync_time(&cluster, SYNC_TIME);
    let leader = cluster.observer.leader().context("no leader")?;
    cluster.kill(leader, &mut setup.random);
    cluster.launch(leader);

    let key = NodeKey::parse("test", "dead")?;
    let is_down =
        async || cluster.observer.state().nodes.get(&key).filter(|node| node.status == NodeStatus::Down).map(drop);
    until_in(RECOVERY_TIME_MAX, "the dead node is down", is_down).await?;
    let silence = trace::now() - died_at;
    ensure!(silence >= 3 * PACE_MAX * TTL, "the TTL was not stretched: down after {silence:.3?}");
    until_in(RECOVERY_TIME_MAX, "the pace is 1", async || pace(&client).await.ok().filter(|pace| *pace == 1.0)).await?;

    let dropped = cluster.observer.take_changes().into_iter().find(|change| change.node.status != NodeStatus::Up);
    ensure!(dropped.is_none(), "a living node has left results: {dropped:?}");
    nodes.try_join_next().map_or(Ok(()), |ended| Err(ended?.into()))
}

fn set_sync_time(cluster: &Cluster, time: Duration) {
    tracing::info!("all syncs take {time:?}");
    cluster.ids().into_iter().for_each(|id| cluster.replica(id).disk.set_sync_time(time));
}

fn publisher(client: &Client, node_type: &str, id: &str) -> anyhow::Result<Publisher> {
    let node = NodeDescription::new(NodeKey::parse(node_type, id)?);
    Ok(client.publisher(NodeDescription { ttl_ms: TTL.as_millis().try_into()?, ..node }))
}

/// Returns the first error.
async fn push_at_the_pace(mut node: Publisher) -> unum_client::Error {
    let mut value = 0;
    loop {
        let started = Instant::now();
        value += 1;
        if let Err(error) = node.push(counter(value)).await {
            return error;
        }
        sleep_until(started + INTERVAL.mul_f64(node.pace())).await;
    }
}

async fn pace(client: &Client) -> anyhow::Result<f64> {
    first(client, "SELECT factor FROM information_schema.pace", "factor").await
}
