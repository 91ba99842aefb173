//! The command line.

use std::process::ExitCode;

use clap::{Args, Parser};

use crate::scenarios::{self, Scenario};
use crate::{run, sweep};

#[derive(Debug, Parser)]
#[command(about = "Runs a Unum cluster and its nodes in simulated time")]
enum Command {
    /// List the scenarios
    List,
    /// Run one seed. A failure prints the end of its trace
    Run {
        #[command(flatten)]
        plan: Plan,
        #[arg(long, default_value_t = 1)]
        seed: u64,
        /// Print the whole trace. RUST_LOG chooses its events
        #[arg(long)]
        trace: bool,
    },
    /// Run many seeds on all cores, and list those that fail
    Sweep {
        #[command(flatten)]
        plan: Plan,
        /// The number of seeds
        #[arg(long, default_value_t = 100)]
        seeds: u64,
        /// The first seed [default: random]
        #[arg(long)]
        first: Option<u64>,
    },
}

/// What to run, apart from the seed.
#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct Plan {
    #[arg(value_parser = Scenario::named)]
    pub(crate) scenario: &'static Scenario,
    /// The simulated seconds for which a random scenario injects faults
    #[arg(long, default_value_t = 60)]
    pub(crate) seconds: u64,
}

impl Plan {
    /// The arguments that run one seed.
    pub(crate) fn arguments(self, seed: u64) -> [String; 4] {
        ["run".into(), self.scenario.name.into(), format!("--seconds={}", self.seconds), format!("--seed={seed}")]
    }
}

/// Runs the command in the program's arguments.
pub fn main() -> anyhow::Result<ExitCode> {
    let has_passed = match Command::parse() {
        Command::List => {
            scenarios::ALL.iter().for_each(|scenario| println!("{:20}{}", scenario.name, scenario.about));
            true
        }
        Command::Run { plan, seed, trace } => run::run(plan, seed, trace)?,
        Command::Sweep { plan, seeds, first } => {
            let first = first.unwrap_or_else(|| rand::random::<u32>().into());
            sweep::sweep(plan, first..first.saturating_add(seeds))?
        }
    };
    Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
