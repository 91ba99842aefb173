//! Chaos trial: a short run of the basic fault types, checked as in `unum-chaos`.

use std::time::Duration;

use super::trial::{Trial, cannot_run, case};
use crate::checker::INVALID;
use crate::harness::cluster::binary;
use crate::harness::sandbox;
use crate::scenarios::{Options, Scenario};
use crate::violation::BROKEN;

pub(super) const TRIAL: Trial = Trial {
    name: "chaos",
    about: "short chaos runs that kill, isolate, pause and restart replicas",
    cases: &[
        case!(Gate 90 kill_leader),
        case!(Gate 120 partition),
        case!(Area 90 pause_leader),
        case!(Area 90 restart),
        case!(Area 150 old_majority_with_tls),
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

/// Runs in `unum-chaos`, which enters the network namespaces that the scenario needs.
async fn partition(seed: u64) -> anyhow::Result<()> {
    cannot_run(sandbox::unavailable())?;
    let out = tempfile::tempdir()?;
    let mut chaos = tokio::process::Command::new(binary("unum-chaos")?);
    chaos.args(["run", "--scenario=partition", "--minutes=0.3", &format!("--seed={seed}"), "--out"]).arg(out.path());
    let output = chaos.kill_on_drop(true).output().await?;
    let report = String::from_utf8([output.stdout, output.stderr].concat())?;
    anyhow::ensure!(!report.contains(INVALID), "{BROKEN} (in the operation log): {report}");
    anyhow::ensure!(output.status.success(), "{report}");
    Ok(())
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
