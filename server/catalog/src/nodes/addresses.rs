//! Node counts per address, so that admitting a new node does not require a scan of all nodes.

use imbl::OrdMap;

use crate::{Node, NodeStatus};

/// An index that counts nodes by their reported address, excluding removed nodes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Addresses {
    nodes: usize,
    by_address: OrdMap<String, usize>,
}

impl Addresses {
    /// The total number of nodes.
    pub fn nodes(&self) -> usize {
        self.nodes
    }

    /// The number of nodes at `address`.
    pub fn nodes_of(&self, address: &str) -> usize {
        self.by_address.get(address).copied().unwrap_or(0)
    }

    /// Updates the counts when a node record is added, replaced or deleted.
    pub(crate) fn replaced(&mut self, before: Option<&Node>, after: Option<&Node>) {
        let (before, after) = (before.and_then(address), after.and_then(address));
        // The common case: a known node pushes from the same address.
        if before == after {
            return;
        }
        if let Some(address) = after {
            self.nodes += 1;
            *self.by_address.entry(address.to_owned()).or_default() += 1;
        }
        if let Some(address) = before {
            self.nodes -= 1;
            match self.nodes_of(address) {
                0 | 1 => self.by_address.remove(address),
                more => self.by_address.insert(address.to_owned(), more - 1),
            };
        }
    }
}

fn address(node: &Node) -> Option<&str> {
    (node.status != NodeStatus::Removed).then_some(node.description.ip.as_str())
}
