//! Writes a sample as the cells that differ from the previous sample.

use std::collections::BTreeMap;

use arrow::array::{Array, ArrayRef};
use unum_catalog::{Hashed, KnownSchema, State, StoredRows, Table};
use unum_proto::model::{NodeKey, PackedRows, TableName, TableSchema, ValueRef};

use super::pairing::{key_columns, pair};
use super::patch::{Patch, Patches};
use super::{Edit, columnar, difference, slices};
use crate::chunk::SAMPLE_CHUNK_BYTES_MAX;
use crate::columns::{CELL_BYTES, PROVENANCE, Reading, StateRow, memory_bytes};
use crate::file::FileWriter;
use crate::index::CHUNK_ROWS_MAX;
use crate::manifest::{Layout, Section, TableVersion};
use crate::section::{SectionHeader, SectionWriter};
use crate::state_rows::{has_same_rows, node_rows, rows_of};
use crate::{Result, key_of, nodes};

/// The rows of the previous sample. They share their memory with the catalog until they change.
#[derive(Debug, Default)]
pub(crate) struct Base {
    nodes: Option<(Vec<NodeKey>, PackedRows)>,
    tables: BTreeMap<TableName, (TableVersion, Table)>,
}

/// Writes the sections of the nodes and of `tables`. Returns them, and the base of the next sample.
pub(crate) fn sample(
    file: &mut FileWriter,
    sample: u64,
    state: &State,
    tables: &[(&Table, u64)],
    mut base: Base,
) -> Result<(Vec<Section>, Base)> {
    let rows = nodes::rows(state)?;
    let mut sections = vec![write_nodes(file, sample, state, base.nodes.take(), &rows)?];
    let mut next = Base { nodes: Some((state.nodes.keys().cloned().collect(), rows)), tables: BTreeMap::new() };
    for &(table, since) in tables {
        let version = TableVersion::of(&table.schema, since);
        let old = base.tables.remove(&version.name).filter(|(known, _)| *known == version).map(|(_, old)| old);
        let mut writer = TableWriter::new(file, sample, &table.schema, since, old.is_none());
        for node in node_rows(state, table, sample) {
            let node = node?;
            match &old {
                Some(old) if has_same_rows(old, table, node.key) => writer.keep(node.key, node.reading)?,
                _ => {
                    let old_rows = old.as_ref().and_then(|old| old.snapshots.get(node.key)).map(|old| &old.rows);
                    let rows = &table.snapshots[node.key].rows;
                    if rows.is_columnar() && old_rows.is_none_or(StoredRows::is_columnar) {
                        writer.compare_columns(old_rows, rows)?;
                    } else {
                        let before = Vec::from_iter(old.iter().flat_map(|old| rows_of(old, node.key)));
                        writer.compare_rows(&before, &Vec::from_iter(node.rows))?;
                    }
                    writer.end_node(node.key, node.reading)?;
                }
            }
        }
        sections.push(writer.section.finish()?);
        // The copy lacks the table's cache for queries.
        next.tables.insert(version.name.clone(), (version, table.of_nodes(|_| true)));
    }
    Ok((sections, next))
}

fn write_nodes(
    file: &mut FileWriter,
    sample: u64,
    state: &State,
    old: Option<(Vec<NodeKey>, PackedRows)>,
    rows: &PackedRows,
) -> Result<Section> {
    let schema = Hashed::schema(KnownSchema::clone(&nodes::SCHEMA));
    let mut writer = TableWriter::new(file, sample, &schema, 0, old.is_none());
    for ((key, node), values) in state.nodes.iter().zip(rows.refs()) {
        let before = old.as_ref().and_then(|(keys, rows)| Some(rows.row(keys.binary_search(key).ok()?)));
        let before = before.map(|values| StateRow { values: values.into(), came: None });
        let row = StateRow { values: values.into(), came: None };
        writer.compare_rows(before.as_slice(), &[row])?;
        writer.end_node(key, nodes::reading(node, sample))?;
    }
    writer.section.finish()
}

struct TableWriter<'f, 'a> {
    section: SectionWriter<'f, Patches<'a>, Edit>,
    schema: &'a TableSchema,
    key: Vec<usize>,
    /// Whether each field has had a value, and how many have. The others take no memory in a decoded chunk.
    has_values: Vec<bool>,
    width: usize,
    /// The current node's unfinished edit, and the position after its old rows.
    edit: Edit,
    next: usize,
}

impl<'f, 'a> TableWriter<'f, 'a> {
    fn new(
        file: &'f mut FileWriter,
        sample: u64,
        schema: &'a Hashed<KnownSchema>,
        since: u64,
        is_complete: bool,
    ) -> Self {
        let header = SectionHeader::of_sample(Layout::Cells, sample, schema, since, is_complete);
        Self {
            section: SectionWriter::new(file, header),
            schema,
            key: key_columns(schema),
            has_values: vec![false; PROVENANCE.len() + schema.columns.len()],
            width: 0,
            edit: Edit::default(),
            next: 0,
        }
    }

