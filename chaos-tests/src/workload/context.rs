//! Context shared by workload clients: clock, names, tables and error classification.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use rand::Rng;
use rand::rngs::SmallRng;
use unum_client::{Certificates, Client, DataType, Error, NodeDescription, NodeKey, Publisher, Table, TableSnapshot};

use crate::op_log::{Outcome, Recorder};

/// The operation timeout. It exceeds a failover, so that interrupted operations complete elsewhere, but is shorter than
/// most partitions, so that some fail.
pub(super) const TIMEOUT: Duration = Duration::from_secs(2);

/// The usual maximum pause between a client's operations. A saturated cluster produces fewer interleavings.
pub const PAUSE_MAX: Duration = Duration::from_millis(20);

/// The node type of all workload publishers.
pub(super) const NODE_TYPE: &str = "chaos";

/// The removal workload uses node numbers from this one upward.
pub const FIRST_REMOVABLE: u32 = 1000;

/// Whether a node may be removed.
pub fn is_removable(node: u32) -> bool {
    node >= FIRST_REMOVABLE
}

/// The state of one workload client.
pub(super) struct Context {
    pub(super) client: u32,
    pub(super) random: SmallRng,
    pub(super) pause_max: Duration,
    pub(super) stop: Arc<AtomicBool>,
    pub(super) recorder: Arc<Recorder>,
    /// The number of recoveries into a new cluster. `clusters_seen` is the last value that this client saw.
    pub(super) clusters: Arc<AtomicU32>,
    pub(super) clusters_seen: u32,
}

impl Context {
    /// Sleeps for a random time. Returns `false` once the workload is stopping.
    pub(super) async fn next_iteration(&mut self) -> bool {
        tokio::time::sleep(self.pause_max.mul_f64(self.random.random())).await;
        !self.stop.load(Ordering::SeqCst)
    }

    /// Whether a new cluster has replaced the old one since the last call. The caller must then create new clients.
    pub(super) fn is_new_cluster(&mut self) -> bool {
        let clusters = self.clusters.load(Ordering::SeqCst);
        std::mem::replace(&mut self.clusters_seen, clusters) != clusters
    }

    pub(super) fn one_in(&mut self, many: u32) -> bool {
        self.random.random_range(0..many) == 0
    }

    /// Sleeps for a random time with probability 1/4.
    pub(super) async fn maybe_sleep(&mut self, at_most: Duration) {
        if self.one_in(4) {
            tokio::time::sleep(at_most.mul_f64(self.random.random())).await;
        }
    }
}

/// The workload's credentials when authentication is enabled.
#[derive(Debug, Clone)]
pub struct User {
    /// The user name.
    pub name: String,
    /// The user's password.
    pub password: String,
    /// The trusted CA.
    pub trusted_ca: Certificates,
    /// The client certificate for workloads that use raw gRPC.
    pub client_certificates: Certificates,
}

/// Builds a client for `endpoints`, which authenticates as `user` if given.
pub(super) fn client_of(endpoints: Vec<String>, user: Option<&User>) -> Result<Client, Error> {
    let builder = Client::builder(endpoints).timeout(TIMEOUT);
    match user {
        Some(User { name, password, trusted_ca, .. }) => {
            builder.certificates(Some(trusted_ca.clone())).password(name, password).build()
        }
        None => builder.build(),
    }
}

/// All replica addresses, rotated so that clients start at different replicas.
#[derive(Debug, Clone)]
pub(super) struct Endpoints(Vec<String>, Option<User>);

impl Endpoints {
    /// Rotates the addresses by `turn`.
    pub(super) fn new(replicas: &[(u64, String)], user: Option<&User>, turn: usize) -> Self {
        let mut endpoints: Vec<String> = replicas.iter().map(|(_, addr)| addr.clone()).collect();
        endpoints.rotate_left(turn % replicas.len());
        Self(endpoints, user.cloned())
    }

    /// A new client that is not yet bound to a cluster ID.
    pub(super) fn client(&self) -> Client {
        client_of(self.0.clone(), self.1.as_ref()).expect("the addresses of replicas")
    }
}

pub(super) fn id(node: u32) -> String {
    format!("n{node}")
}

pub(super) fn key(node: u32) -> NodeKey {
    NodeKey::parse(NODE_TYPE, &id(node)).expect("a valid key")
}

/// Creates a publisher for the node, which starts a new epoch.
pub(super) fn agent(client: &Client, node: u32) -> Publisher {
    client.publisher(NodeDescription::new(key(node)))
}

/// The tables of one push: two registers with the node and value, and the value's ledger rows.
pub(super) fn tables(node: u32, value: u64) -> Vec<TableSnapshot> {
    let columns = [("value", DataType::UInt64, "counts pushes"), ("owner", DataType::UInt64, "the node that pushes")];
    let table = |name| {
        let table = Table::new(name, &columns).expect("a valid schema");
        table.row([value.into(), u64::from(node).into()]).snapshot()
    };
    vec![table("register_a"), table("register_b"), super::ledger::table(value)]
}

/// Maps an SDK error to an outcome. A deadline error guarantees that the operation had no effect.
pub(super) fn failed(recorder: &Recorder, error: &Error) -> Outcome {
    let why = error.to_string();
    match error {
        Error::OutcomeUnknown { .. } => Outcome::Unknown { why },
        Error::Protocol(_) => Outcome::Nonsense { what: why },
        Error::Statement(_) | Error::Refused(_) | Error::NameHeld(_) | Error::NotPermitted(_) => {
            Outcome::Refused { end_us: recorder.now_us(), why }
        }
        // These errors mean that the operation had no effect. An unexpected `OtherCluster` still fails the run, because
        // writes never resume.
        Error::OtherCluster(_) | Error::Unreachable { .. } | Error::Deadline { .. } => Outcome::Failed { why },
        _ => Outcome::Nonsense { what: format!("the workload does not know this kind of error: {why}") },
    }
}
