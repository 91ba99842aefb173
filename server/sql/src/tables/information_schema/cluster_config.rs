//! `information_schema.cluster_config`: each node's configuration (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{CONFIG_TABLE, DataType};

use super::pushed;
use crate::tables::read_context::{Reads, SystemTable};

/// Configuration of each node.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_config",
    comment: "Configuration of each node",
    columns: &[
        ("TYPE", DataType::Text, "Node type"),
        ("INSTANCE", DataType::Text, "The node's instance label, or its ID if the label is not set"),
        ("KEY", DataType::Text, "Setting name"),
        ("VALUE", DataType::Text, "Setting value; secrets are masked"),
    ],
    reads: Reads::Pushed(CONFIG_TABLE),
    rows: |view| pushed::rows(view, CONFIG_TABLE, TABLE.columns),
};
