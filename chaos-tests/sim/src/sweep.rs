//! Runs a range of seeds, each in a program of its own.

use std::ops::Range;
use std::process::{Command, Stdio};
use std::time::Instant;

use parking_lot::Mutex;
use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

use crate::cli::Plan;
use crate::run::FAILED;

/// The length to which a failure is cut. Repeating its seed shows all of it.
const FAILURE_CHARS_MAX: usize = 400;

/// Prints each failure, and returns whether there was none.
pub(crate) fn sweep(plan: Plan, seeds: Range<u64>) -> anyhow::Result<bool> {
    let (started, remaining) = (Instant::now(), &Mutex::new(seeds.clone()));
    let allowed = sched_getaffinity(None)?;
    let cores = (0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core));

    let failures = std::thread::scope(|scope| {
        let workers: Vec<_> = cores.map(|core| scope.spawn(move || work(plan, remaining, core))).collect();
        workers.into_iter().map(|worker| worker.join().expect("no worker panics")).sum::<anyhow::Result<u64>>()
    })?;

    let (name, took) = (plan.scenario.name, started.elapsed());
    println!("{name}, seeds {seeds:?}: {failures} failed, in {took:.0?}");
    Ok(failures == 0)
}

/// Returns the number of failures.
fn work(plan: Plan, seeds: &Mutex<Range<u64>>, core: usize) -> anyhow::Result<u64> {
    // A simulation stays on the core where it starts, so give each its own.
    let mut cores = CpuSet::new();
    cores.set(core);
    sched_setaffinity(None, &cores)?;

    let mut failures = 0;
    for seed in std::iter::from_fn(|| seeds.lock().next()) {
        let mut command = Command::new(std::env::current_exe()?);
        let output = command.args(plan.arguments(seed)).stderr(Stdio::null()).output()?;
        if !output.status.success() {
            let text = String::from_utf8_lossy(&output.stdout);
            let failure = text.lines().find(|line| line.starts_with(FAILED)).map(str::to_owned);
            let failure = failure.unwrap_or_else(|| format!("{FAILED} seed {seed}: {}", output.status));
            println!("{failure:.FAILURE_CHARS_MAX$}");
            failures += 1;
        }
    }
    Ok(failures)
}
