//! Fuzzing fixture: a replica that listens on its ports, for targets that act as network clients.

use std::net::SocketAddr;
use std::sync::LazyLock;

use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tonic::transport::{Channel, Endpoint};
use unum_proto::model::ClusterId;
use unum_server::test_support::InMemoryReplica;

pub const CLUSTER: u64 = 7;

/// A replica and the connections to it.
pub struct Served {
    pub replica: InMemoryReplica,
    /// A channel to the client port.
    pub clients: Channel,
    /// A channel to the peer port.
    pub peers: Channel,
}

impl Served {
    async fn start() -> Self {
        let replica = InMemoryReplica::start(ClusterId::from_u64(CLUSTER).expect("no zero")).await;
        let channel =
            |addr: SocketAddr| Endpoint::from_shared(format!("http://{addr}")).expect("an address").connect_lazy();
        Self { clients: channel(replica.clients), peers: channel(replica.peers), replica }
    }
}

/// Runs `ask` against a replica that is reused across inputs.
pub fn asked(ask: impl AsyncFnOnce(&Served)) {
    static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("a runtime"));
    static SERVED: Mutex<Option<Served>> = Mutex::new(None);
    let mut served = SERVED.lock();
    RUNTIME.block_on(async {
        // A fuzzed membership change can lose quorum. Replace the replica in that case.
        if let Some(lost) = served.take_if(|served| !served.replica.leads()) {
            lost.replica.stop().await;
        }
        if served.is_none() {
            *served = Some(Served::start().await);
        }
        ask(served.as_ref().expect("it was started")).await;
    });
}
