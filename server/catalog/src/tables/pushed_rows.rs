//! Reads one node's current rows without the SQL engine.

use unum_proto::model::{NodeKey, TableName, ValueRef};

use crate::{State, Table};

pub fn table<'a>(state: &'a State, name: &str) -> Option<&'a Table> {
    state.tables.get(&name.parse::<TableName>().ok()?).map(AsRef::as_ref)
}

/// When a node's process or database started, by its own host's clock.
pub fn started_at_us(state: &State, node: &NodeKey) -> Option<i64> {
    match rows(state, node, "node_info", ["started_at"]).next()? {
        [ValueRef::Timestamp(at_us)] => Some(at_us),
        _ => None,
    }
}

/// Some columns of a node's rows. Columns that the table lacks are NULL.
pub fn rows<'a, const N: usize>(
    state: &'a State,
    node: &NodeKey,
    name: &str,
    columns: [&str; N],
) -> impl Iterator<Item = [ValueRef<'a>; N]> + use<'a, N> {
    let table = table(state, name);
    let positions = columns.map(|column| table?.schema.position(column));
    let rows = table.and_then(|table| table.snapshots.get(node)).into_iter().flat_map(|own| own.rows.refs());
    rows.map(move |row| positions.map(|position| position.map_or(ValueRef::Null, |at| row.value(at))))
}
