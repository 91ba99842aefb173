//! Node records, stored in every sample as a table with one row per node.

use std::sync::{Arc, LazyLock};

use unum_catalog::{KnownSchema, Node, Provenance, State};
use unum_proto::model::{DataType, NodeDescription, NodeKey, PackedRows, Row, TableName, TableSchema, Value};

use crate::columns::parse_status;
use crate::{Error, Reading, Result};

const COLUMNS: [(&str, DataType, &str); 12] = [
    ("ip", DataType::Text, "IP address that the node reported"),
    ("version", DataType::Text, "Software version that the node reported"),
    ("labels", DataType::Text, "Labels, as a JSON object"),
    ("ttl_ms", DataType::UInt64, "Time without a push after which the node is stale, in milliseconds"),
    ("status", DataType::Text, "up, stale, down or removed"),
    ("status_since", DataType::Timestamp, "Time of the last status change (leader clock)"),
    ("epoch", DataType::UInt64, "Epoch of the last push"),
    ("sequence", DataType::UInt64, "Sequence number of the last push"),
    ("content_hash", DataType::UInt64, "Content hash of the last push"),
    ("received_at", DataType::Timestamp, "Time of the last push (leader clock)"),
    ("revision", DataType::UInt64, "Revision of the last push"),
    ("refused", DataType::Text, "Tables that were left out of the last push, as a JSON array"),
];

pub(crate) static SCHEMA: LazyLock<Arc<KnownSchema>> = LazyLock::new(|| {
    // `TableSchema::of` rejects reserved names.
    let columns = TableSchema::of("node", &COLUMNS).expect("a valid schema").columns;
    let name = TableName::of_record("nodes").expect("a valid name");
    Arc::new(KnownSchema::of_old_record(TableSchema { name, columns }))
});

/// The name of the table of node records. It is reserved, so no pushed table has it.
pub fn nodes_table() -> TableName {
    SCHEMA.name.clone()
}

/// The columns that [`node_of`] expects, in order.
pub fn node_columns() -> Vec<String> {
    COLUMNS.iter().map(|(name, ..)| (*name).to_owned()).collect()
}

/// One row for each node, in ascending order.
pub(crate) fn rows(state: &State) -> Result<PackedRows> {
    Ok(state.nodes.values().map(|node| to_row(state, node)).collect::<Result<Vec<_>>>()?.into())
}

/// The reading that goes with a node's row.
pub(crate) fn reading(node: &Node, sample: u64) -> Reading {
    let Node { status, received_at_us, revision, .. } = *node;
    Reading { sample, status, came: Provenance { collected_at_us: received_at_us, received_at_us, revision }, rows: 1 }
}

/// Converts a node record to a row. Omits [`Node::repeated`], whose timestamps are stored with each table's `Reading`.
fn to_row(state: &State, node: &Node) -> Result<Row> {
    let NodeDescription { ip, version, labels, ttl_ms, .. } = &node.description;
    Ok(vec![
        ip.as_str().into(),
        version.as_str().into(),
        serde_json::to_string(labels).map_err(Error::encoding)?.into(),
        (*ttl_ms).into(),
        node.status.as_str().into(),
        Value::Timestamp(node.status_since_us),
        node.epoch.into(),
        node.sequence.into(),
        node.content_hash.into(),
        Value::Timestamp(node.received_at_us),
        node.revision.into(),
        serde_json::to_string(&state.refusals_of(node)).map_err(Error::encoding)?.into(),
    ])
}

/// Converts a row of [`nodes_table`] to a node record. All refusals are in [`Node::refused`].
///
/// # Errors
/// If the row does not have the [`node_columns`].
pub fn node_of(key: &NodeKey, row: &[Value]) -> Result<Node> {
    parse(key, row).ok_or_else(|| Error::Invalid(format!("the history record of node {key} is invalid")))
}

fn parse(key: &NodeKey, row: &[Value]) -> Option<Node> {
    let [
        Value::Text(ip),
        Value::Text(version),
        Value::Text(labels),
        Value::UInt64(ttl_ms),
        Value::Text(status),
        Value::Timestamp(status_since_us),
        Value::UInt64(epoch),
        Value::UInt64(sequence),
        Value::UInt64(content_hash),
        Value::Timestamp(received_at_us),
        Value::UInt64(revision),
        Value::Text(refused),
    ] = row
    else {
        return None;
    };
    Some(Node {
        description: NodeDescription {
            key: key.clone(),
            ip: ip.clone(),
            version: version.clone(),
            labels: serde_json::from_str(labels).ok()?,
            ttl_ms: (*ttl_ms).try_into().ok()?,
        },
        status: parse_status(status)?,
        epoch: *epoch,
        sequence: *sequence,
        content_hash: *content_hash,
        received_at_us: *received_at_us,
        revision: *revision,
        status_since_us: *status_since_us,
        refused: serde_json::from_str(refused).ok()?,
        repeated: Vec::new(),
    })
}
