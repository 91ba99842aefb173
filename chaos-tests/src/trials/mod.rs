//! Trials: tests that are slow or nondeterministic, or need load, root or external tools.
//!
//! Tests that are deterministic or wait for a condition belong in `cargo test`. Trials depend on the machine and on
//! timing, so they run by name (`unum-trial run failover`) with a seed and a timeout, and end with a summary line. Each
//! trial is a list of cases in its own submodule. The subset that `.ci/run all` runs is called the slice.
//!
//! A case that cannot run on this host calls `cannot_run` and counts as skipped, never as passed.

mod alerts;
mod chaos;
mod config;
mod disk;
mod disk_use;
mod failover;
mod fleet;
mod followers;
mod history;
mod history_cost;
mod identities;
mod incidents;
mod kubernetes;
mod large_servers;
mod load;
mod logs;
mod mysql;
mod pace;
mod past;
mod planted;
mod power_cut;
mod rollout_chaos;
mod rollouts;
mod sandbox;
mod session;
mod sources;
mod split_brain;
mod starvation;
mod swarm;
mod trial;
mod upgrade;
mod wan;

pub use trial::{Case, Tally, Tier, Trial};

pub const ALL: &[Trial] = &[
    chaos::TRIAL,
    planted::TRIAL,
    failover::TRIAL,
    identities::TRIAL,
    load::TRIAL,
    swarm::TRIAL,
    pace::TRIAL,
    followers::TRIAL,
    past::TRIAL,
    disk::TRIAL,
    sandbox::TRIAL,
    power_cut::TRIAL,
    disk_use::TRIAL,
    mysql::TRIAL,
    upgrade::TRIAL,
    split_brain::TRIAL,
    starvation::TRIAL,
    wan::TRIAL,
    sources::TRIAL,
    large_servers::TRIAL,
    logs::TRIAL,
    fleet::TRIAL,
    history::TRIAL,
    history_cost::TRIAL,
    alerts::TRIAL,
    rollouts::TRIAL,
    rollout_chaos::TRIAL,
    config::faults::TRIAL,
    config::starts::TRIAL,
    config::sweep::TRIAL,
    config::crashes::TRIAL,
    config::harmless::TRIAL,
    incidents::TRIAL,
    kubernetes::TRIAL,
];

impl Trial {
    pub fn named(name: &str) -> Option<&'static Self> {
        ALL.iter().find(|trial| trial.name == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trial_names_are_unique() {
        let mut names: Vec<_> =
            ALL.iter().flat_map(|trial| trial.cases.iter().map(|case| (trial.name, case.name))).collect();
        let count = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), count);
    }
}
