//! `inspection.schema_drift`: objects that differ among servers that should have the same tables.

mod comparison;
mod groups;

use std::collections::{BTreeMap, BTreeSet};

use unum_catalog::{NodeStatus, StoredRow, Table};
use unum_history::{Refused, Reservation};
use unum_proto::model::{Row, TableName, ValueRef};
use unum_proto::schemas::current::TABLE_DEFINITIONS;
use unum_proto::typed_rows;

use self::comparison::{Definition, Drift};
use self::groups::Server;
use super::read_context::{ReadContext, Reads, RowIter, SystemTable};
use crate::syntax::names::INSPECTION;

typed_rows! {
    const COLUMNS;
    fn row(schema: &str, table: &str, drift: &Drift<'_>) {}
    "node_type": Text, "Node type" => drift.node.node_type.as_str();
    "node_id": Text, "Node ID" => drift.node.id.as_str();
    "schema_name": Text, "Schema, as in table_definitions" => schema;
    "table_name": Text, "Table name" => table;
    "object": Text, "Kind and name of the object; table for its existence, or fingerprint if a definition is truncated" => drift.object;
    "reason": Text, "missing, extra, different, or tie if there is no reference" => drift.reason;
    "expected": Text, "The object on the reference; NULL if it has none, and in a tie" => drift.expected;
    "actual": Text, "The object on this node; NULL if it has none" => drift.actual;
    "reference_node": Text, "A node that has the expected state, as type/id; NULL in a tie" => drift.reference.map(|node| node.to_string());
}

pub(crate) static TABLE: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "schema_drift",
    comment: "Differences between the tables of servers that replicate from each other or share a schema_group",
    columns: COLUMNS,
    reads: Reads::Pushed(TABLE_DEFINITIONS.name),
    rows: |view| rows(view, &[], &mut Reservation::default()).expect("there is no memory limit").collect(),
};

/// The memory for indexing one row of `table_definitions`, estimated.
const ROW_BYTES: usize = 192;

/// Indexes one group at a time within `memory`, and builds the rows one object at a time.
pub(super) fn rows<'a>(
    view: &'a ReadContext,
    _: &[(usize, String)],
    memory: &mut Reservation,
) -> Result<RowIter<'a>, Refused> {
    let table = TABLE_DEFINITIONS.name.parse::<TableName>().ok().and_then(|name| view.table(&name));
    let Some(table) = table else { return Ok(Box::new(std::iter::empty())) };
    let current =
        view.state.nodes_of(table).filter(|node| node.status_of(Some(TABLE_DEFINITIONS.name)) == NodeStatus::Up);
    let engines = current.filter_map(|node| {
        let key = &node.description.key;
        Some((key, text(table, table.node_rows(key).next()?, "engine")?))
    });
    let groups = groups::of(&view.state, &engines.collect());
    let sizes =
        groups.iter().map(|group| group.iter().map(|server| table.node_rows(server.key).count()).sum::<usize>());
    memory.resize(sizes.max().unwrap_or(0) * ROW_BYTES)?;
    Ok(Box::new(groups.into_iter().flat_map(move |group| of_group(table, group))))
}

fn value<'a>(table: &Table, row: StoredRow<'a>, column: &str) -> ValueRef<'a> {
    table.schema.position(column).map_or(ValueRef::Null, |position| row.value(position))
}

fn text<'a>(table: &Table, row: StoredRow<'a>, column: &str) -> Option<&'a str> {
    if let ValueRef::Text(text) = value(table, row, column) { Some(text) } else { None }
}

/// What one server has published.
struct Published<'a> {
    server: Server<'a>,
    /// By schema and table. `None` for a table that exists, but whose definition is not known.
    tables: BTreeMap<(&'a str, &'a str), Option<Definition<'a>>>,
    /// The schemas in which a table without a row does not exist.
    complete: BTreeSet<&'a str>,
}

impl<'a> Published<'a> {
    fn of(table: &'a Table, server: Server<'a>) -> Self {
        let (mut tables, mut complete) = (BTreeMap::new(), BTreeSet::new());
        for stored in table.node_rows(server.key) {
            let [schema, name, fingerprint, lines] =
                ["schema_name", "table_name", "fingerprint", "definition"].map(|column| text(table, stored, column));
            let [is_complete, is_cut, is_unverified] = ["is_schema_complete", "cut", "is_unverified"]
                .map(|column| matches!(value(table, stored, column), ValueRef::Bool(true)));
            let (Some(schema), Some(name)) = (schema, name) else { continue };
            let (lines, fingerprint) = (lines.filter(|_| !is_cut), fingerprint.filter(|_| !is_unverified));
            tables.insert((schema, name), fingerprint.map(|fingerprint| Definition { fingerprint, lines }));
            if is_complete {
                complete.insert(schema);
            }
        }
        Self { server, tables, complete }
    }
}

fn of_group<'a>(table: &'a Table, group: Vec<Server<'a>>) -> impl Iterator<Item = Row> + Send + 'a {
    let servers: Vec<Published<'a>> = group.into_iter().map(|server| Published::of(table, server)).collect();
    let names: BTreeSet<(&'a str, &'a str)> = servers.iter().flat_map(|own| own.tables.keys().copied()).collect();
    names.into_iter().flat_map(move |(schema, name)| {
        let (mut existence, mut definitions) = (Vec::new(), Vec::new());
        for own in &servers {
            let found = own.tables.get(&(schema, name)).copied();
            if found.is_some() || own.complete.contains(schema) {
                existence.push((own.server, found.map(|_| "exists")));
            }
            if let Some(Some(definition)) = found {
                definitions.push((own.server, definition));
            }
        }
        let drift = comparison::of_object("table", &existence).into_iter().chain(comparison::of_table(definitions));
        drift.map(move |drift| row(schema, name, &drift))
    })
}
