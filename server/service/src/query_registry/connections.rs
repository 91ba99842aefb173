//! Registry of connections that have an id. Their queries share the id, so `KILL` accepts it at any time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use unum_catalog::State;
use unum_proto::model::{QueryId, ReplicaId};

use super::snapshots::{SnapshotError, Snapshots};

/// The registry of open connections. Clones share it.
#[derive(Debug, Clone, Default)]
pub(super) struct Connections {
    open: Arc<Mutex<Open>>,
    pub(super) snapshots: Snapshots,
}

#[derive(Debug, Default)]
struct Open {
    last: u32,
    all: BTreeMap<QueryId, ConnectionEntry>,
}

#[derive(Debug)]
struct ConnectionEntry {
    /// The session, once the client has logged in.
    guest: Option<LoggedInUser>,
    end: CancellationToken,
}

/// The logged-in user of a connection.
#[derive(Debug, Clone)]
pub(super) struct LoggedInUser {
    pub(super) user: String,
    /// The client's address.
    pub(super) host: String,
    /// The default schema.
    pub(super) schema: String,
    /// When the connection last became idle.
    pub(super) since: Instant,
}

impl ConnectionEntry {
    fn is_of(&self, user: &str) -> bool {
        self.guest.as_ref().map_or("", |guest| &guest.user) == user
    }
}

/// Keeps a connection registered until dropped.
#[derive(Debug)]
pub struct OpenConnection {
    connections: Connections,
    id: QueryId,
    end: CancellationToken,
}

impl Connections {
    pub(super) fn open(&self, replica: ReplicaId) -> OpenConnection {
        let (end, mut open) = (CancellationToken::new(), self.open.lock());
        let id = loop {
            open.last = open.last.wrapping_add(1);
            let id = QueryId::of_connection(replica, open.last);
            // Skip 0, which MySQL clients interpret as no connection.
            if u64::from(id) != 0 && !open.all.contains_key(&id) {
                break id;
            }
        };
        open.all.insert(id, ConnectionEntry { guest: None, end: end.clone() });
        OpenConnection { connections: self.clone(), id, end }
    }

    /// Pins a state for a connection, unless it has closed: nothing would release the state then.
    pub(super) fn pin(&self, id: QueryId, state: Arc<State>) -> Result<(), SnapshotError> {
        let bytes = state.bytes();
        self.snapshots.pin(id, state, bytes)?;
        if !self.open.lock().all.contains_key(&id) {
            self.snapshots.release(id);
        }
        Ok(())
    }

    pub(super) fn count(&self) -> usize {
        self.open.lock().all.len()
    }

    /// The logged-in connections, by ID.
    pub(super) fn logged_in(&self) -> Vec<(QueryId, LoggedInUser)> {
        self.open.lock().all.iter().filter_map(|(id, known)| Some((*id, known.guest.clone()?))).collect()
    }

    /// Returns whether the connection exists and belongs to `only_of`, if given. Also closes it if `ends` is set.
    pub(super) fn kill(&self, id: QueryId, only_of: Option<&str>, ends: bool) -> bool {
        let open = self.open.lock();
        let known = open.all.get(&id).filter(|known| only_of.is_none_or(|user| known.is_of(user)));
        if let Some(known) = known.filter(|_| ends) {
            known.end.cancel();
        }
        known.is_some()
    }
}

impl OpenConnection {
    /// The ID to pass to `KILL`.
    pub fn id(&self) -> QueryId {
        self.id
    }

    /// Assigns the connection to a user, who may then kill it.
    pub fn set_user(&self, user: &str, host: &str) {
        let guest = LoggedInUser { user: user.into(), host: host.into(), schema: String::new(), since: Instant::now() };
        if let Some(known) = self.connections.open.lock().all.get_mut(&self.id) {
            known.guest = Some(guest);
        }
    }

    /// Marks the connection idle and records its default schema.
    pub fn set_idle(&self, schema: &str) {
        let mut open = self.connections.open.lock();
        if let Some(guest) = open.all.get_mut(&self.id).and_then(|known| known.guest.as_mut()) {
            guest.since = Instant::now();
            if guest.schema != schema {
                schema.clone_into(&mut guest.schema);
            }
        }
    }

    /// Releases the snapshot of a transaction that has ended, if there is one.
    pub fn release_snapshot(&self) {
        self.connections.snapshots.release(self.id);
    }

    /// Whether `KILL` has closed the connection.
    pub fn is_killed(&self) -> bool {
        self.end.is_cancelled()
    }

    /// Waits until the connection is killed.
    pub async fn killed(&self) {
        self.end.cancelled().await;
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.connections.open.lock().all.remove(&self.id);
        self.release_snapshot();
    }
}
