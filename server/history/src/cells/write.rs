//! Writes a sample as the cells that differ from the previous sample.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, NullArray};
use unum_catalog::{Hashed, KnownSchema, State, Table, columnar};
use unum_proto::model::{DataType, NodeKey, PackedRows, TableName, TableSchema, ValueRef};

use super::pairing::{key_columns, pair};
use super::{Edit, difference, stored_type};
use crate::columns::{CELL_BYTES, Encode, PROVENANCE, Reading, StateRow};
use crate::diff::column_type;
use crate::file::FileWriter;
use crate::manifest::{Layout, Section, TableVersion};
use crate::section::{SectionHeader, SectionWriter};
use crate::state_rows::{has_same_rows, node_rows, rows_of};
use crate::{Result, nodes};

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
                    let before = Vec::from_iter(old.iter().flat_map(|old| rows_of(old, node.key)));
                    writer.compare(node.key, node.reading, &before, &Vec::from_iter(node.rows))?;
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
        writer.compare(key, nodes::reading(node, sample), before.as_slice(), &[row])?;
    }
    writer.section.finish()
}

/// A value that is not NULL.
#[derive(Clone, Copy)]
enum Cell<'a> {
    Word(u64),
    /// A value of a string column. It can have a narrower type.
    String(ValueRef<'a>),
}

/// Replaces the contents of `cells` with those of a row, each with the position of its field.
fn read_cells<'a>(schema: &TableSchema, row: StateRow<'a>, cells: &mut Vec<(usize, Cell<'a>)>) -> Result<()> {
    cells.clear();
    if let Some(came) = row.came {
        let words = [came.collected_at_us as u64, came.received_at_us as u64, came.revision];
        cells.extend(words.into_iter().map(Cell::Word).enumerate());
    }
    for (position, value) in row.values.non_null() {
        let cell = match column_type(schema, position, value)? {
            DataType::Text | DataType::Bytes => Cell::String(value),
            data_type if value.data_type() == Some(data_type) => Cell::Word(word(value)),
            data_type => Cell::Word(word((&columnar::converted(value.into(), data_type)).into())),
        };
        cells.push((PROVENANCE.len() + position, cell));
    }
    Ok(())
}

fn word(value: ValueRef<'_>) -> u64 {
    match value {
        ValueRef::Bool(value) => value.into(),
        ValueRef::Int64(value) | ValueRef::Timestamp(value) => value as u64,
        ValueRef::UInt64(value) => value,
        ValueRef::Float64(value) => value.to_bits(),
        ValueRef::Null | ValueRef::Text(_) | ValueRef::Bytes(_) => unreachable!("the value fits a column of words"),
    }
}

/// The stored values of a changed or added row, each with the position of its field.
struct Patch<'a>(Vec<(usize, ValueRef<'a>)>);

impl<'a> Patch<'a> {
    /// Returns `None` if an old value has become NULL.
    fn between(old: &[(usize, Cell<'_>)], new: &[(usize, Cell<'a>)]) -> Option<Self> {
        let (mut old, mut values) = (old.iter().peekable(), Vec::new());
        for &(position, cell) in new {
            let value = match (old.next_if(|(own, _)| *own == position).map(|(_, old)| *old), cell) {
                (Some(Cell::Word(old)), Cell::Word(new)) if old == new => continue,
                (Some(Cell::Word(old)), Cell::Word(new)) => ValueRef::UInt64(difference(old, new)),
                (_, Cell::Word(new)) => ValueRef::UInt64(difference(0, new)),
                (Some(Cell::String(old)), Cell::String(new)) if is_same(old, new) => continue,
                (_, Cell::String(new)) => new,
            };
            values.push((position, value));
        }
        old.next().is_none().then_some(Self(values))
    }
}

/// Zero and negative zero are equal numbers, but different texts.
fn is_same(old: ValueRef<'_>, new: ValueRef<'_>) -> bool {
    match (old, new) {
        (ValueRef::Float64(old), ValueRef::Float64(new)) => old.to_bits() == new.to_bits(),
        _ => old == new,
    }
}

