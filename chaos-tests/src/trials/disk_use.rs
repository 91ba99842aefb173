//! Disk usage trial: a replica's disk usage stays bounded regardless of the number of pushes.
//!
//! Run this measurement on a release build.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use futures::{StreamExt, TryStreamExt};
use unum_client::{Change, Client};

use super::trial::{Trial, case};
use crate::counter::{counter_with, publisher};
use crate::harness::cluster::{Cluster, until_in};
use crate::harness::host::print_line;

pub(super) const TRIAL: Trial = Trial {
    name: "disk-use",
    about: "a replica's disk usage stays bounded",
    cases: &[
        case!(Manual 1800 the_directory_does_not_grow_with_the_number_of_pushes),
        case!(Manual 1800 removing_data_reclaims_disk_and_memory),
    ],
};

const NODES: usize = 100;
const PUSHES: i64 = 200_000;
const PAYLOAD_BYTES: usize = 1_000;

/// Turns history off, because samples intentionally retain removed rows and have their own size limit.
async fn without_history(cluster: &Cluster) -> anyhow::Result<()> {
    let client = cluster.client_of_all()?;
    client.query("ALTER HISTORY OFF").await?;
    Ok(())
}

fn size(dir: &Path) -> anyhow::Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(dir)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        bytes += if kind.is_dir() { size(&entry.path())? } else { entry.metadata()?.len() };
    }
    Ok(bytes)
}

/// The slack allowed after the catalog is emptied. Disk use may exceed twice the live data by `DISK_SPARE_BYTES`, and
/// memory use may exceed that of an empty replica by `MEMORY_SPARE_KIB`.
const DISK_SPARE_BYTES: f64 = 16.0 * 1024.0 * 1024.0;
const MEMORY_SPARE_KIB: u64 = 64 * 1024;
const RECLAIM_TIMEOUT: Duration = Duration::from_secs(600);

/// The number of nodes that push `LARGE_BYTES` each, for 300 MB in total.
const LARGE_NODES: usize = 5_000;
const LARGE_BYTES: usize = 60_000;
const AT_ONCE: usize = 16;

/// Resident memory of a replica's process.
fn memory_kib(cluster: &Cluster, id: u64) -> anyhow::Result<u64> {
    status_kib(cluster, id, "VmRSS:")
}

/// Peak resident memory since startup or the last [`reset_peak`].
fn peak_kib(cluster: &Cluster, id: u64) -> anyhow::Result<u64> {
    status_kib(cluster, id, "VmHWM:")
}

fn status_kib(cluster: &Cluster, id: u64, line: &str) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{}/status", cluster.process(id)?.id()))?;
    let value = status.lines().find_map(|found| found.strip_prefix(line)).context("a line of status")?;
    Ok(value.trim().trim_end_matches(" kB").parse()?)
}

/// Resets the peak resident memory to the current value. See `clear_refs` in proc(5).
fn reset_peak(cluster: &Cluster, id: u64) -> anyhow::Result<()> {
    Ok(std::fs::write(format!("/proc/{}/clear_refs", cluster.process(id)?.id()), "5")?)
}

