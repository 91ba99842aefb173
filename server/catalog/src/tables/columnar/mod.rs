//! Arrow views of a pushed table.
//!
//! `chunks` provides `cluster_T`: the rows of all nodes with provenance columns.
//! [`local_batch`] provides `T`: the rows of one node, without provenance.
//!
//! This module does not filter rows, but it supports pruning chunks that cannot contain a given string.

mod cell;
pub mod chunks;
mod statuses;

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringArray, new_null_array};
use arrow::datatypes::{DataType as ArrowType, Field, Schema, SchemaRef, TimeUnit};
pub use cell::{build, converted, narrowed};
pub use statuses::{NodeCounts, Rows};
use unum_proto::model::{DataType, NodeKey, TableName, TableSchema, ValueRef};

use crate::{PackedRun, Provenance, Snapshot, State, Table};

/// The provenance columns, which describe each row's origin. Each is appended to `cluster_T`, unless the table has its
/// own column of that name. `node_status` is appended only in place of `status`.
const PROVENANCE: [(&str, DataType, &str); 7] = [
    ("node_type", DataType::Text, "Type of the node that pushed the row"),
    ("node_id", DataType::Text, "ID of the node that pushed the row"),
    ("status", DataType::Text, STATUS_COMMENT),
    ("collected_at", DataType::Timestamp, "Time at which the node last collected the row (node clock)"),
    (
        "received_at",
        DataType::Timestamp,
        "Time at which the leader last received the row (leader clock); may lag by a few seconds for unchanged rows",
    ),
    ("revision", DataType::UInt64, "Revision at which the row became visible"),
    ("node_status", DataType::Text, STATUS_COMMENT),
];

const STATUS_COMMENT: &str = "Status of the node: up, stale, stopped or down";

/// The key under which a field's metadata has the column's comment.
pub const COMMENT: &str = "comment";

/// A nullable Arrow field with its comment.
pub fn field(name: &str, data_type: DataType, comment: &str) -> Field {
    Field::new(name, arrow_type(data_type), true).with_metadata([(COMMENT.to_owned(), comment.to_owned())])
}

fn arrow_type(data_type: DataType) -> ArrowType {
    match data_type {
        DataType::Bool => ArrowType::Boolean,
        DataType::Int64 => ArrowType::Int64,
        DataType::UInt64 => ArrowType::UInt64,
        DataType::Float64 => ArrowType::Float64,
        DataType::Text => ArrowType::Utf8,
        DataType::Bytes => ArrowType::Binary,
        DataType::Timestamp => ArrowType::Timestamp(TimeUnit::Microsecond, None),
    }
}

fn own_fields(schema: &TableSchema) -> impl Iterator<Item = Field> + '_ {
    schema.columns.iter().map(|column| field(column.name.as_str(), column.data_type, &column.comment))
}

fn provenance(schema: &TableSchema) -> impl Iterator<Item = (&'static str, DataType, &'static str)> + Clone + '_ {
    let is_needed = |name: &str| name != "node_status" || schema.position("status").is_some();
    PROVENANCE.into_iter().filter(move |(name, ..)| schema.position(name).is_none() && is_needed(name))
}

/// Whether the catalog adds a column of this name to `cluster_T`.
pub fn is_provenance(table: &Table, column: &str) -> bool {
    !table.is_operator_table() && provenance(&table.schema).any(|(name, ..)| name == column)
}

/// The positions in `cluster_T` of the node's type, ID and status. A table's own column can hide each.
pub fn node_positions(schema: &TableSchema) -> [Option<usize>; 3] {
    const NAMES: [&[&str]; 3] = [&["node_type"], &["node_id"], &["status", "node_status"]];
    NAMES.map(|names| positions(schema, names).next())
}

/// The positions of `collected_at` and `received_at` in `cluster_T`.
pub fn times(schema: &TableSchema) -> impl Iterator<Item = usize> + Clone + '_ {
    positions(schema, &["collected_at", "received_at"])
}

/// The provenance columns of `cluster_T` that change with every push of new rows.
pub(crate) fn times_and_revision(schema: &TableSchema) -> impl Iterator<Item = usize> + Clone + '_ {
    positions(schema, &["collected_at", "received_at", "revision"])
}

fn positions<'a>(schema: &'a TableSchema, names: &'static [&str]) -> impl Iterator<Item = usize> + Clone + 'a {
    let named = provenance(schema).enumerate().filter(|(_, (name, ..))| names.contains(name));
    named.map(|(position, _)| schema.columns.len() + position)
}

/// The columns of `T`.
pub fn local_schema(table: &Table) -> SchemaRef {
    Arc::new(Schema::new(own_fields(&table.schema).collect::<Vec<_>>()))
}

/// The columns of `cluster_T`: those of `T`, then the provenance.
pub fn cluster_schema(table: &Table) -> SchemaRef {
    let provenance = provenance(&table.schema).map(|(name, data_type, comment)| field(name, data_type, comment));
    Arc::new(Schema::new(own_fields(&table.schema).chain(provenance).collect::<Vec<_>>()))
}

