//! `Part`: one node's counter increases over consecutive samples, in columnar form.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, UInt64Array};
use arrow::compute::{FilterBuilder, take_arrays};
use datafusion::common::HashMap;
use unum_catalog::NodeStatus;
use unum_catalog::history::{History, Sample};
use unum_proto::model::{NodeKey, TableName, ValueRef};
use xxhash_rust::xxh3::xxh3_64;

use crate::Error;
use crate::history::column::{self, ColumnType};
use crate::history::counters::{Counters, Grain};
use crate::history::timeline::arrow_failed;
use crate::history::types::{Ids, Stored};
use crate::history::visible_columns::Columns;

/// The values of the `delta_kind` column. Derived files store indexes into this list, so its order must not change.
pub(super) const KINDS: [&str; 8] = ["growth", "wrap", "new", "reset", "unknown", "vanished", "other", "restart"];

/// The table, samples and columns for which counter increases are read or computed.
#[derive(Debug, Clone)]
pub(super) struct Selection {
    pub(super) table: TableName,
    pub(super) stored: Vec<Stored>,
    pub(super) rules: Arc<Counters>,
    pub(super) samples: Vec<Sample>,
    pub(super) grain: Grain,
    /// The positions of the label columns in `stored`.
    pub(super) labels: Vec<usize>,
    /// The positions of the counter columns in `stored`.
    pub(super) counters: Vec<usize>,
    /// Whether the query needs the peak columns of the totals.
    pub(super) has_peaks: bool,
}

impl Selection {
    /// Selects every column that a derived file stores. Returns `None` if the table has no built-in counters, or if a
    /// column changes its type.
    pub(super) fn complete(history: &History, table: &TableName, samples: Vec<Sample>) -> Option<Self> {
        let ids = samples.first()?.id..=samples.last()?.id;
        let columns = Columns::all(history, table, &ids);
        let rules = Arc::new(Counters::built_in(&columns).ok()?);
        let selection = Self {
            table: columns.table,
            stored: columns.visible,
            samples,
            grain: Grain::Key,
            labels: rules.labels.clone(),
            counters: rules.counters.clone(),
            has_peaks: true,
            rules,
        };
        selection.has_same_types(&ids).then_some(selection)
    }

    /// Whether the columns that a derived file depends on have the selection's types in these samples.
    pub(super) fn has_same_types(&self, ids: &Ids) -> bool {
        let mut columns = self.rules.inputs().chain(self.rules.labels.iter().copied());
        columns.all(|column| self.stored[column].other_types(ids).next().is_none())
    }

    /// The stored columns from which the increases are computed.
    pub(super) fn inputs(&self) -> Vec<usize> {
        let mut inputs: Vec<usize> = self.rules.inputs().chain(self.rules.labels_of(self.grain).to_vec()).collect();
        inputs.sort_unstable();
        inputs.dedup();
        inputs
    }

    /// The time between samples, summed over the intervals that end at these positions.
    pub(super) fn length_us(&self, ends: Range<usize>) -> i64 {
        self.samples[ends.end - 1].at_us.saturating_sub(self.samples[ends.start - 1].at_us)
    }

    pub(super) fn names(&self, columns: &[usize]) -> Vec<String> {
        columns.iter().map(|column| self.stored[*column].name.clone()).collect()
    }

    pub(super) fn counter_types(&self) -> impl Iterator<Item = ColumnType> {
        self.counters.iter().map(|column| self.stored[*column].column_type)
    }

    /// The index of a selected column in `Part::labels`.
    pub(super) fn label_position(&self, column: usize) -> Option<usize> {
        self.labels.iter().position(|label| *label == column)
    }

    /// The index of a selected column among the selected counters.
    pub(super) fn counter_position(&self, column: usize) -> Option<usize> {
        self.counters.iter().position(|counter| *counter == column)
    }

    /// Identifies a series within its node. The hash depends neither on NULL columns nor on the order of columns.
    pub(super) fn hash<'a>(&self, labels: impl Iterator<Item = (usize, ValueRef<'a>)>) -> u64 {
        let hash =
            |(column, value): (usize, ValueRef<'a>)| column::hash(value, xxh3_64(self.stored[column].name.as_bytes()));
        labels.filter(|(_, value)| *value != ValueRef::Null).map(hash).fold(0, u64::wrapping_add)
    }
}

/// The state of a node's table at one sample.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    pub(super) status: NodeStatus,
    pub(super) collected_at_us: i64,
}

/// One node's counter increases or their totals. A step is a sample's index in `readings`. Per-interval increases span
/// at most 61 steps.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) node: NodeKey,
    /// The position of step 0 among the selection's samples. No record ends at step 0.
    pub(super) offset: usize,
    /// `None` where the node did not have the table.
    pub(super) readings: Vec<Option<Reading>>,
    pub(super) series: SeriesList,
    /// The selected labels, with one value per series. May be empty if the reader has already returned the labels of
    /// all these series.
    pub(super) labels: Vec<ArrayRef>,
    pub(super) records: Records,
}

