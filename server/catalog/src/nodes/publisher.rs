//! The record of the publisher that holds the lease on a node name.

use serde::{Deserialize, Serialize};
use unum_proto::model::{Instance, NodeKey};

use crate::encoding::codec::{Postcard, Text};
use crate::encoding::record_map::record_map;
use crate::encoding::records::ensure;
use crate::transition::Transition;
use crate::{NodeStatus, State};

record_map! {
    /// The lease on each registered node name.
    pub struct Publishers(RecordMap<b'p', NodeKey, Publisher, Text, Postcard>);
    invariants: check_leases
}

/// The holder of the lease on a node name. Removing the node deletes this record and frees the name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Publisher {
    /// The epoch of its pushes. No other publisher of the name ever has it.
    pub epoch: u64,
    /// The publisher's identity.
    pub instance: Instance,
    /// The leader's wall clock when the lease was acquired, in microseconds since the Unix epoch.
    pub since_us: i64,
    /// Whether the lease has been released.
    pub released: bool,
    /// The last publisher that was rejected while this one held the lease.
    pub rival: Option<Rival>,
}

/// A publisher that requested a lease held by another.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rival {
    /// The publisher's identity.
    pub instance: Instance,
    /// The leader's wall clock at its first attempt, in microseconds since the Unix epoch.
    pub since_us: i64,
    /// The leader's wall clock at its latest attempt.
    pub last_us: i64,
}

/// A new lease expires after this time without a push. From the first push on, the node's TTL applies.
const FIRST_PUSH_WITHIN_US: i64 = 15_000_000;

impl State {
    /// The highest epoch of a name's lease and pushes, or 0 if it has neither.
    pub fn last_epoch(&self, node: &NodeKey) -> u64 {
        let given = self.publishers.get(node).map(|publisher| publisher.epoch);
        given.max(self.nodes.get(node).map(|node| node.epoch).or_else(|| self.fences.epoch_of(node))).unwrap_or(0)
    }

    /// Whether a publisher's lease is neither released nor expired.
    pub fn is_live(&self, node: &NodeKey, publisher: &Publisher, at_us: i64) -> bool {
        if publisher.released || self.has_lapsed(node, publisher.epoch) {
            return false;
        }
        match self.nodes.get(node) {
            Some(node) if node.epoch == publisher.epoch => node.status == NodeStatus::Up,
            _ => at_us.saturating_sub(publisher.since_us) < FIRST_PUSH_WITHIN_US,
        }
    }

    /// The live lease holder, if it is not `instance`.
    pub fn holder_against(&self, node: &NodeKey, instance: &Instance, at_us: i64) -> Option<&Publisher> {
        let publisher = self.publishers.get(node)?.value();
        let is_other = !publisher.instance.is_same(instance);
        (is_other && self.is_live(node, publisher, at_us)).then_some(publisher)
    }
}

impl Publisher {
    /// The publisher's instance, host and start time, for error messages.
    pub fn described(&self) -> String {
        let evidence = self.instance.evidence();
        let part = |what: &str, text: &str| if text.is_empty() { String::new() } else { format!(", {what} {text}") };
        let since = chrono::DateTime::from_timestamp_micros(self.since_us).unwrap_or_default();
        format!(
            "instance {}{}{}{}, since {}",
            self.instance.id(),
            part("host", &evidence.host),
            part("ip", &evidence.ip),
            part("machine", &evidence.machine_id),
            since.format("%Y-%m-%d %H:%M:%S UTC"),
        )
    }
}

impl Transition<'_> {
    pub(crate) fn put_publisher(&mut self, node: NodeKey, publisher: Publisher) {
        self.state.publishers.put(node, Some(publisher));
    }

    /// Deletes the lease on a node name.
    pub(crate) fn remove_publisher(&mut self, node: &NodeKey) {
        self.state.publishers.put(node.clone(), None);
        self.forget_publisher_identity(node);
        self.forget_presence(node);
    }
}

fn check_leases(state: &State) -> Result<(), String> {
    let is_newest = state.publishers.iter().all(|(node, lease)| lease.epoch == state.last_epoch(node));
    ensure(is_newest, "a lease has the highest epoch of its name")
}
