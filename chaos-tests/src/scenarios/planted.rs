//! Planted server bugs and the scenario that must detect each.
//!
//! The bugs are defined in `unum_common::fault_injection`. A debug build of `unumd` contains them; a release
//! build needs the separate binary `unumd-planted`.

use std::time::{Duration, Instant};

use super::run::Options;
use super::scenario::Scenario;
use crate::checker::INVALID;
use crate::harness::cluster::binary;
use crate::violation::BROKEN;

/// The server binary that contains the bugs.
pub const UNUMD: &str = if cfg!(debug_assertions) { "unumd" } else { "unumd-planted" };

/// The environment variable that selects the server's planted bug.
pub const VARIABLE: &str = "UNUM_PLANTED_BUG";

/// The length of one attempt. A bug may need several to trigger.
const ATTEMPT_DURATION: Duration = Duration::from_secs(8);

/// Characters of context shown before the matching text.
const CHARS_BEFORE: usize = 60;

/// A deliberate server bug that a scenario must detect.
#[derive(Debug)]
pub struct Planted {
    /// The bug's name in `unum_common::fault_injection`.
    pub bug: &'static str,
    /// The name of the scenario that must detect the bug.
    pub scenario: &'static str,
    /// The verdict must contain one of these strings. Other failures do not count.
    pub by: &'static [&'static str],
    /// The time limit, including cluster startup and checking.
    pub within: Duration,
}

const fn planted(bug: &'static str, scenario: &'static str, by: &'static [&'static str], within_s: u64) -> Planted {
    Planted { bug, scenario, by, within: Duration::from_secs(within_s) }
}

/// The messages of the two checkers that detect stale reads.
const STALE: &[&str] = &["are not linearizable", "was known before"];

/// Messages that indicate lost acknowledged data, from a starting replica or a checker.
const LOST: &[&str] = &["the log ends before", "is missing", "was used", "are not linearizable", "was known before"];

pub const PLANTED: &[Planted] = &[
    planted("skip-barrier", "calm", STALE, 60),
    planted("reuse-round", "calm", STALE, 60),
    planted("stamp-relay", "calm", &["unexpected row"], 60),
    planted("half-push", "calm", &["partial push"], 60),
    planted("accept-old-epoch", "calm", &["had pushed before"], 60),
    planted("ignore-revision", "calm", &["conflicting change"], 60),
    planted("drop-dedup", "calm", &["was applied:"], 60),
    planted("refuse-legal", "calm", &["refused: "], 60),
    planted("skip-run", "calm", &["a watch holds", "the last change reaches a follower"], 120),
    planted("wrong-base", "calm", &["the ledger of"], 60),
    planted("diverge", "calm", &["the states differ", "has the state hash"], 120),
    planted("lose-last-purged", "restart", &["is missing"], 60),
    planted("trust-own-lead", "pause-leader", STALE, 120),
    planted("trust-own-lead", "partition", &["answered by an isolated replica"], 120),
    planted("trust-own-lead", "kill-many", &["answered without a quorum"], 120),
    planted("forget-vote", "kill-many", &["the vote is older"], 120),
    planted(
        "evaluate-retry",
        "operator-tables",
        &["increments are not linearizable", "swaps are not linearizable"],
        120,
    ),
    planted("resurrect", "blackhole", &["removed before"], 300),
    planted("ack-before-sync", "power-cut", LOST, 300),
    planted("swap-unsynced", "power-cut", LOST, 300),
];

/// The detection of a planted bug.
#[derive(Debug)]
pub struct Detection {
    /// The time to detection, including cluster startup and checking.
    pub after: Duration,
    /// The matching part of the verdict.
    pub by: String,
}

impl Planted {
    /// The entries for `bug`, one for each scenario that must detect it.
    pub fn named(bug: &str) -> Vec<&'static Self> {
        PLANTED.iter().filter(|planted| planted.bug == bug).collect()
    }

    pub fn scenario(&self) -> &'static Scenario {
        Scenario::named(self.scenario).expect("a scenario of that name")
    }

    /// Names the missing prerequisite, if any.
    pub fn unavailable(&self) -> Option<String> {
        if binary(UNUMD).is_err() {
            let build = "cargo build --release --workspace --features unum-server/planted-bugs --bin unumd-planted";
            return Some(format!("{UNUMD} is not built: {build}"));
        }
        self.scenario().unavailable()
    }

    /// Runs the scenario with the bug enabled. Returns `None` if it is not detected in time.
    ///
    /// # Errors
    /// Fails if the scenario cannot run, which does not count as detection.
    pub async fn detect(&self, seed: u64) -> anyhow::Result<Option<Detection>> {
        let started = Instant::now();
        for seed in seed.. {
            let options = Options {
                unumd: UNUMD.to_owned(),
                env: vec![(VARIABLE.to_owned(), self.bug.to_owned())],
                ..Options::new(ATTEMPT_DURATION, seed)
            };
            let (report, _) = self.scenario().run(&options).await?;
            let after = started.elapsed();
            if after > self.within {
                break;
            }
            let found = report.verdict.starts_with(INVALID);
            if found && let Some(by) = self.by.iter().find_map(|words| report.verdict.find(words)) {
                // Quote the verdict from the finding that matched. If that finding includes a long log, start near the
                // match.
                let before = &report.verdict[..by];
                let from = before.rfind("; ").map_or(0, |end| end + 2);
                let near = before.char_indices().nth_back(CHARS_BEFORE).map_or(0, |(at, _)| at);
                let from = from.max(near);
                return Ok(Some(Detection { after, by: report.verdict[from..].to_owned() }));
            }
        }
        Ok(None)
    }
}

/// Runs the same build with no bug enabled, so that later failures can be attributed to the bug.
///
/// # Errors
/// Fails if that run is not valid.
pub async fn control(scenario: &Scenario, seed: u64) -> anyhow::Result<()> {
    let options = Options { unumd: UNUMD.to_owned(), ..Options::new(ATTEMPT_DURATION, seed) };
    let (report, _) = scenario.run(&options).await?;
    let broken = if report.verdict.starts_with(INVALID) { BROKEN } else { "not valid" };
    anyhow::ensure!(report.valid, "{broken}: {} without a bug: {}", scenario.name, report.verdict);
    Ok(())
}
