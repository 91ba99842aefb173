//! One run of a scenario. Replicas keep some state in statics, so a program performs only one.

use std::time::Duration;

use anyhow::Context as _;
use rand::SeedableRng;
use rand::rngs::StdRng;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use unum_server::test_support::simulated::Launcher;

use crate::cli::Plan;
use crate::scenarios::Setup;
use crate::trace;

/// The number of trace lines that a failure shows.
const LINES_SHOWN: usize = 100;

/// The start of the line that gives a failure's cause.
pub(crate) const FAILED: &str = "FAILED";

/// Prints the outcome, and returns whether the run has passed.
pub(crate) fn run(plan: Plan, seed: u64, prints_trace: bool) -> anyhow::Result<bool> {
    // All paths are relative, so that the directory's random name stays out of the trace.
    let directory = tempfile::Builder::new().prefix("unum-sim-").tempdir()?;
    std::env::set_current_dir(directory.path())?;
    // A killed process leaks some descriptors.
    unum_common::process::raise_open_files();
    limit_cpu_time(plan)?;
    trace::init(prints_trace)?;

    let (launcher, duration) = (Launcher::new()?, Duration::from_secs(plan.seconds));
    let setup = Setup { launcher, random: StdRng::seed_from_u64(seed), duration };
    let (outcome, elapsed, digest) = unum_sim_kernel::run(seed, || {
        let outcome = simulate(plan, setup);
        (outcome, trace::now(), unum_sim_kernel::digest())
    });

    let name = plan.scenario.name;
    match &outcome {
        Ok(()) => println!("{name}, seed {seed}: passed after {elapsed:.0?}, digest {digest:016x}"),
        Err(error) => {
            println!("{}", trace::last_lines(LINES_SHOWN));
            println!("{FAILED} {name}, seed {seed}, after {elapsed:.3?}: {error:#}");
            println!("To repeat it: unum-sim {} --trace", plan.arguments(seed).join(" "));
        }
    }
    Ok(outcome.is_ok())
}

/// A thread that never blocks stops the simulated clock. The signal `SIGXCPU` then ends the run.
fn limit_cpu_time(plan: Plan) -> std::io::Result<()> {
    let (enough_s, limit) = (300 + 3 * plan.seconds, getrlimit(Resource::Cpu));
    let current = Some(limit.current.map_or(enough_s, |allowed_s| allowed_s.min(enough_s)));
    Ok(setrlimit(Resource::Cpu, Rlimit { current, ..limit })?)
}

fn simulate(plan: Plan, setup: Setup) -> anyhow::Result<()> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let scenario = futures::FutureExt::catch_unwind(std::panic::AssertUnwindSafe((plan.scenario.run)(setup)));
    let outcome = runtime.block_on(async {
        tokio::select! {
            biased;
            violation = trace::violation() => Err(violation),
            outcome = scenario => outcome.ok().context("the scenario has panicked").flatten(),
        }
    });
    runtime.shutdown_background();
    trace::first_violation().map_or(outcome, Err)
}
