//! `inspection.schema_drift`: objects that differ among servers that should have the same tables.

mod comparison;
mod groups;

use std::collections::{BTreeMap, BTreeSet};

use unum_catalog::{NodeStatus, StoredRow, Table};
use unum_dialect::syntax::names::INSPECTION;
use unum_history::{Refused, Reservation};
use unum_proto::model::{Diagnostic, DiagnosticCode, NodeKey, Row, TableName, ValueRef};
use unum_proto::schemas::current::TABLE_DEFINITIONS;
use unum_proto::schemas::definition::MATERIALIZED_VIEW;
use unum_proto::typed_rows;
use unum_sql::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

use self::comparison::{Definition, Drift};
use self::groups::{Group, Server};

typed_rows! {
    const COLUMNS;
    fn row(schema: &str, table: &str, drift: &Drift<'_>) {}
    "node_type": Text, "Node type" => drift.node.node_type.as_str();
    "node_id": Text, "Node ID" => drift.node.id.as_str();
    "schema_name": Text, "Schema, as in table_definitions" => schema;
    "table_name": Text, "Table name" => table;
    "object": Text, "Kind and name of the object; table for its existence, or fingerprint if a definition is truncated" => drift.object;
    "reason": Text, "missing, extra, different, or tie if there is no reference" => drift.reason;
    "expected": Text, "The object on the reference; NULL if it has none, and in a tie" => drift.expected_text();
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
    let Some((table, groups)) = grouped(view) else { return Ok(Box::new(std::iter::empty())) };
    let sizes =
        groups.iter().map(|group| group.iter().map(|(server, _)| table.node_rows(server.key).count()).sum::<usize>());
    memory.resize(sizes.max().unwrap_or(0) * ROW_BYTES)?;
    Ok(Box::new(groups.into_iter().flat_map(move |group| of_group(table, group))))
}

/// `table_definitions`, and the servers to compare.
fn grouped(view: &ReadContext) -> Option<(&Table, Vec<Group<'_>>)> {
    let table = view.table(&TABLE_DEFINITIONS.name.parse::<TableName>().ok()?)?;
    let current =
        view.state.nodes_of(table).filter(|node| node.status_of(Some(TABLE_DEFINITIONS.name)) == NodeStatus::Up);
    let engines = current.map(|node| {
        let key = &node.description.key;
        (key, table.node_rows(key).next().and_then(|row| text(table, row, "engine")))
    });
    Some((table, groups::of(&view.state, &engines.collect())))
}

/// A warning if the query reads the drift, and the comparison skips tables of nodes that are up.
pub(super) fn warning(view: &ReadContext, tables: &[(&str, &str)]) -> Option<Diagnostic> {
    let (table, groups) = tables.contains(&(TABLE.schema, TABLE.name)).then(|| grouped(view))??;
    let is_skipped =
        |row: &StoredRow<'_>| is_true(table, *row, "is_unverified") || !is_true(table, *row, "is_schema_complete");
    let is_empty = |key: &NodeKey| table.node_rows(key).next().is_none();
    let keys = groups.iter().flatten().map(|(server, _)| server.key);
    let mut partial = keys.filter(|key| is_empty(key) || table.node_rows(key).any(|row| is_skipped(&row)));
    let (first, others) = (partial.next()?, partial.count());
    let more = if others > 0 { format!(" and {others} more") } else { String::new() };
    let why = if is_empty(first) { "missing or hidden from its agent" } else { "unread, locked or beyond rows_max" };
    let message = format!("some tables of node {first}{more} are {why}, and were not compared");
    let diagnostic = Diagnostic::new(DiagnosticCode::DataMissing, message).with_hint("see cluster_source_problems");
    Some(diagnostic.with_node(first).with_table(TABLE_DEFINITIONS.name))
}

fn is_true(table: &Table, row: StoredRow<'_>, column: &str) -> bool {
    matches!(value(table, row, column), ValueRef::Bool(true))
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
    /// Whether its agent is too old to list materialized views.
    omits_views: bool,
}

impl<'a> Published<'a> {
    fn of(table: &'a Table, server: Server<'a>, upstreams: &[&'a NodeKey]) -> Self {
        let (mut tables, mut complete) = (BTreeMap::new(), BTreeSet::new());
        // An agent that sees all schemas would show those that its server should have replicated.
        if table.node_rows(server.key).next().is_some_and(|row| is_true(table, row, "is_server_complete")) {
            let replicated = upstreams.iter().flat_map(|source| table.node_rows(source));
            complete.extend(replicated.filter_map(|row| text(table, row, "schema_name")));
        }
        let omits_views = table.node_rows(server.key).all(|row| text(table, row, "details").is_none());
        for stored in table.node_rows(server.key) {
            let [schema, name, fingerprint, lines, details] =
                ["schema_name", "table_name", "fingerprint", "definition", "details"]
                    .map(|column| text(table, stored, column));
            let [is_complete, is_cut, is_unverified] =
                ["is_schema_complete", "cut", "is_unverified"].map(|column| is_true(table, stored, column));
            let (Some(schema), Some(name)) = (schema, name) else { continue };
            let (lines, fingerprint) = (lines.filter(|_| !is_cut), fingerprint.filter(|_| !is_unverified));
            tables.insert((schema, name), fingerprint.map(|fingerprint| Definition { fingerprint, lines, details }));
            if is_complete {
                complete.insert(schema);
            }
        }
        Self { server, tables, complete, omits_views }
    }
}

fn of_group<'a>(table: &'a Table, group: Group<'a>) -> impl Iterator<Item = Row> + Send + 'a {
    let servers: Vec<Published<'a>> =
        group.iter().map(|(server, upstreams)| Published::of(table, *server, upstreams)).collect();
    let names: BTreeSet<(&'a str, &'a str)> = servers.iter().flat_map(|own| own.tables.keys().copied()).collect();
    names.into_iter().flat_map(move |(schema, name)| {
        let (mut existence, mut definitions) = (Vec::new(), Vec::new());
        // An unread relation may be a view too.
        let may_be_view = |own: &Published<'_>| match own.tables.get(&(schema, name)) {
            Some(Some(definition)) => definition.lines.is_some_and(|lines| lines.contains(MATERIALIZED_VIEW)),
            Some(None) => !own.omits_views,
            None => false,
        };
        for own in &servers {
            let is_known = own.complete.contains(schema) && !(own.omits_views && servers.iter().any(may_be_view));
            let found = own.tables.get(&(schema, name)).copied();
            if found.is_some() || is_known {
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
