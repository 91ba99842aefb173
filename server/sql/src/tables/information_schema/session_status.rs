//! `information_schema.session_status`: the local replica's status variables, for SHOW STATUS.

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::Row;
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(name: &str, value: String) {}
    "VARIABLE_NAME": Text, "Counter name" => name;
    "VARIABLE_VALUE": Text, "Counter value" => value;
}

/// Status counters of the serving replica.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "session_status",
    comment: "Status counters of the serving replica",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    view.live.status().into_iter().map(|(name, value)| row(name, value)).collect()
}
