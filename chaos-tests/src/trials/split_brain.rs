//! Split-brain trial: routine operations that could fork a cluster's history.

use std::time::Duration;

use anyhow::{Context, ensure};
use unum_client::{Address, BackupOptions, Change};

use super::trial::{Trial, case};
use crate::checker::{Verdict, check};
use crate::counter::{counter, publisher, read_counter};
use crate::harness::cluster::{Cluster, binary, run, until};
use crate::harness::host::print_line;
use crate::scenarios::run::until_written;
use crate::violation::BROKEN;
use crate::workload::{PAUSE_MAX, Traffic, Workload};

pub(super) const TRIAL: Trial = Trial {
    name: "split_brain",
    about: "operations that could split a cluster's history",
    cases: &[
        case!(Area 150 rollback),
        case!(Area 120 clones),
        case!(Area 120 recovery),
        case!(Manual 1800 rollback_30_times),
    ],
};

/// Raft timeouts long enough that a busy machine causes no extra elections, which would change the terms.
const TIMING: &str = "[raft]\nelection_timeout_min_ms = 600\nelection_timeout_max_ms = 1000\n";

const WORKLOAD: Workload = Workload {
    writers: 2,
    duplicating: 0,
    readers: 8,
    watchers: 0,
    removed: 0,
    changers: 0,
    operators: 0,
    agents_die: false,
    pause_max: PAUSE_MAX,
};

const LOST_WRITES: i64 = 30;

async fn rollback(seed: u64) -> anyhow::Result<()> {
    fork(seed).await.map(drop)
}

async fn rollback_30_times(seed: u64) -> anyhow::Result<()> {
    let mut reused = 0;
    for seed in seed..seed + 30 {
        reused += u32::from(fork(seed).await.with_context(|| format!("seed {seed}"))?);
    }
    print_line(&format!("{reused} of 30 runs reused the term of the lost writes"));
    ensure!(reused >= 10, "too few runs reused a term");
    Ok(())
}

/// Forks the Raft history. Replicas 1 and 2 acknowledge writes, replica 2's data directory is rolled back, and replicas
/// 2 and 3 continue without those writes. Replica 1 then returns.
///
/// The seed selects how often leadership moves before the lost writes, and which history is longer. Returns whether
/// both histories used the same term.
async fn fork(seed: u64) -> anyhow::Result<bool> {
    let mut cluster = Cluster::start_with(3, TIMING).await?;
    cluster.make_leader(1).await?;
    let mut lost = publisher(&cluster.client(1)?, "a");
    lost.push(counter(0)).await?;
    cluster.wait_until_answers(3).await?;
    cluster.kill(3)?;
    lost.push(counter(0)).await?;
    // Pause replica 2 to copy its directory. A restart would cost the leader its quorum, and so change the term.
    cluster.signal(2, "STOP")?;
    let copy = cluster.copy_directory(2)?;
    cluster.signal(2, "CONT")?;
    let leaders: &[u64] = [&[][..], &[2], &[2], &[2], &[2, 1]][(seed % 5) as usize];
    for leader in leaders {
        cluster.make_leader(*leader).await?;
    }
    let mut last_committed = 0;
    for value in 1..=LOST_WRITES {
        last_committed = lost.push(counter(value)).await?.revision;
    }
    // A follower learns the commit index with the next entry, and makes it durable with the one after that.
    for value in [LOST_WRITES + 1, LOST_WRITES + 2] {
        lost.push(counter(value)).await?;
    }
    let lost_term = cluster.term().await?;
    [1, 2].into_iter().try_for_each(|id| cluster.kill(id))?;
    cluster.roll_back(2, &copy)?;
    [2, 3].into_iter().try_for_each(|id| cluster.spawn(id))?;
    cluster.wait_until_answers(2).await?;
    let (majority, new_term) = (cluster.client(2)?, cluster.term().await?);
    let mut kept = publisher(&majority, "b");
    for value in 0..=[2 * LOST_WRITES, 0][(seed % 2) as usize] {
        kept.push(counter(value)).await?;
    }

    // The lost writes are a documented loss, so the checked history starts after them.
    let replicas: Vec<_> = cluster.members.iter().map(|member| (member.id, member.addr.clone())).collect();
    // Run no workload for half of the seeds in which the majority's history is the shorter one, because new writes
    // would soon make that history the longer one.
    let traffic = (seed % 4 != 3).then(|| Traffic::start(&replicas, None, WORKLOAD, seed)).transpose()?;
    cluster.spawn(1)?;
    let witness = cluster.client(1)?.with_timeout(Duration::from_millis(300));
    let detected = until("replica 1 raises left_behind", async || match read_counter(&witness, "a").await {
        Ok(value) if value != 0 => Some(Err(anyhow::anyhow!("{BROKEN}: replica 1 returned the lost value {value}"))),
        _ => {
            let alarms = majority.status().await.ok()?.alarms;
            alarms.iter().any(|alarm| alarm.starts_with("left_behind: replica 1:")).then_some(Ok(()))
        }
    });
    detected.await.flatten().with_context(|| format!("terms {lost_term} and {new_term}\n{}", cluster.log(1)))?;
    if let Some(traffic) = traffic {
        until_written(&traffic, traffic.recorder().now_us()).await?;
        let verdict = check(&traffic.stop().await?);
        ensure!(verdict == Verdict::Valid, "{BROKEN}: {verdict}");
    }
    kept.push(counter(-1)).await?;
    for id in [2, 3] {
        ensure!(read_counter(&cluster.client(id)?, "a").await? == 0, "{BROKEN}: replica {id} changed its history");
    }
    let (rescued, _) = cluster.client(1)?.backup(BackupOptions::default().stale(true), Vec::new()).await?;
    ensure!(rescued.revision >= last_committed, "revision {last_committed} is not in the backup: {rescued:?}");
    Ok(lost_term == new_term)
}

