//! The scenarios. `faults` and `rollouts` are random; the others follow a script, and the seed varies only their timing.

mod churn;
mod faults;
mod pace;
mod processes;
mod rejoin;
mod rollouts;
mod snapshot;
mod timers;

use std::time::Duration;

use futures::future::LocalBoxFuture;
use rand::SeedableRng;
use rand::rngs::StdRng;
use unum_proto::model::FeatureLevel;
use unum_server::test_support::simulated::Launcher;

use crate::cluster::Cluster;

/// What a scenario starts with.
#[derive(Debug)]
pub(crate) struct Setup {
    pub(crate) launcher: Launcher,
    pub(crate) random: StdRng,
    /// For how long a random scenario injects faults.
    pub(crate) duration: Duration,
}

impl Setup {
    async fn start_cluster(&self, size: u8, settings: &str) -> anyhow::Result<Cluster> {
        Cluster::start(self.launcher.clone(), size, FeatureLevel::NEWEST, settings).await
    }

    /// A generator for one of several concurrent tasks, whose choices then do not depend on each other's timing.
    fn fork_random(&mut self) -> StdRng {
        StdRng::from_rng(&mut self.random)
    }
}

#[derive(Debug)]
pub(crate) struct Scenario {
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    pub(crate) run: fn(Setup) -> LocalBoxFuture<'static, anyhow::Result<()>>,
}

macro_rules! scenarios {
    ($($name:literal, $run:path, $about:literal;)*) => {
        pub(crate) static ALL: &[Scenario] = &[$(Scenario { name: $name, about: $about, run: |setup| Box::pin($run(setup)) }),*];
    };
}

scenarios! {
    "faults", faults::run, "Clients and a changing fleet, while replicas, disks and links fail";
    "rollouts", rollouts::run, "Harmful and harmless rollouts, while replicas, disks and links fail";
    "bake", rollouts::bake, "The replicas' clocks jump ahead, and a stage still bakes for its whole time";
    "canary", rollouts::canary, "A rollout completes during a deploy, and stops at a canary that it crashes";
    "departure", processes::departure, "A stop shows at once, a crash within a second, and a power cut after a TTL";
    "successor", processes::successor, "A crashed process is replaced at once, and its node stays up";
    "comeback", processes::restarts_in_outage, "Processes restart during an outage, and their nodes stay up";
    "standby", processes::standby, "Connections are reset, and a standby takes over only after a crash";
    "restarts", processes::replica_restarts, "Replicas restart, nodes stay up, and crashes show quickly afterward";
    "isolation", timers::isolation, "A follower is cut off from the other replicas, and its nodes stay up";
    "hang", timers::hang, "A slow follower stops responding, and its nodes stay up";
    "relapse", timers::relapse, "A follower stops responding just after an outage, and its nodes stay up";
    "pursuit", timers::pursuit, "Nodes leave a replica that hangs for one that hangs too, and stay up";
    "liveness", timers::liveness, "A silent node is stale after one TTL and down after three, or removed if ephemeral";
    "outage", timers::outage, "An outage of the cluster is not held against nodes, and old rows have a warning";
    "suspension", timers::suspension, "Nodes do not age while all replicas are suspended";
    "pace", pace::run, "An overloaded cluster slows its nodes, and a new leader keeps them up";
    "snapshot", snapshot::run, "A follower misses a removal, and catches up from a Raft snapshot";
    "rejoin", rejoin::run, "A new voter restarts after the member that it joined through is removed";
    "expiry", timers::expiry, "Down nodes, unused tables and unused columns expire on time";
}

impl Scenario {
    pub(crate) fn named(name: &str) -> Result<&'static Self, &'static str> {
        ALL.iter().find(|scenario| scenario.name == name).ok_or("no such scenario; see `unum-sim list`")
    }
}
