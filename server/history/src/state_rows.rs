//! A table of a catalog state, as a sample records it.

use std::sync::Arc;

use arrow::array::{ArrayRef, NullArray};
use unum_catalog::tables::columnar;
use unum_catalog::tables::producers::added_position;
use unum_catalog::{NodeStatus, Provenance, Snapshot, State, StoredRows, Table};
use unum_proto::model::{NodeKey, ValueRef};

use crate::columns::{Reading, StateRow, Version};
use crate::{Error, NodeHistory, Reservation, Result};

/// One node's rows of a table.
pub(crate) struct NodeRows<'a, I> {
    pub(crate) key: &'a NodeKey,
    pub(crate) reading: Reading,
    /// The hash of the node's table snapshot record, or `None` if the rows are stored in separate segments.
    pub(crate) record_hash: Option<u64>,
    pub(crate) rows: I,
}

/// Each node's rows of a table, in ascending node order. A node with only the rows of ended processes counts as removed.
pub(crate) fn node_rows<'a>(
    state: &'a State,
    table: &'a Table,
    sample: u64,
) -> impl Iterator<Item = Result<NodeRows<'a, impl Iterator<Item = StateRow<'a>>>>> {
    let name = &table.schema.name;
    let has_marks = added_position(&table.schema.columns).is_some();
    table.snapshots.iter().map(move |(key, snapshot)| {
        let count = table.packed_runs(key, snapshot).map(|run| run.rows.len() as u64).sum();
        let mut reading = Reading { sample, status: NodeStatus::Removed, came: snapshot.came(), rows: count };
        let has_left = has_marks && state.tables.get(name).is_none_or(|live| !live.snapshots.contains_key(key));
        if table.is_operator_table() {
            reading.status = NodeStatus::Up;
        } else if !has_left {
            let absent = || Error::Invalid(format!("cannot sample node {key}: it is not in the catalog"));
            let node = state.nodes.get(key).ok_or_else(absent)?;
            reading.status = node.status_of(Some(name.as_str()));
            if let Some(repeated) = node.repeated.iter().find(|repeated| repeated.table == *name) {
                reading.came.collected_at_us = repeated.collected_at_us;
                reading.came.received_at_us = repeated.received_at_us;
            }
        }
        let record_hash = (!is_segmented(snapshot)).then(|| snapshot.part().hash);
        Ok(NodeRows { key, reading, record_hash, rows: rows_of(table, key) })
    })
}

/// A node's rows; none if it does not have the table.
pub(crate) fn rows_of<'a>(table: &'a Table, node: &'a NodeKey) -> impl Iterator<Item = StateRow<'a>> {
    runs(table, node).flat_map(|(rows, came)| rows.refs().map(move |values| StateRow { values, came }))
}

/// Whether two versions of a table share the memory of all rows of a node.
pub(crate) fn has_same_rows(old: &Table, new: &Table, node: &NodeKey) -> bool {
    let address = |(rows, came): (&StoredRows, Option<Provenance>)| (std::ptr::from_ref(rows), came);
    runs(old, node).map(address).eq(runs(new, node).map(address))
}

/// The runs of a node's rows, each with its provenance if the table is append-only.
fn runs<'a>(table: &'a Table, node: &'a NodeKey) -> impl Iterator<Item = (&'a StoredRows, Option<Provenance>)> {
    table.snapshots.get(node).into_iter().flat_map(move |snapshot| {
        let is_log = is_append_only(table, node, snapshot);
        table.packed_runs(node, snapshot).map(move |run| (run.rows, is_log.then_some(run.came)))
    })
}

/// What a scan of one sample would return, read from the sample's state instead of its files.
pub fn scan_state<'a>(
    state: &'a State,
    table: &'a Table,
    sample: u64,
    columns: &[String],
) -> impl Iterator<Item = Result<NodeHistory>> + use<'a> {
    let schema = Arc::new(table.schema.value().clone());
    let position = |name: &String| schema.columns.iter().position(|column| column.name.as_str() == name);
    let positions: Vec<Option<usize>> = columns.iter().map(position).collect();
    let is_requested: Vec<bool> = (0..schema.columns.len()).map(|at| positions.contains(&Some(at))).collect();
    node_rows(state, table, sample).map(move |node| {
        let NodeRows { key, reading, rows, .. } = node?;
        let count = reading.rows as usize;
        let stored = &table.snapshots[key].rows;
        let (mut versions, mut cells) = (Vec::with_capacity(count), vec![Vec::new(); is_requested.len()]);
        for row in rows {
            if !stored.is_columnar() {
                for (position, value) in row.values.non_null().filter(|(position, _)| is_requested[*position]) {
                    cells[position].resize(count, ValueRef::Null);
                    cells[position][versions.len()] = value;
                }
            }
            versions.push(Version { first_sample: sample, last_sample: sample, came: row.came });
        }
        let array = |at: usize| match (schema.columns[at].data_type, &cells[at]) {
            (data_type, _) if stored.is_columnar() => stored.array(at, data_type),
            (data_type, cells) => (!cells.is_empty()).then(|| columnar::build(data_type, cells.iter().copied())),
        };
        let nulls: ArrayRef = Arc::new(NullArray::new(count));
        let column = |position: &Option<usize>| position.and_then(array).unwrap_or_else(|| Arc::clone(&nulls));
        Ok(NodeHistory {
            node: key.clone(),
            schema: Arc::clone(&schema),
            samples: [sample].into(),
            readings: vec![reading],
            versions,
            columns: positions.iter().map(column).collect(),
            memory: Reservation::default(),
        })
    })
}

/// Whether a node's rows, if it has any, are in separate records.
fn is_segmented(snapshot: &Snapshot) -> bool {
    snapshot.rows.is_empty()
}

/// Whether a node's table is append-only, so that each row keeps the provenance of its own push.
///
/// The catalog does not mark append-only tables, so this infers it from the segments. The only other segmented tables
/// are multipart snapshots, whose runs all have the provenance of the last push. Mistaking an append-only table for a
/// multipart snapshot is harmless, because its rows then have the same provenance as the sample's `Reading`.
fn is_append_only(table: &Table, node: &NodeKey, snapshot: &Snapshot) -> bool {
    let runs = || table.packed_runs(node, snapshot);
    is_segmented(snapshot) && (runs().count() == 1 || runs().any(|run| run.came != snapshot.came()))
}
