//! Wakes the streams of the nodes that an entry affects, and no others.
//!
//! Each node reports on a change, and each report is a change of the state. Waking all streams for each would make a
//! change quadratic in its targets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;
use unum_catalog::Affected;
use unum_proto::model::{NodeKey, NodeName};

use crate::group::Group;

/// What a stream sends to its node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Topic {
    Settings,
    Kills,
    Collectors,
}

/// A stream's topic, node type, node ID and serial number. The ID is `None` only in the lower bound of a type's range.
type Key = (Topic, NodeName, Option<NodeName>, u64);

/// The streams of this replica's nodes. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct NodeStreams(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    streams: Mutex<BTreeMap<Key, Arc<Notify>>>,
    next_serial: AtomicU64,
}

/// A subscription to the changes that affect one node. Dropping it unsubscribes.
pub struct NodeUpdates {
    all: NodeStreams,
    key: Key,
    notify: Arc<Notify>,
}

impl Group {
    /// Signals changes to a node's desired values. Subscribe before reading the state.
    pub fn setting_updates(&self, node: &NodeKey) -> NodeUpdates {
        self.newest.streams().subscribe(Topic::Settings, node)
    }

    /// Signals changes to a node's kill requests. Subscribe before reading the state.
    pub fn kill_updates(&self, node: &NodeKey) -> NodeUpdates {
        self.newest.streams().subscribe(Topic::Kills, node)
    }

    /// Signals changes to any collector. Subscribe before reading the state.
    pub fn collector_updates(&self, node: &NodeKey) -> NodeUpdates {
        self.newest.streams().subscribe(Topic::Collectors, node)
    }
}

impl NodeUpdates {
    /// Waits for a change since the subscription began or this method last returned. Cancel safe.
    pub async fn changed(&mut self) {
        self.notify.notified().await;
    }
}

impl Drop for NodeUpdates {
    fn drop(&mut self) {
        self.all.0.streams.lock().remove(&self.key);
    }
}

impl std::fmt::Debug for NodeUpdates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeUpdates").field("key", &self.key).finish_non_exhaustive()
    }
}

impl NodeStreams {
    pub(crate) fn subscribe(&self, topic: Topic, node: &NodeKey) -> NodeUpdates {
        let serial = self.0.next_serial.fetch_add(1, Ordering::Relaxed);
        let key = (topic, node.node_type.clone(), Some(node.id.clone()), serial);
        let notify = Arc::new(Notify::new());
        self.0.streams.lock().insert(key.clone(), Arc::clone(&notify));
        NodeUpdates { all: self.clone(), key, notify }
    }

    /// Wakes the streams of the affected nodes. Publish the state first.
    pub(crate) fn wake(&self, affected: &Affected) {
        if affected.collectors {
            self.wake_topics(|topic| topic == Topic::Collectors);
        }
        for node_type in &affected.types {
            self.wake_from(&(Topic::Settings, node_type.clone(), None, 0), |key| key.1 == *node_type);
        }
        let settings = affected.settings.iter().filter(|node| !affected.types.contains(&node.node_type));
        let kills = affected.kills.iter().map(|node| (Topic::Kills, node));
        for (topic, node) in settings.map(|node| (Topic::Settings, node)).chain(kills) {
            let first: Key = (topic, node.node_type.clone(), Some(node.id.clone()), 0);
            self.wake_from(&first, |key| key.1 == first.1 && key.2 == first.2);
        }
    }

    pub(crate) fn wake_all(&self) {
        self.wake_topics(|_| true);
    }

    fn wake_topics(&self, is_meant: fn(Topic) -> bool) {
        let found: Vec<Arc<Notify>> = self
            .0
            .streams
            .lock()
            .iter()
            .filter(|(key, _)| is_meant(key.0))
            .map(|(_, stream)| Arc::clone(stream))
            .collect();
        found.iter().for_each(|stream| stream.notify_one());
    }

    /// Wakes the streams of a topic from `first` on, as long as `is_meant` holds.
    fn wake_from(&self, first: &Key, is_meant: impl Fn(&Key) -> bool) {
        let found: Vec<Arc<Notify>> = {
            let streams = self.0.streams.lock();
            let meant = streams.range(first.clone()..).take_while(|(key, _)| key.0 == first.0 && is_meant(key));
            meant.map(|(_, stream)| Arc::clone(stream)).collect()
        };
        found.iter().for_each(|stream| stream.notify_one());
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn each_stream_of_a_node_is_woken_once_and_unsubscribes_alone() {
        let (all, node) = (NodeStreams::default(), NodeKey::parse("web", "a").unwrap());
        let [mut first, closed, mut second] = [(); 3].map(|()| all.subscribe(Topic::Settings, &node));
        drop(closed);
        let mut affected = Affected::default();
        affected.settings = vec![node.clone(), node];
        all.wake(&affected);
        for stream in [&mut first, &mut second] {
            assert_eq!(stream.changed().now_or_never(), Some(()));
            assert_eq!(stream.changed().now_or_never(), None);
        }
        drop((first, second));
        assert!(all.0.streams.lock().is_empty());
    }
}
