//! The node counts and warnings that accompany a result.

use unum_catalog::access::AUDIT_TABLE;
use unum_catalog::tables::columnar::{Rows, chunks};
use unum_catalog::{Node, NodeStatus, Table};
use unum_proto::model::limits::SESSION_WARNINGS_MAX;
use unum_proto::model::{Diagnostic, DiagnosticCode, NodeKey, TableName};

use super::collectors::lacks_result;
use super::information_schema::pushed_audit_log;
use super::read_context::{ReadContext, Reads, Source};
use super::scope::{Named, Scopes};

/// The status of the nodes that a result's rows come from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage {
    /// How many of `nodes_total` are up.
    pub nodes_up: u32,
    /// Nodes with rows in the tables that were read, and those that owe a collector its result. A node that has stopped
    /// cleanly or was removed counts only in `last_known`.
    pub nodes_total: u32,
    /// Warnings about the result, such as stale nodes.
    pub warnings: Vec<Diagnostic>,
}

impl ReadContext {
    /// The node counts and warnings for a result that reads these tables.
    pub(crate) fn coverage(&self, tables: &[Named<'_>], scopes: Scopes<'_>) -> Coverage {
        let (nodes_up, nodes_total) = self.node_counts(tables, scopes);
        let mut warnings = self.local_table_warnings(tables);
        let findings = self.finding_warnings(tables).into_iter();
        warnings.extend(findings.map(|message| Diagnostic::new(DiagnosticCode::FindingsIncomplete, message)));
        warnings.extend(self.application.warning(self, tables));
        warnings.extend(self.overdue_warnings(tables, scopes));
        warnings.extend(self.truncation_warnings(tables, scopes));
        if nodes_up != nodes_total {
            warnings.extend(self.status_warnings(tables, scopes, SESSION_WARNINGS_MAX - warnings.len()));
        }
        Coverage { nodes_up, nodes_total, warnings }
    }

    fn node_counts(&self, tables: &[Named<'_>], scopes: Scopes<'_>) -> (u32, u32) {
        if let Some(table) = self.only_table(tables) {
            let counts = chunks::nodes(&self.state, table);
            let gone = if scopes.of(self, tables[0]).rows() == Rows::Running { counts.stopped } else { 0 };
            return (counts.up as u32, (counts.all - gone) as u32);
        }
        let nodes = self.counted_nodes(tables, scopes);
        let up = nodes.iter().filter(|node| self.status_in(node, tables) == NodeStatus::Up);
        (up.count() as u32, nodes.len() as u32)
    }

    /// The one pushed table that a result reads, if its cached statuses tell everything about its nodes.
    fn only_table(&self, tables: &[Named<'_>]) -> Option<&Table> {
        let [(schema, name)] = tables else { return None };
        let Source::Cluster(table) = self.source(schema, name)? else { return None };
        (table.schema.name.as_str() != AUDIT_TABLE && self.collector_of(schema, name).is_none()).then_some(table)
    }

    /// The nodes that count toward `nodes_total`, in order.
    pub(super) fn counted_nodes(&self, tables: &[Named<'_>], scopes: Scopes<'_>) -> Vec<&Node> {
        merged(tables.iter().map(|table| self.counted_in(*table, scopes)))
    }

    /// Those of the counted nodes that the query's equalities admit.
    pub(super) fn admitted_nodes(&self, tables: &[Named<'_>], scopes: Scopes<'_>) -> Vec<&Node> {
        merged(tables.iter().map(|table| {
            let (mut nodes, scopes) = (self.counted_in(*table, scopes), scopes.of(self, *table));
            nodes.retain(|node| scopes.admits(node));
            nodes
        }))
    }

    /// Those of the admitted nodes that are not up. A point read does not visit the others.
    pub(super) fn nodes_not_up(&self, tables: &[Named<'_>], scopes: Scopes<'_>) -> Vec<&Node> {
        let Some(table) = self.only_table(tables) else {
            let mut nodes = self.admitted_nodes(tables, scopes);
            nodes.retain(|node| self.status_in(node, tables) != NodeStatus::Up);
            return nodes;
        };
        let scopes = scopes.of(self, tables[0]);
        let keys = chunks::nodes_not_up(&self.state, table, &|key| scopes.admits_key(key));
        let nodes = keys.iter().filter_map(|key| self.state.nodes.get(key)).map(|node| node.value());
        nodes.filter(|node| self.counts(node, scopes.rows()) && scopes.admits(node)).collect()
    }

    fn counts(&self, node: &Node, rows: Rows) -> bool {
        rows == Rows::LastKnown || !(node.status == NodeStatus::Removed || self.state.has_ended_cleanly(node))
    }

    fn counted_in(&self, table: Named<'_>, scopes: Scopes<'_>) -> Vec<&Node> {
        let rows = scopes.of(self, table).rows();
        self.records_of(self.nodes_of(table)).filter(|node| self.counts(node, rows)).collect()
    }

    /// The nodes with rows in a table, and those whose result of a collector is missing from it, in order.
    fn nodes_of(&self, (schema, name): Named<'_>) -> Vec<&NodeKey> {
        let mut nodes: Vec<&NodeKey> = Vec::new();
        match self.source(schema, name) {
            // The audit entries of a removed replica are final, not stale.
            Some(Source::Cluster(table)) if table.schema.name.as_str() == AUDIT_TABLE => {
                nodes.extend(table.snapshots.keys().filter(|node| self.state.is_there(node)));
            }
            Some(Source::Cluster(table)) => nodes.extend(table.snapshots.keys()),
            Some(Source::Local(table)) => nodes.extend(table.snapshots.get_key_value(&self.own).map(|(key, _)| key)),
            Some(Source::System(table)) => match table.reads {
                Reads::Nothing => {}
                Reads::Nodes => nodes.extend(self.state.nodes.keys()),
                Reads::Pushed(AUDIT_TABLE) => nodes.extend(pushed_audit_log::nodes(self)),
                Reads::Pushed(name) => {
                    let pushed = name.parse::<TableName>().ok().and_then(|name| self.table(&name));
                    nodes.extend(pushed.iter().flat_map(|table| table.snapshots.keys()));
                }
            },
            Some(Source::Target(_) | Source::View(_) | Source::History(_)) | None => {}
        }

        if let Some(collector) = self.collector_of(schema, name) {
            let missing = self.state.nodes.iter().filter(|(_, node)| lacks_result(&self.state, collector, node));
            nodes.extend(missing.map(|(key, _)| key));
            nodes.sort();
            nodes.dedup();
        }
        nodes
    }

    /// The records of these nodes, which must be sorted. Consecutive nodes need no search.
    fn records_of<'a>(&'a self, keys: Vec<&'a NodeKey>) -> impl Iterator<Item = &'a Node> {
        let mut following = self.state.nodes.range::<_, NodeKey>(..);
        keys.into_iter().filter_map(move |key| {
            let (found, node) = following.next().filter(|(next, _)| *next == key).or_else(|| {
                following = self.state.nodes.range::<_, NodeKey>(key..);
                following.next()
            })?;
            (found == key).then(|| node.value())
        })
    }
}

/// Merges sorted lists of nodes, without duplicates.
fn merged<'a>(lists: impl Iterator<Item = Vec<&'a Node>>) -> Vec<&'a Node> {
    let merge = |mut all: Vec<&'a Node>, more: Vec<&'a Node>| {
        all.extend(more);
        // This sort merges sorted runs in linear time.
        all.sort_by(|a, b| a.description.key.cmp(&b.description.key));
        all.dedup_by(|a, b| std::ptr::eq(*a, *b));
        all
    };
    lists.reduce(merge).unwrap_or_default()
}
