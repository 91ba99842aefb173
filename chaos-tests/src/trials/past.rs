//! Trial of the records of the past: however many there were, a new node still fits in a small catalog.

use std::ops::Range;
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::{StreamExt, TryStreamExt, stream};
use unum_client::config::{ConfigEntry, ConfigType, config_table};
use unum_client::{Client, NodeDescription, NodeKey, Publisher};
use unum_proto::model::config::IN_MEMORY_LABEL;
use unum_proto::wire;
use unum_proto::wire::config_client::ConfigClient;

use super::trial::{Trial, case};
use crate::harness::cluster::{Cluster, until_in};
use crate::harness::host::print_line;
use crate::harness::query::{first, last_change};

pub(super) const TRIAL: Trial = Trial {
    name: "past",
    about: "finished changes, short-lived pods and unused leases beside a small quota",
    cases: &[
        case!(Area 60 unused_leases),
        case!(Area 300 some_changes),
        case!(Area 300 some_pods),
        case!(Manual 3600 many_changes),
        case!(Manual 3600 many_pods),
    ],
};

const KEYS: [&str; 5] = ["a", "b", "c", "d", "e"];
const CONCURRENT_NODES: usize = 48;
const TIMEOUT: Duration = Duration::from_secs(120);

async fn some_changes(_: u64) -> Result<()> {
    changes(1 << 20, 200, 150).await
}

async fn many_changes(_: u64) -> Result<()> {
    changes(16 << 20, 1_000, 1_500).await
}

async fn some_pods(_: u64) -> Result<()> {
    pods(1 << 20, 3_000).await
}

async fn many_pods(_: u64) -> Result<()> {
    pods(16 << 20, 150_000).await
}

async fn start(limit: &str) -> Result<(Cluster, Client)> {
    let cluster = Cluster::start_with(1, &format!("[limits]\n{limit}\n")).await?;
    let client = cluster.client(1)?.with_timeout(TIMEOUT);
    Ok((cluster, client))
}

fn pod(number: u32) -> Result<NodeDescription> {
    let mut node = NodeDescription::new(NodeKey::parse("web", &format!("pod-{number:08}"))?);
    node.labels.insert(IN_MEMORY_LABEL.into(), "true".into());
    node.ttl_ms = 3_600_000;
    Ok(node)
}

async fn join(client: &Client, number: u32) -> Result<Publisher> {
    let mut publisher = client.publisher(pod(number)?);
    publisher.push_whole(vec![config_table(KEYS.map(|key| ConfigEntry::new(key, "1", ConfigType::Integer)))?]).await?;
    Ok(publisher)
}

async fn for_each(numbers: Range<u32>, run: impl AsyncFn(u32) -> Result<()>) -> Result<()> {
    stream::iter(numbers).map(|number| run(number)).buffer_unordered(CONCURRENT_NODES).try_collect().await
}

async fn changes(quota: u64, nodes: u32, count: u32) -> Result<()> {
    let (_cluster, client) = start(&format!("catalog_bytes_max = {quota}")).await?;
    for_each(0..nodes, async |number| join(&client, number).await.map(drop)).await?;
    for _ in 0..count {
        client.query("SET CONFIG web a = 1").await?;
    }
    join(&client, nodes).await?;
    verify_bounded(&client, quota).await
}

async fn pods(quota: u64, count: u32) -> Result<()> {
    let (cluster, client) = start(&format!("catalog_bytes_max = {quota}")).await?;
    join(&client, 0).await?.remove_node().await?;
    client.query("SET CONFIG web a = 1, b = 1, c = 1, d = 1, e = 1").await?;
    let change = last_change(&client).await?;
    let outcome = wire::ConfigOutcome::Applied.into();
    let reports =
        KEYS.map(|key| wire::ConfigReport { change, key: key.into(), outcome, attempt: 1, ..Default::default() });
    let config = ConfigClient::connect(format!("http://{}", cluster.member(1).addr)).await?;
    let live_briefly = async |number| {
        let mut publisher = join(&client, number).await?;
        let request = wire::ConfigReportRequest { node: Some((&pod(number)?.key).into()), reports: reports.to_vec() };
        until_in(TIMEOUT, "the pod reports", async || config.clone().report(request.clone()).await.ok()).await?;
        ensure!(publisher.remove_node().await?, "pod {number} was not removed");
        Ok(())
    };
    for_each(1..count, live_briefly).await?;
    let read = join(&client, count).await?.read_settings(KEYS.map(String::from).into()).await?;
    ensure!(read.values.len() == KEYS.len(), "the service has lost values");
    verify_bounded(&client, quota).await
}

async fn verify_bounded(client: &Client, quota: u64) -> Result<()> {
    const USAGE: &str = "SELECT * FROM catalog_usage WHERE holder = 'catalog'";
    for column in ["change_bytes", "tombstone_bytes"] {
        let is_bounded = async || first::<u64>(client, USAGE, column).await.ok().filter(|bytes| *bytes <= quota / 2);
        print_line(&format!("{column}: {}", until_in(TIMEOUT, column, is_bounded).await?));
    }
    Ok(())
}

async fn unused_leases(_: u64) -> Result<()> {
    let (_cluster, client) = start("nodes_max = 100").await?;
    let register_only = async |number| {
        let mut publisher = client.publisher(pod(number)?);
        publisher.register().await?;
        publisher.release().await?;
        Ok(())
    };
    for_each(0..250, register_only).await?;
    join(&client, 250).await.map(drop)
}
