//! Summarizes each node's signals over a range, from history or from the numbers that earlier analyses have read.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};

use unum_sdk::Error;

use super::signals::{Feed, Signal};
use crate::Record;
use crate::context::NODE;
use crate::diagnosis::case::Reader;
use crate::model::{Range, Status};

/// The maximum number of samples of a range whose status values are read for every node.
const GAUGE_SAMPLES_MAX: u64 = 60;

/// The maximum number of intervals whose numbers are read at once. The server summarizes longer ranges itself.
const NEW_INTERVALS_MAX: u64 = 4;

/// One signal of one node over a range.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Summary {
    pub(super) low: f64,
    pub(super) mean: f64,
    pub(super) peak: f64,
}

/// For each node, a summary of each signal of a feed.
pub(super) type Summaries = BTreeMap<String, Vec<Summary>>;

/// The recent signals of all nodes: a few numbers per node and sample. They only select suspects, and every finding is
/// read from history. Use a value for one cluster and one user.
#[derive(Debug, Default)]
pub struct Screening(Mutex<BTreeMap<Feed, Numbers>>);

#[derive(Debug, Default)]
struct Numbers {
    /// The samples that have been read. A node lacks a sample in which it has no row.
    samples: BTreeSet<u64>,
    /// The signals by node and sample. NaN stands for NULL.
    nodes: BTreeMap<String, BTreeMap<u64, Box<[f64]>>>,
}

/// The samples that end the intervals of a range.
fn ends(range: &Range) -> RangeInclusive<u64> {
    range.first_sample + 1..=range.last_sample
}

impl Screening {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Feed, Numbers>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Forgets the samples that the analysis of `screened` against `reference` does not need.
    pub(super) fn forget_before(&self, screened: &Range, reference: &Range) {
        for (feed, numbers) in self.lock().iter_mut() {
            let is_compared = feed.signals().any(|signal| signal.threshold.factor > 0.0);
            let first = if is_compared { reference.first_sample } else { screened.first_sample };
            numbers.samples.retain(|sample| *sample > first);
            numbers.nodes.retain(|_, samples| {
                samples.retain(|sample, _| *sample > first);
                !samples.is_empty()
            });
        }
    }

    /// The shortest part of a range that has all its unread intervals. Like every range read before, it starts and ends
    /// at readable samples.
    fn unread(&self, feed: Feed, range: &Range) -> Option<Range> {
        let mut feeds = self.lock();
        let known = &feeds.entry(feed).or_default().samples;
        let mut unread = ends(range).filter(|sample| !known.contains(sample));
        let first = unread.next()?;
        Some(Range { first_sample: first - 1, last_sample: unread.next_back().unwrap_or(first), ..*range })
    }

    fn add(&self, feed: Feed, range: &Range, rows: &[Record]) {
        let mut feeds = self.lock();
        let numbers = feeds.entry(feed).or_default();
        numbers.samples.extend(ends(range));
        for row in rows {
            let signals = feed.signals().map(|signal| row.number(signal.name).unwrap_or(f64::NAN)).collect();
            numbers.nodes.entry(row.node()).or_default().insert(row.count("sample_id"), signals);
        }
    }

    fn summaries(&self, feed: Feed, range: &Range) -> Summaries {
        let summarize = |(node, samples): (&String, &BTreeMap<u64, Box<[f64]>>)| {
            let (first, _) = samples.range(ends(range)).next()?;
            // These tables lose their rows while a node is idle, and a query of the whole range counts that as zero.
            let intervals = matches!(feed, Feed::Sessions | Feed::Errors).then(|| range.last_sample - first + 1);
            let summary = |position: usize| {
                let values =
                    || samples.range(ends(range)).map(|(_, row)| row[position]).filter(|value| !value.is_nan());
                Summary {
                    low: values().reduce(f64::min).unwrap_or(0.0),
                    mean: values().sum::<f64>() / intervals.unwrap_or_else(|| values().count() as u64).max(1) as f64,
                    peak: values().reduce(f64::max).unwrap_or(0.0),
                }
            };
            Some((node.clone(), (0..feed.signals().count()).map(summary).collect()))
        };
        self.lock().entry(feed).or_default().nodes.iter().filter_map(summarize).collect()
    }
}

/// The SQL condition for all nodes that a feed screens.
pub(super) fn all_nodes(reader: &Reader<'_>, feed: Feed) -> String {
    if feed == Feed::Nodes { reader.context.nodes.condition() } else { reader.context.nodes.databases() }
}

/// Summarizes a feed for at least the nodes that match the condition `nodes`. `range` is a part of `intervals` intervals.
/// Returns `None` if the query fails or is denied.
pub(super) async fn summaries(
    reader: &mut Reader<'_>,
    feed: Feed,
    range: &Range,
    nodes: &str,
    intervals: u64,
) -> Result<Option<Summaries>, Error> {
    if let Some(screening) = reader.context.screening {
        match screening.unread(feed, range) {
            None => return Ok(Some(screening.summaries(feed, range))),
            Some(unread) if unread.intervals() <= NEW_INTERVALS_MAX => {
                let sql =
                    format!("SELECT {NODE} AS node, t.* FROM ({}) t", feed.sql(&unread, &all_nodes(reader, feed), 1));
                return Ok(rows(reader, feed, sql).await?.map(|rows| {
                    screening.add(feed, &unread, &rows);
                    screening.summaries(feed, range)
                }));
            }
            Some(_) => {}
        }
    }
    const FUNCTIONS: [&str; 3] = ["min", "avg", "max"];
    let columns = feed.signals().flat_map(|Signal { name, .. }| {
        FUNCTIONS.map(|function| format!("{function}(`{name}` * 1e0) AS {function}_{name}"))
    });
    let columns = columns.collect::<Vec<_>>().join(", ");
    let series = feed.sql(range, nodes, intervals.div_ceil(GAUGE_SAMPLES_MAX).max(1));
    let summarize = |row: &Record| {
        let summary = |Signal { name, .. }: &Signal| {
            let [low, mean, peak] = FUNCTIONS.map(|function| row.value(&format!("{function}_{name}")));
            Summary { low, mean, peak }
        };
        (row.node(), feed.signals().map(summary).collect())
    };
    let sql = format!("SELECT {NODE} AS node, {columns} FROM ({series}) t GROUP BY 1");
    Ok(rows(reader, feed, sql).await?.map(|rows| rows.iter().map(summarize).collect()))
}

async fn rows(reader: &mut Reader<'_>, feed: Feed, sql: String) -> Result<Option<Vec<Record>>, Error> {
    let (source, rows) = reader.run(feed.subject(), sql).await?;
    Ok((!matches!(source.status, Status::Failed | Status::Withheld)).then_some(rows))
}
