//! Starvation trial: a follower with little CPU time installs Raft snapshots under load.
//!
//! <https://github.com/databendlabs/openraft/issues/2116> reports that `RaftCore` can panic under these conditions. The
//! replica must then exit, so that its supervisor restarts it, and must catch up afterwards.

use std::time::Duration;

use anyhow::ensure;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tokio::time::sleep;

use super::trial::{Trial, cannot_run, case};
use crate::faults::process::pause;
use crate::harness::cluster::Cluster;
use crate::harness::host::print_line;
use crate::load::Load;

pub(super) const TRIAL: Trial = Trial {
    name: "starvation",
    about: "a CPU-starved follower installs snapshots under load, and a replica recovers from a panic in Raft",
    cases: &[
        case!(Manual 120 replica_exits_and_recovers_after_a_raft_panic),
        case!(Manual 300 starved_follower_catches_up),
    ],
};

/// A configuration with a Raft log so short that a follower needs a snapshot after most pauses.
const SHORT_LOG: &str = "[raft]\nraft_snapshot_entries = 50\nraft_log_entries_kept = 10\n";

const LEADER: u64 = 1;
const FOLLOWER: u64 = 3;
const PAUSES: usize = 100;

async fn cluster_under_load() -> anyhow::Result<(Cluster, Load)> {
    let cluster = Cluster::start_with(3, SHORT_LOG).await?;
    cluster.make_leader(LEADER).await?;
    let load = Load::start_with(&cluster.client(LEADER)?, 8, 1, 2000).await?;
    Ok((cluster, load))
}

/// Restarts the follower, which must have exited because its Raft task panicked.
fn restart_after_panic(cluster: &mut Cluster, (code, log): (Option<i32>, String)) -> anyhow::Result<()> {
    ensure!(code == Some(1) && log.contains("panicked"), "unexpected exit with {code:?}:\n{log}");
    cluster.spawn(FOLLOWER)
}

/// Checks that no request failed, and that the follower has every acknowledged push.
async fn check_recovery(cluster: &mut Cluster, load: Load) -> anyhow::Result<()> {
    let tally = load.stop().await?;
    cluster.wait_until_answers(FOLLOWER).await?;
    tally.check(&cluster.client(FOLLOWER)?).await?;
    print_line(&format!("{} pushes, none failed or lost", tally.pushes));
    cluster.verify_equal_states().await
}

async fn replica_exits_and_recovers_after_a_raft_panic(_: u64) -> anyhow::Result<()> {
    cannot_run((!cfg!(debug_assertions)).then(|| "the planted panic requires a debug build".to_owned()))?;
    let (mut cluster, load) = cluster_under_load().await?;
    cluster.kill(FOLLOWER)?;
    // `RaftCore` calls `save_committed` immediately before the `unwrap` named in the openraft issue (see the module
    // docs).
    cluster.spawn_under(FOLLOWER, &["env", "UNUM_PLANTED_PANIC=save_committed"])?;
    let (code, log) = cluster.wait_until_ended(FOLLOWER).await?;
    ensure!(log.contains("planted panic"), "{log}");
    restart_after_panic(&mut cluster, (code, log))?;
    check_recovery(&mut cluster, load).await
}

async fn starved_follower_catches_up(seed: u64) -> anyhow::Result<()> {
    let (mut cluster, load) = cluster_under_load().await?;
    let (mut random, mut panics) = (StdRng::seed_from_u64(seed), 0);
    // Like a CPU quota, this lets the follower run for about a tenth of the time.
    for _ in 0..PAUSES {
        let paused = pause(&cluster, &[FOLLOWER])?;
        sleep(Duration::from_millis(random.random_range(100..800))).await;
        drop(paused);
        sleep(Duration::from_millis(random.random_range(1..100))).await;
        if let Some(exit) = cluster.ended(FOLLOWER)? {
            panics += 1;
            restart_after_panic(&mut cluster, exit)?;
        }
    }
    check_recovery(&mut cluster, load).await?;
    let snapshots = cluster.metric(FOLLOWER, "unum_raft_snapshots_installed_total").unwrap_or(0.0);
    print_line(&format!("{panics} Raft panics; {snapshots} snapshots installed since the follower's last start"));
    ensure!(panics > 0 || snapshots > 1.0, "the load was too low to make the follower install snapshots");
    Ok(())
}
