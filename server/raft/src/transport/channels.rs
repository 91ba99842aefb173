//! Long-lived gRPC channels to peers, which tonic reconnects after a failure.
//!
//! A channel belongs to a replica rather than an address, so it follows a replica that moves. If an address is
//! unreachable or the wrong server answers, it tries the replica's earlier addresses and those that the operator
//! specified.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::runtime::Handle;
use tonic::transport::Channel;
use unum_proto::model::ReplicaId;
use unum_proto::net::resolver;
use unum_proto::pki::tls::Certificates;
use unum_proto::wire::replica_client::ReplicaClient;

use super::REPLICA_MESSAGE_BYTES_MAX;
use super::dialer::{CONNECT_TIMEOUT, Dialer};

/// The maximum number of candidate addresses kept per replica.
const ADDRESSES_MAX: usize = 4;

/// What a connection is for. Traffic of one kind never waits behind another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Purpose {
    /// Heartbeats, votes and leader transfers: small and urgent.
    Heartbeat,
    /// Log entries.
    Log,
    /// Raft snapshots and history files.
    Snapshot,
    /// ReadIndex requests.
    Read,
    /// Forwarded pushes and proposals, which can use all streams of a connection.
    Forward,
    /// All other RPCs, such as confirmations of an election, progress reports and `KILL`.
    Leader,
}

impl Purpose {
    /// How long to wait for a ping reply. Pings queue behind data, so bulk transfers need longer.
    fn keepalive_timeout(self) -> Duration {
        match self {
            Self::Heartbeat | Self::Log | Self::Read | Self::Forward | Self::Leader => Duration::from_secs(2),
            Self::Snapshot => Duration::from_secs(60),
        }
    }
}

/// An RPC destination: a replica and its last known address.
#[derive(Debug, Clone, Copy)]
pub struct Destination<'a> {
    /// The replica's id.
    pub replica: ReplicaId,
    /// `host:port`
    pub addr: &'a str,
}

/// All connections of one replica to the others. Clones share them.
#[derive(Debug, Clone)]
pub struct Channels {
    shared: Arc<Mutex<Shared>>,
    dialer: Dialer,
    /// The runtime for connections. The first caller may be a query, whose runtime has no I/O driver and can be
    /// stalled by expensive queries. A channel created there would never work.
    runtime: Handle,
    /// The runtime for [`Purpose::Read`]: that of the read barrier, so that a follower's read stays on one thread.
    readers: Handle,
}

#[derive(Debug, Default)]
struct Shared {
    places: BTreeMap<ReplicaId, CandidateAddresses>,
    /// The open channels, each with the address that it connects to.
    channels: HashMap<(ReplicaId, Purpose), (String, Channel)>,
}

/// A replica's candidate addresses.
#[derive(Debug, Default)]
struct CandidateAddresses {
    /// The latest address from the membership.
    from_membership: Option<String>,
    /// In ascending order of preference.
    all: Vec<String>,
}

impl CandidateAddresses {
    /// Prefers the membership's address if it has changed, and returns whether it has. Repeated calls keep the order.
    fn set_address(&mut self, addr: &str) -> bool {
        if self.from_membership.as_deref() == Some(addr) {
            return false;
        }
        self.from_membership = Some(addr.to_owned());
        self.all.retain(|known| known != addr);
        self.all.push(addr.to_owned());
        let old = self.all.len().saturating_sub(ADDRESSES_MAX);
        self.all.drain(..old);
        true
    }

    /// Adds a fallback address with the lowest preference.
    fn hinted(&mut self, addr: &str) {
        if self.all.iter().all(|known| known != addr) && self.all.len() < ADDRESSES_MAX {
            self.all.insert(0, addr.to_owned());
        }
    }

    /// Demotes the preferred address after a different server answered there.
    fn is_not_at(&mut self, addr: &str) {
        if self.all.last().is_some_and(|first| first == addr) {
            self.all.rotate_right(1);
        }
    }

    /// All addresses except `than`, most preferred first.
    fn others(&self, than: &str) -> Vec<String> {
        self.all.iter().rev().filter(|known| *known != than).cloned().collect()
    }
}

impl Channels {
    /// This replica's certificates, if the cluster uses TLS.
    pub fn certificates(&self) -> Option<&Certificates> {
        self.dialer.certificates.as_ref()
    }