    fn keep(&mut self, node: &NodeKey, reading: Reading) -> Result<()> {
        self.edit.kept = reading.rows;
        self.end_node(node, reading)
    }

    fn compare_rows(&mut self, old: &[StateRow<'_>], new: &[StateRow<'a>]) -> Result<()> {
        for (row, source) in new.iter().zip(pair(self.schema, &self.key, old, new)?) {
            let patch = source.map(|source| Patch::between(self.schema, old[source], *row)).transpose()?.flatten();
            let source = source.filter(|_| patch.is_some());
            let patch = patch.map_or_else(|| Patch::of_added(self.schema, *row), Ok)?;
            let has_patch = source.is_none() || !patch.0.is_empty();
            self.add_to_edit(source, has_patch)?;
            if has_patch {
                self.push_row(patch)?;
            }
        }
        Ok(())
    }

    fn compare_columns(&mut self, old: Option<&StoredRows>, new: &StoredRows) -> Result<()> {
        let (old_arrays, new_arrays) = (columnar::arrays(self.schema, old), columnar::arrays(self.schema, Some(new)));
        // The text columns of other tables may be the same in rows that have moved.
        let has_same_keys = key_of(self.schema.name.as_str()).is_some()
            && old.is_some_and(|old| old.len() == new.len())
            && self.key.iter().all(|column| old_arrays[*column] == new_arrays[*column]);
        let mut sources = if has_same_keys {
            (0..new.len()).map(Some).collect()
        } else {
            let [old, new] = [old, Some(new)].map(|rows| {
                let rows = rows.into_iter().flat_map(StoredRows::refs);
                Vec::from_iter(rows.map(|values| StateRow { values, came: None }))
            });
            pair(self.schema, &self.key, &old, &new)?
        };
        let (has_patch, patches) = columnar::patches(&old_arrays, &new_arrays, &mut sources)?;
        sources.into_iter().zip(&has_patch).try_for_each(|(source, has_patch)| self.add_to_edit(source, has_patch))?;
        for (position, _) in patches.iter().enumerate().filter(|(_, column)| !column.data_type().is_null()) {
            self.note_value(position);
        }
        self.push_columns(patches)
    }

    /// Adds the next new row: one that continues the old row `source`, or an added one.
    fn add_to_edit(&mut self, source: Option<usize>, has_patch: bool) -> Result<()> {
        let Some(source) = source else {
            self.edit.added += 1;
            return Ok(());
        };
        if source != self.next || self.edit.added > 0 || (!has_patch && self.edit.changed > 0) {
            self.end_edit()?;
            self.edit.skip = difference(self.next as u64, source as u64);
        }
        self.next = source + 1;
        if has_patch {
            self.edit.changed += 1;
        } else {
            self.edit.kept += 1;
        }
        Ok(())
    }

    fn end_edit(&mut self) -> Result<()> {
        let edit = std::mem::take(&mut self.edit);
        if edit == Edit::default() { Ok(()) } else { self.section.push_changes(edit, 1) }
    }

    fn end_node(&mut self, node: &NodeKey, reading: Reading) -> Result<()> {
        self.end_edit()?;
        self.next = 0;
        self.section.end_node(node, &[reading])
    }

    fn note_value(&mut self, position: usize) {
        self.width += usize::from(!std::mem::replace(&mut self.has_values[position], true));
    }

    fn push_row(&mut self, patch: Patch<'a>) -> Result<()> {
        let mut bytes = 0;
        for &(position, value) in &patch.0 {
            self.note_value(position);
            bytes += match value {
                ValueRef::Text(text) => text.len(),
                ValueRef::Bytes(bytes) => bytes.len(),
                _ => 0,
            };
        }
        self.section.push_rows(Patches::Row(patch), 1, bytes + CELL_BYTES * self.width)
    }

    /// Halves the patches until they fit a chunk.
    fn push_columns(&mut self, patches: Vec<ArrayRef>) -> Result<()> {
        let rows = patches[0].len();
        let bytes = memory_bytes(&patches) - CELL_BYTES * rows * (patches.len() - self.width);
        match rows {
            0 => Ok(()),
            2.. if rows > CHUNK_ROWS_MAX || bytes > SAMPLE_CHUNK_BYTES_MAX => {
                [0..rows / 2, rows / 2..rows].iter().try_for_each(|half| self.push_columns(slices(&patches, half)))
            }
            _ => self.section.push_rows(Patches::Columns(patches), rows, bytes),
        }
    }
}
