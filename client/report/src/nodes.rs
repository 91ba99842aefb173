//! The node filter, as an SQL condition.

use std::collections::{BTreeMap, BTreeSet};

use crate::sql::{quote, quote_all};

/// A set of nodes: all nodes of some types, and single nodes. The empty filter selects every node.
#[derive(Debug, Clone, Default)]
pub struct Nodes {
    types: BTreeSet<String>,
    ids_by_type: BTreeMap<String, BTreeSet<String>>,
}

impl Nodes {
    /// Selects nodes by name. Each name is `type/id`, or a type for all nodes of that type.
    pub fn named<S: AsRef<str>>(names: impl IntoIterator<Item = S>) -> Self {
        let mut nodes = Self::default();
        for name in names {
            match name.as_ref().split_once('/') {
                Some((node_type, id)) => nodes.ids_by_type.entry(node_type.into()).or_default().insert(id.into()),
                None => nodes.types.insert(name.as_ref().into()),
            };
        }
        nodes
    }

    pub(crate) fn names(&self) -> Vec<String> {
        let single = self.ids_by_type.iter().flat_map(|(of, ids)| ids.iter().map(move |id| format!("{of}/{id}")));
        self.types.iter().cloned().chain(single).collect()
    }

    /// Whether a node, as `type/id`, is selected.
    pub(crate) fn contains(&self, node: &str) -> bool {
        let (node_type, id) = node.split_once('/').unwrap_or((node, ""));
        let is_all = self.types.is_empty() && self.ids_by_type.is_empty();
        is_all || self.types.contains(node_type) || self.ids_by_type.get(node_type).is_some_and(|ids| ids.contains(id))
    }

    /// The condition on `node_type` and `node_id`.
    pub(crate) fn condition(&self) -> String {
        self.condition_on("node_id")
    }

    /// The SQL node filter for workload tables. It omits Unum's replicas unless they are selected by name, because
    /// their statements are the queries of earlier reports.
    pub(crate) fn databases(&self) -> String {
        if self.names().is_empty() { "node_type <> 'unum'".into() } else { self.condition() }
    }

    /// Like `condition`, but also selects cluster-wide rows (NULL `node_type`), and type-wide rows (NULL `node_id`) for
    /// the types of the selected nodes.
    pub(crate) fn condition_with_groups(&self) -> String {
        if self.names().is_empty() {
            return self.condition();
        }
        let types = quote_all(self.types.iter().chain(self.ids_by_type.keys()).map(String::as_str));
        format!("({} OR node_type IS NULL OR node_id IS NULL AND node_type IN ({types}))", self.condition())
    }

    /// The condition on `node_type` and the given column of node IDs.
    pub(crate) fn condition_on(&self, id_column: &str) -> String {
        let types = self.types.iter().map(|of| format!("node_type = {}", quote(of)));
        let single = self.ids_by_type.iter().map(|(of, ids)| {
            format!("node_type = {} AND {id_column} IN ({})", quote(of), quote_all(ids.iter().map(String::as_str)))
        });
        let terms: Vec<_> = types.chain(single).collect();
        if terms.is_empty() { "TRUE".into() } else { format!("({})", terms.join(" OR ")) }
    }
}
