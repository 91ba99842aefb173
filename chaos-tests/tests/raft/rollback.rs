//! Tests of rolled-back data directories, as restored from a VM snapshot or a copy.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_client::Consistency;

const LONG_ELECTION_TIMEOUTS: &str = "[raft]\nelection_timeout_min_ms = 2000\nelection_timeout_max_ms = 3000\n";

/// How long to check that no read contradicts an earlier one.
const WATCHED: Duration = Duration::from_secs(8);

/// Restores a copy of the data directory, as an operator would.
fn copy_back(cluster: &Cluster, id: u64, saved: &Path) -> anyhow::Result<()> {
    let dir = &cluster.member(id).data_dir;
    std::fs::remove_dir_all(dir)?;
    Ok(std::fs::rename(saved, dir)?)
}

/// Returns the leader and the two followers.
async fn followers(cluster: &Cluster) -> anyhow::Result<(u64, u64, u64)> {
    let leader = cluster.leader(1).await?;
    Ok((leader, 1 + leader % 3, 1 + (leader + 1) % 3))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn rolled_back_replica_recovers_its_lost_entries() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let (leader, past, other) = followers(&cluster).await?;
    let mut pushing = publisher(&cluster.client(leader)?, "a");
    pushing.push(counter(1)).await?;
    cluster.kill(past)?;
    let saved = cluster.copy_directory(past)?;
    for value in 2..=21 {
        pushing.push(counter(value)).await?;
    }
    let revision = pushing.push(counter(22)).await?.revision;
    // The replica catches up in one batch, with no later entries.
    cluster.spawn(past)?;
    // Wait until a peer has seen this replica's progress, which it then remembers.
    let client = cluster.client(other)?;
    let known = format!("SELECT 1 FROM replicas WHERE id = {past} AND applied >= {revision}");
    let is_known = async || client.query(&known).await.ok().filter(|rows| rows.row_count() == 1).map(drop);
    until("the peers know the replica's log position", is_known).await?;

    // Stop the leader, which would otherwise resend the entries before the rollback is detected.
    cluster.kill(leader)?;
    cluster.kill(past)?;
    cluster.roll_back(past, &saved)?;
    cluster.spawn(past)?;
    cluster.wait_until_answers(past).await?;
    assert_eq!(read_counter(&cluster.client(past)?, "a").await?, 22);
    let log = cluster.log(past);
    assert!(log.contains("the data directory was rolled back: this replica"), "{log}");
    until("the replica has caught up", async || {
        cluster.log(past).contains("caught up to its last known log position").then_some(())
    })
    .await?;
    cluster.spawn(leader)?;
    cluster.wait_until_answers(leader).await?;
    // The replica counts toward the quorum again.
    cluster.kill(other)?;
    pushing.push(counter(23)).await?;
    Ok(())
}

/// Prepares three stopped replicas: a leader with all writes, a follower with a saved older directory, and a follower
/// that missed the writes.
async fn prepare_lagging_followers() -> anyhow::Result<(Cluster, [u64; 3], PathBuf)> {
    // Long timeouts prevent spurious elections on a busy machine.
    let mut cluster = Cluster::start_with(3, LONG_ELECTION_TIMEOUTS).await?;
    let (leader, past, away) = followers(&cluster).await?;
    let mut pushing = publisher(&cluster.client(leader)?, "a");
    pushing.push(counter(1)).await?;
    cluster.kill(past)?;
    let saved = cluster.copy_directory(past)?;
    cluster.spawn(past)?;
    cluster.wait_until_answers(past).await?;
    cluster.kill(away)?;
    for value in 2..=20 {
        pushing.push(counter(value)).await?;
    }
    cluster.kill(past)?;
    cluster.kill(leader)?;
    Ok((cluster, [leader, past, away], saved))
}

/// While the only replica with all writes is down, a copied directory must not complete a quorum.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn copied_directory_cannot_elect_a_leader_that_lacks_committed_entries() -> anyhow::Result<()> {
    let (mut cluster, [leader, past, away], saved) = prepare_lagging_followers().await?;
    copy_back(&cluster, past, &saved)?;
    cluster.spawn(past)?;
    cluster.spawn(away)?;
    let waits = async || cluster.log(past).contains("the data directory was copied: this replica").then_some(());
    until("the replica logs that its directory was copied", waits).await?;
    let began = Instant::now();
    while began.elapsed() < WATCHED {
        for id in [past, away] {
            assert!(!cluster.answers(id).await, "replica {id} served a read that misses an acknowledged write");
        }
    }
    cluster.spawn(leader)?;
    for id in 1..=3 {
        cluster.wait_until_answers(id).await?;
        assert_eq!(read_counter(&cluster.client(id)?, "a").await?, 20);
    }
    Ok(())
}

/// A machine rollback is undetectable while the only replica with the lost writes is down. When that replica returns,
/// it must not serve its diverged state.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replica_left_behind_by_a_rollback_serves_no_diverged_reads() -> anyhow::Result<()> {
    let (mut cluster, [leader, past, away], saved) = prepare_lagging_followers().await?;
    cluster.roll_back(past, &saved)?;
    cluster.spawn(past)?;
    cluster.spawn(away)?;
    cluster.wait_until_answers(past).await?;
    let client = cluster.client(past)?;
    let mut going_on = publisher(&client, "b");
    for value in 1..=40 {
        going_on.push(counter(value)).await?;
    }

    cluster.spawn(leader)?;
    // The alarm's value counts the revisions that only this replica has: pushes 2 to 20, plus the replicas' own pushes.
    let counted = async || {
        let sql = format!("SELECT value FROM alarms WHERE alarm = 'left_behind' AND replica = {leader}");
        client.query(&sql).await.ok()?.rows().next()?.get::<u64>("value").ok().filter(|value| *value >= 19)
    };
    let only_there = until("the peers know of the entry that only one replica has", counted).await?;
    assert!(only_there < 1_000, "{only_there} revisions");
    let began = Instant::now();
    while began.elapsed() < WATCHED {
        for consistency in [Consistency::Linearizable, Consistency::Stale] {
            let asked = cluster.client(leader)?.with_timeout(Duration::from_millis(500)).with_consistency(consistency);
            let told = read_counter(&asked, "a").await;
            assert!(told.as_ref().map_or(true, |told| *told == 1), "the cluster never committed {told:?}");
        }
    }
    assert!(cluster.ended(leader)?.is_none(), "the former leader must keep running");
    assert_eq!(read_counter(&client, "b").await?, 40);
    Ok(())
}
