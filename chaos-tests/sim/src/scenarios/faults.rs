//! The chaos workload and a changing fleet, under random faults.

use std::ops::Range;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use rand::Rng;
use unum_chaos_tests::checker::{self, Verdict};
use unum_chaos_tests::run_report::Coverage;
use unum_chaos_tests::workload::{Traffic, Workload};
use unum_proto::model::FeatureLevel;

use super::Setup;
use super::churn::Churn;
use crate::cluster::Cluster;
use crate::faults::Nemesis;
use crate::trace;

const NODES: u8 = 24;

/// The length of a run, in a client's longest pauses. So the checkers' history is no larger in a long run.
const PAUSES_PER_RUN: Range<u32> = 5..30;

/// The last faults of a run can take this long.
const LENGTH_MIN: Duration = Duration::from_secs(15);

/// Small logs make replicas build and install Raft snapshots.
pub(super) fn random_settings(random: &mut impl Rng) -> String {
    let (entries, kept) = (random.random_range(100..1000), random.random_range(0..100));
    format!("[raft]\nraft_snapshot_entries = {entries}\nraft_log_entries_kept = {kept}\n")
}

pub(super) async fn run(mut setup: Setup) -> anyhow::Result<()> {
    let size = if setup.random.random_ratio(1, 4) { 5 } else { 3 };
    let level = if setup.random.random() { FeatureLevel::FLOOR } else { FeatureLevel::NEWEST };
    let settings = random_settings(&mut setup.random);
    let mut cluster = Cluster::start(setup.launcher.clone(), size, level, &settings).await?;

    let pause_max = setup.duration.max(LENGTH_MIN) / setup.random.random_range(PAUSES_PER_RUN);
    let workload = Workload {
        writers: 3,
        duplicating: 1,
        readers: 2,
        watchers: 1,
        removed: 1,
        changers: 2,
        operators: 2,
        agents_die: true,
        pause_max,
    };
    let replicas = Vec::from_iter(cluster.ids().into_iter().map(|id| (id, cluster.endpoint(id))));
    let traffic = Traffic::start(&replicas, None, workload, setup.random.random())?;
    let mut churn = Churn::start(&cluster, NODES, setup.fork_random())?;

    let end = trace::now() + setup.duration;
    let nemesis = Nemesis::new(&mut cluster, churn.hosts(), setup.fork_random());
    tokio::try_join!(nemesis.run_until(end), churn.run_until(end))?;

    let history = traffic.stop().await?;
    match checker::check(&history) {
        Verdict::Valid => {}
        verdict => return Err(anyhow!("{verdict}")),
    }
    let coverage = Coverage::of(&history);
    tracing::info!("{coverage:?}");
    ensure!(coverage.writes > 0, "the workload has written nothing");

    churn.settle().await?;
    cluster.catch_up().await
}
