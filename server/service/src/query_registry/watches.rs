//! Registry of open watches, for the process list, `KILL`, the limits on their number and their share of query time.
//!
//! Each run of a watch is an ordinary statement with the watch's ID.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use unum_proto::model::{QueryId, ReplicaId};

use super::handle::QueryHandle;

/// Maximum number of watches on a replica.
const WATCHES_MAX: usize = 256;

/// Maximum number of watches per user on a replica.
const USER_WATCHES_MAX: usize = 32;

/// A limit on the number of watches was reached.
#[derive(Debug, Clone, thiserror::Error)]
#[error(
    "replica {replica} already serves {max} watches{scope}; end some (see SHOW PROCESSLIST) or use another replica"
)]
pub struct TooManyWatches {
    replica: ReplicaId,
    max: usize,
    scope: String,
}

#[derive(Debug)]
struct Entry {
    handle: Arc<QueryHandle>,
    /// The average number of threads that the watch would keep busy at its requested interval.
    load: f64,
}

/// Clones share the registry.
#[derive(Debug, Clone, Default)]
pub(super) struct Watches(Arc<Mutex<BTreeMap<QueryId, Entry>>>);

/// The key for the per-user watch limit: the user name or, without authentication, the address, because the client can
/// then claim any name.
pub(super) fn owner(handle: &QueryHandle) -> &str {
    handle.request.who.user().map_or_else(|| handle.address(), |user| user.as_str())
}

impl Watches {
    pub(super) fn open(&self, replica: ReplicaId, handle: QueryHandle) -> Result<OpenWatch, TooManyWatches> {
        let mut all = self.0.lock();
        if all.len() >= WATCHES_MAX {
            return Err(TooManyWatches { replica, max: WATCHES_MAX, scope: String::new() });
        }
        if all.values().filter(|other| owner(&other.handle) == owner(&handle)).count() >= USER_WATCHES_MAX {
            return Err(TooManyWatches { replica, max: USER_WATCHES_MAX, scope: format!(" for {}", owner(&handle)) });
        }
        let handle = Arc::new(handle);
        all.insert(handle.id, Entry { handle: Arc::clone(&handle), load: 0.0 });
        metrics::gauge!("unum_watches").set(all.len() as f64);
        Ok(OpenWatch { watches: self.clone(), handle })
    }

    pub(super) fn get(&self, id: QueryId) -> Option<Arc<QueryHandle>> {
        self.0.lock().get(&id).map(|entry| Arc::clone(&entry.handle))
    }

    pub(super) fn all(&self) -> Vec<Arc<QueryHandle>> {
        self.0.lock().values().map(|entry| Arc::clone(&entry.handle)).collect()
    }
}

/// A watch's registration. Dropping it removes the watch from the process list.
#[derive(Debug)]
pub(crate) struct OpenWatch {
    watches: Watches,
    handle: Arc<QueryHandle>,
}

impl OpenWatch {
    /// The handle that is listed and killed.
    pub(crate) fn handle(&self) -> &QueryHandle {
        &self.handle
    }

    /// Records how many threads the watch would keep busy, and returns that number for all watches, including this one.
    pub(crate) fn report_load(&self, load: f64) -> Vec<f64> {
        let mut all = self.watches.0.lock();
        all.entry(self.handle.id).and_modify(|entry| entry.load = load);
        all.values().map(|entry| entry.load).collect()
    }
}

impl Drop for OpenWatch {
    fn drop(&mut self) {
        let mut all = self.watches.0.lock();
        all.remove(&self.handle.id);
        metrics::gauge!("unum_watches").set(all.len() as f64);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use unum_common::tunable::Tunable;
    use unum_proto::model::{Principal, Who};

    use crate::query_registry::{Options, QueryRegistry, Request};

    #[test]
    fn watches_are_limited_per_user_and_per_replica() {
        let options = Options { queries_max: 1, memory_bytes_max: 1000, slow_threshold: Duration::ZERO };
        let log = QueryRegistry::new(3.into(), Tunable::new(options));
        let open = |user: usize| {
            let user = format!("u{user}");
            let who = Principal::Known(Who::User(user.parse().unwrap()));
            let (host, schema) = ("10.0.0.1:1".to_owned(), "unum".to_owned());
            log.open_watch(Request { who, user, host, schema, memory_bytes_max: 1000, connection: None })
        };
        let mut watches: Vec<_> = (0..32).map(|_| open(0).unwrap()).collect();
        assert!(open(0).unwrap_err().to_string().contains("32 watches for u0;"));
        watches.extend((32..256).map(|number| open(number / 32).unwrap()));
        assert!(open(9).unwrap_err().to_string().contains("256 watches;"));
        assert_eq!(log.running().len(), 256);
        watches.remove(0);
        open(0).unwrap();
    }
}
