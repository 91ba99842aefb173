//! Checks every state that a replica publishes, and records how the nodes change.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{anyhow, ensure};
use parking_lot::Mutex;
use unum_catalog::{Node, NodeStatus, State};
use unum_proto::model::{FeatureLevel, NodeKey};

use crate::fleet::{NEVER, NODE_TYPE};
use crate::trace;

/// The catalog's own check reads all records. A replica's state gets it on passing a multiple of this revision, as it
/// usually does when it installs a Raft snapshot.
const FULL_CHECK_REVISIONS: u64 = 128;

/// A node has a new status or a new publisher.
#[derive(Debug, Clone)]
pub(crate) struct NodeChange {
    /// When the first replica applied it.
    pub(crate) at: Duration,
    pub(crate) key: NodeKey,
    pub(crate) node: Node,
    pub(crate) level: FeatureLevel,
    /// When the replicas' last fault ended. The time is in the future while the fault lasts.
    pub(crate) fault_end: Option<Duration>,
}

/// Clones share what has been seen.
#[derive(Debug, Clone, Default)]
pub(crate) struct Observer(Arc<Mutex<Seen>>);

#[derive(Debug, Default)]
struct Seen {
    /// The state hash at each revision.
    hashes: BTreeMap<u64, u64>,
    /// The leader of each term.
    leaders: BTreeMap<u64, u64>,
    /// The revision of each replica's last state.
    revisions: BTreeMap<u64, u64>,
    newest: Arc<State>,
    changes: Vec<NodeChange>,
    fault_end: Option<Duration>,
}

impl Observer {
    /// Reports a violation if the state contradicts an earlier one. `leads_in` is the replica's term if it leads.
    pub(crate) fn observe(&self, replica: u64, leads_in: Option<u64>, state: Arc<State>) {
        let checked = self.0.lock().add(replica, leads_in, state);
        if let Err(violation) = checked {
            trace::report(violation);
        }
    }

    /// The leader of the highest term. It may have failed since.
    pub(crate) fn leader(&self) -> Option<u64> {
        self.0.lock().leaders.last_key_value().map(|(_, leader)| *leader)
    }

    /// The newest state of any replica.
    pub(crate) fn state(&self) -> Arc<State> {
        Arc::clone(&self.0.lock().newest)
    }

    pub(crate) fn revision_of(&self, replica: u64) -> u64 {
        self.0.lock().revisions.get(&replica).copied().unwrap_or(0)
    }

    /// Records the start of one replica's fault.
    pub(crate) fn begin_fault(&self) {
        self.0.lock().fault_end = Some(NEVER);
    }

    pub(crate) fn end_faults(&self) {
        self.0.lock().fault_end.iter_mut().for_each(|end| *end = trace::now().min(*end));
    }

    /// Returns the changes since the last call.
    pub(crate) fn take_changes(&self) -> Vec<NodeChange> {
        std::mem::take(&mut self.0.lock().changes)
    }
}

impl Seen {
    fn add(&mut self, replica: u64, leads_in: Option<u64>, state: Arc<State>) -> anyhow::Result<()> {
        if let Some(term) = leads_in {
            let leader = *self.leaders.entry(term).or_insert(replica);
            ensure!(leader == replica, "replicas {leader} and {replica} both lead in term {term}");
        }

        let revision = state.revision;
        let hash = *self.hashes.entry(revision).or_insert(state.hash());
        ensure!(hash == state.hash(), "the states differ at revision {revision}, on replica {replica}");
        let previous = self.revisions.insert(replica, revision).unwrap_or(0);
        if revision / FULL_CHECK_REVISIONS > previous / FULL_CHECK_REVISIONS {
            let inconsistent = |why| anyhow!("replica {replica} is inconsistent at revision {revision}: {why}");
            state.check_invariants().map_err(inconsistent)?;
        }
        if revision <= self.newest.revision {
            return Ok(());
        }

        let before = std::mem::replace(&mut self.newest, Arc::clone(&state));
        for (key, node) in state.nodes.iter().filter(|(key, _)| key.node_type.as_str() == NODE_TYPE) {
            self.compare(key, before.nodes.get(key).map(|node| node.value()), node)?;
        }
        Ok(())
    }

    fn compare(&mut self, key: &NodeKey, before: Option<&Node>, node: &Node) -> anyhow::Result<()> {
        if let Some(before) = before {
            let (old, new) = ((before.epoch, before.sequence), (node.epoch, node.sequence));
            ensure!(new >= old, "the epoch and sequence of {key} fell from {old:?} to {new:?}");
            if (before.epoch, before.status) == (node.epoch, node.status) {
                return Ok(());
            }
            let has_returned = before.status == NodeStatus::Removed && node.status != NodeStatus::Removed;
            ensure!(!has_returned || node.epoch > before.epoch, "{key} has returned with its old epoch");
        }

        tracing::info!("observed: {key} is {:?} in epoch {}", node.status, node.epoch);
        self.changes.push(NodeChange {
            at: trace::now(),
            key: key.clone(),
            node: node.clone(),
            level: self.newest.level(),
            fault_end: self.fault_end,
        });
        Ok(())
    }
}
