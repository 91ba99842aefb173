//! Human-readable and machine-readable reports of chaos runs.

mod covered;

use std::collections::BTreeMap;

pub use covered::Coverage;
use serde::{Deserialize, Serialize};

/// One run of one scenario.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Report {
    /// The scenario's name.
    pub scenario: String,
    /// The random seed for faults and traffic.
    pub seed: u64,
    /// The duration of the run.
    pub seconds: u64,
    /// Counts of the events that the run exercised.
    #[serde(flatten)]
    pub covered: Coverage,
    /// How often each fault happened.
    pub faults: BTreeMap<String, u64>,
    /// Fault counts by kind.
    pub kinds: BTreeMap<String, u64>,
    /// Counts of skipped faults, by fault and reason.
    pub skipped: BTreeMap<String, u64>,
    /// The time from the end of each fault episode to the next acknowledged write.
    pub healed_ms: Vec<u64>,
    /// Whether the run passed.
    pub valid: bool,
    /// The verdict as text.
    pub verdict: String,
}

/// Summarizes runs in Markdown: one row per scenario, then fault counts, skipped faults and failures.
pub fn markdown(reports: &[Report]) -> String {
    let mut scenarios: BTreeMap<&str, Vec<&Report>> = BTreeMap::new();
    for report in reports {
        scenarios.entry(&report.scenario).or_default().push(report);
    }
    let mut text = String::from(
        "| scenario | runs | min | writes | reads | during faults | unknown | faults | terms | raft snapshots \
         | healed p50, max ms | longest without write, read ms | valid |\n\
         |---|---|---|---|---|---|---|---|---|---|---|---|---|\n",
    );
    scenarios.iter().for_each(|(name, runs)| text += &line(name, runs));
    text += &line("all", &reports.iter().collect::<Vec<_>>());
    let mut kinds: BTreeMap<&str, u64> = BTreeMap::new();
    for report in reports {
        report.kinds.iter().for_each(|(kind, times)| *kinds.entry(kind).or_default() += times);
    }
    text += "\n| fault | times |\n|---|---|\n";
    kinds.iter().for_each(|(kind, times)| text += &format!("| {kind} | {times} |\n"));
    let mut skipped: BTreeMap<&str, u64> = BTreeMap::new();
    for report in reports {
        report.skipped.iter().for_each(|(why, times)| *skipped.entry(why).or_default() += times);
    }
    if !skipped.is_empty() {
        text += "\n| could not be | times |\n|---|---|\n";
        skipped.iter().for_each(|(why, times)| text += &format!("| {why} | {times} |\n"));
    }
    for report in reports.iter().filter(|report| !report.valid) {
        text += &format!("\n{}, seed {}: {}\n", report.scenario, report.seed, report.verdict);
    }
    text
}

fn line(name: &str, runs: &[&Report]) -> String {
    let sum = |of: fn(&Report) -> u64| runs.iter().map(|run| of(run)).sum::<u64>();
    let longest = |of: fn(&Report) -> u64| runs.iter().map(|run| of(run)).max().unwrap_or_default();
    let mut healed: Vec<u64> = runs.iter().flat_map(|run| run.healed_ms.iter().copied()).collect();
    healed.sort_unstable();
    let healed = match healed.last() {
        Some(longest) => format!("{}, {longest}", healed[healed.len() / 2]),
        None => String::new(),
    };
    let cells = [
        name.to_owned(),
        runs.len().to_string(),
        format!("{:.1}", sum(|run| run.seconds) as f64 / 60.0),
        sum(|run| run.covered.writes).to_string(),
        sum(|run| run.covered.reads).to_string(),
        sum(|run| run.covered.reads_during_faults).to_string(),
        sum(|run| run.covered.unknown).to_string(),
        sum(|run| run.faults.values().sum()).to_string(),
        sum(|run| run.covered.lead_changes).to_string(),
        sum(|run| run.covered.snapshots_installed).to_string(),
        healed,
        format!(
            "{}, {}",
            longest(|run| run.covered.longest_without_write_ms),
            longest(|run| run.covered.longest_without_read_ms)
        ),
        format!("{} of {}", runs.iter().filter(|run| run.valid).count(), runs.len()),
    ];
    format!("| {} |\n", cells.join(" | "))
}
