//! Trial of the pace. A slow disk overloads a replica on any machine. The benchmark `swarm-overload` uses CPU time
//! instead.

use std::time::Duration;

use anyhow::{Context as _, ensure};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use unum_client::{Client, NodeDescription, NodeKey, Publisher};

use super::trial::{Trial, cannot_run, case};
use crate::counter::counter;
use crate::faults::disk::hold_syncs;
use crate::harness::cluster::{Cluster, until, until_in};
use crate::harness::host::missing;
use crate::harness::http::Http;

pub(super) const TRIAL: Trial = Trial {
    name: "pace",
    about: "an overloaded cluster slows its nodes, and still notices a dead one (strace)",
    cases: &[case!(Area 240 nodes_stay_up_while_the_pace_rises_and_ends)],
};

const NODES: usize = 200;
const INTERVAL: Duration = Duration::from_secs(2);
const TTL: Duration = Duration::from_secs(6);
const PACE_MAX: u32 = 3;
const SYNC_TIME: Duration = Duration::from_millis(900);
const RECOVERY_TIME_MAX: Duration = Duration::from_secs(120);

/// The time that the leader may take to record a status, and a query to show it.
const SLACK: Duration = Duration::from_secs(10);

async fn nodes_stay_up_while_the_pace_rises_and_ends(_: u64) -> anyhow::Result<()> {
    cannot_run(missing(false, &["strace"]))?;
    let cluster = Cluster::start_with(1, &format!("[nodes]\npace_max = {PACE_MAX}\n")).await?;
    let client = cluster.client(1)?;
    let (latest_pace, mut nodes) = (watch::Sender::new(1.0), JoinSet::new());
    for number in 0..NODES {
        let mut node = publisher(&client, &format!("n{number}"))?;
        node.push(counter(0)).await?;
        nodes.spawn(push_at_the_pace(node, latest_pace.clone()));
    }
    ensure!(pace(&client).await == Some(1.0), "a healthy cluster is paced");
    let started = client.query("SELECT CAST(NOW(6) AS CHAR) AS now").await?;
    let started_at: String = started.rows().next().context("no row")?.get("now")?;

    let tracers = hold_syncs(&cluster, &[1], SYNC_TIME).await?;
    until("the pace is at its maximum", async || pace(&client).await.filter(|pace| *pace == f64::from(PACE_MAX)))
        .await?;
    until("the nodes learn it", async || (*latest_pace.borrow() >= 2.0).then_some(())).await?;
    ensure!(cluster.metric(1, "unum_pace") == Some(PACE_MAX.into()), "the metric lacks the pace");
    let refusal = Http::new(&cluster.member(1).http_addr).send("POST /v1/ingest/publish", "{}")?;
    ensure!(refusal.header("unum-pace-percent") == Some("300"), "an HTTP error lacks the pace: {refusal:?}");

    let died_at = Instant::now();
    publisher(&client, "dead")?.push(counter(0)).await?;
    tracers.into_iter().try_for_each(|tracer| tracer.end(&cluster))?;
    let is_down = async || (count(&client, "id = 'dead' AND status = 'down'").await? == 1).then_some(());
    until_in(3 * PACE_MAX * TTL + SLACK, "the dead node is down", is_down).await?;
    ensure!(died_at.elapsed() >= 3 * PACE_MAX * TTL, "the TTL was not stretched: down after {:?}", died_at.elapsed());

    let has_ended = async || pace(&client).await.filter(|pace| *pace == 1.0);
    until_in(RECOVERY_TIME_MAX.saturating_sub(died_at.elapsed()), "the pace is 1", has_ended).await?;
    until("the nodes learn it", async || (*latest_pace.borrow() == 1.0).then_some(())).await?;
    let unchanged = format!("status = 'up' AND status_since <= '{started_at}'");
    ensure!(count(&client, &unchanged).await == Some(NODES), "some living nodes turned stale");
    match nodes.try_join_next() {
        Some(ended) => Err(ended?.into()),
        None => Ok(()),
    }
}

fn publisher(client: &Client, id: &str) -> anyhow::Result<Publisher> {
    let mut node = NodeDescription::new(NodeKey::parse("test", id)?);
    node.ttl_ms = TTL.as_millis().try_into()?;
    Ok(client.publisher(node))
}

/// Returns the first error.
async fn push_at_the_pace(mut node: Publisher, latest_pace: watch::Sender<f64>) -> unum_client::Error {
    let mut value = 0;
    loop {
        let started = Instant::now();
        value += 1;
        if let Err(error) = node.push(counter(value)).await {
            return error;
        }
        latest_pace.send_replace(node.pace());
        tokio::time::sleep_until(started + INTERVAL.mul_f64(node.pace())).await;
    }
}

async fn pace(client: &Client) -> Option<f64> {
    let result = client.query("SELECT factor FROM information_schema.pace").await.ok()?;
    result.rows().next()?.get("factor").ok()
}

async fn count(client: &Client, condition: &str) -> Option<usize> {
    let result = client.query(&format!("SELECT id FROM nodes WHERE node_type = 'test' AND {condition}")).await.ok()?;
    Some(result.row_count())
}
