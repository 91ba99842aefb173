//! `information_schema.processlist`: the statements running on the local replica (TiDB-compatible).

use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{Row, Value};

use super::cluster_processlist;
use crate::tables::read_context::{ReadContext, Reads, SystemTable};

/// Queries currently running on the serving replica.
pub static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "processlist",
    comment: "Queries, watches and idle MySQL connections on the serving replica",
    // All columns except INSTANCE.
    columns: cluster_processlist::COLUMNS.split_at(1).1,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    let mut queries = view.live.queries();
    if !view.shows_others() {
        let user = TABLE.columns.iter().position(|(name, ..)| *name == "USER");
        queries.retain(|query| user.is_some_and(|at| query[at] == Value::Text(view.user.clone())));
    }
    queries
}
