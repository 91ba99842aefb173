//! DNS resolution with a fallback to each host's last known addresses.
//!
//! Names are resolved for every new connection. The fallback keeps a running cluster available when DNS is slow or
//! down.

use std::collections::HashMap;
use std::io::{Error, ErrorKind, Result};
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::pin::Pin;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::client::legacy::connect::dns::Name;
use tower::Service;

use crate::thread;

/// How long to wait for DNS before falling back to a host's last known addresses.
const DNS_TIMEOUT: Duration = Duration::from_millis(250);

/// The maximum number of cached host names. A process normally uses only a few.
const NAMES_MAX: usize = 1024;

/// The cache entry for one host name.
#[derive(Debug, Default)]
struct Host {
    /// The last known addresses.
    found: Mutex<Vec<SocketAddr>>,
    /// Held during a lookup, so that a hanging resolver blocks at most one thread per name.
    turn: Arc<tokio::sync::Mutex<()>>,
}

static HOSTS: LazyLock<Mutex<HashMap<String, Arc<Host>>>> = LazyLock::new(Mutex::default);

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Poisoning can be ignored, because no code panics while holding the lock.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Host {
    fn named(name: &str) -> Arc<Self> {
        let mut hosts = lock(&HOSTS);
        if hosts.len() >= NAMES_MAX && !hosts.contains_key(name) {
            hosts.clear();
        }
        Arc::clone(hosts.entry(name.to_owned()).or_default())
    }

    fn found(&self) -> Vec<SocketAddr> {
        lock(&self.found).clone()
    }

    async fn look_up(self: Arc<Self>, name: String) -> Result<Vec<SocketAddr>> {
        let known = self.found();
        let turn = match Arc::clone(&self.turn).try_lock_owned() {
            Ok(turn) => turn,
            Err(_) if !known.is_empty() => return Ok(known),
            // Another lookup is in progress; wait for its result.
            Err(_) => {
                drop(self.turn.lock().await);
                return Some(self.found()).filter(|found| !found.is_empty()).ok_or_else(|| not_found(&name));
            }
        };
        // Spawn the lookup so that it still updates the cache after the caller stops waiting.
        let asked = tokio::spawn(async move {
            let unresolved = |error: Error| Error::new(error.kind(), format!("{error}; check the host name"));
            let address = (name.clone(), 0_u16);
            let found = thread::run("unum-dns", move || address.to_socket_addrs()).await?;
            let found: Vec<_> = found.map_err(unresolved)?.collect();
            if found.is_empty() {
                return Err(not_found(&name));
            }
            lock(&self.found).clone_from(&found);
            drop(turn);
            Ok(found)
        });
        if known.is_empty() {
            return asked.await?;
        }
        match tokio::time::timeout(DNS_TIMEOUT, asked).await {
            Ok(Ok(Ok(found))) => Ok(found),
            _ => Ok(known),
        }
    }
}

fn not_found(name: &str) -> Error {
    Error::new(ErrorKind::NotFound, format!("cannot resolve host {name}; check the host name"))
}

/// Resolves the host of `addr` (`host:port`) in advance, so that it has fallback addresses if DNS fails later.
pub async fn learn(addr: String) {
    let host = addr.rsplit_once(':').map_or(addr.as_str(), |(host, _)| host);
    if !host.starts_with('[') && host.parse::<IpAddr>().is_err() {
        // A resolution failure is reported when a connection is attempted.
        let _ = Host::named(host).look_up(host.to_owned()).await;
    }
}

/// Resolves `addr` (`host:port`) as [`Resolver`] does, so that a hanging lookup blocks at most one thread per name.
///
/// # Errors
/// If `addr` has no port, or its host has never been resolved and cannot be now.
#[doc(hidden)]
pub async fn resolve(addr: &str) -> Result<Vec<SocketAddr>> {
    if let Ok(address) = addr.parse::<SocketAddr>() {
        return Ok(vec![address]);
    }
    let parts = addr.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?)));
    let (host, port) = parts.ok_or_else(|| not_found(addr))?;
    let mut found = Host::named(host).look_up(host.to_owned()).await?;
    found.iter_mut().for_each(|address| address.set_port(port));
    Ok(found)
}

/// A DNS resolver that falls back to each host's last known addresses.
#[derive(Debug, Clone, Copy, Default)]
pub struct Resolver;

impl Service<Name> for Resolver {
    type Response = std::vec::IntoIter<SocketAddr>;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, name: Name) -> Self::Future {
        let name = name.as_str().to_owned();
        Box::pin(async move { Ok(Host::named(&name).look_up(name).await?.into_iter()) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn failed_dns_lookup_returns_the_last_known_addresses() {
        const GONE: &str = "gone.unum.invalid";
        let host = Host::named(GONE);
        Arc::clone(&host).look_up(GONE.to_owned()).await.unwrap_err();
        let was = vec![SocketAddr::from(([127, 0, 0, 1], 0))];
        lock(&host.found).clone_from(&was);
        assert_eq!(Arc::clone(&host).look_up(GONE.to_owned()).await.unwrap(), was);
        // Simulate a hanging lookup.
        let _turn = host.turn.lock().await;
        assert_eq!(resolve(&format!("{GONE}:7400")).await.unwrap(), [SocketAddr::from(([127, 0, 0, 1], 7400))]);
        assert_eq!(Arc::clone(&host).look_up(GONE.to_owned()).await.unwrap(), was);
        learn("localhost:7400".to_owned()).await;
        assert!(Host::named("localhost").found().iter().all(|addr| addr.ip().is_loopback()));
        assert!(!Host::named("localhost").found().is_empty());
    }
}
