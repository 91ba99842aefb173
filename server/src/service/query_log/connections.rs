//! Registry of connections that have an id. Their queries share the id, so `KILL` accepts it at any time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;
use unum_catalog::State;
use unum_proto::model::{QueryId, ReplicaId};

use super::snapshots::{SnapshotError, Snapshots};

/// The connections that there are. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Connections {
    open: Arc<Mutex<Open>>,
    pub(super) snapshots: Snapshots,
}

#[derive(Debug, Default)]
struct Open {
    last: u32,
    all: BTreeMap<QueryId, Known>,
}

#[derive(Debug)]
struct Known {
    /// Whose it is, and what he does, since he came in.
    guest: Option<Guest>,
    end: CancellationToken,
}

/// Whoever came in on a connection.
#[derive(Debug, Clone)]
pub(super) struct Guest {
    pub(super) user: String,
    /// His client's address.
    pub(super) host: String,
    /// The schema of names without one.
    pub(super) schema: String,
    /// Since when he asks nothing, if he does not.
    pub(super) since: Instant,
}

impl Known {
    fn is_of(&self, user: &str) -> bool {
        self.guest.as_ref().map_or("", |guest| &guest.user) == user
    }
}

/// A connection, as long as this is there.
#[derive(Debug)]
pub struct OpenConnection {
    connections: Connections,
    id: QueryId,
    end: CancellationToken,
}

impl Connections {
    /// Another one.
    pub(super) fn open(&self, replica: ReplicaId) -> OpenConnection {
        let (end, mut open) = (CancellationToken::new(), self.open.lock());
        let id = loop {
            open.last = open.last.wrapping_add(1);
            let id = QueryId::of_connection(replica, open.last);
            // None is 0, which MySQL's clients take for no connection.
            if u64::from(id) != 0 && !open.all.contains_key(&id) {
                break id;
            }
        };
        open.all.insert(id, Known { guest: None, end: end.clone() });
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

    /// How many there are.
    pub(super) fn count(&self) -> usize {
        self.open.lock().all.len()
    }

    /// Those that somebody came in on, by id.
    pub(super) fn guests(&self) -> Vec<(QueryId, Guest)> {
        self.open.lock().all.iter().filter_map(|(id, known)| Some((*id, known.guest.clone()?))).collect()
    }

    /// Whether there is one of that id, and of that user if one is named. It `ends` if that was meant.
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
    /// What KILL takes.
    pub fn id(&self) -> QueryId {
        self.id
    }

    /// From now on it is that user's, who may end it.
    pub fn set_user(&self, user: &str, host: &str) {
        let guest = Guest { user: user.into(), host: host.into(), schema: String::new(), since: Instant::now() };
        if let Some(known) = self.connections.open.lock().all.get_mut(&self.id) {
            known.guest = Some(guest);
        }
    }

    /// From now on nothing runs on it, until something does; his names without a schema are of that one.
    pub fn rests(&self, schema: &str) {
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

    /// Whether somebody has ended it.
    pub fn is_killed(&self) -> bool {
        self.end.is_cancelled()
    }

    /// Comes back when somebody has ended it.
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
