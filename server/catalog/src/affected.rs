//! The nodes that a replica must notify after it has applied commands. Not part of the data format.

use std::collections::BTreeSet;

use unum_proto::model::{NodeKey, NodeName};

/// The nodes whose streams may have something new to send. A list can repeat a node, or name one needlessly.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Affected {
    /// The nodes whose desired values or targets changed, or that lost their sealing key.
    pub settings: Vec<NodeKey>,
    /// The node types whose inherited values changed.
    pub types: BTreeSet<NodeName>,
    /// The nodes whose kill requests changed.
    pub kills: Vec<NodeKey>,
    /// Whether a collector changed.
    pub collectors: bool,
}

impl Affected {
    /// Whether no node is affected.
    pub fn is_empty(&self) -> bool {
        self.settings.is_empty() && self.types.is_empty() && self.kills.is_empty() && !self.collectors
    }

    pub(crate) fn add_settings_of(&mut self, node: &NodeKey) {
        // A node's records are usually written one after another.
        if self.settings.last() != Some(node) {
            self.settings.push(node.clone());
        }
    }
}
