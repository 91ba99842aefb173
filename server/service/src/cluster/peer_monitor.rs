//! Probes the other members for their round-trip time, clock, client address, queueing delay, alert destinations and
//! ability to sign certificates.
//!
//! Every replica probes directly, because high latency must also be reported when it prevents an election.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;
use unum_common::{clock, ticker};
use unum_proto::model::ReplicaId;
use unum_proto::pki::tls::Certificates;
use unum_raft::transport::Destination;
use unum_raft::{AlarmKind, Group, Member};

use super::remote_clock::RemoteClock;

const PROBE_INTERVAL: Duration = Duration::from_secs(2);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Latency is the minimum of this many probes, which filters out connection setup and scheduling delays.
const SAMPLES: usize = 5;

/// How far this host's clock is ahead of the slowest member's. Like the clock, it belongs to the process.
static CLOCK_LEAD_US: AtomicI64 = AtomicI64::new(0);

/// The time on the slowest member's clock. Any member may have been the leader that stamped a push, so only this clock
/// never overstates the push's age.
pub(crate) fn slowest_clock_us() -> i64 {
    clock::now_us() - CLOCK_LEAD_US.load(Ordering::Relaxed)
}

/// What a replica adds to its status replies.
#[derive(Debug, Clone, Default)]
pub struct Advertised {
    /// The address on which it listens for clients.
    pub listen: String,
    /// The client addresses of the members.
    pub endpoints: Vec<String>,
    /// Whether it lacks a key for signing certificates.
    pub cannot_sign: bool,
}

/// The latest results of the probes. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct PeerMonitor(Arc<Mutex<Shared>>);

/// Whether each of a replica's alert destinations accepts deliveries, by destination ID.
pub(crate) type Destinations = BTreeMap<u64, bool>;

#[derive(Debug, Default)]
struct Shared {
    advertised: Advertised,
    own_destinations: Option<Destinations>,
    own_queue_delay: Duration,
    others: BTreeMap<ReplicaId, Peer>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Peer {
    pub(crate) is_reachable: bool,
    /// The peer's clock, as of its last response.
    pub(crate) clock: Option<RemoteClock>,
    /// The health of the peer's alert destinations, as of its last response.
    pub(crate) destinations: Option<Destinations>,
    /// How long pushes waited on the peer, as of its last response.
    pub(crate) queue_delay: Duration,
    listen: Option<SocketAddr>,
    cannot_sign: bool,
    /// The round-trip times of the latest probes, newest first.
    round_trips: [Duration; SAMPLES],
}

impl PeerMonitor {
    /// The latest results.
    pub fn advertised(&self) -> Advertised {
        self.0.lock().advertised.clone()
    }

    pub(crate) fn others(&self) -> BTreeMap<ReplicaId, Peer> {
        self.0.lock().others.clone()
    }

    pub fn own_destinations(&self) -> Option<Destinations> {
        self.0.lock().own_destinations.clone()
    }

    pub(crate) fn advertise_destinations(&self, destinations: Destinations) {
        self.0.lock().own_destinations = Some(destinations);
    }

    pub fn own_queue_delay(&self) -> Duration {
        self.0.lock().own_queue_delay
    }

    pub(crate) fn advertise_queue_delay(&self, delay: Duration) {
        self.0.lock().own_queue_delay = delay;
    }

    /// Runs as long as the replica, and maintains the `peer_latency` and `no_signer` alarms.
    pub async fn run(self, group: Group, listen: SocketAddr, heartbeat: Duration, certificates: Option<Certificates>) {
        let mut peers = BTreeMap::<ReplicaId, Peer>::new();
        loop {
            let members = group.members().members;
            let cannot_sign = certificates.as_ref().is_some_and(Certificates::cannot_sign);
            let others = members.iter().filter(|member| member.id != group.replica());
            let probes = others.map(|member| probe(&group, member, peers.remove(&member.id).unwrap_or_default()));
            let probes: Vec<_> = probes.collect();
            peers = join_all(probes).await.into_iter().collect();
            self.0.lock().others = peers.clone();
            let now_us = clock::now_us();
            let lead_us = peers.values().filter_map(|peer| peer.clock).map(|clock| clock.lag_us(now_us)).max();
            CLOCK_LEAD_US.store(lead_us.unwrap_or(0), Ordering::Relaxed);
            peers.insert(group.replica(), Peer { listen: Some(listen), cannot_sign, ..Peer::default() });

            let latency = peers.values().filter_map(|peer| peer.round_trips.iter().min()).max();
            let high = latency.filter(|latency| **latency > heartbeat * 2 / 3);
            group.raise(AlarmKind::PeerLatency, high.map(|latency| latency.as_millis() as u64));
            let no_signer = group.leads() && peers.values().all(|peer| peer.cannot_sign);
            group.raise(AlarmKind::NoSigner, no_signer.then_some(0));

            let endpoints = members.iter().filter_map(|member| endpoint(&member.addr, peers.get(&member.id)?.listen?));
            self.0.lock().advertised =
                Advertised { listen: listen.to_string(), endpoints: endpoints.collect(), cannot_sign };
            ticker::next(PROBE_INTERVAL).await;
        }
    }
}

async fn probe(group: &Group, member: &Member, mut peer: Peer) -> (ReplicaId, Peer) {
    let started = Instant::now();
    match group.peer_client().status(Destination { replica: member.id, addr: &member.addr }, PROBE_TIMEOUT).await {
        Ok(status) => {
            peer.round_trips.rotate_right(1);
            peer.round_trips[0] = started.elapsed();
            (peer.listen, peer.cannot_sign) = (status.listen.parse().ok(), status.cannot_sign);
            peer.is_reachable = true;
            peer.queue_delay = Duration::from_millis(status.queue_delay_ms.into());
            peer.clock = status.now_us.map(|now_us| RemoteClock::new(now_us, started.elapsed()));
            peer.destinations = status.alert_destinations.map(|destinations| destinations.is_working);
        }
        // Ignore the error, because the `silent` alarm already reports an unreachable member.
        Err(_) => (peer.is_reachable, peer.round_trips) = (false, Default::default()),
    }
    (member.id, peer)
}

/// Returns a member's client endpoint. If the member listens on all interfaces, the host comes from its peer address.
pub(crate) fn endpoint(peer_addr: &str, listen: SocketAddr) -> Option<String> {
    let (host, _) = peer_addr.rsplit_once(':')?;
    Some(if listen.ip().is_unspecified() { format!("{host}:{}", listen.port()) } else { listen.to_string() })
}