impl Encode for Patch<'_> {
    fn columns(items: &[Self], schema: &TableSchema) -> Result<Vec<ArrayRef>> {
        let mut columns = vec![Vec::new(); PROVENANCE.len() + schema.columns.len()];
        for (row, patch) in items.iter().enumerate() {
            for &(position, value) in &patch.0 {
                columns[position].resize(items.len(), ValueRef::Null);
                columns[position][row] = value;
            }
        }
        let array = |(position, values): (usize, Vec<ValueRef<'_>>)| match values.is_empty() {
            true => Arc::new(NullArray::new(items.len())) as ArrayRef,
            false => columnar::build(field_type(schema, position), values.into_iter()),
        };
        Ok(columns.into_iter().enumerate().map(array).collect())
    }
}

fn field_type(schema: &TableSchema, position: usize) -> DataType {
    position.checked_sub(PROVENANCE.len()).map_or(DataType::UInt64, |own| stored_type(schema.columns[own].data_type))
}

struct TableWriter<'f, 'a> {
    section: SectionWriter<'f, Patch<'a>, Edit>,
    schema: &'a TableSchema,
    key: Vec<usize>,
    /// Whether each field has had a value, and how many have. The others take no memory in a decoded chunk.
    has_values: Vec<bool>,
    width: usize,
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
        let has_values = vec![false; PROVENANCE.len() + schema.columns.len()];
        Self { section: SectionWriter::new(file, header), schema, key: key_columns(schema), has_values, width: 0 }
    }

    fn keep(&mut self, node: &NodeKey, reading: Reading) -> Result<()> {
        self.end_edit(Edit { kept: reading.rows, ..Edit::default() })?;
        self.section.end_node(node, &[reading])
    }

    fn compare(&mut self, node: &NodeKey, reading: Reading, old: &[StateRow<'_>], new: &[StateRow<'a>]) -> Result<()> {
        let (mut old_cells, mut new_cells) = (Vec::new(), Vec::new());
        // `next` is the position after the old rows of `edit`.
        let (mut edit, mut next) = (Edit::default(), 0);
        for (row, source) in new.iter().zip(pair(self.schema, &self.key, old, new)?) {
            read_cells(self.schema, *row, &mut new_cells)?;
            let mut continued = None;
            if let Some(source) = source {
                read_cells(self.schema, old[source], &mut old_cells)?;
                continued = Patch::between(&old_cells, &new_cells).map(|patch| (source, patch));
            }
            let Some((source, patch)) = continued else {
                edit.added += 1;
                self.push(Patch::between(&[], &new_cells).expect("there is no old value to lose"))?;
                continue;
            };
            if source != next || edit.added > 0 || (patch.0.is_empty() && edit.changed > 0) {
                self.end_edit(edit)?;
                edit = Edit { skip: difference(next as u64, source as u64), ..Edit::default() };
            }
            next = source + 1;
            if patch.0.is_empty() {
                edit.kept += 1;
            } else {
                edit.changed += 1;
                self.push(patch)?;
            }
        }
        self.end_edit(edit)?;
        self.section.end_node(node, &[reading])
    }

    fn end_edit(&mut self, edit: Edit) -> Result<()> {
        if edit == Edit::default() { Ok(()) } else { self.section.push_changes(edit, 1) }
    }

    fn push(&mut self, patch: Patch<'a>) -> Result<()> {
        let mut bytes = 0;
        for &(position, value) in &patch.0 {
            self.width += usize::from(!std::mem::replace(&mut self.has_values[position], true));
            bytes += match value {
                ValueRef::Text(text) => text.len(),
                ValueRef::Bytes(bytes) => bytes.len(),
                _ => 0,
            };
        }
        self.section.push_rows(patch, 1, bytes + CELL_BYTES * self.width)
    }
}
