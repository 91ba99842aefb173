//! Stores the increases of each new sample.
//!
//! Reading a sample from an open block replays all of the block's files. The writer therefore compares the sample's
//! state with the previous sample's columns, which share their labels and unchanged counters with the catalog.

use std::collections::BTreeMap;

use arrow::array::ArrayRef;
use unum_catalog::history::Sample;
use unum_catalog::{State, Table};
use unum_history::derived::{Content, StagedDerived};
use unum_history::{NodeHistory, Reading, Reservation, Store, scan_state};
use unum_proto::model::{NodeKey, TableName};

use super::computed;
use super::part::Selection;
use super::stored::PartWriter;
use crate::Error;
use crate::history::counters::has_counters;
use crate::history::functions::is_stored;
use crate::history::history_error;
use crate::history::resets::Resets;
use crate::history::timeline::{Carry, Timeline};

/// One node's table at a sample: its `Reading` metadata, and the columns from which increases are computed.
type NodeRows = (Reading, Vec<ArrayRef>);

/// One table at one sample.
#[derive(Debug)]
struct TableRows {
    column_names: Vec<String>,
    nodes: BTreeMap<NodeKey, NodeRows>,
}

/// Writes the increases of consecutive samples. After a skipped sample, it resumes with the next interval.
#[derive(Debug, Default)]
pub struct SampleWriter {
    previous: Option<Sample>,
    tables: BTreeMap<TableName, TableRows>,
    resets: Resets,
}

/// A table's rows at the previous sample, and the output file for the increases since then.
struct Comparison<'a> {
    selection: &'a Selection,
    resets: &'a Resets,
    nodes: BTreeMap<NodeKey, NodeRows>,
    writer: PartWriter,
}

impl SampleWriter {
    /// Computes the increases at the state's latest sample, and returns their files for [`Store::add_derived`].
    /// Performs blocking I/O.
    ///
    /// # Errors
    /// If a file cannot be read or written.
    pub fn write(&mut self, store: &Store, state: &State) -> Result<Vec<StagedDerived>, Error> {
        let history = state.history();
        let Some(&sample) = history.latest() else { return Ok(Vec::new()) };
        let previous = self.previous.take().filter(|previous| history.sample(sample.id - 1) == Some(previous));
        match previous {
            Some(_) => self.resets.add_state(state, &sample)?,
            None => self.resets = Resets::through(store, history, &sample)?,
        }
        let (mut files, mut tables) = (Vec::new(), std::mem::take(&mut self.tables));
        for (name, _) in history.tables_at(sample.id).filter(|(name, _)| has_counters(name.as_str())) {
            let select = |samples| Selection::complete(history, name, samples);
            let previous = previous.filter(|previous| is_stored(history, name, previous));
            let selection =
                previous.and_then(|previous| select(vec![previous, sample])).or_else(|| select(vec![sample]));
            if let Some((selection, table)) = selection.zip(state.tables.get(name)) {
                files.extend(self.write_table(store, (state, table), &selection, tables.remove(name))?);
            }
        }
        self.previous = Some(sample);
        Ok(files)
    }

    fn write_table(
        &mut self,
        store: &Store,
        (state, table): (&State, &Table),
        selection: &Selection,
        previous: Option<TableRows>,
    ) -> Result<Option<StagedDerived>, Error> {
        let (column_names, no_resets) = (selection.names(&selection.inputs()), Resets::default());
        let resets = if selection.rules.is_from_server { &self.resets } else { &no_resets };
        let mut comparison = match previous {
            Some(previous) if selection.samples.len() == 2 && previous.column_names == column_names => {
                let writer = PartWriter::create(store, selection, Content::Increases)?;
                Some(Comparison { selection, resets, nodes: previous.nodes, writer })
            }
            _ => None,
        };
        let mut nodes = BTreeMap::new();
        for item in scan_state(state, table, state.history().latest_id(), &column_names) {
            let item = item.map_err(history_error)?;
            nodes.insert(item.node.clone(), (item.readings[0], item.columns.clone()));
            if let Some(comparison) = &mut comparison {
                comparison.add(item)?;
            }
        }
        let file = comparison.map(Comparison::finish).transpose()?;
        self.tables.insert(selection.table.clone(), TableRows { column_names, nodes });
        Ok(file)
    }
}

impl Comparison<'_> {
    fn add(&mut self, mut item: NodeHistory) -> Result<(), Error> {
        self.end_nodes_before(Some(&item.node))?;
        let carry = match self.nodes.remove(&item.node) {
            // The node's rows are identical in both samples, so extend their versions back to the previous sample
            // instead of comparing them.
            Some((reading, columns)) if columns == item.columns => {
                item.samples = [reading.sample, item.samples[0]].into();
                item.readings.insert(0, reading);
                item.versions.iter_mut().for_each(|version| version.first_sample = reading.sample);
                None
            }
            previous => previous.map(|rows| self.carry(rows)),
        };
        let columns = computed::columns(self.selection, &item.columns);
        self.push(&Timeline::new(&self.selection.samples, &item, columns, carry, true)?)
    }

    fn finish(mut self) -> Result<StagedDerived, Error> {
        self.end_nodes_before(None)?;
        self.writer.finish()
    }

    fn carry(&self, (reading, columns): NodeRows) -> Carry {
        Carry::first(reading, computed::columns(self.selection, &columns))
    }

    /// Records the end of all series of nodes that had the table in the previous sample but not in this one. Handles
    /// the nodes that sort before `next`, or all remaining nodes if `next` is `None`.
    fn end_nodes_before(&mut self, next: Option<&NodeKey>) -> Result<(), Error> {
        while let Some(first) = self.nodes.first_entry().filter(|first| next.is_none_or(|next| first.key() < next)) {
            let (node, rows) = first.remove_entry();
            self.push(&Timeline::ending(node, &self.selection.samples, self.carry(rows)))?;
        }
        Ok(())
    }

    fn push(&mut self, timeline: &Timeline) -> Result<(), Error> {
        self.writer.push(self.selection, computed::part(self.selection, timeline, self.resets, Reservation::default())?)
    }
}
