//! Context shared by workload clients: clock, names, tables and error classification.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use rand::Rng;
use rand::rngs::SmallRng;
use unum_client::{Certificates, Client, DataType, Error, NodeDescription, NodeKey, Publisher, Table, TableSnapshot};

use crate::history::{Outcome, Recorder};

/// The time that one operation has: longer than a failover, so that those that a replica's end interrupts are answered by
/// another one, and shorter than most partitions, so that there are some that fail.
pub(super) const TIMEOUT: Duration = Duration::from_secs(2);

/// Between two operations of one client, at most: a cluster at its limit finds fewer interleavings.
pub(super) const PAUSE_MAX: Duration = Duration::from_millis(20);

/// Node type of all that push.
pub(super) const NODE_TYPE: &str = "chaos";

/// Nodes from this number on are removed now and then.
pub const FIRST_REMOVABLE: u32 = 1000;

/// Whether a node may be removed.
pub fn is_removable(node: u32) -> bool {
    node >= FIRST_REMOVABLE
}

/// What each client has.
pub(super) struct Context {
    pub(super) client: u32,
    pub(super) random: SmallRng,
    pub(super) stop: Arc<AtomicBool>,
    pub(super) recorder: Arc<Recorder>,
    /// How often the cluster was founded anew, and how often this client has heard so.
    pub(super) clusters: Arc<AtomicU32>,
    pub(super) heard: u32,
}

impl Context {
    /// Waits a random while; false when the traffic is to stop.
    pub(super) async fn goes_on(&mut self) -> bool {
        tokio::time::sleep(PAUSE_MAX.mul_f64(self.random.random())).await;
        !self.stop.load(Ordering::SeqCst)
    }

    /// Whether there is another cluster than before: its clients are new ones, as an operator starts them.
    pub(super) fn is_new_cluster(&mut self) -> bool {
        let clusters = self.clusters.load(Ordering::SeqCst);
        std::mem::replace(&mut self.heard, clusters) != clusters
    }

    pub(super) fn one_in(&mut self, many: u32) -> bool {
        self.random.random_range(0..many) == 0
    }

    /// One time in four waits a random while.
    pub(super) async fn rest_now_and_then(&mut self, at_most: Duration) {
        if self.one_in(4) {
            tokio::time::sleep(at_most.mul_f64(self.random.random())).await;
        }
    }
}

/// As whom clients come to a cluster that asks.
#[derive(Debug, Clone)]
pub struct User {
    /// His name.
    pub name: String,
    /// His password.
    pub password: String,
    /// Whom he believes.
    pub believed: Certificates,
    /// What is shown by those who speak the protocol themselves.
    pub shown: Certificates,
}

/// A client of some replicas.
pub(super) fn client_of(endpoints: Vec<String>, user: Option<&User>) -> Result<Client, Error> {
    let builder = Client::builder(endpoints).timeout(TIMEOUT);
    match user {
        Some(User { name, password, believed, .. }) => {
            builder.certificates(Some(believed.clone())).password(name, password).build()
        }
        None => builder.build(),
    }
}

/// Where a client finds all replicas, each another one first.
#[derive(Debug, Clone)]
pub(super) struct Endpoints(Vec<String>, Option<User>);

impl Endpoints {
    /// Those of these replicas.
    pub(super) fn new(replicas: &[(u64, String)], user: Option<&User>, turn: usize) -> Self {
        let mut endpoints: Vec<String> = replicas.iter().map(|(_, addr)| addr.clone()).collect();
        endpoints.rotate_left(turn % replicas.len());
        Self(endpoints, user.cloned())
    }

    /// A client that knows no cluster yet.
    pub(super) fn client(&self) -> Client {
        client_of(self.0.clone(), self.1.as_ref()).expect("the addresses of replicas")
    }
}

pub(super) fn id(node: u32) -> String {
    format!("n{node}")
}

pub(super) fn key(node: u32) -> NodeKey {
    NodeKey::parse(NODE_TYPE, &id(node)).expect("a legal key")
}

/// A new epoch of a node's agent.
pub(super) fn agent(client: &Client, node: u32) -> Publisher {
    client.publisher(NodeDescription::new(key(node)))
}

/// The node's value in two tables that name the node, and the ledger of that value.
pub(super) fn tables(node: u32, value: u64) -> Vec<TableSnapshot> {
    let columns = [("value", DataType::UInt64, "counts pushes"), ("owner", DataType::UInt64, "the node that pushes")];
    let table = |name| {
        let table = Table::new(name, &columns).expect("a legal schema");
        table.row([value.into(), u64::from(node).into()]).snapshot()
    };
    vec![table("register_a"), table("register_b"), super::ledger::table(value)]
}

/// What an error of the SDK says of an operation that ended just now. A deadline says that nothing was done.
pub(super) fn failed(recorder: &Recorder, error: &Error) -> Outcome {
    let why = error.to_string();
    match error {
        Error::OutcomeUnknown { .. } => Outcome::Unknown { why },
        Error::Protocol(_) => Outcome::Nonsense { what: why },
        Error::Refused(_) | Error::NameHeld(_) | Error::NotPermitted(_) => {
            Outcome::Refused { end_us: recorder.now_us(), why }
        }
        // Nothing was done there; where no group began anew, writes do not come back.
        Error::OtherCluster(_) | Error::Unreachable { .. } | Error::Deadline { .. } => Outcome::Failed { why },
    }
}
