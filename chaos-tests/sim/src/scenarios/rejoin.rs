//! A new voter crashes, and restarts with a `--join` address that no longer leads to a member.

use std::time::Duration;

use anyhow::Context as _;
use tokio::time::sleep;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::faults::membership::change_with;
use unum_chaos_tests::harness::cluster::until;
use unum_client::Change;

use super::Setup;
use super::snapshot::{SNAPSHOT_ENTRIES, frequent_snapshots};
use crate::cluster::Cluster;

/// Longer than a replica tries to join.
const OBSERVATION_TIME: Duration = Duration::from_secs(70);

pub(super) async fn run(mut setup: Setup) -> anyhow::Result<()> {
    // The new replica starts from a Raft snapshot that does not list it.
    let mut cluster = setup.start_cluster(3, &frequent_snapshots()).await?;
    let mut node = publisher(&cluster.client()?, "a");
    for value in 0..SNAPSHOT_ENTRIES {
        node.push(counter(value)).await?;
        sleep(Duration::from_millis(50)).await;
    }
    cluster.catch_up().await?;

    let contact = cluster.observer.leader().context("no leader")?;
    let id = cluster.join(Cluster::host(4), contact);
    until("the new replica serves", async || (cluster.observer.revision_of(id) > 0).then_some(())).await?;
    change_with(cluster.client()?, Change::PromoteMember { id: id.into(), force: false }).await?;

    cluster.expect_removal(contact);
    change_with(cluster.client()?, Change::RemoveMember { id: contact.into(), force: false }).await?;

    // The contact still reports its status, so the replica goes on before it has applied its log again.
    cluster.kill(id, &mut setup.random);
    cluster.launch(id);
    sleep(Duration::from_millis(10)).await;
    cluster.forget(contact);

    // The replica's exit would fail the run.
    sleep(OBSERVATION_TIME).await;
    cluster.catch_up().await
}
