//! A client's endpoint list, connections and current endpoint.
//!
//! A connection stays open only while it is the current one, or a call or stream uses it. A client's queries have one
//! current endpoint, and its publishers share another. A replica allows 256 concurrent HTTP/2 streams per connection,
//! so many publishers are divided into groups, each with its own.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;
use tonic::transport::Uri;
use unum_proto::model::limits::{MEMBERS_MAX, TTL_MS_DEFAULT};
use unum_proto::model::{Address, NodeDescription};
use unum_proto::pki::tls::Certificates;

use super::channel::{Channel, PinnedCluster, SeenCluster, lock};
use super::dialer::{Dialer, Keepalive, LocalAddress};
use super::option_names::OptionNames;
use super::shared_pushes::SharedPushes;
use crate::Error;
use crate::link::{Link, Reaction};

/// The maximum number of publishers that share a connection. This allows four HTTP/2 streams per publisher (pushes,
/// configuration, kill requests, and registration or reports), and leaves 64 streams for queries.
const PUBLISHERS_PER_CONNECTION: usize = 48;

/// Keeps a connection open.
pub(crate) type Endpoint = Arc<Connection>;

/// One replica's address, and a connection that is made when it is first used.
#[derive(Debug)]
pub(crate) struct Connection {
    pub(crate) addr: String,
    pub(crate) channel: Channel,
    #[cfg(feature = "full")]
    pub(crate) schemas: super::arrow_result::Schemas,
    #[cfg(feature = "full")]
    pub(crate) lookups: super::lookups::Lookups,
    pub(super) pushes: SharedPushes,
    pub(super) local_address: LocalAddress,
    pub(super) option_names: &'static OptionNames,
}

#[derive(Debug, Clone)]
struct Replica {
    addr: String,
    uri: Uri,
    seen: SeenCluster,
}

impl Replica {
    fn at(address: &Address) -> Result<Self, Error> {
        let uri = format!("http://{address}").parse::<Uri>();
        let uri = uri.map_err(|error| Error::Refused(format!("invalid endpoint {address}: {error}")))?;
        Ok(Self { addr: address.to_string(), uri, seen: SeenCluster::default() })
    }
}

/// The connections that are in use and have not timed out, at most one for each address.
type Connections = Arc<Mutex<Vec<Weak<Connection>>>>;

/// The state that a client shares with its publishers.
#[derive(Debug)]
struct Pool {
    dialer: Dialer,
    known: PinnedCluster,
    /// The runtime that drives the connections. It is stored because publishers can be created outside it.
    runtime: Handle,
    /// The addresses that the caller specified. They are never removed.
    configured: Vec<Address>,
    /// The configured replicas in order, followed by the discovered ones.
    replicas: Mutex<Vec<Replica>>,
    groups: Mutex<Vec<Group>>,
    /// Set from a round of background work that reached no replica until the next successful call.
    is_patient: Arc<AtomicBool>,
}

/// Publishers that share a connection, and so fail over together.
#[derive(Debug)]
struct Group {
    cursor: Arc<Cursor>,
    /// The configured endpoint at which the cursor started.
    first: usize,
    /// Each [`Slot`] holds one further reference.
    slots: Arc<()>,
}

/// A publisher's place in its group, which lasts until the publisher and its subscriptions are dropped.
#[derive(Debug)]
struct Slot {
    _of_group: Arc<()>,
}

/// Which endpoint a client or a group tries first.
#[derive(Debug)]
struct Cursor {
    position: Mutex<Position>,
    connections: Connections,
    keepalive: Keepalive,
    recoveries: watch::Sender<()>,
}

#[derive(Debug)]
struct Position {
    index: usize,
    /// `None` from a failover until the next attempt.
    endpoint: Option<Endpoint>,
    /// Whether a call has succeeded at `endpoint` since it became the current one.
    is_confirmed: bool,
    link: Link,
}