/// Measures the restart of a 300 MB catalog, then checks that emptying it reclaims disk and memory.
async fn removing_data_reclaims_disk_and_memory(_: u64) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    without_history(&cluster).await?;
    let client = cluster.client_of_all()?;
    publisher(&client, "stays").push(counter_with(1, 100)).await?;
    let ids = [1, 2, 3];
    let memory = |cluster: &Cluster| ids.iter().map(|id| memory_kib(cluster, *id)).collect::<anyhow::Result<Vec<_>>>();
    let disk = |cluster: &Cluster| {
        ids.iter().map(|id| size(&cluster.member(*id).data_dir)).collect::<anyhow::Result<Vec<_>>>()
    };
    let empty = memory(&cluster)?;
    print_line(&format!("empty: {empty:?} KiB of memory, {:?} bytes of disk", disk(&cluster)?));
    let pushes = futures::stream::iter(0..LARGE_NODES).map(async |node| {
        publisher(&client, &format!("n{node}")).push_whole(counter_with(node as i64, LARGE_BYTES)).await.map(drop)
    });
    pushes.buffer_unordered(AT_ONCE).try_collect::<()>().await?;
    print_line(&format!("full: {:?} KiB of memory, {:?} bytes of disk", memory(&cluster)?, disk(&cluster)?));
    let leader = cluster.leader(1).await?;
    let restarted = 1 + leader % 3;
    assert_eq!(cluster.stop(restarted)?, Some(0));
    cluster.spawn(restarted)?;
    cluster.wait_until_answers(restarted).await?;
    let peak = peak_kib(&cluster, restarted)?;
    print_line(&format!("replica {restarted} was restarted: {:?} KiB of memory, peak {peak}", memory(&cluster)?));

    let serving = memory_kib(&cluster, leader)?;
    reset_peak(&cluster, leader)?;
    let joins = cluster.next_id();
    cluster.join(joins)?;
    // The new replica must also apply the entries after the snapshot.
    let answers = async || cluster.answers(joins).await.then_some(());
    until_in(RECLAIM_TIMEOUT, "the new replica has caught up", answers).await?;
    print_line(&format!(
        "replica {joins} received a raft snapshot: the leader peaked at {} KiB, up from {serving}; the receiver peaked at {}, then used {}",
        peak_kib(&cluster, leader)?,
        peak_kib(&cluster, joins)?,
        memory_kib(&cluster, joins)?,
    ));

    client.query("DROP TABLE cluster_payload").await?;
    // Remove the nodes too, because the metadata of 5,000 nodes is itself large.
    let are_down = async || {
        let up = client.query("SELECT 1 FROM nodes WHERE node_type = 'test' AND status <> 'down'").await.ok()?;
        (up.row_count() == 0).then_some(())
    };
    until_in(RECLAIM_TIMEOUT, "all nodes are down", are_down).await?;
    let reaped =
        client.change(Change::ReapNodes { node_type: Some("test".parse()?), down_for: Duration::ZERO }).await?;
    print_line(&reaped);
    let started = Instant::now();
    let is_reclaimed = async || {
        let metric = |id, name| cluster.metric(id, name);
        let is_small = |id: u64| {
            let live = metric(id, "unum_catalog_bytes")? + metric(id, "unum_log_bytes")?;
            let taken = size(&cluster.member(id).data_dir).ok()? as f64;
            let memory = memory_kib(&cluster, id).ok()?;
            (taken <= 2.0 * live + DISK_SPARE_BYTES && memory <= empty[id as usize - 1] + MEMORY_SPARE_KIB)
                .then_some(())
        };
        ids.into_iter().map(is_small).collect::<Option<Vec<()>>>().map(drop)
    };
    let reclaimed = until_in(RECLAIM_TIMEOUT, "disk and memory are reclaimed", is_reclaimed).await;
    let seconds = started.elapsed().as_secs();
    print_line(&format!(
        "{seconds} s after it was emptied: {:?} KiB of memory, {:?} bytes of disk",
        memory(&cluster)?,
        disk(&cluster)?
    ));
    reclaimed
}

/// Makes `pushes` pushes in total, from all nodes concurrently.
async fn push_all(client: &Client, pushes: i64) -> anyhow::Result<()> {
    let node = |node: usize| {
        let mut publisher = publisher(client, &format!("n{node}"));
        async move {
            for value in 0..pushes / NODES as i64 {
                publisher.push(counter_with(value * NODES as i64 + node as i64, PAYLOAD_BYTES)).await?;
            }
            anyhow::Ok(())
        }
    };
    let nodes: Vec<_> = (0..NODES).map(|id| tokio::spawn(node(id))).collect();
    for node in nodes {
        node.await??;
    }
    Ok(())
}

async fn the_directory_does_not_grow_with_the_number_of_pushes(_: u64) -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    without_history(&cluster).await?;
    let client = cluster.client_of_all()?;
    let started = Instant::now();
    let (mut live_max, mut sizes) = (0.0f64, Vec::new());
    for part in 1..=8 {
        push_all(&client, PUSHES / 4).await?;
        let mut largest = 0;
        for id in 1..=3 {
            let metric = |name| cluster.metric(id, name).with_context(|| format!("{name} is not in /metrics"));
            let live = metric("unum_catalog_bytes")? + metric("unum_log_bytes")?;
            live_max = live_max.max(live);
            largest = largest.max(size(&cluster.member(id).data_dir)?);
        }
        sizes.push(largest);
        print_line(&format!(
            "{} pushes in {} s: the largest directory has {} KiB; live data (catalog and log) peaked at {} KiB",
            part * PUSHES / 4,
            started.elapsed().as_secs(),
            largest / 1024,
            live_max as u64 / 1024,
        ));
    }
    let (first_half, second_half) = (sizes[..4].iter().max(), sizes[4..].iter().max());
    print_line(&format!("largest in the first {PUSHES}: {first_half:?} bytes, in the next {PUSHES}: {second_half:?}"));
    let largest = *sizes.iter().max().expect("eight sizes") as f64;
    assert!(largest <= 8.0 * live_max, "{largest} bytes on disk for {live_max} bytes of live data");
    Ok(())
}
