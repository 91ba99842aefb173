//! Rebuilds the catalog records of one sample, from which `State::of_sample` makes a partial state.

use std::collections::{BTreeMap, BTreeSet};

use unum_catalog::tables::producers::without_added;
use unum_catalog::{Piece, Provenance, SampleRecord, Snapshot};
use unum_proto::model::{NodeKey, PackedRowsBuilder, TableName};

use crate::columns::{Reading, value};
use crate::merge::SpanReader;
use crate::{Error, NodeFilter, Reservation, Result, SampleRef, Store, node_of, nodes_table};

/// The memory of a packed row besides its values.
const ROW_BYTES: usize = size_of::<u32>();

/// The peak memory of packed rows relative to their size: their buffer grows by doubling.
const GROWTH_FACTOR: usize = 2;

/// The memory of a record besides its rows, estimated.
const RECORD_BYTES: usize = 512;

impl Store {
    /// Returns the records of the selected nodes and of their rows in some tables, in the order for `State::of_sample`.
    ///
    /// Queries show the same rows and provenance for the restored state as for the sampled one, but possibly in another
    /// order. Values have the types of the sample's schema. `memory` grows to account for the records.
    ///
    /// # Errors
    /// If the sample is missing, is corrupt or lacks a table, or if the rows take more than `bytes_max` of memory.
    pub fn records(
        &self,
        sample: SampleRef,
        tables: &[TableName],
        nodes: &NodeFilter,
        bytes_max: usize,
        memory: &mut Reservation,
    ) -> Result<Vec<SampleRecord>> {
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
            let mut reader = SpanReader::open(self, span, None, nodes, memory)?;
            if table != nodes_table {
                records.push(SampleRecord::Schema(without_added(&reader.schema)));
            }
            while let Some((node, mut readings)) = reader.next_live_node()? {
                let rows = NodeRows::read(&mut reader, &node, &mut readings, |row_bytes| {
                    bytes += row_bytes;
                    if bytes > bytes_max {
                        return Err(Error::TooLarge { table: table.clone(), limit: bytes_max });
                    }
                    Ok(memory.grow_to(GROWTH_FACTOR * bytes + RECORD_BYTES * records.len())?)
                })?;
                if table == nodes_table {
                    let record = node_of(&node, &rows.snapshot.finish().to_rows().concat())?;
                    records.push(SampleRecord::Node(record));
                } else {
                    records.extend(rows.into_records(&node, &table, readings[0].came));
                }
            }
        }
        Ok(records)
    }
}

/// One node's rows without their trailing NULLs, as the catalog keeps them.
#[derive(Default)]
struct NodeRows {
    snapshot: PackedRowsBuilder,
    /// The rows of an append-only table, by the revision, arrival time and collection time of their push.
    pushes: BTreeMap<(u64, i64, i64), PackedRowsBuilder>,
}

impl NodeRows {
    /// Reads the rows, and passes the size of each to `charge`.
    fn read(
        reader: &mut SpanReader,
        node: &NodeKey,
        readings: &mut [Reading],
        mut charge: impl FnMut(usize) -> Result<()>,
    ) -> Result<Self> {
        let mut rows = Self::default();
        reader.live_versions(node, readings, |slice| {
            for (at, version) in slice.versions.iter().enumerate() {
                let push = version.came.map(|came| (came.revision, came.received_at_us, came.collected_at_us));
                let builder = push.map_or(&mut rows.snapshot, |push| rows.pushes.entry(push).or_default());
                let length = slice.columns.iter().rposition(|column| column.is_valid(at)).map_or(0, |last| last + 1);
                let (_, before) = builder.size();
                builder.push(slice.columns[..length].iter().map(|column| value(column, at)));
                charge(ROW_BYTES + builder.size().1 - before)?;
            }
            Ok(())
        })?;
        Ok(rows)
    }

    /// The snapshot and, for an append-only table, one piece per push.
    fn into_records(self, node: &NodeKey, table: &TableName, reading: Provenance) -> Vec<SampleRecord> {
        let Provenance { collected_at_us, received_at_us, revision } = reading;
        let snapshot = Snapshot { rows: self.snapshot.finish().into(), collected_at_us, received_at_us, revision };
        let mut records = vec![SampleRecord::Snapshot(node.clone(), table.clone(), snapshot)];
        for (number, ((revision, received_at_us, collected_at_us), rows)) in (0..).zip(self.pushes) {
            let piece = Piece {
                rows: rows.finish().into(),
                came: Some(Provenance { collected_at_us, received_at_us, revision }),
            };
            records.push(SampleRecord::Piece(node.clone(), table.clone(), number, piece));
        }
        records
    }
}
