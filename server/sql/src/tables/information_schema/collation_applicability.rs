//! `information_schema.collation_character_set_applicability`: the character set of each collation (MySQL- and
//! MariaDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row() {}
    "COLLATION_NAME": Text, "Always utf8mb4_bin" => "utf8mb4_bin";
    "CHARACTER_SET_NAME": Text, "Always utf8mb4" => "utf8mb4";
    "FULL_COLLATION_NAME": Text, "Same as COLLATION_NAME, for MariaDB compatibility" => "utf8mb4_bin";
    "ID": UInt64, "Collation ID in the MySQL protocol" => 46_u64;
    "IS_DEFAULT": Text, "Always Yes" => "Yes";
}

/// Character set of each collation.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "collation_character_set_applicability",
    comment: "Character set of each collation",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(_: &ReadContext) -> Vec<Row> {
    vec![row()]
}
