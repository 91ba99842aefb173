//! `information_schema.schemata`: all schemas (MySQL-compatible).

use unum_dialect::syntax::names::{CATALOG, INFORMATION_SCHEMA, LISTED_SCHEMAS, SHOWN_SCHEMAS};
use unum_proto::model::Row;
use unum_proto::model::typed::Null;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(name: &str) {}
    "CATALOG_NAME": Text, "Always def" => CATALOG;
    "SCHEMA_NAME": Text, "Schema name" => name;
    "DEFAULT_CHARACTER_SET_NAME": Text, "Always utf8mb4" => "utf8mb4";
    "DEFAULT_COLLATION_NAME": Text, "Always utf8mb4_bin" => "utf8mb4_bin";
    "SQL_PATH": Text, "Always NULL" => Null;
}

/// The schemas.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "schemata",
    comment: "Available schemas",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    if view.live.hides_history_schemas() { LISTED_SCHEMAS.map(row).to_vec() } else { SHOWN_SCHEMAS.map(row).to_vec() }
}