/// Copies of all directories are started at new addresses, as for a restore drill, while the originals run.
async fn clones(_: u64) -> anyhow::Result<()> {
    let (mut original, mut drill) = (Cluster::start(3).await?, Cluster::prepare(3, "")?);
    let client = original.client_of_all()?;
    publisher(&client, "a").push(counter(7)).await?;
    for id in 1..=3 {
        original.stop(id)?;
        std::fs::rename(original.copy_directory(id)?, &drill.member(id).data_dir)?;
    }
    original.start_all().await?;
    drill.advertise_peer_addresses();
    (1..=3).try_for_each(|id| drill.spawn(id))?;
    let dropped = drill.client_of_all()?.with_timeout(Duration::from_secs(5)).query("DROP NODE a").await;
    ensure!(read_counter(&client, "a").await.ok() == Some(7), "{BROKEN}: a clone changed the original: {dropped:?}");
    for id in 1..=3 {
        let (code, log) = drill.wait_until_ended(id).await?;
        ensure!(code == Some(78) && log.contains("is already running at"), "{log}");
    }
    let alarms = "SELECT replica FROM alarms WHERE alarm = 'duplicate_replica'";
    until("every original raises an alarm", async || {
        client.query(alarms).await.ok().filter(|rows| rows.row_count() == 3)
    })
    .await?;
    let moved =
        client.change(Change::UpdateMember { id: 2.into(), addr: Address::of_peer(&drill.member(2).peer_addr)? }).await;
    ensure!(moved.as_ref().is_err_and(|error| error.to_string().contains("still running")), "{moved:?}");
    let addresses: Vec<_> = client.status().await?.members.into_iter().map(|member| member.addr).collect();
    ensure!(addresses == original.peers(), "members moved to {addresses:?}");
    Ok(())
}

/// The old majority returns after the last replica was recovered as a new cluster.
async fn recovery(_: u64) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let old_id = cluster.client(3)?.status().await?.cluster_id.context("a cluster id")?.to_string();
    (1..=3).try_for_each(|id| cluster.kill(id))?;
    let successor = cluster.recover(&[3])?;
    cluster.wait_until_answers(successor).await?;
    let (endpoint, unum) = (cluster.member(successor).addr.clone(), binary("unum")?);
    let new_id = cluster.client(successor)?.status().await?.cluster_id.context("a cluster id")?.to_string();
    for (id, is_served) in [(&old_id, false), (&new_id, true)] {
        for command in [&["sql", "-e", "CREATE ROLE pinned"][..], &["status"]] {
            let done = run(&unum, &[command, &["--endpoints", &endpoint, "--cluster-id", id]].concat(), "")?;
            ensure!((done.code == Some(0)) == is_served && (is_served || done.stderr.contains(&new_id)), "{done:?}");
        }
    }
    for successor_runs in [true, false] {
        if !successor_runs {
            let alarms = cluster.client(successor)?.status().await?.alarms;
            ensure!(alarms.iter().any(|alarm| alarm.starts_with("old_cluster_running")), "{alarms:?}");
            cluster.kill(successor)?;
        }
        [1, 2].into_iter().try_for_each(|id| cluster.spawn(id))?;
        let written = cluster.client(1)?.with_timeout(Duration::from_secs(4)).query("CREATE ROLE split").await;
        ensure!(written.is_err(), "{BROKEN}: the old cluster accepted a write");
        for id in [1, 2] {
            let (code, log) = cluster.wait_until_ended(id).await?;
            ensure!(code == Some(78) && log.contains(&format!("replaced by cluster {new_id}")), "{log}");
        }
    }
    Ok(())
}
