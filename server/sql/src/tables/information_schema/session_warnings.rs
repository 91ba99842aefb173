//! `information_schema.session_warnings`: the previous statement's warnings, for SHOW WARNINGS.

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_dialect::warnings;
use unum_proto::model::{Diagnostic, Row};
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(position: usize, warning: &Diagnostic) {}
    "LEVEL": Text, "Always Warning" => "Warning";
    "CODE": Int64, "MySQL warning code: 1292 for an invalid value, 1365 for division by zero, otherwise 1105" => warnings::code(warning);
    "MESSAGE": Text, "Warning text" => warning.message.as_str();
    "ORDINAL_POSITION": UInt64, "Position in the list, starting at 1" => position as u64 + 1;
}

/// Warnings from the previous statement.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "session_warnings",
    comment: "Warnings from the previous statement",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    view.session.warnings.iter().enumerate().map(|(position, warning)| row(position, warning)).collect()
}
