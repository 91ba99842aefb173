//! Stores the increases of each new sample.
//!
//! Reading a sample from an open block replays all of the block's files. The writer therefore compares the sample's
//! state with a copy of the previous counters, which it keeps in a derived file to save memory.

use std::collections::BTreeMap;

use unum_catalog::history::Sample;
use unum_catalog::{State, Table};
use unum_history::derived::{Content, DerivedReader, DerivedWriter, Header, SeriesReader, StagedDerived};
use unum_history::{Reading, Reservation, SampleRef, Store, scan_state};
use unum_proto::model::{NodeKey, TableName};

use super::computed;
use super::part::Selection;
use super::stored::{self, PartWriter};
use crate::Error;
use crate::history::counters::has_counters;
use crate::history::functions::is_stored;
use crate::history::resets::Resets;
use crate::history::timeline::{Carry, Timeline};

type Readings = BTreeMap<NodeKey, Reading>;

/// Writes the increases of consecutive samples. After a skipped sample, it resumes with the next interval.
#[derive(Debug, Default)]
pub struct SampleWriter {
    previous: Option<Sample>,
    /// The readings of the previous sample, by table.
    readings: BTreeMap<TableName, Readings>,
    resets: Resets,
}

/// The previous sample of a table, and the file of the increases since.
struct Comparison {
    readings: Readings,
    rows: SeriesReader,
    writer: PartWriter,
}

impl SampleWriter {
    /// Derives the latest sample of a state, and returns the files for [`Store::add_derived`]. Blocks.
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
        let (mut files, mut readings) = (Vec::new(), std::mem::take(&mut self.readings));
        for (name, _) in history.tables_at(sample.id).filter(|(name, _)| has_counters(name.as_str())) {
            let select = |samples| Selection::complete(history, name, samples);
            let previous = previous.filter(|previous| is_stored(history, name, previous));
            let selection =
                previous.and_then(|previous| select(vec![previous, sample])).or_else(|| select(vec![sample]));
            if let Some((selection, table)) = selection.zip(state.tables.get(name)) {
                let comparison = Comparison::open(store, &selection, readings.remove(name))?;
                files.extend(self.write_table(store, (state, table), &selection, comparison)?);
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
        mut comparison: Option<Comparison>,
    ) -> Result<Vec<StagedDerived>, Error> {
        let (inputs, sample) = (selection.inputs(), &selection.samples[selection.samples.len() - 1]);
        let fields = vec![stored::fields(selection, &[], &inputs)];
        let mut last_rows = DerivedWriter::create(store, last_rows_header(selection, sample), fields)?;
        let (mut readings, no_resets) = (Readings::new(), Resets::default());
        let resets = if selection.rules.is_from_server { &self.resets } else { &no_resets };
        for item in scan_state(state, table, sample.id, &selection.names(&inputs)) {
            let item = item?;
            let columns = computed::columns(selection, &item.columns);
            last_rows.push(&item.node, vec![columns.iter().flatten().cloned().collect()])?;
            if let Some(comparison) = &mut comparison {
                comparison.end_nodes_before(Some(&item.node), selection, resets)?;
                let carry = comparison.carry(selection, &item.node)?;
                comparison.push(selection, &Timeline::new(&selection.samples, &item, columns, carry, true)?, resets)?;
            }
            readings.insert(item.node, item.readings[0]);
        }
        let mut files = Vec::new();
        if let Some(mut comparison) = comparison {
            comparison.end_nodes_before(None, selection, resets)?;
            files.push(comparison.writer.finish()?);
        }
        files.push(last_rows.finish()?);
        self.readings.insert(selection.table.clone(), readings);
        Ok(files)
    }
}

fn last_rows_header(selection: &Selection, sample: &Sample) -> Header {
    Header { samples: vec![SampleRef::from(sample)], ..stored::header(selection, Content::LastRows) }
}

impl Comparison {
    fn open(store: &Store, selection: &Selection, readings: Option<Readings>) -> Result<Option<Self>, Error> {
        let ([previous, _], Some(readings)) = (selection.samples.as_slice(), readings) else { return Ok(None) };
        let header = last_rows_header(selection, previous);
        let Some(file) = store.derived().into_iter().find(|file| *file.header() == header) else { return Ok(None) };
        let fields = stored::fields(selection, &[], &selection.inputs());
        let rows = DerivedReader::open(&file)?.series(0, fields, &Reservation::default());
        Ok(Some(Self { readings, rows, writer: PartWriter::create(store, selection, Content::Increases)? }))
    }

    /// Takes a node's previous rows.
    fn carry(&mut self, selection: &Selection, node: &NodeKey) -> Result<Option<Carry>, Error> {
        let Some(reading) = self.readings.remove(node) else { return Ok(None) };
        Ok(Some(Carry::first(reading, computed::columns(selection, &self.rows.read(node)?))))
    }

    /// Writes the nodes before `next` that no longer have the table.
    fn end_nodes_before(
        &mut self,
        next: Option<&NodeKey>,
        selection: &Selection,
        resets: &Resets,
    ) -> Result<(), Error> {
        while let Some(node) = self.readings.keys().next().filter(|node| next.is_none_or(|next| *node < next)).cloned()
            && let Some(carry) = self.carry(selection, &node)?
        {
            self.push(selection, &Timeline::ending(node, &selection.samples, carry), resets)?;
        }
        Ok(())
    }

    fn push(&mut self, selection: &Selection, timeline: &Timeline, resets: &Resets) -> Result<(), Error> {
        self.writer.push(selection, computed::part(selection, timeline, resets, Reservation::default())?)
    }
}
