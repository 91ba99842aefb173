//! `information_schema.collations`: supported collations (MySQL-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row() {}
    "COLLATION_NAME": Text, "Always utf8mb4_bin: strings are compared byte by byte" => "utf8mb4_bin";
    "CHARACTER_SET_NAME": Text, "Always utf8mb4" => "utf8mb4";
    "ID": UInt64, "Collation ID in the MySQL protocol" => 46_u64;
    "IS_DEFAULT": Text, "Always Yes" => "Yes";
    "IS_COMPILED": Text, "Always Yes" => "Yes";
    "SORTLEN": Int64, "Always 1" => 1_i64;
    "PAD_ATTRIBUTE": Text, "Always NO PAD: trailing spaces are significant" => "NO PAD";
}

/// Supported collations.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "collations",
    comment: "Supported collations",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(_: &ReadContext) -> Vec<Row> {
    vec![row()]
}