impl Position {
    fn is_at(&self, endpoint: &Endpoint) -> bool {
        self.endpoint.as_ref().is_some_and(|current| Arc::ptr_eq(current, endpoint))
    }
}

impl Cursor {
    fn new(index: usize, connections: Connections, keepalive: Keepalive) -> Arc<Self> {
        let position =
            Mutex::new(Position { index, endpoint: None, is_confirmed: false, link: Link::new(keepalive.ttl()) });
        Arc::new(Self { position, connections, keepalive, recoveries: watch::Sender::new(()) })
    }
}

/// A client's endpoints. Clones share the current endpoint, so one call's failover benefits later calls.
#[derive(Debug, Clone)]
pub(crate) struct Endpoints {
    pool: Arc<Pool>,
    cursor: Arc<Cursor>,
    _slot: Option<Arc<Slot>>,
    /// Whether replies count for the [`Link`]. One that needs no quorum must not keep publishers at an isolated replica.
    vouches: bool,
}

impl Endpoints {
    /// Creates endpoints from `host:port` strings.
    pub(crate) fn parse(addresses: Vec<String>, dialer: &Dialer) -> Result<Self, Error> {
        let configured = addresses.into_iter().map(|addr| Address::parse(&addr)).collect::<Result<Vec<_>, _>>()?;
        if configured.is_empty() {
            return Err(Error::Refused("no endpoints specified; use host:port, for example 127.0.0.1:7400".into()));
        }
        let replicas = Mutex::new(configured.iter().map(Replica::at).collect::<Result<Vec<_>, _>>()?);
        let (known, runtime) = (PinnedCluster::new(dialer.cluster_id), Handle::current());
        let (groups, is_patient) = Default::default();
        let pool = Pool { dialer: dialer.clone(), known, runtime, configured, replicas, groups, is_patient };
        let cursor = Cursor::new(0, Connections::default(), Keepalive::OF_QUERIES);
        Ok(Self { pool: Arc::new(pool), cursor, _slot: None, vouches: true })
    }

    /// The configured endpoints, for whichever cluster they serve now. `None` if the caller has named the cluster.
    pub(crate) fn for_next_cluster(&self) -> Option<Self> {
        let Pool { dialer, configured, .. } = &*self.pool;
        if dialer.cluster_id.is_some() {
            return None;
        }
        Self::parse(configured.iter().map(Address::to_string).collect(), dialer).ok()
    }

    /// Creates the endpoints for one publisher. A hash of the first publisher's name selects the first group's
    /// endpoint, which spreads a fleet across the replicas. Further groups take the following ones.
    pub(crate) fn for_publisher(&self, node: &NodeDescription) -> Self {
        let mut hasher = DefaultHasher::new();
        node.key.hash(&mut hasher);
        self.in_group(hasher.finish(), node.ttl_ms)
    }

    /// Creates the endpoints for one live query. It takes a publisher's place on a connection, but fails over alone: a
    /// replica that refuses it may still accept pushes.
    pub(crate) fn for_follower(&self) -> Self {
        let group = self.in_group(rand::random(), TTL_MS_DEFAULT);
        let index = lock(&group.cursor.position).index;
        Self { cursor: Cursor::new(index, Arc::clone(&group.cursor.connections), group.cursor.keepalive), ..group }
    }

    /// Like [`Self::for_follower`], but starts at the replica that answers the client's queries.
    #[cfg(feature = "full")]
    pub(crate) fn for_watch(&self) -> Self {
        let group = self.in_group(rand::random(), TTL_MS_DEFAULT);
        let index = lock(&self.cursor.position).index;
        Self { cursor: Cursor::new(index, Arc::clone(&group.cursor.connections), self.cursor.keepalive), ..group }
    }

    /// The runtime that drives the connections.
    pub(crate) fn runtime(&self) -> &Handle {
        &self.pool.runtime
    }

