//! The `Trial` type and its runner.

use std::fmt;
use std::future::Future;
use std::pin::Pin;
use std::time::{Duration, Instant};

use crate::harness::host::may_skip;
use crate::violation::BROKEN;

/// A named group of related test cases.
#[derive(Debug)]
pub struct Trial {
    /// The name used on the command line and in reports.
    pub name: &'static str,
    /// A one-line description.
    pub about: &'static str,
    /// The cases, in execution order.
    pub cases: &'static [Case],
}

/// The future of a running case.
pub(super) type CaseFuture = Pin<Box<dyn Future<Output = anyhow::Result<()>>>>;

/// What runs a case. CONTRIBUTING.md describes the tiers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tier {
    /// `.ci/run`, and `.ci/run AREA`.
    Gate,
    /// `.ci/run AREA`.
    Area,
    /// Only `unum-trial run`.
    Manual,
}

/// One test case of a trial.
pub struct Case {
    /// The name used on the command line and in reports.
    pub name: &'static str,
    pub tier: Tier,
    /// The case fails if it runs longer than this.
    pub limit: Duration,
    /// Runs the case with a seed.
    pub run: fn(u64) -> CaseFuture,
}

impl fmt::Debug for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Case").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Defines a case from its [`Tier`], its time limit in seconds and its function.
macro_rules! case {
    ($tier:ident $seconds:literal $name:ident) => {
        $crate::trials::trial::Case {
            name: stringify!($name),
            tier: $crate::trials::trial::Tier::$tier,
            limit: std::time::Duration::from_secs($seconds),
            run: |seed| Box::pin($name(seed)),
        }
    };
}
pub(super) use case;

/// Why a case cannot run here.
#[derive(Debug)]
struct NotRun(String);

impl fmt::Display for NotRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NotRun {}

/// Skips the case if `why` is set.
pub(super) fn cannot_run(why: Option<String>) -> anyhow::Result<()> {
    why.map_or(Ok(()), |why| Err(NotRun(why).into()))
}

/// Case counts by result.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// Cases that passed.
    pub passed: usize,
    /// Cases that failed.
    pub failed: usize,
    /// Cases with missing prerequisites.
    pub skipped: usize,
    /// Whether any failure violated a guarantee.
    pub broken: bool,
}

impl Trial {
    /// Runs the selected cases in order, reporting each result through `report`.
    pub fn run(&self, wanted: impl Fn(&Case) -> bool, seed: u64, report: impl Fn(&str)) -> Tally {
        let mut tally = Tally::default();
        for case in self.cases.iter().filter(|case| wanted(case)) {
            let started = Instant::now();
            let name = format!("{}/{}", self.name, case.name);
            let ended = case.run_alone(seed);
            let took = started.elapsed().as_secs_f64();
            match ended {
                Ok(()) => {
                    tally.passed += 1;
                    report(&format!("ok: {name} ({took:.1} s, seed {seed})"));
                }
                Err(why) if why.is::<NotRun>() && may_skip(&why.to_string()) => {
                    tally.skipped += 1;
                    report(&format!("not run: {name}: {why}"));
                }
                Err(why) => {
                    tally.failed += 1;
                    tally.broken |= format!("{why:#}").contains(BROKEN);
                    report(&format!("FAILED: {name} ({took:.1} s, seed {seed}): {why:#}"));
                }
            }
        }
        tally
    }
}

impl Case {
    /// Whether the case is one of its area's tests.
    pub fn in_slice(&self) -> bool {
        self.tier != Tier::Manual
    }

    /// Runs the case in its own runtime, so that a panic fails only this case.
    fn run_alone(&self, seed: u64) -> anyhow::Result<()> {
        let (run, limit) = (self.run, self.limit);
        let threads = std::thread::spawn(move || {
            let ended =
                tokio::runtime::Runtime::new()?.block_on(async { tokio::time::timeout(limit, run(seed)).await });
            ended.unwrap_or_else(|_| anyhow::bail!("timed out after {} s", limit.as_secs()))
        });
        threads.join().unwrap_or_else(|panic| {
            let text = panic.downcast_ref::<String>().cloned();
            let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
            anyhow::bail!("the case panicked: {}", text.unwrap_or_default())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::violation::Violation;

    async fn holds(_: u64) -> anyhow::Result<()> {
        Ok(())
    }
    async fn fails(_: u64) -> anyhow::Result<()> {
        anyhow::bail!("planted")
    }
    async fn breaks(_: u64) -> anyhow::Result<()> {
        Err(Violation::Lost.error("planted").context("after a while"))
    }
    async fn hangs(_: u64) -> anyhow::Result<()> {
        std::future::pending().await
    }
    async fn lacks(_: u64) -> anyhow::Result<()> {
        cannot_run(Some(crate::harness::host::ALLOWED_SKIPS[0].to_owned()))
    }

    async fn panics(_: u64) -> anyhow::Result<()> {
        panic!("planted")
    }

    #[test]
    fn tally_counts_cases_by_result() {
        const TRIAL: Trial = Trial {
            name: "planted",
            about: "",
            cases: &[
                case!(Area 60 holds),
                case!(Area 60 fails),
                case!(Area 1 hangs),
                case!(Area 60 lacks),
                case!(Area 60 panics),
                case!(Manual 60 breaks),
            ],
        };
        let slice = TRIAL.run(|case| case.in_slice(), 1, |_| ());
        assert_eq!(slice, Tally { passed: 1, failed: 3, skipped: 1, broken: false });
        let broken = TRIAL.run(|case| case.name == "breaks", 1, |_| ());
        assert_eq!(broken, Tally { failed: 1, broken: true, ..Tally::default() });
    }
}
