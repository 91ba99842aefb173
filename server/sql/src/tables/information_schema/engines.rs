//! `information_schema.engines`: storage engines (MySQL-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row() {}
    "ENGINE": Text, "Always Unum" => "Unum";
    "SUPPORT": Text, "Always DEFAULT" => "DEFAULT";
    "COMMENT": Text, "Engine description" => "Replicated catalog, held in memory and on disk by every replica";
    "TRANSACTIONS": Text, "Always NO: each statement reads one revision" => "NO";
    "XA": Text, "Always NO" => "NO";
    "SAVEPOINTS": Text, "Always NO" => "NO";
}

/// Storage engines.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "engines",
    comment: "Storage engines",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(_: &ReadContext) -> Vec<Row> {
    vec![row()]
}
