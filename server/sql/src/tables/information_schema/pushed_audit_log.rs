//! `information_schema.pushed_audit_log`: the rows that programs have pushed under the name `audit_log`.
//!
//! The catalog stores them in one table with the replicas' audit entries. `cluster_audit_log` shows only the entries.

use unum_catalog::access::AUDIT_TABLE;
use unum_catalog::{PackedRun, Table};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{DataType, NodeKey, REPLICA_TYPE, Row, TableName, Value};

use super::pushed::convert;
use crate::tables::read_context::{Columns, ReadContext, Reads, RowIter, SystemTable};

/// How many of `COLUMNS` are pushed. The others are the provenance columns of `cluster_T`.
const PUSHED_COLUMNS: usize = 7;

const COLUMNS: Columns = &[
    ("time", DataType::Timestamp, "As pushed"),
    ("user", DataType::Text, "As pushed"),
    ("host", DataType::Text, "As pushed"),
    ("statement", DataType::Text, "As pushed"),
    ("outcome", DataType::Text, "As pushed"),
    ("message", DataType::Text, "As pushed"),
    ("times", DataType::UInt64, "As pushed"),
    ("node_type", DataType::Text, "Type of the node that pushed the row"),
    ("node_id", DataType::Text, "ID of the node that pushed the row"),
    ("status", DataType::Text, "Status of the node: up, stale, stopped or down"),
    ("collected_at", DataType::Timestamp, "Time at which the node collected the row (node clock)"),
    ("received_at", DataType::Timestamp, "Time at which the leader received the row (leader clock)"),
    ("revision", DataType::UInt64, "Revision at which the row became visible"),
];

pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "pushed_audit_log",
    comment: "Rows that nodes other than replicas have pushed as audit_log, which are not audit entries",
    columns: COLUMNS,
    reads: Reads::Pushed(AUDIT_TABLE),
    rows: |view| rows(view).collect(),
};

/// Whether a node's rows of `audit_log` are audit entries: it has the name of a current or former replica.
pub fn writes_audit_entries(node: &NodeKey) -> bool {
    let id = node.id.as_str().strip_prefix(REPLICA_TYPE).and_then(|rest| rest.strip_prefix('_'));
    id.and_then(|id| id.parse::<u64>().ok()).is_some_and(|id| NodeKey::of_replica(id.into()) == *node)
}

/// The stored table with the rows of all nodes, if the reader may see it.
fn stored(view: &ReadContext) -> Option<&Table> {
    let name = AUDIT_TABLE.parse::<TableName>().ok().filter(|name| view.table(name).is_some())?;
    view.state.tables.get(&name).map(AsRef::as_ref)
}

/// The nodes that the rows come from.
pub(in crate::tables) fn nodes(view: &ReadContext) -> impl Iterator<Item = &NodeKey> {
    stored(view).into_iter().flat_map(|table| table.snapshots.keys()).filter(|node| !writes_audit_entries(node))
}

pub(super) fn rows(view: &ReadContext) -> RowIter<'_> {
    let Some(table) = stored(view) else { return Box::new(std::iter::empty()) };
    let snapshots = table.snapshots.iter().filter(|(node, _)| !writes_audit_entries(node));
    let runs =
        snapshots.flat_map(move |(node, snapshot)| table.packed_runs(node, snapshot).map(move |run| (node, run)));
    Box::new(
        runs.flat_map(move |(node, run)| run.rows.refs().map(move |own| row(view, table, node, run, &own.to_row()))),
    )
}

fn row(view: &ReadContext, table: &Table, node: &NodeKey, run: PackedRun<'_>, pushed: &[Value]) -> Row {
    let own = COLUMNS[..PUSHED_COLUMNS].iter().map(|(name, data_type, _)| {
        convert(table.schema.position(name).and_then(|position| pushed.get(position)), *data_type)
    });
    let status = view.state.nodes.get(node).map(|node| node.status_of(Some(AUDIT_TABLE)));
    let provenance = [
        Value::from(node.node_type.as_str()),
        Value::from(node.id.as_str()),
        status.map_or(Value::Null, |status| Value::from(status.as_str())),
        Value::Timestamp(run.came.collected_at_us),
        Value::Timestamp(run.came.received_at_us),
        Value::UInt64(run.came.revision),
    ];
    own.chain(provenance).collect()
}
