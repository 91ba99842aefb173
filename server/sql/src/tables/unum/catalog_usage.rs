//! `unum.catalog_usage`: quota usage for the whole catalog, each address and each node.

use std::collections::BTreeMap;

use unum_catalog::{NodeStatus, QuotaUsage, State};
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(holder: &str, name: &str, nodes: u64, held: QuotaUsage, whole: Option<&State>) {}
    "holder": Text, "Scope: catalog (total, including schemas and internal records), address (all nodes at one address) or node" => holder;
    "name": Text, "Address or node name" => name;
    "nodes": UInt64, "Number of nodes, excluding removed ones" => nodes;
    "tables": UInt64, "Number of tables with rows, counted once per node" => held.tables;
    "rows": UInt64, "Number of rows" => held.rows;
    "bytes": UInt64, "Stored size in bytes, as counted against limits.catalog_bytes_max and limits.node_bytes_max" => held.bytes;
    "change_bytes": UInt64, "For the catalog: size of the configuration changes; not part of bytes" => whole.map(State::change_bytes);
    "tombstone_bytes": UInt64, "For the catalog: size of the records of removed nodes; likewise" => whole.map(State::tombstone_bytes);
    "unused_lease_bytes": UInt64, "For the catalog: size of the leases that have no node" => whole.map(State::unused_lease_bytes);
    "desired_bytes": UInt64, "For the catalog: size of the values set by SET CONFIG, which is limited to a quarter of the quota" => whole.map(State::desired_bytes);
}

/// One row for the whole catalog, one per address and one per node.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "catalog_usage",
    comment: "Quota usage for the whole catalog, each address and each node",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let state = &view.state;
    let held = state.held();
    let nodes = state.nodes.iter().filter(|(_, node)| node.status != NodeStatus::Removed);
    let (mut all, mut of_nodes) = ((0, QuotaUsage::default()), Vec::new());
    let mut of_addresses = BTreeMap::<&str, (u64, QuotaUsage)>::new();
    for (key, node) in nodes {
        let own = held.get(key).copied().unwrap_or_default();
        for (nodes, held) in [&mut all, of_addresses.entry(node.description.ip.as_str()).or_default()] {
            *nodes += 1;
            *held += own;
        }
        of_nodes.push((key, own));
    }
    all.1.bytes = state.charged_bytes();
    let of_nodes = of_nodes.into_iter().map(|(key, own)| row("node", &key.to_string(), 1, own, None));
    let of_addresses =
        of_addresses.into_iter().map(|(address, (nodes, held))| row("address", address, nodes, held, None));
    Box::new([row("catalog", "", all.0, all.1, Some(state))].into_iter().chain(of_addresses).chain(of_nodes))
}
