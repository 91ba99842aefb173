//! A client's endpoint list, connection pool and current endpoint.
//!
//! A replica allows 256 concurrent HTTP/2 streams per connection, and a publisher keeps two open. Publishers are
//! therefore spread over several sets of connections.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use tokio::runtime::Handle;
use unum_proto::model::Address;
use unum_proto::model::limits::MEMBERS_MAX;
use unum_proto::pki::tls::Certificates;

use super::channel::{Channel, PinnedCluster, lock};
use super::dialer::Dialer;
use super::option_names::OptionNames;
use super::shared_pushes::SharedPushes;
use crate::Error;

/// One replica's address, and a connection that is made when it is first used.
#[derive(Debug, Clone)]
pub(crate) struct Endpoint {
    position: usize,
    pub(crate) addr: String,
    pub(crate) channel: Channel,
    #[cfg(feature = "full")]
    pub(crate) schemas: super::arrow_result::Schemas,
    #[cfg(feature = "full")]
    pub(crate) lookups: super::lookups::Lookups,
    pub(super) pushes: SharedPushes,
    pub(super) option_names: &'static OptionNames,
}

/// The maximum number of publishers that share a connection. This allows four HTTP/2 streams per publisher (pushes,
/// configuration, kill requests, and registration or reports), and leaves 64 streams for queries.
const PUBLISHERS_PER_CONNECTION: usize = 48;

/// One connection to each endpoint.
#[derive(Debug, Clone, Default)]
struct Connections {
    endpoints: Arc<Mutex<Vec<Endpoint>>>,
}

/// The state that a client shares with its publishers.
#[derive(Debug)]
struct Pool {
    dialer: Dialer,
    known: PinnedCluster,
    /// The runtime that drives the connections. It is stored because publishers can be created outside it.
    runtime: Handle,
    /// The addresses that the caller specified. They are never removed.
    configured: Vec<Address>,
    /// The connection sets, each with an `Arc` whose reference count tracks how many publishers use the set.
    sets: Mutex<Vec<(Connections, Arc<()>)>>,
}

impl Pool {
    /// Points a set at `addresses`, and keeps the connections that it already has.
    fn connect(&self, set: &Connections, addresses: &[Address]) -> Result<(), Error> {
        let _runtime = self.runtime.enter();
        let mut endpoints = lock(&set.endpoints);
        let endpoint = |(position, address): (usize, &Address)| -> Result<Endpoint, Error> {
            let addr = address.to_string();
            if let Some(existing) = endpoints.iter().find(|existing| existing.addr == addr) {
                return Ok(Endpoint { position, ..existing.clone() });
            }
            let channel = Channel::new(self.dialer.channel(address)?, self.known.clone(), self.dialer.log_in.clone());
            let pushes = SharedPushes::on(self.runtime.clone());
            Ok(Endpoint {
                position,
                addr,
                channel,
                #[cfg(feature = "full")]
                schemas: Default::default(),
                #[cfg(feature = "full")]
                lookups: Default::default(),
                pushes,
                option_names: self.dialer.option_names,
            })
        };
        *endpoints = addresses.iter().enumerate().map(endpoint).collect::<Result<_, _>>()?;
        Ok(())
    }

    /// A set with room for one more publisher, and that publisher's token.
    fn reserve(&self) -> (Connections, Arc<()>) {
        let mut sets = lock(&self.sets);
        if let Some(free) = sets.iter().find(|(_, token)| Arc::strong_count(token) <= PUBLISHERS_PER_CONNECTION) {
            return free.clone();
        }
        let addresses: Vec<_> = lock(&sets[0].0.endpoints).iter().flat_map(|one| Address::parse(&one.addr)).collect();
        let new = (Connections::default(), Arc::new(()));
        self.connect(&new.0, &addresses).expect("the first set accepted these addresses");
        sets.push(new.clone());
        new
    }
}

/// Which endpoint a client or publisher tries first.
#[derive(Debug, Default)]
struct Cursor {
    position: AtomicUsize,
    /// Holds a publisher's slot in its connection set until the publisher and its subscription are dropped.
    _token: Option<Arc<()>>,
}

/// A client's endpoints. Clones share the current endpoint, so one call's failover benefits later calls.
#[derive(Debug, Clone)]
pub(crate) struct Endpoints {
    pool: Arc<Pool>,
    set: Connections,
    cursor: Arc<Cursor>,
}

impl Endpoints {
    /// Creates endpoints from `host:port` strings.
    pub(crate) fn parse(addresses: Vec<String>, dialer: &Dialer) -> Result<Self, Error> {
        let configured = addresses.into_iter().map(|addr| Address::parse(&addr)).collect::<Result<Vec<_>, _>>()?;
        if configured.is_empty() {
            return Err(Error::Refused("no endpoints specified; use host:port, for example 127.0.0.1:7400".into()));
        }
        let (set, known) = (Connections::default(), PinnedCluster::new(dialer.cluster_id));
        let sets = Mutex::new(vec![(set.clone(), Arc::new(()))]);
        let pool = Pool { dialer: dialer.clone(), known, runtime: Handle::current(), configured, sets };
        pool.connect(&set, &pool.configured)?;
        Ok(Self { pool: Arc::new(pool), set, cursor: Arc::default() })
    }

    /// Creates the endpoints for one publisher. A hash of `name` selects which configured endpoint to try first, which
    /// spreads publishers across the replicas.
    pub(crate) fn spread(&self, name: &impl Hash) -> Self {
        let mut hasher = DefaultHasher::new();
        name.hash(&mut hasher);
        let first = (hasher.finish() % self.pool.configured.len() as u64) as usize;
        let (set, token) = self.pool.reserve();
        let cursor = Arc::new(Cursor { position: first.into(), _token: Some(token) });
        Self { pool: Arc::clone(&self.pool), set, cursor }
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
        lock(&self.pool.sets).iter().try_for_each(|(set, _)| self.pool.connect(set, &addresses))
    }

    /// Returns the client's TLS credentials, if any.
    pub(crate) fn certificates(&self) -> Option<&Certificates> {
        self.pool.dialer.certificates.as_ref()
    }

    pub(crate) fn len(&self) -> usize {
        lock(&self.set.endpoints).len()
    }

    /// Returns the endpoint for the next attempt.
    pub(crate) fn current(&self) -> Endpoint {
        let endpoints = lock(&self.set.endpoints);
        // Discovery can shorten the list.
        let last = endpoints.len() - 1;
        endpoints[self.cursor.position.fetch_min(last, Ordering::Relaxed).min(last)].clone()
    }

    /// Returns the configured endpoints in order, followed by the discovered ones.
    pub(crate) fn all(&self) -> Vec<Endpoint> {
        lock(&self.set.endpoints).clone()
    }

    /// Fails over to the endpoint after `failed`, unless another call has already done so.
    pub(crate) fn advance_from(&self, failed: &Endpoint) {
        let next = (failed.position + 1) % self.len();
        // A failed exchange means that another call has already advanced the cursor.
        let _ = self.cursor.position.compare_exchange(failed.position, next, Ordering::Relaxed, Ordering::Relaxed);
    }

    pub(crate) fn addresses(&self) -> Vec<String> {
        lock(&self.set.endpoints).iter().map(|endpoint| endpoint.addr.clone()).collect()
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
