//! `information_schema.pushed_tables` and `node_tables`: which nodes push each table, and how current their rows are.
//!
//! Neither reads a pushed row. Unlike `cluster_T`, they cover nodes without rows, and tables with their own `status`.

use unum_catalog::tables::columnar::{Rows, chunks};
use unum_catalog::{NodeStatus, Snapshot, Table};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{NodeKey, Row};
use unum_proto::typed_rows;

use super::pushed::is_documented;
use crate::tables::read_context::{Columns, ReadContext, Reads, RowIter, SystemTable};

/// The strings that a query requires of columns, by position. The scan still filters, so they only save work.
type Equalities = [(usize, String)];

/// The state of one node's rows of one table.
struct Freshness {
    status: NodeStatus,
    received_at_us: i64,
}

impl Freshness {
    fn of(view: &ReadContext, table: &Table, key: &NodeKey, snapshot: &Snapshot) -> Self {
        let (name, node) = (&table.schema.name, view.state.nodes.get(key));
        let unchanged = node.and_then(|node| node.repeated.iter().find(|repeated| repeated.table == *name));
        Self {
            // The audit entries of a replica outlive its node.
            status: node.map_or(NodeStatus::Removed, |node| node.status_of(Some(name.as_str()))),
            received_at_us: unchanged.map_or(snapshot.received_at_us, |last| last.received_at_us),
        }
    }
}

typed_rows! {
    const TABLE_COLUMNS;
    fn table_row(view: &ReadContext, table: &Table) {
        let rows = view.rows_in(INFORMATION_SCHEMA);
        let has_stopped = |key: &NodeKey| view.state.nodes.get(key).is_some_and(|node| view.state.has_ended_cleanly(node));
        let counted = table.snapshots.iter().filter(|(key, _)| rows == Rows::LastKnown || !has_stopped(key));
        let all: Vec<_> = counted.map(|(key, snapshot)| Freshness::of(view, table, key, snapshot)).collect();
        let stale = all.iter().filter(|own| own.status.is_silent()).count();
        let times = || all.iter().map(|own| own.received_at_us);
    }
    "table_name": Text, "Table name; query cluster_<name> for the rows of all nodes" => table.schema.name.as_str();
    "kind": Text, "built-in if Unum defines a table of this name, otherwise custom" => kind(view, table);
    "nodes": UInt64, "Number of nodes that push the table, without those that have stopped cleanly" => all.len() as u64;
    "stale_nodes": UInt64, "Number of those nodes whose rows are stale or down" => stale as u64;
    "row_count": UInt64, "Number of rows in cluster_<name>" => chunks::rows(&view.state, table, rows) as u64;
    "oldest_received_at": Timestamp, "Earliest received_at in node_tables" => times().min();
    "newest_received_at": Timestamp, "Latest received_at in node_tables" => times().max();
}

typed_rows! {
    const NODE_COLUMNS;
    fn node_row(view: &ReadContext, table: &Table, key: &NodeKey, snapshot: &Snapshot) {
        let freshness = Freshness::of(view, table, key, snapshot);
    }
    "table_name": Text, "Table name; query cluster_<name> for the rows of all nodes" => table.schema.name.as_str();
    "kind": Text, "built-in if Unum defines a table of this name, otherwise custom" => kind(view, table);
    "node_type": Text, "Node type" => key.node_type.as_str();
    "node_id": Text, "Node ID" => key.id.as_str();
    "status": Text, "Status of the node; also stale if only this table cannot be collected, with the cause in cluster_agents" => freshness.status.as_str();
    "row_count": UInt64, "Number of the node's rows" => table.held_by(key).rows;
    "received_at": Timestamp, "Time at which the leader last received the table (leader clock); may lag by a few seconds for unchanged rows" => freshness.received_at_us;
}

pub(super) static TABLES: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "pushed_tables",
    comment: "Size and freshness of each pushed table that you may read",
    columns: TABLE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| table_rows(view, &[]).collect(),
};

pub(super) static NODE_TABLES: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "node_tables",
    comment: "Size and freshness of each node's part of those tables, even if it has no rows",
    columns: NODE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| node_rows(view, &[]).collect(),
};

fn kind(view: &ReadContext, table: &Table) -> &'static str {
    let name = table.schema.name.as_str();
    if is_documented(name) || view.live.is_built_in(name) { "built-in" } else { "custom" }
}

fn required<'a>(columns: Columns, equalities: &'a Equalities, name: &str) -> Option<&'a str> {
    equalities.iter().find(|(position, _)| columns[*position].0 == name).map(|(_, text)| text.as_str())
}

/// The tables that the reader may see and the query may select. A column grant suffices, as it does for provenance.
fn selected<'a>(view: &'a ReadContext, columns: Columns, equalities: &Equalities) -> Vec<&'a Table> {
    let allows = |column: &str, value: &str| required(columns, equalities, column).is_none_or(|text| text == value);
    let names = view.pushed_names().filter(|name| allows("table_name", name.as_str()));
    names.filter_map(|name| view.table_or_columns(name)).filter(|table| allows("kind", kind(view, table))).collect()
}

pub(super) fn table_rows<'a>(view: &'a ReadContext, equalities: &Equalities) -> RowIter<'a> {
    Box::new(selected(view, TABLE_COLUMNS, equalities).into_iter().map(move |table| table_row(view, table)))
}

pub(super) fn node_rows<'a>(view: &'a ReadContext, equalities: &Equalities) -> RowIter<'a> {
    let tables = selected(view, NODE_COLUMNS, equalities).into_iter();
    let node = required(NODE_COLUMNS, equalities, "node_type").zip(required(NODE_COLUMNS, equalities, "node_id"));
    match node.map(|(node_type, id)| NodeKey::parse(node_type, id)) {
        None => Box::new(tables.flat_map(move |table| {
            table.snapshots.iter().map(move |(key, snapshot)| node_row(view, table, key, snapshot))
        })),
        Some(Ok(key)) => {
            Box::new(tables.filter_map(move |table| Some(node_row(view, table, &key, table.snapshots.get(&key)?))))
        }
        // No node has an invalid name.
        Some(Err(_)) => Box::new(std::iter::empty::<Row>()),
    }
}
