//! `information_schema.privileges`: the privileges that can be granted.

use unum_catalog::access::{KINDS, WRITE};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(name: &str, on: &str, about: &str) {}
    "PRIVILEGE": Text, "Privilege name, as used in GRANT" => name;
    "GRANTED_ON": Text, "Scope: tables or nodes; empty for global privileges" => on;
    "ABOUT": Text, "Operations that the privilege allows" => about;
}

/// Privileges that can be granted.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "privileges",
    comment: "Privileges that can be granted",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(_: &ReadContext) -> Vec<Row> {
    KINDS.iter().chain([&WRITE]).map(|(name, on, about)| row(name, on, about)).collect()
}
