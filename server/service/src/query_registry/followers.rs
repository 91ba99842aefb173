//! Registry of the followers of live queries, for `KILL` and the process lists.
//!
//! Only some watches are pushed to `cluster_processlist`. Otherwise thousands of rows would change every second.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use unum_proto::model::QueryId;

use super::handle::QueryHandle;

const PUSHED_WATCHES_MAX: usize = 256;

/// Clones share the registry.
#[derive(Debug, Clone, Default)]
pub(super) struct Followers(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    all: BTreeMap<QueryId, Arc<QueryHandle>>,
    watches: BTreeSet<QueryId>,
}

impl Followers {
    pub(super) fn add(&self, handle: QueryHandle, is_watch: bool) -> ListedFollower {
        let handle = Arc::new(handle);
        let mut entries = self.0.lock();
        entries.all.insert(handle.id, Arc::clone(&handle));
        if is_watch {
            entries.watches.insert(handle.id);
        }
        ListedFollower { followers: self.clone(), handle }
    }

    pub(super) fn get(&self, id: QueryId) -> Option<Arc<QueryHandle>> {
        self.0.lock().all.get(&id).cloned()
    }

    pub(super) fn all(&self) -> Vec<Arc<QueryHandle>> {
        self.0.lock().all.values().cloned().collect()
    }

    /// The watches that `cluster_processlist` shows.
    pub(super) fn oldest_watches(&self) -> Vec<Arc<QueryHandle>> {
        let entries = self.0.lock();
        entries.watches.iter().take(PUSHED_WATCHES_MAX).map(|id| Arc::clone(&entries.all[id])).collect()
    }
}

/// A follower's registration. Dropping it removes the follower from the process list.
#[derive(Debug)]
pub(crate) struct ListedFollower {
    followers: Followers,
    handle: Arc<QueryHandle>,
}

impl ListedFollower {
    pub(crate) fn handle(&self) -> &QueryHandle {
        &self.handle
    }

    /// To whom limits apply: the user or, without authentication, the address, because a client can then claim any name.
    pub(crate) fn owner(&self) -> &str {
        self.handle.request.who.user().map_or_else(|| self.handle.address(), |user| user.as_str())
    }
}

impl Drop for ListedFollower {
    fn drop(&mut self) {
        let mut entries = self.followers.0.lock();
        entries.all.remove(&self.handle.id);
        entries.watches.remove(&self.handle.id);
    }
}
