//! `unum.nodes`: all nodes that have pushed. `last_known.nodes` also has the removed ones whose records are retained.

use unum_catalog::tables::columnar::Rows;
use unum_catalog::{Node, NodeStatus};
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    pub(crate) fn row(node: &Node) {
        let description = &node.description;
    }
    "node_type": Text, "Node type" => description.key.node_type.as_str();
    "id": Text, "Node ID, unique within the node type" => description.key.id.as_str();
    "status": Text, "Node status: up, stale (its process is gone, or no push or a failing source for one TTL), stopped (cleanly), down (no push for three TTLs), or removed (only in last_known)" => node.status_of(None).as_str();
    "status_since": Timestamp, "Time of the last status change (leader clock)" => node.status_since_us;
    "ttl_ms": UInt64, "Time without a push after which the node becomes stale" => description.ttl_ms;
    "ip": Text, "Address reported by the node" => description.ip.as_str();
    "version": Text, "Software version reported by the node" => description.version.as_str();
    "labels": Text, "Node labels as JSON" => serde_json::to_string(&description.labels).expect("a map of strings is JSON");
    "epoch": UInt64, "Epoch of the node's publisher" => node.epoch;
    "sequence": UInt64, "Sequence number of the last applied push in this epoch" => node.sequence;
    "received_at": Timestamp, "Time at which the leader received the last push (leader clock)" => node.received_at_us;
    "revision": UInt64, "Revision of the last push" => node.revision;
    fn cell;
}

/// One row per node, ordered by type and ID.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "nodes",
    comment: "All nodes in the catalog",
    columns: COLUMNS,
    reads: Reads::Nodes,
    rows: |view| listed(view).map(row).collect(),
};

/// The positions of the node's type, ID and status.
pub(crate) const NODE_COLUMNS: [usize; 3] = [0, 1, 2];

/// Whether a system table is this one.
pub(crate) fn is(table: &SystemTable) -> bool {
    std::ptr::eq(table, &raw const TABLE)
}

fn listed(view: &ReadContext) -> impl Iterator<Item = &Node> {
    let has_removed = view.rows_in(TABLE.schema) == Rows::LastKnown;
    let nodes = view.state.nodes.values().map(|node| node.value());
    nodes.filter(move |node| has_removed || node.status != NodeStatus::Removed)
}

pub(crate) fn rows<'a>(view: &'a ReadContext, columns: &'a [usize]) -> RowIter<'a> {
    Box::new(listed(view).map(|node| columns.iter().map(|position| cell(*position, node)).collect()))
}
