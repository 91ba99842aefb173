//! Sums counter increases. Integer sums are exact, and a sum beyond its column's type becomes a lower bound.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, Float64Array};
use unum_proto::model::{DataType, ValueRef};

use super::part::{KINDS, Part, Records, Selection, array};
use crate::history::column::{ColumnType, Values, float, from_integer, integer};

/// The sample range, peaks and lower-bound flag of one sum.
#[derive(Debug, Clone, Copy)]
pub(super) struct Summary {
    /// The index of the first selected sample that contributes to the sum.
    pub(super) first: usize,
    pub(super) last: usize,
    pub(super) is_lower_bound: bool,
    pub(super) peak_rate: Option<f64>,
    pub(super) peak_average: Option<f64>,
}

/// Accumulators that each sum the counter increases of one group of records.
#[derive(Debug, Default)]
pub(super) struct Sums {
    /// `None` for a sum without records.
    pub(super) summaries: Vec<Option<Summary>>,
    /// The sums, indexed by selected counter and then by sum. Trailing NULLs may be omitted.
    values: Vec<Vec<ValueRef<'static>>>,
}

fn highest(a: Option<f64>, b: Option<f64>) -> Option<f64> {
    if b > a { b } else { a }
}

impl Sums {
    /// Adds records of `part` to the sums. Each pair is a record index and the index of its sum.
    pub(super) fn add(&mut self, selection: &Selection, part: &Part, pairs: &[(usize, usize)]) {
        let sums = pairs.iter().map(|(_, sum)| sum + 1).fold(self.summaries.len(), usize::max);
        self.summaries.resize(sums, None);
        self.summarize(selection, part, pairs);
        self.values.resize(selection.counters.len(), Vec::new());
        let counters = part.records.counters().iter().zip(selection.counter_types());
        for ((column, column_type), values) in counters.zip(&mut self.values) {
            if column.null_count() == column.len() {
                continue;
            }
            values.resize(sums, ValueRef::Null);
            let is_signed = column_type == ColumnType::Plain(DataType::Int64);
            let (column, max) = (Values::of(column), if is_signed { i128::from(i64::MAX) } else { u64::MAX.into() });
            for &(record, sum) in pairs {
                let (value, total) = (column.get(record), &mut values[sum]);
                if let ValueRef::Float64(value) = value {
                    *total = ValueRef::Float64(float(*total).unwrap_or(0.0) + value);
                } else if let Some(value) = integer(value) {
                    let exact = integer(*total).unwrap_or(0) + value;
                    *total = from_integer(exact.clamp(i64::MIN.into(), max));
                    if exact > max
                        && let Some(summary) = &mut self.summaries[sum]
                    {
                        summary.is_lower_bound = true;
                    }
                }
            }
        }
    }

    fn summarize(&mut self, selection: &Selection, part: &Part, pairs: &[(usize, usize)]) {
        let (records, rules) = (&part.records, &selection.rules);
        let (steps, flags) = (records.numbers(Records::STEP), records.numbers(Records::FLAGS));
        let first_steps = if records.is_totals { records.numbers(Records::FIRST_STEP) } else { steps };
        let counter = |column: Option<usize>| Some(&records.counters()[selection.counter_position(column?)?]);
        let inputs = match records.is_totals {
            true => [Records::PEAK_RATE, Records::PEAK_AVERAGE].map(|column| Some(&records.columns[column])),
            false => [counter(rules.main), counter(rules.events)],
        };
        let inputs = inputs.map(|column| column.map_or(Values::Null, Values::of));
        let peaks = |record: usize| match (float(inputs[0].get(record)), float(inputs[1].get(record))) {
            stored if records.is_totals => stored,
            (main, events) => {
                let per = |divisor: Option<f64>| Some(main? / divisor.filter(|divisor| *divisor != 0.0)?);
                (per(part.interval_s(steps[record] as usize)), per(events))
            }
        };
        for &(record, sum) in pairs {
            if rules.drops_idle_rows && KINDS[(flags[record] >> 1) as usize] == "vanished" {
                continue;
            }
            let (first, last) = (part.offset + first_steps[record] as usize, part.offset + steps[record] as usize);
            let empty = Summary { first, last, is_lower_bound: false, peak_rate: None, peak_average: None };
            let summary = self.summaries[sum].get_or_insert(empty);
            (summary.first, summary.last) = (summary.first.min(first), summary.last.max(last));
            summary.is_lower_bound |= flags[record] & 1 == 1;
            if selection.has_peaks {
                let (rate, average) = peaks(record);
                summary.peak_rate = highest(summary.peak_rate, rate);
                summary.peak_average = highest(summary.peak_average, average);
            }
        }
    }

    pub(super) fn value(&self, counter: usize, sum: usize) -> ValueRef<'static> {
        self.values.get(counter).and_then(|values| values.get(sum)).copied().unwrap_or(ValueRef::Null)
    }

    pub(super) fn clear(&mut self) {
        self.summaries.clear();
        self.values.iter_mut().for_each(Vec::clear);
    }
}

/// Sums a node's increases into one total per series.
pub(super) fn by_series(selection: &Selection, part: &Part) -> Records {
    grouped(selection, part, true)
}

/// Sums a node's increases into one record per series and sampling interval.
pub(super) fn by_step(selection: &Selection, part: &Part) -> Records {
    grouped(selection, part, false)
}

fn grouped(selection: &Selection, part: &Part, is_totals: bool) -> Records {
    let per_series = if is_totals { 1 } else { part.readings.len() };
    let places = part.records.numbers(Records::SERIES).iter().zip(part.records.numbers(Records::STEP));
    let places = places.map(|(series, step)| *series as usize * per_series + *step as usize % per_series);
    let mut sums = Sums::default();
    sums.add(selection, part, &places.enumerate().collect::<Vec<_>>());

    let used = || sums.summaries.iter().enumerate().filter_map(|(sum, summary)| Some((sum, summary.as_ref()?)));
    let mut columns = vec![
        array(used().map(|(sum, _)| (sum / per_series) as u64)),
        array(used().map(|(_, summary)| (summary.last - part.offset) as u64)),
        array(used().map(|(_, summary)| summary.is_lower_bound.into())),
    ];
    if is_totals {
        columns.extend([
            array(used().map(|(_, summary)| (summary.first - part.offset) as u64)),
            Arc::new(used().map(|(_, summary)| summary.peak_rate).collect::<Float64Array>()) as ArrayRef,
            Arc::new(used().map(|(_, summary)| summary.peak_average).collect::<Float64Array>()),
        ]);
    }
    for (counter, column_type) in selection.counter_types().enumerate() {
        columns.push(match sums.values[counter].is_empty() {
            true => column_type.nulls(columns[Records::SERIES].len()),
            false => column_type.build(used().map(|(sum, _)| sums.value(counter, sum))),
        });
    }
    Records { is_totals, columns }
}
