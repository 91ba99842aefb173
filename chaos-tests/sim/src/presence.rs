//! Compares the nodes' statuses with their processes.
//!
//! A process that runs and can reach the cluster must stay up, and keep its lease.

use std::collections::BTreeMap;
use std::time::Duration;

use unum_catalog::{Node, NodeStatus};
use unum_proto::model::NodeKey;

use crate::fleet::{App, Run};
use crate::observer::NodeChange;

/// The time that a new process has to ask for its lease.
const START_TIME: Duration = Duration::from_secs(2);

/// The time that a process has to reconnect after an outage, in addition to its TTL.
const RECONNECT_TIME: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A node left results although its publisher was healthy.
    DroppedHolder,
    /// A node left results while a healthy process waited for the lease of an ended one.
    DroppedSuccessor,
    /// A process took the lease from a healthy one.
    DisplacedHolder,
    /// After several faults of replicas, a node turned stale, expired or lost its lease, although its publisher was healthy.
    HeldUp,
}

#[derive(Debug, Default)]
pub(crate) struct Presence {
    /// Each node after its last change.
    nodes: BTreeMap<NodeKey, Node>,
}

impl Presence {
    /// Returns the fault that a change of one app's node shows, and its description.
    pub(crate) fn check(&mut self, apps: &[App], change: NodeChange) -> Option<(Fault, String)> {
        let NodeChange { at, key, node, fault_ends } = change;
        let app = apps.iter().find(|app| app.key == key).expect("the app of an observed node");
        let before = self.nodes.insert(key.clone(), node.clone());
        let ttl = Duration::from_millis(node.description.ttl_ms.into());
        let is_recent = |end: Duration| end.saturating_add(ttl + RECONNECT_TIME) > at;
        if app.outages.iter().any(|outage| outage.start < at && is_recent(outage.end)) {
            return None;
        }

        let is_healthy = |run: &&Run| run.lifetime.start + START_TIME < at && at < run.lifetime.end;
        let publisher = app.publisher_of(&node);
        let (fault, run) = if node.status == NodeStatus::Up {
            let holder = app.publisher_of(&before?);
            (Fault::DisplacedHolder, Some(holder).filter(|holder| holder.process != publisher.process)?)
        } else if is_healthy(&publisher) {
            (Fault::DroppedHolder, publisher)
        } else {
            (Fault::DroppedSuccessor, app.runs.iter().find(is_healthy)?)
        };

        let name = Some(run).filter(is_healthy)?.process.name();
        let follows_two_faults = fault_ends[1].is_some_and(is_recent);
        let is_held_up = follows_two_faults && node.status != NodeStatus::Down;
        let fault = if is_held_up && fault != Fault::DroppedSuccessor { Fault::HeldUp } else { fault };
        let what = match fault {
            Fault::HeldUp => format!("faulty replicas held up the healthy {name}"),
            Fault::DroppedHolder => format!("its publisher {name} was healthy"),
            Fault::DroppedSuccessor => format!("the healthy successor {name} waited for the lease"),
            Fault::DisplacedHolder => format!("the healthy {name} held the lease"),
        };
        Some((fault, format!("{key} turned {:?} in epoch {} at {at:.3?}, while {what}", node.status, node.epoch)))
    }
}
