//! `information_schema.character_sets`: supported character sets (MySQL-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row() {}
    "CHARACTER_SET_NAME": Text, "Always utf8mb4" => "utf8mb4";
    "DEFAULT_COLLATE_NAME": Text, "Default collation" => "utf8mb4_bin";
    "DESCRIPTION": Text, "Character set description" => "UTF-8 Unicode";
    "MAXLEN": Int64, "Maximum bytes per character" => 4_i64;
}

/// Supported character sets.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "character_sets",
    comment: "Supported character sets",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(_: &ReadContext) -> Vec<Row> {
    vec![row()]
}
