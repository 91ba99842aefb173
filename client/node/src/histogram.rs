//! A histogram that a node publishes as a table of cumulative buckets.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use unum_proto::model::{PROVENANCE_COLUMNS, Row, TableSchema};
use unum_sdk::{DataType, Invalid, Value};

use crate::panics::lock;

/// In seconds.
const BOUNDS_DEFAULT: [f64; 15] =
    [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0, 30.0, 60.0];

const BOUNDS_MAX: usize = 100;

/// The maximum number of sets of label values. Further ones share [`OTHER`].
const SERIES_MAX: usize = 1_000;

/// A longer label value is cut, so that the table keeps fitting into a push.
const LABEL_BYTES_MAX: usize = 256;

const OTHER: &str = "(other)";

/// Counts values in buckets, for `HISTOGRAM_QUANTILE` in SQL. Its clones share their counts.
///
/// ```no_run
/// use unum_node::{Histogram, Node};
///
/// let latency = Histogram::new(["route"]);
/// let _node = Node::builder(["127.0.0.1:7400"], "web", "web_1").histogram("latency", &latency).start()?;
/// latency.observe(["/users"], 0.012);
/// # Ok::<(), unum_node::Error>(())
/// ```
#[derive(Debug, Clone)]
pub struct Histogram<const LABELS: usize>(Arc<Shared<LABELS>>);

#[derive(Debug)]
struct Shared<const LABELS: usize> {
    labels: [String; LABELS],
    bounds: Vec<f64>,
    counts: Mutex<Counts<LABELS>>,
}

/// Each set of label values, in ascending order, with the observations in each bucket alone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Counts<const LABELS: usize>(Vec<([String; LABELS], Vec<u64>)>);

impl<const LABELS: usize> Counts<LABELS> {
    fn position(&self, values: [&str; LABELS]) -> Result<usize, usize> {
        self.0.binary_search_by(|(own, _)| own.each_ref().map(String::as_str).cmp(&values))
    }

    fn of(&mut self, values: [&str; LABELS], buckets: usize) -> &mut [u64] {
        let position = match self.position(values) {
            Ok(position) => position,
            Err(_) if self.0.len() >= SERIES_MAX && values != [OTHER; LABELS] => {
                return self.of([OTHER; LABELS], buckets);
            }
            Err(position) => {
                self.0.insert(position, (values.map(str::to_owned), vec![0; buckets]));
                position
            }
        };
        &mut self.0[position].1
    }
}

impl<const LABELS: usize> Histogram<LABELS> {
    /// Takes the names of the labels. The buckets suit times in seconds, from a millisecond to a minute.
    pub fn new(labels: [&str; LABELS]) -> Self {
        Self::with_bounds(labels, BOUNDS_DEFAULT)
    }

    /// Like [`Histogram::new`], with 1 to 100 finite upper bounds in ascending order. A last bucket has all values.
    pub fn with_bounds(labels: [&str; LABELS], bounds: impl IntoIterator<Item = f64>) -> Self {
        let (bounds, mut counts) = (Vec::from_iter(bounds), Counts::default());
        if LABELS == 0 {
            counts.of(labels, bounds.len() + 1);
        }
        Self(Arc::new(Shared { labels: labels.map(str::to_owned), bounds, counts: Mutex::new(counts) }))
    }

    /// Counts a value, unless it is NaN. Beyond 1,000 different sets of label values, each label is `(other)`.
    pub fn observe(&self, labels: [&str; LABELS], value: f64) {
        if value.is_nan() {
            return;
        }
        let Shared { bounds, counts, .. } = &*self.0;
        let labels = labels.map(|label| &label[..label.floor_char_boundary(LABEL_BYTES_MAX)]);
        let bucket = bounds.partition_point(|bound| *bound < value);
        lock(counts).of(labels, bounds.len() + 1)[bucket] += 1;
    }

    /// The labels, `le` and `count`.
    pub(crate) fn schema(&self, table: &str) -> Result<TableSchema, Invalid> {
        let Shared { labels, bounds, .. } = &*self.0;
        let are_ordered = bounds.iter().all(|bound| bound.is_finite()) && bounds.is_sorted_by(|a, b| a < b);
        if !are_ordered || !(1..=BOUNDS_MAX).contains(&bounds.len()) {
            let remedy = format!("pass 1 to {BOUNDS_MAX} different finite numbers in ascending order");
            return Err(Invalid::new(format!("the bounds of histogram {table} are invalid"), remedy));
        }
        let is_reserved = |name: &str| PROVENANCE_COLUMNS.contains(&name) || ["le", "count"].contains(&name);
        if let Some(name) = labels.iter().find(|name| is_reserved(name)) {
            return Err(Invalid::new(format!("the column name {table}.{name} is reserved"), "rename the label"));
        }

        let mut columns = Vec::from_iter(labels.iter().map(|name| (name.as_str(), DataType::Text, "")));
        columns.push(("le", DataType::Float64, "Upper bound of the bucket"));
        columns.push(("count", DataType::UInt64, "Number of values up to the bound"));
        TableSchema::of(table, &columns)
    }

    pub(crate) fn counts(&self) -> Counts<LABELS> {
        lock(&self.0.counts).clone()
    }

    /// The cumulative buckets of the observations since `start`.
    pub(crate) fn rows_since(&self, start: &Counts<LABELS>) -> Vec<Row> {
        let earlier = BTreeMap::from_iter(start.0.iter().map(|(labels, counts)| (labels, counts)));
        let mut rows = Vec::new();
        for (labels, counts) in self.counts().0 {
            let mut cumulative = 0;
            for (bucket, bound) in self.0.bounds.iter().copied().chain([f64::INFINITY]).enumerate() {
                cumulative += counts[bucket] - earlier.get(&labels).map_or(0, |counts| counts[bucket]);
                let values = labels.iter().map(|label| Value::from(label.as_str()));
                rows.push(values.chain([Value::Float64(bound), Value::UInt64(cumulative)]).collect());
            }
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts<const LABELS: usize>(histogram: &Histogram<LABELS>, start: &Counts<LABELS>) -> Vec<Value> {
        histogram.rows_since(start).into_iter().filter_map(|mut row| row.pop()).collect()
    }

    #[test]
    fn buckets_are_cumulative_and_include_their_bound() {
        let histogram = Histogram::with_bounds([], [1.0, 2.0]);
        assert_eq!(counts(&histogram, &Counts::default()), [0, 0, 0].map(Value::UInt64));
        for value in [-5.0, 1.0, 1.5, f64::INFINITY, f64::NAN] {
            histogram.observe([], value);
        }
        assert_eq!(counts(&histogram, &Counts::default()), [2, 3, 4].map(Value::UInt64));

        let start = histogram.counts();
        histogram.observe([], 2.0);
        assert_eq!(counts(&histogram, &start), [0, 1, 1].map(Value::UInt64));
    }

    #[test]
    fn labels_beyond_the_limit_share_one_series() {
        let histogram = Histogram::with_bounds(["route"], [1.0]);
        (0..1_500).chain([7]).for_each(|route| histogram.observe([&route.to_string()], 0.5));
        let rows = histogram.rows_since(&Counts::default());
        assert_eq!(rows.len(), 2 * 1_001);
        for (route, count) in [("7", 2), (OTHER, 500)] {
            assert!(rows.contains(&vec![route.into(), Value::Float64(1.0), Value::UInt64(count)]), "{route}");
        }
    }
}
