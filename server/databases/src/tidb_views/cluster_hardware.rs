//! `information_schema.cluster_hardware`: the hardware of each node's host (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::DataType;
use unum_sql::tables::information_schema::pushed;
use unum_sql::tables::read_context::{Columns, Reads, SystemTable};

/// TiDB's columns for per-device tables.
pub(super) const COLUMNS: Columns = &[
    ("TYPE", DataType::Text, "Node type"),
    ("INSTANCE", DataType::Text, "The node's instance label, or its ID if the label is not set"),
    ("DEVICE_TYPE", DataType::Text, "Device type, such as cpu, memory, disk or net"),
    ("DEVICE_NAME", DataType::Text, "Device name"),
    ("NAME", DataType::Text, "Attribute or metric name"),
    ("VALUE", DataType::Text, "Value as a string"),
];

/// Host hardware of each node.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_hardware",
    comment: "Host hardware of each node",
    columns: COLUMNS,
    reads: Reads::Pushed("hardware"),
    rows: |view| pushed::rows(view, "hardware", TABLE.columns),
};
