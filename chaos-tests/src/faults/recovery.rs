//! Data directory loss and the operator's recovery procedures.

use std::time::Duration;

use anyhow::Context;
use unum_client::{Change, Client};
use unum_proto::model::ClusterId;

use super::membership::{self, change};
use super::network::{self, Impairment};
use crate::counter::{counter_with, publisher};
use crate::harness::cluster::{Cluster, Process, free_address, until};

/// The node count and payload that make a Raft snapshot large enough to strain a slow link.
const NODES: usize = 20;
const PAYLOAD_BYTES: usize = 60_000;

/// Timeout for a bootstrap attempt that must be rejected. The SDK gives each replica at least two seconds.
const INIT_TIMEOUT: Duration = Duration::from_secs(3);

/// The cluster IDs that the replicas report. Stopped and uninitialized replicas report none.
async fn cluster_ids(client: &Client) -> Vec<ClusterId> {
    let statuses = client.statuses().await.into_iter().filter_map(|(_, status)| status.ok());
    statuses.filter_map(|status| status.cluster_id).collect()
}

/// Checks that a wiped replica cannot bootstrap a second cluster. It may adopt `running`, the ID of the existing
/// cluster, until its peers detect the wipe.
async fn verify_bootstrap_is_rejected(cluster: &Cluster, id: u64, running: Option<ClusterId>) -> anyhow::Result<()> {
    let client = cluster.client(id)?.with_timeout(INIT_TIMEOUT);
    if let Ok(said) = client.init().await {
        anyhow::bail!("replica {id}, which lost its directory, bootstrapped a second cluster: {said}");
    }
    // The bootstrap may have succeeded even though no response arrived.
    if let Some(second) = cluster_ids(&client).await.into_iter().find(|group| Some(*group) != running) {
        anyhow::bail!("replica {id}, which lost its directory, is in cluster {second} instead of {running:?}");
    }
    Ok(())
}

/// Restarts a replica with an empty data directory and tries to bootstrap it. Its peers must reject it, after which it
/// is replaced.
pub async fn return_empty(cluster: &mut Cluster, id: u64) -> anyhow::Result<()> {
    let running = cluster_ids(&cluster.client_of_all()?).await.first().copied();
    anyhow::ensure!(running.is_some(), "no replica reports its cluster ID");
    cluster.kill(id)?;
    cluster.wipe(id)?;
    cluster.spawn(id)?;
    verify_bootstrap_is_rejected(cluster, id, running).await?;
    let (code, log) = cluster.wait_until_ended(id).await?;
    anyhow::ensure!(code == Some(78), "replica {id} came back without its directory and ended with {code:?}:\n{log}");
    membership::replace(cluster, id).await
}

/// Kills all replicas, wipes one and recovers a new cluster from the most up-to-date survivor. The replicas get new IDs
/// at their old addresses.
pub async fn recover(cluster: &mut Cluster, all: &[u64], lost: u64) -> anyhow::Result<()> {
    for id in all {
        cluster.kill(*id)?;
    }
    cluster.wipe(lost)?;
    cluster.spawn(lost)?;
    // The wiped replica must not bootstrap by itself.
    verify_bootstrap_is_rejected(cluster, lost, None).await?;
    cluster.kill(lost)?;
    let survivors: Vec<u64> = all.iter().copied().filter(|id| *id != lost).collect();
    let first = cluster.recover(&survivors)?;
    cluster.wait_until_answers(first).await?;
    replace_all(cluster, &[&survivors[1..], &[lost]].concat()).await
}

/// Recovers a new cluster in place of the first replica, then restarts the old cluster's other replicas, which clients
/// still use. Checks that these old replicas exit, and replaces them.
pub async fn return_old_majority(cluster: &mut Cluster, all: &[u64]) -> anyhow::Result<()> {
    all.iter().try_for_each(|id| cluster.kill(*id))?;
    let first = cluster.recover(all)?;
    cluster.wait_until_answers(first).await?;
    all[1..].iter().try_for_each(|id| cluster.spawn(*id))?;
    for id in &all[1..] {
        let (code, log) = cluster.wait_until_ended(*id).await?;
        anyhow::ensure!(code == Some(78), "replica {id} of the old cluster exited with {code:?}:\n{log}");
    }
    replace_all(cluster, &all[1..]).await
}

/// Starts copies of running replicas. The copies advertise new addresses and are expected to exit.
pub async fn start_clones(cluster: &mut Cluster, ids: &[u64]) -> anyhow::Result<()> {
    let mut clones = Vec::new();
    for &id in ids {
        cluster.stop(id)?;
        let copy = cluster.copy_directory(id)?;
        cluster.spawn(id)?;
        cluster.wait_until_answers(id).await?;
        let (mut args, peer_addr) = (cluster.serve_args(id), free_address()?);
        for at in 1..args.len() {
            args[at] = match args[at - 1].as_str() {
                "--data-dir" => copy.display().to_string(),
                "--peer-listen" => peer_addr.clone(),
                "--listen" | "--mysql-listen" | "--http-listen" => free_address()?,
                _ => continue,
            };
        }
        args.extend(["--advertise".to_owned(), peer_addr]);
        clones.push((copy, args));
    }
    let mut running = Vec::new();
    for (copy, args) in clones {
        running.push((Process::spawn(&cluster.program()?, &args, &copy.with_extension("clone.log"))?, copy));
    }
    for (mut clone, copy) in running {
        let (code, log) = until("the clone exits", async || clone.ended().ok().flatten()).await?;
        anyhow::ensure!(
            code == Some(78) && log.contains("is already running at"),
            "a clone exited with {code:?}:\n{log}"
        );
        std::fs::remove_dir_all(copy)?;
    }
    Ok(())
}

/// Replaces stopped replicas of a former cluster with new voters.
async fn replace_all(cluster: &mut Cluster, ids: &[u64]) -> anyhow::Result<()> {
    for id in ids {
        let new = cluster.replace(*id)?;
        cluster.wait_until_answers(new).await?;
        change(cluster, Change::PromoteMember { id: new.into(), force: false }).await?;
    }
    Ok(())
}

/// Keeps a replica down until it needs a Raft snapshot, then restarts it with the leader's bandwidth limited.
pub async fn catch_up(cluster: &mut Cluster, id: u64, kbit: u32) -> anyhow::Result<Vec<Impairment>> {
    let client = cluster.client_of_all()?;
    for node in 0..NODES {
        let mut publisher = publisher(&client, &format!("large_{node}"));
        publisher.push_whole(counter_with(rand::random_range(0..i64::MAX), PAYLOAD_BYTES)).await?;
    }
    cluster.kill(id)?;
    let asked = async |sql: &str| -> Option<u64> { client.query(sql).await.ok()?.rows().next()?.get("entry").ok() };
    let last = async || asked("SELECT max(last_log) AS entry FROM replicas").await;
    let before = until("the last log index is known", last).await?;
    let first = format!("SELECT min(first_log) AS entry FROM cluster_raft_status WHERE replica <> {id}");
    until("the other replicas have purged their logs", async || asked(&first).await.filter(|first| *first > before))
        .await?;
    let other = cluster.members.iter().map(|member| member.id).find(|other| *other != id).context("another replica")?;
    let narrow = network::throttle(cluster, &[cluster.leader(other).await?], kbit)?;
    cluster.spawn(id)?;
    cluster.wait_until_answers(id).await?;
    Ok(narrow)
}
