//! `information_schema.cluster_systeminfo`: each node's operating system settings (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::DataType;
use unum_sql::tables::information_schema::pushed;
use unum_sql::tables::read_context::{Reads, SystemTable};

/// Operating system settings of each node.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_systeminfo",
    comment: "Operating system settings of each node",
    columns: &[
        ("TYPE", DataType::Text, "Node type"),
        ("INSTANCE", DataType::Text, "The node's instance label, or its ID if the label is not set"),
        ("SYSTEM_TYPE", DataType::Text, "system"),
        ("SYSTEM_NAME", DataType::Text, "Subsystem: sysctl, kernel or os"),
        ("NAME", DataType::Text, "Setting name"),
        ("VALUE", DataType::Text, "Value as a string"),
    ],
    reads: Reads::Pushed("systeminfo"),
    rows: |view| pushed::rows(view, "systeminfo", TABLE.columns),
};
