//! The records of all nodes, with their indexes and their encoding.

use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::Deserialize;
use unum_proto::model::{NodeDescription, NodeKey};

use crate::encoding::codec::{NameCodec, Postcard, Text, VERSION_1, ValueCodec};
use crate::encoding::record_map::read_as_map;
use crate::encoding::records::{DUPLICATE, Encoded, Records, ensure, key};
use crate::encoding::state_hash::Part;
use crate::transition::Transition;
use crate::{Addresses, Hashed, Node, NodeStatus, State};

const NODE: u8 = b'n';

/// The maximum number of nodes: ten times the largest benchmarked fleet.
pub const NODES_MAX: usize = 100_000;

/// All nodes by name. Removed ones stay as tombstones, so that their old epochs are rejected.
#[derive(Debug, Clone, Default)]
pub struct NodeRecords {
    by_name: OrdMap<NodeKey, Arc<Hashed<Node>>>,
    part: Part,
    index: Index,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Index {
    tombstones: OrdSet<(i64, NodeKey)>,
    tombstone_bytes: u64,
    addresses: Addresses,
}

read_as_map!(NodeRecords, by_name, NodeKey, Hashed<Node>);

impl NodeRecords {
    /// Node counts by address.
    pub fn addresses(&self) -> &Addresses {
        &self.index.addresses
    }

    /// The removed nodes by the time of their removal.
    pub(crate) fn tombstones(&self) -> &OrdSet<(i64, NodeKey)> {
        &self.index.tombstones
    }

    pub(crate) fn tombstone_bytes(&self) -> u64 {
        self.index.tombstone_bytes
    }

    /// Adds a node during a restore.
    pub(crate) fn restore_node(&mut self, node: Node) -> Result<(), String> {
        let name = node.description.key.clone();
        if self.by_name.contains_key(&name) {
            return Err(DUPLICATE.to_owned());
        }
        self.put(&name, Some(node));
        Ok(())
    }

    fn put(&mut self, name: &NodeKey, node: Option<Node>) {
        let after = node.map(|node| Arc::new(Hashed::new(NODE, node)));
        let before = match &after {
            Some(node) => self.by_name.insert(name.clone(), Arc::clone(node)),
            None => self.by_name.remove(name),
        };
        let (before, after) = (before.as_deref(), after.as_deref());
        self.part.replace(before.map(Hashed::part), after.map(Hashed::part));

        let index = &mut self.index;
        index.addresses.replaced(before.map(Hashed::value), after.map(Hashed::value));
        if let Some(replaced) = before.filter(|node| node.status == NodeStatus::Removed) {
            index.tombstones.remove(&(replaced.status_since_us, name.clone()));
            index.tombstone_bytes -= replaced.part().bytes;
        }
        if let Some(added) = after.filter(|node| node.status == NodeStatus::Removed) {
            index.tombstones.insert((added.status_since_us, name.clone()));
            index.tombstone_bytes += added.part().bytes;
        }
    }
}

impl Records for NodeRecords {
    fn kinds(&self) -> &'static [u8] {
        &[NODE]
    }

    fn part(&self) -> Part {
        self.part
    }

    fn encode(&self) -> Box<dyn Iterator<Item = Encoded> + Send + '_> {
        let nodes = self.by_name.iter();
        Box::new(nodes.map(|(name, node)| (key(NODE, &Text::encode_name(name)), Postcard::encode_value(node.value()))))
    }

    fn restore(&mut self, _: u8, _: &[u8], value: &[u8]) -> Result<(), String> {
        self.restore_node(decode(value)?)
    }

    fn check_invariants(&self, _: &State, rebuilt: &State) -> Result<(), String> {
        ensure(self.index == rebuilt.nodes.index, "the indexes of nodes match their records")
    }
}

impl State {
    /// Whether a node has pushed, and was not removed since.
    pub fn is_there(&self, key: &NodeKey) -> bool {
        self.nodes.get(key).is_some_and(|node| node.status != NodeStatus::Removed)
    }

    /// The node with the oldest tombstone, if there is one.
    pub(crate) fn oldest_removed(&self) -> Option<NodeKey> {
        self.nodes.tombstones().get_min().map(|(_, key)| key.clone())
    }
}

impl Transition<'_> {
    pub(crate) fn put_node(&mut self, node: Node) {
        self.state.nodes.put(&node.description.key.clone(), Some(node));
    }

    /// Deletes a node's record, without a tombstone.
    pub(crate) fn delete_node(&mut self, key: &NodeKey) {
        self.state.remove_refusals(key);
        self.state.nodes.put(key, None);
    }
}

fn decode(bytes: &[u8]) -> Result<Node, String> {
    match bytes {
        [VERSION_1, ..] => Postcard::decode_value(bytes).map(NodeV1::into),
        _ => Postcard::decode_value(bytes).or_else(|error| decode_without_repeated(bytes).ok_or(error)),
    }
}

/// Decodes a record that omits its empty `repeated` field.
fn decode_without_repeated(bytes: &[u8]) -> Option<Node> {
    let ((before, refused), rest) = postcard::take_from_bytes::<(NodeV1, _)>(bytes.get(1..)?).ok()?;
    rest.is_empty().then(|| Node { refused, ..before.into() })
}

/// A node as version 1 wrote it.
#[derive(serde::Serialize, Deserialize)]
struct NodeV1 {
    description: NodeDescription,
    status: NodeStatus,
    epoch: u64,
    sequence: u64,
    content_hash: u64,
    received_at_us: i64,
    revision: u64,
    status_since_us: i64,
}

impl From<NodeV1> for Node {
    fn from(old: NodeV1) -> Self {
        Self {
            description: old.description,
            status: old.status,
            epoch: old.epoch,
            sequence: old.sequence,
            content_hash: old.content_hash,
            received_at_us: old.received_at_us,
            revision: old.revision,
            status_since_us: old.status_since_us,
            refused: Vec::new(),
            repeated: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::TableRefusal;

    use super::*;

    fn description() -> NodeDescription {
        NodeDescription::new(NodeKey::parse("tikv", "1").unwrap())
    }

    #[test]
    fn version_1_node_is_decoded() {
        let before = (description(), NodeStatus::Stale, 5u64, 6u64, 7u64, 8i64, 9u64, 10i64);
        let node = decode(&postcard::to_extend(&before, vec![1]).unwrap()).unwrap();
        assert_eq!((node.status, node.sequence, node.status_since_us), (NodeStatus::Stale, 6, 10));
    }

    /// The state hash covers these bytes, so changing them would make existing data directories fail to open.
    #[test]
    fn node_without_unchanged_tables_keeps_its_old_encoding() {
        let refused = vec![TableRefusal::new("t", "why")];
        let before = (description(), NodeStatus::Up, 5u64, 6u64, 7u64, 8i64, 9u64, 10i64, refused);
        let record = (b"n/tikv/1".to_vec(), postcard::to_extend(&before, vec![2]).unwrap());
        let state = State::decode(1, [record.clone()]).unwrap();
        let node = &state.nodes[&description().key];
        assert_eq!((node.sequence, node.refused.len()), (6, 1));
        assert_eq!(Vec::from_iter(state.encoded_records()), [record]);
    }
}
