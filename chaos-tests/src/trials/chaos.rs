//! Chaos trial: a short run of each fault type that needs only process control, checked as in `unum-chaos`.

use std::time::Duration;

use super::trial::{Trial, case};
use crate::checker::INVALID;
use crate::scenarios::{Options, Scenario};
use crate::violation::BROKEN;

pub(super) const TRIAL: Trial = Trial {
    name: "chaos",
    about: "short chaos runs that kill, pause and restart replicas",
    cases: &[
        case!(slice 90 kill_leader),
        case!(slice 90 pause_leader),
        case!(slice 90 restart),
        case!(slice 150 old_majority_with_tls),
    ],
};

const FAULTS: Duration = Duration::from_secs(6);

async fn run(scenario: &str, options: Options) -> anyhow::Result<()> {
    let scenario = Scenario::named(scenario).expect("a scenario of that name");
    let (report, _) = scenario.run(&options).await?;
    anyhow::ensure!(!report.verdict.starts_with(INVALID), "{BROKEN} (in the operation log): {report:#?}");
    anyhow::ensure!(report.valid, "{report:#?}");
    Ok(())
}

async fn kill_leader(seed: u64) -> anyhow::Result<()> {
    run("kill-leader", Options::new(FAULTS, seed)).await
}

async fn pause_leader(seed: u64) -> anyhow::Result<()> {
    run("pause-leader", Options::new(FAULTS, seed)).await
}

async fn restart(seed: u64) -> anyhow::Result<()> {
    run("restart", Options::new(FAULTS, seed)).await
}

async fn old_majority_with_tls(seed: u64) -> anyhow::Result<()> {
    run("old-majority", Options { secured: true, ..Options::new(FAULTS, seed) }).await
}
