//! Rebuilds the catalog records of one sample, from which `State::restore` makes a partial state.

use std::collections::BTreeSet;

use unum_catalog::{Came, KnownSchema, Piece, Record, RecordKey, Snapshot};
use unum_proto::model::{NodeKey, PackedRows, PackedRowsBuilder, Row, TableName, Value};

use crate::columns::{self, Reading};
use crate::merge::SpanReader;
use crate::{Error, NodeFilter, Result, SampleRef, Store, node_of, nodes_table};

/// A row, with its own provenance if it is in an append-only table.
type SampledRow = (Option<Came>, Row);

impl Store {
    /// Returns the records of the selected nodes and of their rows in some tables, in the order for `State::restore`.
    ///
    /// Queries show the same rows and provenance for the restored state as for the sampled one, but possibly in another
    /// order. Values have the types of the sample's schema.
    ///
    /// # Errors
    /// If the sample is missing, is corrupt or lacks a table, or if the rows take more than `bytes_max` of memory.
    pub fn records(
        &self,
        sample: SampleRef,
        tables: &[TableName],
        nodes: &NodeFilter,
        bytes_max: usize,
    ) -> Result<Vec<(RecordKey, Record)>> {
        let nodes_table = nodes_table();
        let pushed: BTreeSet<&TableName> = tables.iter().filter(|table| **table != nodes_table).collect();
        let spans = {
            let units = self.units();
            let plans = std::iter::once(&nodes_table).chain(pushed).map(|table| units.plan(table, &[sample]));
            plans.collect::<Result<Vec<_>>>()?
        };
        let (mut records, mut bytes) = (Vec::new(), 0);
        for span in spans.into_iter().flatten() {
            let table = span.table().name.clone();
            let mut reader = SpanReader::open(self, span, None, nodes)?;
            if table != nodes_table {
                records.push((RecordKey::Schema(table.clone()), Record::Schema(KnownSchema::clone(&reader.schema))));
            }
            while let Some((node, readings)) = reader.next_node()? {
                let rows = read_rows(&mut reader, &node, &readings, |row| {
                    bytes += size_of::<SampledRow>() + row.iter().map(memory_bytes).sum::<usize>();
                    (bytes <= bytes_max)
                        .then_some(())
                        .ok_or_else(|| Error::TooLarge { table: table.clone(), limit: bytes_max })
                })?;
                if table == nodes_table {
                    let record = node_of(&node, rows.first().map_or(&[], |(_, row)| row))?;
                    records.push((RecordKey::Node(node), Record::Node(record)));
                } else {
                    push_table(&mut records, &node, &table, readings[0].came, rows);
                }
            }
        }
        Ok(records)
    }
}

fn memory_bytes(value: &Value) -> usize {
    size_of::<Value>() + if matches!(value, Value::Text(_) | Value::Bytes(_)) { value.bytes() } else { 0 }
}

/// Reads a node's rows without their trailing NULLs, as the catalog keeps them.
fn read_rows(
    reader: &mut SpanReader,
    node: &NodeKey,
    readings: &[Reading],
    mut charge: impl FnMut(&Row) -> Result<()>,
) -> Result<Vec<SampledRow>> {
    let mut rows = Vec::new();
    reader.versions(node, readings, |slice| {
        for (at, version) in slice.versions.iter().enumerate() {
            let length = slice.columns.iter().rposition(|column| column.is_valid(at)).map_or(0, |last| last + 1);
            let values = slice.columns[..length].iter().map(|column| Value::from(columns::value(column, at)));
            let row: Row = values.collect();
            charge(&row)?;
            rows.push((version.came, row));
        }
        Ok(())
    })?;
    Ok(rows)
}

fn packed(rows: &[SampledRow]) -> PackedRows {
    let mut packed = PackedRowsBuilder::default();
    rows.iter().for_each(|(_, row)| packed.push(row.iter().map(Into::into)));
    packed.finish()
}

/// Adds the snapshot of a node's table and, if it is append-only, one piece per push.
fn push_table(
    records: &mut Vec<(RecordKey, Record)>,
    node: &NodeKey,
    table: &TableName,
    reading: Came,
    mut rows: Vec<SampledRow>,
) {
    let mut pieces: Vec<Piece> = Vec::new();
    if rows.iter().any(|(came, _)| came.is_some()) {
        rows.sort_by_key(|(came, _)| came.map(|came| (came.revision, came.collected_at_us)));
        for run in rows.chunk_by(|(a, _), (b, _)| a.unwrap_or(reading) == b.unwrap_or(reading)) {
            pieces.push(Piece { rows: packed(run), came: Some(run[0].0.unwrap_or(reading)) });
        }
        rows.clear();
    }
    let Came { collected_at_us, received_at_us, revision } = reading;
    let snapshot = Snapshot { rows: packed(&rows), collected_at_us, received_at_us, revision };
    records.push((RecordKey::Snapshot(node.clone(), table.clone()), Record::Snapshot(snapshot)));
    let key = |number| RecordKey::Piece(node.clone(), table.clone(), number);
    records.extend((0..).zip(pieces).map(|(number, piece)| (key(number), Record::Piece(piece))));
}