/// How many columns `cluster_T` has.
fn columns(schema: &TableSchema) -> usize {
    schema.columns.len() + provenance(schema).count()
}

/// One column of `cluster_T` over some nodes' rows.
fn build_column<'a>(
    state: &'a State,
    table: &'a Table,
    position: usize,
    runs: impl Iterator<Item = (&'a NodeKey, PackedRun<'a>)>,
) -> ArrayRef {
    if let Some(column) = table.schema.columns.get(position) {
        let rows = runs.flat_map(|(_, run)| run.rows.refs());
        return build(column.data_type, rows.map(move |row| row.value(position)));
    }
    let (name, data_type) = provenance_at(&table.schema, position);
    let cell = move |(node, run): (&'a NodeKey, PackedRun<'a>)| {
        std::iter::repeat_n(provenance_cell(state, &table.schema.name, name, node, run.came), run.rows.len())
    };
    build(data_type, runs.flat_map(cell))
}

/// One column of `cluster_T` over the rows of these nodes, without using or filling the cache.
pub fn column_of_nodes(state: &State, table: &Table, nodes: &[&NodeKey], position: usize) -> ArrayRef {
    let snapshots = nodes.iter().filter_map(|node| table.snapshots.get_key_value(*node));
    let runs = snapshots.flat_map(|(node, snapshot)| table.packed_runs(node, snapshot).map(move |run| (node, run)));
    build_column(state, table, position, runs)
}

/// Columns of `cluster_T` over one node's rows, which are stored by column.
fn node_columns(
    state: &State,
    table: &Table,
    (node, snapshot): (&NodeKey, &Snapshot),
    positions: &[usize],
) -> Vec<ArrayRef> {
    let (schema, rows) = (&table.schema, snapshot.rows.len());
    // Share one all-NULL array per type, because built-in tables have many columns that only one kind of database
    // fills.
    let mut nulls: Vec<(DataType, ArrayRef)> = Vec::new();
    let mut nulls_of = |data_type: DataType| {
        let index = nulls.iter().position(|(known, _)| *known == data_type).unwrap_or_else(|| {
            nulls.push((data_type, new_null_array(&arrow_type(data_type), rows)));
            nulls.len() - 1
        });
        Arc::clone(&nulls[index].1)
    };
    let column = |&position: &usize| -> ArrayRef {
        if let Some(column) = schema.columns.get(position) {
            return snapshot.rows.array(position, column.data_type).unwrap_or_else(|| nulls_of(column.data_type));
        }
        let (name, data_type) = provenance_at(schema, position);
        match provenance_cell(state, &schema.name, name, node, snapshot.came()) {
            ValueRef::Text(text) => Arc::new(StringArray::new_repeated(text, rows)),
            other => build(data_type, std::iter::repeat_n(other, rows)),
        }
    };
    positions.iter().map(column).collect()
}

/// The name and type of a provenance column of `cluster_T`.
fn provenance_at(schema: &TableSchema, position: usize) -> (&'static str, DataType) {
    let (name, data_type, _) = provenance(schema).nth(position - schema.columns.len()).expect("a column of the table");
    (name, data_type)
}

fn provenance_cell<'a>(
    state: &'a State,
    table: &TableName,
    name: &str,
    node: &'a NodeKey,
    came: Provenance,
) -> ValueRef<'a> {
    let repeated = || state.nodes.get(node)?.repeated.iter().find(|repeated| repeated.table == *table);
    match name {
        "node_type" => ValueRef::Text(node.node_type.as_str()),
        "node_id" => ValueRef::Text(node.id.as_str()),
        "status" | "node_status" => state
            .nodes
            .get(node)
            .map_or(ValueRef::Null, |node| ValueRef::Text(node.status_of(Some(table.as_str())).as_str())),
        "collected_at" => ValueRef::Timestamp(repeated().map_or(came.collected_at_us, |last| last.collected_at_us)),
        "received_at" => ValueRef::Timestamp(repeated().map_or(came.received_at_us, |last| last.received_at_us)),
        "revision" => ValueRef::UInt64(came.revision),
        other => unreachable!("{other} is not a provenance column"),
    }
}

/// The rows of one node.
pub fn local_batch(table: &Table, node: &NodeKey) -> RecordBatch {
    let rows: Vec<_> = table.node_rows(node).collect();
    let columns = table
        .schema
        .columns
        .iter()
        .enumerate()
        .map(|(position, column)| build(column.data_type, rows.iter().map(|row| row.value(position))));
    batch(local_schema(table), columns.collect(), rows.len())
}

/// A batch from columns that were built for the schema.
pub fn batch(schema: SchemaRef, columns: Vec<ArrayRef>, rows: usize) -> RecordBatch {
    let options = arrow::array::RecordBatchOptions::new().with_row_count(Some(rows));
    RecordBatch::try_new_with_options(schema, columns, &options).expect("columns are built from the schema")
}