    fn in_group(&self, hash: u64, ttl_ms: u32) -> Self {
        let mut groups = lock(&self.pool.groups);
        let free = groups.iter().position(|group| Arc::strong_count(&group.slots) <= PUBLISHERS_PER_CONNECTION);
        let number = free.unwrap_or(groups.len());
        if free.is_none() {
            let (first, connections) = match groups.last() {
                Some(last) => (last.first + 1, Connections::default()),
                None => (hash as usize, Arc::clone(&self.cursor.connections)),
            };
            let first = first % self.pool.configured.len();
            let keepalive = Keepalive::of_publisher(Duration::from_millis(ttl_ms.into()));
            groups.push(Group { cursor: Cursor::new(first, connections, keepalive), first, slots: Arc::default() });
        }
        let group = &groups[number];
        let slot = Arc::new(Slot { _of_group: Arc::clone(&group.slots) });
        Self { pool: Arc::clone(&self.pool), cursor: Arc::clone(&group.cursor), _slot: Some(slot), vouches: true }
    }

    /// The endpoints for a call that any replica can answer. It uses the publishers' connection, if there is one.
    pub(crate) fn beside_publishers(&self) -> Self {
        let groups = lock(&self.pool.groups);
        let cursor = Arc::clone(groups.first().map_or(&self.cursor, |group| &group.cursor));
        Self { pool: Arc::clone(&self.pool), cursor, _slot: None, vouches: groups.is_empty() }
    }

