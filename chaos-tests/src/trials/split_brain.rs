//! Ordinary operations that could split a cluster's history.

use std::time::Duration;

use anyhow::{Context, ensure};

use super::trial::{Trial, case};
use crate::cluster::{Cluster, until};
use crate::counter::{counter, publisher, read_counter};
use crate::host::tell;
use crate::promise::BROKEN;

pub(super) const TRIAL: Trial = Trial {
    name: "split_brain",
    about: "operations that could split a cluster's history",
    cases: &[case!(slice 150 rollback), case!(long 1800 rollback_30_times)],
};

/// Slow enough that a busy machine causes no extra elections, which would change the terms.
const TIMING: &str = "[raft]\nelection_timeout_min_ms = 600\nelection_timeout_max_ms = 1000\n";

const LOST_WRITES: i64 = 30;

async fn rollback(seed: u64) -> anyhow::Result<()> {
    fork(seed).await.map(drop)
}

async fn rollback_30_times(seed: u64) -> anyhow::Result<()> {
    let mut reused = 0;
    for seed in seed..seed + 30 {
        reused += u32::from(fork(seed).await.with_context(|| format!("seed {seed}"))?);
    }
    tell(&format!("{reused} of 30 runs reused the term of the lost writes"));
    ensure!(reused >= 10, "too few runs reused a term");
    Ok(())
}

/// Replicas 1 and 2 acknowledge writes, 2 is rolled back, and 2 and 3 continue without them. Replica 1 then returns.
///
/// The seed selects how often leadership moves before the lost writes, and which history is longer. Returns whether both
/// histories used the same term.
async fn fork(seed: u64) -> anyhow::Result<bool> {
    let mut cluster = Cluster::start_with(3, TIMING).await?;
    cluster.make_leader(1).await?;
    let mut lost = publisher(&cluster.client(1)?, "a");
    lost.push(counter(0)).await?;
    cluster.wait_until_answers(3).await?;
    cluster.kill(3)?;
    lost.push(counter(0)).await?;
    // Paused rather than restarted: the leader would lose its quorum, and with it the term.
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
    // A replica stores the commit index with the next entry.
    lost.push(counter(LOST_WRITES)).await?;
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
    kept.push(counter(-1)).await?;
    for id in [2, 3] {
        ensure!(read_counter(&cluster.client(id)?, "a").await? == 0, "{BROKEN}: replica {id} changed its history");
    }
    let (rescued, _) = cluster.client(1)?.backup(true, Vec::new()).await?;
    ensure!(rescued.revision >= last_committed, "the lost writes cannot be rescued: {rescued:?}");
    Ok(lost_term == new_term)
}
