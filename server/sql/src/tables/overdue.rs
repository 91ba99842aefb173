//! Warnings about nodes that are `up` although their last push is older than their TTL.
//!
//! A new leader gives every node a full TTL, and a cluster without a quorum changes no status. The status is replicated
//! and stays as it is, but a result says that such rows are old. Queries share one scan of the nodes per second.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use unum_catalog::{Node, NodeStatus, State};
use unum_proto::model::{Diagnostic, DiagnosticCode, NodeKey, TableName};

use super::read_context::{ReadContext, Source};
use super::scope::{Named, Scopes};
use super::warnings::{NAMED_NODES_MAX, last_push};

/// The time that a healthy leader has to mark a node stale, before the node counts as overdue.
const GRACE_US: i64 = 1_000_000;

/// How long a scan is reused. A node that pushes after the scan cannot be overdue within this time.
const SCAN_LIFETIME_US: i64 = GRACE_US;

/// A replica's latest scan for overdue nodes.
#[derive(Debug, Default)]
pub struct OverdueNodes(Mutex<Option<Arc<Scan>>>);

#[derive(Debug)]
struct Scan {
    at_us: i64,
    revision: u64,
    /// The time of the newest push. The pushes of later revisions are not older.
    newest_us: i64,
    /// The nodes that are overdue by the end of the scan's lifetime, unless they push. Empty in a healthy cluster.
    suspects: Vec<NodeKey>,
    /// The suspects with rows in a table, for the tables that were queried.
    by_table: Mutex<BTreeMap<TableName, Arc<[NodeKey]>>>,
}

fn is_overdue(node: &Node, now_us: i64) -> bool {
    let ttl_us = i64::from(node.description.ttl_ms) * 1000;
    node.status == NodeStatus::Up && now_us.saturating_sub(node.received_at_us) > ttl_us + GRACE_US
}

impl OverdueNodes {
    /// The number of nodes that are overdue at `now_us`.
    pub fn count(&self, state: &State, now_us: i64) -> usize {
        let scan = self.scan(state, now_us);
        scan.suspects.iter().filter_map(|key| state.nodes.get(key)).filter(|node| is_overdue(node, now_us)).count()
    }

    fn scan(&self, state: &State, now_us: i64) -> Arc<Scan> {
        let latest = self.0.lock().clone();
        latest.filter(|scan| scan.covers(state, now_us)).unwrap_or_else(|| {
            // Scan without the lock, because this may be a low-priority thread.
            let scan = Arc::new(Scan::of(state, now_us));
            let _replaced = self.0.lock().replace(Arc::clone(&scan));
            scan
        })
    }
}

impl Scan {
    fn of(state: &State, at_us: i64) -> Self {
        let (mut newest_us, mut suspects) = (i64::MIN, Vec::new());
        for (key, node) in &state.nodes {
            newest_us = newest_us.max(node.received_at_us);
            if is_overdue(node, at_us + SCAN_LIFETIME_US) {
                suspects.push(key.clone());
            }
        }
        Self { at_us, revision: state.revision, newest_us, suspects, by_table: Mutex::default() }
    }

    /// Whether the suspects include every node that is overdue in `state`.
    fn covers(&self, state: &State, now_us: i64) -> bool {
        // A replica that is catching up applies pushes that are already old.
        let later_pushes_are_recent = now_us <= self.newest_us.saturating_add(GRACE_US);
        (now_us - self.at_us).abs() <= SCAN_LIFETIME_US
            && (state.revision == self.revision || (state.revision > self.revision && later_pushes_are_recent))
    }

    fn suspects_in(&self, state: &State, name: &TableName) -> Arc<[NodeKey]> {
        let known = self.by_table.lock().get(name).cloned();
        known.unwrap_or_else(|| {
            let table = state.tables.get(name);
            let has_rows = |key: &&NodeKey| table.is_some_and(|table| table.snapshots.contains_key(*key));
            let suspects: Arc<[NodeKey]> = self.suspects.iter().filter(has_rows).cloned().collect();
            self.by_table.lock().insert(name.clone(), Arc::clone(&suspects));
            suspects
        })
    }
}

impl ReadContext {
    /// Warnings about the first few overdue nodes with rows in these tables.
    pub(super) fn overdue_warnings(&self, tables: &[Named<'_>], scopes: Scopes<'_>) -> Vec<Diagnostic> {
        // Samples are old by design, and rules have their own check for stale rows.
        if tables.is_empty() || self.sample_id().is_some() || self.reader.is_rule() || self.reader.rule.is_some() {
            return Vec::new();
        }
        let Some((overdue, now_us)) = self.live.overdue_nodes() else { return Vec::new() };
        let scan = overdue.scan(&self.state, now_us);
        if scan.suspects.is_empty() {
            return Vec::new();
        }
        // A point read must not visit all nodes. With other tables, counting the nodes already does.
        if let [(schema, name)] = tables
            && let Some(Source::Cluster(table)) = self.source(schema, name)
        {
            let suspects = scan.suspects_in(&self.state, &table.schema.name);
            let scopes = scopes.of(self, tables[0]);
            // The user may see only some of the table's nodes.
            let keys = suspects.iter().filter(|key| scopes.admits_key(key) && table.snapshots.contains_key(*key));
            let nodes = keys.filter_map(|key| self.state.nodes.get(key)).map(|node| node.value());
            return Self::warn_if_overdue(nodes.filter(|node| scopes.admits(node)), now_us);
        }
        Self::warn_if_overdue(self.admitted_nodes(tables, scopes).into_iter(), now_us)
    }

    fn warn_if_overdue<'a>(nodes: impl Iterator<Item = &'a Node>, now_us: i64) -> Vec<Diagnostic> {
        let mut nodes = nodes.filter(|node| is_overdue(node, now_us));
        let mut warnings = Vec::new();
        for node in nodes.by_ref().take(NAMED_NODES_MAX) {
            let (key, since) = (&node.description.key, last_push(node));
            let message = format!("node {key} has not pushed within its TTL; its rows may be out of date{since}");
            warnings.push(Diagnostic::new(DiagnosticCode::NodeStale, message).with_node(key));
        }
        let more = "more nodes have not pushed within their TTL";
        warnings.extend(nodes.next().map(|_| Diagnostic::new(DiagnosticCode::MoreNodes, more)));
        warnings
    }
}
