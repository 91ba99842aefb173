//! A follower misses a node's removal, and catches up from a Raft snapshot. Random faults rarely do that.

use std::time::Duration;

use anyhow::ensure;
use tokio::time::sleep;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::query::texts;
use unum_client::{Change, Client, NodeKey};
use unum_sim_kernel::Link;

use super::Setup;

pub(super) const SNAPSHOT_ENTRIES: i64 = 100;

/// Settings with which a replica that is behind needs a Raft snapshot.
pub(super) fn frequent_snapshots() -> String {
    format!("[raft]\nraft_snapshot_entries = {SNAPSHOT_ENTRIES}\nraft_log_entries_kept = 0\n")
}

pub(super) async fn run(setup: Setup) -> anyhow::Result<()> {
    let cluster = setup.start_cluster(3, &frequent_snapshots()).await?;
    let follower = cluster.follower()?;
    let others = cluster.ids().into_iter().filter(|id| *id != follower);
    let client = Client::builder(Vec::from_iter(others.map(|id| cluster.endpoint(id)))).build()?;
    publisher(&client, "leaves").push(counter(0)).await?;
    cluster.catch_up().await?;

    cluster.set_peer_links(follower, Link::Down);
    client.change(Change::RemoveNode { node: NodeKey::parse("test", "leaves")? }).await?;
    let mut stays = publisher(&client, "stays");
    for value in 0..3 * SNAPSHOT_ENTRIES {
        stays.push(counter(value)).await?;
        sleep(Duration::from_millis(50)).await;
    }
    cluster.set_peer_links(follower, Link::Healthy);
    cluster.catch_up().await?;

    let at_follower = Client::builder([cluster.endpoint(follower)]).build()?;
    let nodes = texts(&at_follower, "SELECT node_id FROM cluster_counter").await?;
    ensure!(nodes == ["stays"], "the follower has rows of {nodes:?}");
    Ok(())
}
