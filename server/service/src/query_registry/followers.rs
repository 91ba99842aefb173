//! Registry of the followers of live queries, for `KILL` and the replica's own process list.
//!
//! They are not pushed to `cluster_processlist`: thousands of rows would change every second.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use unum_proto::model::QueryId;

use super::handle::QueryHandle;
use super::watches::owner;

/// Clones share the registry.
#[derive(Debug, Clone, Default)]
pub(super) struct Followers(Arc<Mutex<BTreeMap<QueryId, Arc<QueryHandle>>>>);

impl Followers {
    pub(super) fn add(&self, handle: QueryHandle) -> ListedFollower {
        let handle = Arc::new(handle);
        self.0.lock().insert(handle.id, Arc::clone(&handle));
        ListedFollower { followers: self.clone(), handle }
    }

    pub(super) fn get(&self, id: QueryId) -> Option<Arc<QueryHandle>> {
        self.0.lock().get(&id).cloned()
    }

    pub(super) fn all(&self) -> Vec<Arc<QueryHandle>> {
        self.0.lock().values().cloned().collect()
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

    /// The user or address to which limits apply.
    pub(crate) fn owner(&self) -> &str {
        owner(&self.handle)
    }
}

impl Drop for ListedFollower {
    fn drop(&mut self) {
        self.followers.0.lock().remove(&self.handle.id);
    }
}
