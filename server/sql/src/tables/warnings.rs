//! Warnings about the tables that a query reads: nodes that stopped pushing, and `T` used in place of `cluster_T`.

use std::collections::BTreeSet;

use unum_catalog::{Node, NodeStatus};
use unum_proto::model::CLUSTER_PREFIX;
use unum_proto::model::limits::{SESSION_WARNINGS_MAX, WARNING_BYTES_MAX};

use super::view::{Reads, Source, View};
use crate::syntax::names::cluster_table;

/// Leaves room for the warnings about nodes.
const LOCAL_TABLE_WARNINGS_MAX: usize = SESSION_WARNINGS_MAX / 2;

impl View {
    /// One warning for each table `T` that only other nodes have pushed: the user probably meant `cluster_T`.
    ///
    /// Considers only the nodes whose rows the user may read.
    pub(super) fn local_table_warnings(&self, tables: &[(&str, &str)]) -> Vec<String> {
        let mut names = BTreeSet::new();
        for &(schema, name) in tables {
            // The prefix check spares point lookups a second name resolution.
            if cluster_table(name).is_none()
                && let Some(Source::Local(table)) = self.source(schema, name)
                && !table.snapshots.is_empty()
                && !table.snapshots.contains_key(&self.own)
            {
                names.insert(name);
            }
        }
        let warning = |name: &str| {
            format!(
                "table {name} is empty because it shows only rows pushed by the serving replica; query \
                 {CLUSTER_PREFIX}{name} for rows from all nodes"
            )
        };
        names.into_iter().take(LOCAL_TABLE_WARNINGS_MAX).map(warning).collect()
    }

    /// A node's status in a result from these tables: `Stale` if it declared one of them out of date.
    pub(super) fn status_in(&self, node: &Node, tables: &[(&str, &str)]) -> NodeStatus {
        if node.refused.is_empty() {
            return node.status;
        }
        let status = |&(schema, name): &(&str, &str)| match self.source(schema, name) {
            Some(Source::Cluster(table)) => node.status_of(Some(table.schema.name.as_str())),
            Some(Source::System(table)) => match table.reads {
                Reads::Nothing => node.status,
                Reads::Nodes => node.status_of(None),
                Reads::Pushed(name) => node.status_of(Some(name)),
            },
            Some(Source::Local(_) | Source::View(_)) | None => node.status,
        };
        tables.iter().map(status).find(|status| *status != NodeStatus::Up).unwrap_or(node.status)
    }

    /// One warning for each node that is not up and has rows in these tables, up to `max` including a summary line.
    pub fn warnings<'a>(&self, tables: impl IntoIterator<Item = (&'a str, &'a str)>, max: usize) -> Vec<String> {
        let tables: Vec<_> = tables.into_iter().collect();
        let nodes = self.nodes_of(tables.iter().copied()).into_iter().filter_map(|key| self.state.nodes.get(key));
        let silent: Vec<_> = nodes.filter(|node| self.status_in(node, &tables) != NodeStatus::Up).collect();
        let warning = |node: &&std::sync::Arc<unum_catalog::Hashed<Node>>| {
            if node.status == NodeStatus::Up {
                return format!(
                    "the source of node {} cannot be read, so its rows are stale or missing; see cluster_sources",
                    node.description.key
                );
            }
            let since = chrono::DateTime::from_timestamp_micros(node.received_at_us)
                .map_or_else(String::new, |at| at.format(" (last push at %Y-%m-%d %H:%M:%S UTC)").to_string());
            format!("node {} is {}; its rows may be out of date{since}", node.description.key, node.status.as_str())
        };
        let mut warnings: Vec<String> = silent.iter().take(max.saturating_sub(1)).map(warning).collect();
        if silent.len() > warnings.len() {
            warnings.push(format!("and {} more nodes are not up", silent.len() - warnings.len()));
        }
        debug_assert!(warnings.iter().all(|warning| warning.len() <= WARNING_BYTES_MAX));
        warnings
    }
}
