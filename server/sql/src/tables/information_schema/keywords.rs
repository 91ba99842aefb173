//! `information_schema.keywords`: SQL keywords, used for REPL completion (MySQL-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::statement::heads;
use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(word: &str) {}
    "WORD": Text, "Keyword" => word;
    "RESERVED": Int64, "Always 0: any keyword is a valid identifier in backticks" => 0_i64;
}

/// SQL keywords, excluding function names.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "keywords",
    comment: "SQL keywords, excluding function names",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(_: &ReadContext) -> Vec<Row> {
    heads::keywords().into_iter().map(row).collect()
}
