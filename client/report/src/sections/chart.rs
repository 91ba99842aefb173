//! Builds a chart from a query that groups the samples of the range into a bounded number of buckets.

use std::collections::BTreeMap;

use unum_sdk::Error;

use crate::context::Context;
use crate::model::{Chart, Series};

const BUCKETS_MAX: u64 = 120;

/// The maximum number of series in a chart. Further series are summed into one.
const SERIES_MAX: usize = 10;

/// How the values of a query become those of the chart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Values {
    /// Sums of rates over the samples of a bucket. The chart stacks their averages.
    RateSums,
    /// Values to draw as lines.
    Gauges,
}

/// `query` gets the expression for a sample's bucket, and returns the columns `bucket`, `series` and `value`.
pub(super) async fn chart(
    context: &Context<'_>,
    (id, title, values): (&'static str, &'static str, Values),
    query: impl FnOnce(&str) -> String,
) -> Result<Chart, Error> {
    let range = &context.range;
    let (start, width) = (range.first_sample + 1, range.intervals().div_ceil(BUCKETS_MAX));
    let (source, rows) = context.run(query(&format!("(sample_id - {start}) DIV {width}"))).await?;

    // A bucket whose samples were all lost is omitted; the next one spans its time.
    let mut buckets = BTreeMap::new();
    for sample in context.samples.within(range).iter().skip(1) {
        let (end, count) = buckets.entry((sample.id - start) / width).or_insert((sample.at, 0.0));
        (*end, *count) = (sample.at, *count + 1.0);
    }
    let times: Vec<_> = std::iter::once(range.from).chain(buckets.values().map(|(end, _)| *end)).collect();
    let positions: Vec<_> = buckets.iter().map(|(bucket, (_, count))| (*bucket, *count)).collect();
    let mut by_name: BTreeMap<&str, Vec<Option<f64>>> = BTreeMap::new();
    for row in &rows {
        let Ok(position) = positions.binary_search_by_key(&row.count("bucket"), |(bucket, _)| *bucket) else {
            continue;
        };
        let Some(value) = row.number("value").filter(|value| value.is_finite() && *value >= 0.0) else { continue };
        let series = by_name.entry(row.text("series").unwrap_or("unknown")).or_insert(vec![None; positions.len()]);
        series[position] = Some(if values == Values::RateSums { value / positions[position].1 } else { value });
    }

    let mut ranked: Vec<_> = by_name.into_iter().collect();
    let total = |values: &[Option<f64>]| values.iter().flatten().sum::<f64>();
    if values == Values::RateSums {
        ranked.retain(|(_, values)| total(values) > 0.0);
    }
    ranked.sort_by(|a, b| total(&b.1).total_cmp(&total(&a.1)));
    if ranked.len() > SERIES_MAX {
        let rest = ranked.split_off(SERIES_MAX - 1);
        let sum = |position: usize| rest.iter().filter_map(|(_, values)| values[position]).reduce(|a, b| a + b);
        ranked.push(("(others)", (0..positions.len()).map(sum).collect()));
    }
    let series = |(name, values): (&str, Vec<Option<f64>>)| {
        let timed = values.iter().zip(&times[1..]).filter_map(|(value, end)| Some(((*value)?, *end)));
        let (peak, peak_at) = timed.max_by(|a, b| a.0.total_cmp(&b.0))?;
        Some(Series { name: name.to_owned(), values, peak, peak_at })
    };
    let series = ranked.into_iter().filter_map(series).collect();
    Ok(Chart { id, title, source, is_stacked: values == Values::RateSums, times, series })
}
