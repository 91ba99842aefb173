//! Hides what a sample adds to a table with declared counters: the added columns, and the rows and nodes of processes
//! that had already ended. See `unum_catalog::tables::producers`.

use arrow::array::BooleanArray;
use arrow::compute::FilterBuilder;
use unum_catalog::NodeStatus;
use unum_catalog::tables::producers::{Mark, added_position};
use unum_proto::model::NodeKey;

use crate::columns::{Reading, value};
use crate::merge::{Slice, SpanReader};
use crate::{Error, Result};

impl SpanReader {
    /// Like [`Self::next_node`], without the samples in which the node had only rows of ended processes.
    pub(crate) fn next_live_node(&mut self) -> Result<Option<(NodeKey, Vec<Reading>)>> {
        while let Some((node, mut readings)) = self.next_node()? {
            if self.has_marks() {
                readings.retain(|reading| reading.status != NodeStatus::Removed);
            }
            if !readings.is_empty() {
                return Ok(Some((node, readings)));
            }
        }
        Ok(None)
    }

    pub(crate) fn has_marks(&self) -> bool {
        added_position(&self.columns).is_some()
    }

    /// Like [`Self::versions`], without the added columns and the rows of ended processes. Corrects the counts of `readings`.
    pub(crate) fn live_versions(
        &mut self,
        node: &NodeKey,
        readings: &mut [Reading],
        mut emit: impl FnMut(Slice) -> Result<()>,
    ) -> Result<()> {
        let Some(added) = added_position(&self.columns) else { return self.versions(node, readings, emit) };
        let stored = self.readings(node)?;
        self.versions(node, &stored, |Slice { versions, mut columns }| {
            let marks = columns.split_off(added).pop().expect("the marks are read");
            let has_ended = |row: usize| Mark::decode(value(&marks, row)).is_some_and(|mark| mark.has_ended);
            let is_live = Vec::from_iter((0..versions.len()).map(|row| !has_ended(row)));
            let mut live = Vec::new();
            for (version, is_live) in versions.into_iter().zip(&is_live) {
                if *is_live {
                    live.push(version);
                    continue;
                }
                let samples = version.first_sample..=version.last_sample;
                for reading in readings.iter_mut().filter(|reading| samples.contains(&reading.sample)) {
                    reading.rows = reading.rows.saturating_sub(1);
                }
            }
            let filter = FilterBuilder::new(&BooleanArray::from(is_live)).optimize().build();
            let columns = columns.iter().map(|column| filter.filter(column).map_err(Error::encoding));
            emit(Slice { versions: live, columns: columns.collect::<Result<_>>()? })
        })
    }
}