impl Part {
    /// The seconds between the collection times at `step` and at the previous sample, if the node's clock advanced.
    pub(super) fn interval_s(&self, step: usize) -> Option<f64> {
        let (before, after) = (self.readings[step.checked_sub(1)?]?, self.readings[step]?);
        let elapsed_us = after.collected_at_us.saturating_sub(before.collected_at_us);
        (elapsed_us > 0).then(|| elapsed_us as f64 / 1e6)
    }

    /// Whether the node had the table at `step` and at the previous sample.
    pub(super) fn exists_throughout(&self, step: usize) -> bool {
        self.readings[step - 1..=step].iter().all(|own| own.is_some_and(|own| own.status != NodeStatus::Removed))
    }

    pub(super) fn bytes(&self) -> usize {
        let arrays = self.labels.iter().chain(&self.records.columns).map(column::bytes).sum::<usize>();
        arrays + size_of_val(self.readings.as_slice()) + 2 * size_of_val(self.series.hashes.as_slice())
    }
}

/// One node's series (distinct combinations of label values), including those whose counters did not change.
#[derive(Debug, Default)]
pub(super) struct SeriesList {
    pub(super) hashes: Vec<u64>,
    /// For each series, a bitmask of the samples in which it exists. In a file that stores only totals, bit 1
    /// represents all samples after the first.
    pub(super) presence: Vec<u64>,
}

/// Numbers series in the order in which they are first added.
#[derive(Debug, Default)]
pub(super) struct SeriesBuilder {
    numbers: HashMap<u64, u64>,
    list: SeriesList,
    /// For each series, a row from which to read its labels.
    rows: Vec<u64>,
}

impl SeriesBuilder {
    pub(super) fn add(&mut self, hash: u64, presence: u64, row: usize) -> u64 {
        let number = *self.numbers.entry(hash).or_insert_with(|| {
            self.list.hashes.push(hash);
            self.list.presence.push(0);
            self.rows.push(row as u64);
            self.rows.len() as u64 - 1
        });
        self.list.presence[number as usize] |= presence;
        number
    }

    /// Returns the series, and for each series its values from `labels`.
    pub(super) fn finish(self, labels: &[ArrayRef]) -> Result<(SeriesList, Vec<ArrayRef>), Error> {
        Ok((self.list, take_arrays(labels, &UInt64Array::from(self.rows), None).map_err(arrow_failed)?))
    }
}

/// Rows of `deltas()`, or their totals per series.
#[derive(Debug, Clone)]
pub(super) struct Records {
    pub(super) is_totals: bool,
    /// The columns in order: series, step and flags; then, for totals only, first step, peak rate and peak average;
    /// then the selected counters.
    pub(super) columns: Vec<ArrayRef>,
}

impl Records {
    pub(super) const SERIES: usize = 0;
    /// The position of the step column, which holds the index of the sample at the end of the record's interval. For a
    /// total, it refers to the last interval.
    pub(super) const STEP: usize = 1;
    /// The flags column. Bit 0 marks the increase as a lower bound, and the other bits are an index into [`KINDS`].
    pub(super) const FLAGS: usize = 2;
    pub(super) const FIRST_STEP: usize = 3;
    pub(super) const PEAK_RATE: usize = 4;
    pub(super) const PEAK_AVERAGE: usize = 5;

    pub(super) fn len(&self) -> usize {
        self.columns[Self::SERIES].len()
    }

    /// Returns the values of the integer column at index `column`.
    pub(super) fn numbers(&self, column: usize) -> &[u64] {
        numbers(&self.columns[column])
    }

    pub(super) fn counters(&self) -> &[ArrayRef] {
        &self.columns[1 + if self.is_totals { Self::PEAK_AVERAGE } else { Self::FLAGS }..]
    }

    /// Replaces the values of an integer column.
    pub(super) fn map(&mut self, column: usize, map: impl Fn(u64) -> u64) {
        self.columns[column] = array(self.numbers(column).iter().map(|number| map(*number)));
    }

    /// Keeps only the records whose value in the integer column `column` satisfies `accepts`.
    pub(super) fn retain(&mut self, column: usize, accepts: impl Fn(u64) -> bool) -> Result<(), Error> {
        let keep: Vec<bool> = self.numbers(column).iter().map(|number| accepts(*number)).collect();
        let filter = FilterBuilder::new(&BooleanArray::from(keep)).optimize().build();
        for column in &mut self.columns {
            *column = filter.filter(column).map_err(arrow_failed)?;
        }
        Ok(())
    }
}

pub(super) fn array(numbers: impl IntoIterator<Item = u64>) -> ArrayRef {
    Arc::new(UInt64Array::from_iter_values(numbers))
}

pub(super) fn numbers(array: &ArrayRef) -> &[u64] {
    array.as_primitive::<arrow::datatypes::UInt64Type>().values()
}