    /// The runtime for connections to peers. Query threads have no I/O driver.
    pub fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Creates an empty pool whose connections run on `runtime`, with mutual TLS if `certificates` is set.
    pub fn on(runtime: Handle, certificates: Option<Certificates>) -> Self {
        Self { shared: Arc::default(), dialer: Dialer { certificates }, readers: runtime.clone(), runtime }
    }

    /// Runs the connections for ReadIndex requests on another runtime.
    pub(crate) fn reading_on(self, readers: Handle) -> Self {
        Self { readers, ..self }
    }

    /// Returns a client for `purpose` and its target address. Connects lazily.
    pub fn client(
        &self,
        to: Destination<'_>,
        purpose: Purpose,
    ) -> Result<(ReplicaClient<Channel>, String), tonic::transport::Error> {
        let (channel, addr) = self.channel(to, purpose)?;
        let client = ReplicaClient::new(channel)
            .max_decoding_message_size(REPLICA_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(REPLICA_MESSAGE_BYTES_MAX);
        Ok((client, addr))
    }

    /// Returns the channel for `purpose` and its target address. Connects lazily.
    pub fn channel(&self, to: Destination<'_>, purpose: Purpose) -> Result<(Channel, String), tonic::transport::Error> {
        let mut shared = self.shared();
        let Shared { places, channels } = &mut *shared;
        let places = places.entry(to.replica).or_default();
        places.hinted(to.addr);
        let addr = places.all.last().map_or(to.addr, String::as_str);
        if let Some((_, channel)) = channels.get(&(to.replica, purpose)).filter(|(made_for, _)| made_for == addr) {
            return Ok((channel.clone(), addr.to_owned()));
        }
        let runtime = if purpose == Purpose::Read { &self.readers } else { &self.runtime };
        let _on_our_runtime = runtime.enter();
        let (known, replica) = (self.clone(), to.replica);
        let elsewhere =
            move |addr: &str| known.shared().places.get(&replica).map_or_else(Vec::new, |places| places.others(addr));
        let timeouts = (CONNECT_TIMEOUT, purpose.keepalive_timeout());
        let channel = self.dialer.channel((Some(replica), addr), timeouts, elsewhere)?;
        let addr = addr.to_owned();
        channels.insert((to.replica, purpose), (addr.clone(), channel.clone()));
        Ok((channel, addr))
    }

    /// A new connection to whichever replica is at that address.
    pub fn connect_to_address(&self, addr: &str) -> Result<Channel, tonic::transport::Error> {
        self.probe(addr, CONNECT_TIMEOUT)
    }

    /// Like [`Channels::connect_to_address`], with a timeout for connecting and for the TLS handshake.
    pub(super) fn probe(&self, addr: &str, timeout: Duration) -> Result<Channel, tonic::transport::Error> {
        let _on_our_runtime = self.runtime.enter();
        self.dialer.channel((None, addr), (timeout, Purpose::Leader.keepalive_timeout()), |_| Vec::new())
    }

    /// Records a replica's address from the membership.
    pub fn set_address(&self, member: Destination<'_>) {
        if self.shared().places.entry(member.replica).or_default().set_address(member.addr) {
            // Resolve it now. Followers first contact each other in an election, when a DNS lookup is too slow.
            self.runtime.spawn(resolver::learn(member.addr.to_owned()));
        }
    }

    /// Adds an operator-supplied fallback address.
    pub fn hinted(&self, member: Destination<'_>) {
        self.shared().places.entry(member.replica).or_default().hinted(member.addr);
    }

    /// Records that a different server answered at `addr`.
    pub fn is_not_at(&self, replica: ReplicaId, addr: &str) {
        self.shared().places.entry(replica).or_default().is_not_at(addr);
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn newest_address_is_preferred_until_another_server_answers() {
        let mut places = CandidateAddresses::default();
        places.hinted("new:1");
        places.set_address("a:1");
        places.hinted("b:1");
        assert_eq!(places.all, ["b:1", "new:1", "a:1"]);
        assert_eq!(places.others("a:1"), ["new:1", "b:1"]);
        // Another server has taken the address, but the membership still lists it.
        places.is_not_at("a:1");
        places.set_address("a:1");
        assert_eq!(places.all, ["a:1", "b:1", "new:1"]);
        places.is_not_at("a:1");
        assert_eq!(places.all.last().map(String::as_str), Some("new:1"), "the failure concerned another connection");
        for addr in ["c:1", "d:1", "e:1"] {
            places.set_address(addr);
        }
        assert_eq!(places.all, ["new:1", "c:1", "d:1", "e:1"]);
    }
}