    /// Uses these addresses after the configured ones, in place of those discovered earlier.
    pub(crate) fn set_discovered(&self, discovered: &[String]) -> Result<(), Error> {
        let mut addresses = self.pool.configured.clone();
        for address in discovered.iter().take(MEMBERS_MAX) {
            let address = Address::parse(address)?;
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        let listed = addresses.iter().map(Replica::at).collect::<Result<Vec<_>, _>>()?;
        let mut replicas = lock(&self.pool.replicas);
        let keep_known = |new: Replica| replicas.iter().find(|known| known.addr == new.addr).cloned().unwrap_or(new);
        let listed: Vec<_> = listed.into_iter().map(keep_known).collect();
        *replicas = listed;
        Ok(())
    }

    /// Returns the client's TLS credentials, if any.
    pub(crate) fn certificates(&self) -> Option<&Certificates> {
        self.pool.dialer.certificates.as_ref()
    }

    pub(crate) fn len(&self) -> usize {
        lock(&self.pool.replicas).len()
    }

    /// Returns the endpoint for the next attempt.
    pub(crate) fn current(&self) -> Endpoint {
        let mut position = lock(&self.cursor.position);
        let replicas = lock(&self.pool.replicas);
        // Discovery can change the list.
        position.index = position.index.min(replicas.len() - 1);
        let replica = &replicas[position.index];
        if let Some(endpoint) = position.endpoint.as_ref().filter(|endpoint| endpoint.addr == replica.addr) {
            return Arc::clone(endpoint);
        }
        position.is_confirmed = false;
        Arc::clone(position.endpoint.insert(self.connect(replica)))
    }

    /// Returns the configured endpoints in order, followed by the discovered ones.
    pub(crate) fn all(&self) -> Vec<Endpoint> {
        lock(&self.pool.replicas).iter().map(|replica| self.connect(replica)).collect()
    }

    /// Returns the connection to `replica` that is in use, or else a new one.
    fn connect(&self, replica: &Replica) -> Endpoint {
        let mut connections = lock(&self.cursor.connections);
        connections.retain(|connection| connection.strong_count() > 0);
        if let Some(used) = connections.iter().filter_map(Weak::upgrade).find(|used| used.addr == replica.addr) {
            return used;
        }
        let Pool { dialer, known, runtime, is_patient, .. } = &*self.pool;
        let _runtime = runtime.enter();
        let local_address = LocalAddress::default();
        let channel = dialer.channel(
            replica.uri.clone(),
            self.cursor.keepalive,
            Arc::clone(is_patient),
            Arc::clone(&local_address),
        );
        let endpoint = Arc::new(Connection {
            addr: replica.addr.clone(),
            channel: Channel::new(channel, known.clone(), Arc::clone(&replica.seen), dialer.log_in.clone()),
            #[cfg(feature = "full")]
            schemas: Default::default(),
            #[cfg(feature = "full")]
            lookups: Default::default(),
            pushes: SharedPushes::on(runtime.clone()),
            local_address,
            option_names: dialer.option_names,
        });
        connections.push(Arc::downgrade(&endpoint));
        endpoint
    }

    /// Fails over to the endpoint after `failed`, unless another call has already done so.
    pub(crate) fn advance_from(&self, failed: &Endpoint) {
        let mut position = lock(&self.cursor.position);
        if position.is_at(failed) {
            position.index = (position.index + 1) % self.len();
            position.endpoint = None;
            position.link.moved();
        }
    }

    /// Reads or changes what the users of this connection know of the cluster's health.
    pub(crate) fn with_link<T>(&self, access: impl FnOnce(&mut Link) -> T) -> T {
        access(&mut lock(&self.cursor.position).link)
    }

    /// Records that `endpoint` has not answered a request that was `sent` then.
    pub(crate) fn timed_out(&self, endpoint: &Endpoint, sent: Instant) -> Reaction {
        let mut position = lock(&self.cursor.position);
        let reaction = if position.is_at(endpoint) {
            position.link.timed_out(self.len(), sent, Instant::now())
        } else {
            Reaction::Leave
        };
        if reaction != Reaction::Stay {
            // A stream may keep the connection open. Behind a proxy, a new one can lead to another replica.
            lock(&self.cursor.connections).retain(|used| used.as_ptr() != Arc::as_ptr(endpoint));
        }
        reaction
    }

    /// Records the end of a failed round. After one of background work that reached no replica, new connections wait
    /// for slow TLS handshakes.
    pub(crate) fn round_failed(&self, has_reached: bool, is_background: bool) {
        self.pool.is_patient.fetch_or(is_background && !has_reached, Ordering::Relaxed);
        self.with_link(|link| link.round_failed(has_reached));
    }

    /// Records that a call has succeeded at `endpoint`, in an attempt that `took` this long.
    pub(crate) fn confirm(&self, endpoint: &Endpoint, took: Duration) {
        endpoint.channel.pin_cluster();
        self.pool.is_patient.store(false, Ordering::Relaxed);
        let mut position = lock(&self.cursor.position);
        if !position.is_at(endpoint) {
            return;
        }
        if self.vouches {
            position.link.answered(took, Instant::now());
        }
        if !std::mem::replace(&mut position.is_confirmed, true) {
            self.cursor.recoveries.send_replace(());
        }
    }

    /// Whether `endpoint` is the current one, and a call has succeeded there.
    pub(crate) fn is_confirmed(&self, endpoint: &Endpoint) -> bool {
        let position = lock(&self.cursor.position);
        position.is_at(endpoint) && position.is_confirmed
    }

    /// Whether a call has succeeded since the last failover.
    pub(crate) fn has_confirmed(&self) -> bool {
        let position = lock(&self.cursor.position);
        position.endpoint.is_some() && position.is_confirmed
    }

    /// Changes with the first successful call after each failover.
    pub(crate) fn recoveries(&self) -> watch::Receiver<()> {
        self.cursor.recoveries.subscribe()
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        lock(&self.pool.replicas).iter().map(|replica| replica.addr.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn invalid_address_error_includes_the_input() {
        let parse = |addresses: &[&str]| {
            Endpoints::parse(addresses.iter().map(|addr| (*addr).to_owned()).collect(), &Dialer::default())
        };
        for addr in ["", "localhost", "localhost:x", ":7400", "a b:1"] {
            let error = parse(&[addr]).unwrap_err().to_string();
            assert!(error.contains(&format!("{addr:?}")), "{error}");
        }
        assert!(parse(&[]).is_err());
        assert!(parse(&["[::1]:7400", "localhost:7400"]).is_ok());
    }
}
