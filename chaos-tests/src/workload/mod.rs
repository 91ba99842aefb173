//! The chaos workload: clients that record every operation in the history.
//!
//! - `writers`: one node each, pushing its next value to two tables at once. Their agents occasionally crash and
//!   restart with a new epoch.
//! - `ledger`: a third table of each push, whose rows and schema change and exercise deltas.
//! - `duplicate_pushes`: nodes whose pushes arrive repeatedly, at several replicas and late.
//! - `readers`: queries to random replicas for one, some or all nodes.
//! - `watchers` and `followers`: watches and live queries of all registers, which fail over between replicas.
//! - `removed_nodes`: nodes that are removed and register again.
//! - `changes`: compare-and-set configuration changes.
//! - `operators`: increments and compare-and-set on an operator table.
//!
//! Retries are left to the SDK, as in a real application.

mod changes;
mod context;
mod duplicate_pushes;
mod followers;
mod ledger;
mod operators;
mod readers;
mod removed_nodes;
mod watchers;
mod writers;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::task::JoinSet;
use unum_client::Error;

use self::context::{Context, Endpoints};
pub use self::context::{FIRST_REMOVABLE, PAUSE_MAX, User, is_removable};
use crate::op_log::{Operation, Recorder};

/// The number of clients of each kind.
#[derive(Debug, Clone, Copy)]
pub struct Workload {
    /// Nodes, each with one writer.
    pub writers: u32,
    /// Nodes whose pushes arrive more than once; their numbers follow those of the writers.
    pub duplicating: u32,
    pub readers: u32,
    /// Clients that watch all registers. Each starts at another replica. As many others follow them.
    pub watchers: u32,
    /// Nodes that are removed and come back.
    pub removed: u32,
    /// Clients that change the configuration.
    pub changers: u32,
    /// Clients that write an operator table.
    pub operators: u32,
    /// Whether writers simulate crashes and restart with a new epoch.
    pub agents_die: bool,
    /// The maximum pause between a client's operations.
    pub pause_max: Duration,
}

/// A running workload. Dropping it aborts the clients.
#[derive(Debug)]
pub struct Traffic {
    recorder: Arc<Recorder>,
    stop: Arc<AtomicBool>,
    clusters: Arc<AtomicU32>,
    tasks: JoinSet<()>,
    followers: JoinSet<followers::Following>,
}

impl Traffic {
    /// Starts the clients against `replicas`, authenticating as `user` if given. The seed determines their actions but
    /// not the timing.
    ///
    /// # Errors
    /// Fails on an invalid address.
    pub fn start(
        replicas: &[(u64, String)],
        user: Option<&User>,
        workload: Workload,
        seed: u64,
    ) -> Result<Self, Error> {
        let (recorder, stop) = (Arc::<Recorder>::default(), Arc::<AtomicBool>::default());
        let clusters = Arc::<AtomicU32>::default();
        let mut tasks = JoinSet::new();
        let mut clients = 0;
        let mut context = || {
            clients += 1;
            let random = SmallRng::seed_from_u64(seed ^ u64::from(clients).wrapping_mul(0x9e37_79b9_7f4a_7c15));
            Context {
                client: clients,
                random,
                pause_max: workload.pause_max,
                stop: Arc::clone(&stop),
                recorder: Arc::clone(&recorder),
                clusters: Arc::clone(&clusters),
                clusters_seen: 0,
            }
        };
        for node in 0..workload.writers {
            let endpoints = Endpoints::new(replicas, user, node as usize);
            tasks.spawn(writers::run(endpoints, node, workload.agents_die, context()));
        }
        for node in workload.writers..workload.writers + workload.duplicating {
            let addrs = replicas.iter().map(|(_, addr)| addr.clone()).collect();
            tasks.spawn(duplicate_pushes::run(
                addrs,
                user.map(|user| user.client_certificates.clone()),
                node,
                context(),
            ));
        }
        let removable: Arc<[AtomicU32]> =
            (0..workload.removed).map(|number| AtomicU32::new(FIRST_REMOVABLE + number)).collect();
        for number in 0..workload.removed {
            let endpoints = Endpoints::new(replicas, user, number as usize);
            tasks.spawn(removed_nodes::run(endpoints, Arc::clone(&removable), number as usize, context()));
        }
        let known = Arc::<AtomicBool>::default();
        if workload.changers > 0 {
            tasks.spawn(changes::run_node(Endpoints::new(replicas, user, 0), Arc::clone(&known), context()));
        }
        for number in 0..workload.changers {
            tasks.spawn(changes::run(Endpoints::new(replicas, user, number as usize), Arc::clone(&known), context()));
        }
        for number in 0..workload.operators {
            tasks.spawn(operators::run(Endpoints::new(replicas, user, number as usize), context()));
        }
        for _ in 0..workload.readers {
            let clients = replicas.iter().map(|(id, addr)| readers::ReplicaSession::new(*id, addr, user));
            let clients = clients.collect::<Result<Vec<_>, Error>>()?;
            tasks.spawn(readers::run(
                clients,
                workload.writers + workload.duplicating,
                Arc::clone(&removable),
                context(),
            ));
        }
        for number in 0..workload.watchers {
            tasks.spawn(watchers::run(Endpoints::new(replicas, user, number as usize), context()));
        }
        let follow = |_| followers::run(Endpoints::new(replicas, user, 0), context());
        let followers = (0..workload.watchers).map(follow).collect();
        Ok(Self { recorder, stop, clusters, tasks, followers })
    }

    /// The history so far.
    pub fn recorder(&self) -> &Recorder {
        &self.recorder
    }

    /// Switches all clients to the new cluster at the same addresses.
    pub fn follow(&self) {
        self.clusters.fetch_add(1, Ordering::SeqCst);
    }

    /// Stops the clients and returns the history.
    ///
    /// # Errors
    /// Fails if a client panicked.
    pub async fn stop(mut self) -> anyhow::Result<Vec<Operation>> {
        self.stop.store(true, Ordering::SeqCst);
        while let Some(ended) = self.tasks.join_next().await {
            ended?;
        }
        let mut finishing = Vec::new();
        while let Some(following) = self.followers.join_next().await {
            finishing.push(following?.finish());
        }
        // Each waits for a minute if it has missed the last change.
        futures::future::join_all(finishing).await;
        Ok(self.recorder.operations())
    }
}
