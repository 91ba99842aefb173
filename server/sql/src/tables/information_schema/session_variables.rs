//! `information_schema.session_variables`: session variables, for SHOW VARIABLES.

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_dialect::variables;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(name: &str, value: String) {}
    "VARIABLE_NAME": Text, "Variable name" => name;
    "VARIABLE_VALUE": Text, "Value in the current session" => value;
}

/// The variables of the session.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "session_variables",
    comment: "Session variables",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    let own = view.own.to_string();
    variables::all(&view.context(&own)).into_iter().map(|(name, value)| row(name, value)).collect()
}
