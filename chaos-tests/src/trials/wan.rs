//! Replicas with a round trip of 200 ms between them, behind delaying TCP proxies.

use std::time::Duration;

use anyhow::ensure;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;

use super::trial::{Trial, case};
use crate::counter::{counter, publisher, read_counter};
use crate::harness::cluster::{Cluster, Setup, until};
use crate::harness::host::print_line;
use crate::harness::proxy::{self, Pipe};

pub(super) const TRIAL: Trial = Trial {
    name: "wan",
    about: "a round trip of 200 ms between replicas",
    cases: &[case!(Area 120 defaults_raise_an_alarm), case!(Area 180 preset_is_stable_and_fails_over)],
};

/// The WAN preset of Raft timeouts from docs/operate/CLUSTERING.md.
const PRESET: &str =
    "[raft]\nheartbeat_interval_ms = 500\nelection_timeout_min_ms = 1500\nelection_timeout_max_ms = 3000\n";

const ONE_WAY: Duration = Duration::from_millis(100);

async fn defaults_raise_an_alarm(_: u64) -> anyhow::Result<()> {
    let (cluster, delay) = start("", Duration::ZERO).await?;
    delay.send_replace(ONE_WAY);
    let client = cluster.client(1)?;
    let names_preset = |alarm: &String| alarm.starts_with("peer_latency") && alarm.contains("WAN preset");
    until("peer_latency is raised", async || client.status().await.ok()?.alarms.iter().any(names_preset).then_some(()))
        .await
}

async fn preset_is_stable_and_fails_over(_: u64) -> anyhow::Result<()> {
    let (mut cluster, _) = start(PRESET, ONE_WAY).await?;
    let (client, term) = (cluster.client_of_all()?, cluster.term().await?);
    let mut node = publisher(&client, "a");
    for value in 0..30 {
        node.push(counter(value)).await?;
        ensure!(read_counter(&client, "a").await? == value);
    }
    let status = client.status().await?;
    ensure!(status.term == term && !status.alarms.concat().contains("peer_latency"), "was term {term}: {status:?}");
    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    let killed = Instant::now();
    node.push(counter(-1)).await?;
    print_line(&format!("first push {} ms after the leader was killed", killed.elapsed().as_millis()));
    Ok(())
}

/// Starts three replicas with mTLS. Also returns a sender that sets the one-way network delay between them.
async fn start(config: &str, delay: Duration) -> anyhow::Result<(Cluster, watch::Sender<Duration>)> {
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(3, config) })?;
    let (control, mut proxies) = (watch::Sender::new(delay), Vec::new());
    for peer in cluster.peers() {
        let delay = control.subscribe();
        let handle = move |requests, replies| {
            tokio::spawn(forward(requests, delay.clone()));
            tokio::spawn(forward(replies, delay.clone()));
        };
        proxies.push(proxy::start(peer, handle).await?);
    }
    cluster.route_peers_through(&proxies);
    cluster.start_all().await?;
    Ok((cluster, control))
}

/// Delays each chunk without limiting throughput.
async fn forward(Pipe { mut from, mut to }: Pipe, delay: watch::Receiver<Duration>) -> std::io::Result<()> {
    to.as_ref().set_nodelay(true)?;
    let (sender, mut chunks) = mpsc::channel(1024);
    tokio::spawn(async move {
        let mut buffer = vec![0; 64 * 1024];
        while let Ok(read @ 1..) = from.read(&mut buffer).await {
            let due = Instant::now() + *delay.borrow();
            if sender.send((due, buffer[..read].to_vec())).await.is_err() {
                break;
            }
        }
    });
    while let Some((due, chunk)) = chunks.recv().await {
        tokio::time::sleep_until(due).await;
        to.write_all(&chunk).await?;
    }
    Ok(())
}
