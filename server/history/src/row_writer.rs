//! Writes a sample as the whole rows that were added, and the hashes of those that were removed. This is the layout of
//! file version 1, which is written below feature level 4.

use std::collections::BTreeMap;

use unum_catalog::{Hashed, KnownSchema, State, Table};
use unum_proto::model::{NodeKey, TableName};

use crate::columns::{CELL_BYTES, Change, RowHash, StateRow};
use crate::diff::{difference, hash_row};
use crate::file::FileWriter;
use crate::manifest::{Layout, Section, TableVersion};
use crate::section::{SectionHeader, SectionWriter};
use crate::state_rows::{NodeRows, node_rows};
use crate::{Result, nodes};

/// The row hashes of the previous sample.
pub(crate) type Base = BTreeMap<TableName, TableHashes>;

#[derive(Debug)]
pub(crate) struct TableHashes {
    version: TableVersion,
    nodes: BTreeMap<NodeKey, NodeHashes>,
}

#[derive(Debug, Default)]
struct NodeHashes {
    /// The hash of the node's table snapshot record, or `None` if the rows are stored in separate segments.
    record: Option<u64>,
    /// The row hashes, sorted.
    rows: Vec<RowHash>,
}

/// Writes the sections of the nodes and of `tables`. Returns them, and the base of the next sample.
pub(crate) fn sample(
    file: &mut FileWriter,
    sample: u64,
    state: &State,
    tables: &[(&Table, u64)],
    previous: Base,
) -> Result<(Vec<Section>, Base)> {
    let mut writer = SampleWriter { sample, file, previous, current: Base::new(), sections: Vec::new() };
    writer.write_nodes(state)?;
    for &(table, since) in tables {
        writer.write_section(&table.schema, since, node_rows(state, table, sample))?;
    }
    Ok((writer.sections, writer.current))
}

struct SampleWriter<'f> {
    sample: u64,
    file: &'f mut FileWriter,
    previous: Base,
    current: Base,
    sections: Vec<Section>,
}

impl SampleWriter<'_> {
    fn write_nodes(&mut self, state: &State) -> Result<()> {
        let (rows, sample) = (nodes::rows(state)?, self.sample);
        let nodes = state.nodes.iter().zip(rows.refs()).map(|((key, node), values)| {
            let rows = std::iter::once(StateRow { values: values.into(), came: None });
            Ok(NodeRows { key, reading: nodes::reading(node, sample), record_hash: None, rows })
        });
        self.write_section(&Hashed::schema(KnownSchema::clone(&nodes::SCHEMA)), 0, nodes)
    }

    /// Writes one table's section. No removals are written for an absent node: readers treat all rows of a node without
    /// a `Reading` as removed.
    fn write_section<'a, I: Iterator<Item = StateRow<'a>>>(
        &mut self,
        schema: &Hashed<KnownSchema>,
        since: u64,
        nodes: impl Iterator<Item = Result<NodeRows<'a, I>>>,
    ) -> Result<()> {
        let version = TableVersion::of(schema, since);
        let previous = self.previous.remove(&version.name).filter(|previous| previous.version == version);
        let header = SectionHeader::of_sample(Layout::Rows, self.sample, schema, since, previous.is_none());
        let mut section = SectionWriter::new(self.file, header);
        let mut previous = previous.map(|previous| previous.nodes).unwrap_or_default();
        let mut current = BTreeMap::new();
        for node in nodes {
            let NodeRows { key, reading, record_hash, rows } = node?;
            let mut hashes = previous.remove(key).unwrap_or_default();
            if record_hash.is_none() || record_hash != hashes.record {
                let rows = write_changes(&mut section, schema, &hashes.rows, &rows.collect::<Vec<_>>())?;
                hashes = NodeHashes { record: record_hash, rows };
            }
            section.end_node(key, &[reading])?;
            current.insert(key.clone(), hashes);
        }
        self.sections.push(section.finish()?);
        self.current.insert(version.name.clone(), TableHashes { version, nodes: current });
        Ok(())
    }
}

/// Writes the changes of one node, and returns the sorted hashes of its rows.
fn write_changes<'a>(
    section: &mut SectionWriter<'_, StateRow<'a>>,
    schema: &KnownSchema,
    previous: &[RowHash],
    rows: &[StateRow<'a>],
) -> Result<Vec<RowHash>> {
    let mut buffer = Vec::new();
    let hash = |row: &StateRow<'_>| Ok((hash_row(schema, *row, &mut buffer)?, buffer.len()));
    let (hashes, sizes): (Vec<_>, Vec<_>) = rows.iter().map(hash).collect::<Result<_>>()?;
    let difference = difference(previous, &hashes);
    for hash in difference.removed {
        section.push_changes(Change { hash, is_added: false }, 1)?;
    }
    for position in difference.added {
        let row = rows[position];
        let bytes = CELL_BYTES * schema.columns.len() + sizes[position];
        section.push_changes(Change { hash: hashes[position], is_added: true }, 1)?;
        section.push_rows(row, 1, bytes)?;
    }
    Ok(difference.sorted)
}
