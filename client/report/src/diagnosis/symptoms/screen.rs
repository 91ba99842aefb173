//! Selects the nodes and samples that may have a symptom, with a few aggregate queries over the whole fleet.
//!
//! A signal is compared first with its margin, then with the start of the reference, and only then with all of it.
//! Each step reads only the nodes that passed the one before it.

use std::collections::BTreeSet;

use unum_proto::schemas::measures::MAY_BE_APPLICATION;
use unum_sdk::Error;

use super::Class;
use super::failures::{STEADY_RATE_MIN, SUCCESS_SHARE_MAX};
use super::screening::{Summary, all_nodes, summaries};
use super::signals::{DROP_RATE_MIN, DROP_RATIO, EXECUTIONS, Feed, HIGH_LAG, STATEMENT_TIME, Signal};
use super::statements::{LOAD_SHARE_MIN, SLOWER_SESSIONS_MIN};
use crate::context::NODE;
use crate::diagnosis::case::Reader;
use crate::model::Range;
use crate::range::SLICE_INTERVALS;
use crate::sections::regressions::{GROWTH_MIN, SLOWDOWN_MIN};
use crate::{Nodes, Record};

/// The number of intervals at the start of the reference period that are read for every busy node.
const GLANCE_INTERVALS: u64 = 3;

/// The maximum number of nodes that a query lists. With more, it reads all selected nodes.
const LISTED_NODES_MAX: usize = 300;

/// A node and time range that screening selected for detailed symptom detection.
#[derive(Debug)]
pub(in crate::diagnosis) struct Suspect {
    pub(in crate::diagnosis) node: String,
    pub(in crate::diagnosis) range: Range,
    pub(super) classes: BTreeSet<Class>,
    /// The highest excess of a signal, in multiples of its margin.
    weight: f64,
}

/// The summary of one metric on one node over a part of the range.
struct Reading {
    node: String,
    range: Range,
    signal: &'static Signal,
    /// The position of `signal` in its feed.
    position: usize,
    now: Summary,
    usual: Summary,
}

impl Reading {
    fn has_risen(&self) -> bool {
        let threshold = self.signal.threshold;
        self.now.peak >= threshold.above(self.usual.peak) || self.now.mean >= threshold.above(self.usual.mean)
    }

    fn has_dropped(&self) -> bool {
        self.signal.name == EXECUTIONS.name
            && self.usual.low >= DROP_RATE_MIN
            && self.now.low <= DROP_RATIO * self.usual.low
    }

    /// Whether the node's total statement time rose enough that one of its statements may have regressed.
    fn may_hide_statement(&self) -> bool {
        let extra = self.now.peak - self.usual.mean;
        self.signal.name == STATEMENT_TIME.name && extra >= SLOWER_SESSIONS_MIN.max(LOAD_SHARE_MIN * self.usual.mean)
    }
}

/// The suspects, the most serious first.
pub(in crate::diagnosis) async fn suspects(reader: &mut Reader<'_>) -> Result<Vec<Suspect>, Error> {
    let (mut suspects, mut busier, mut failing) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    if let Some(screening) = reader.context.screening {
        screening.forget_before(&reader.context.screened, &reader.context.reference);
    }
    for feed in Feed::ALL {
        for reading in unusual(reader, feed).await? {
            let weight = (reading.now.peak - reading.usual.mean) / reading.signal.threshold.margin;
            let classes = [(reading.signal.class, reading.has_risen()), (Class::Drop, reading.has_dropped())];
            let classes: BTreeSet<_> =
                classes.into_iter().filter_map(|(class, is_met)| is_met.then_some(class)).collect();
            if !classes.is_empty() {
                suspects.push(Suspect { node: reading.node, range: reading.range, classes, weight });
            } else if reading.may_hide_statement() {
                busier.insert(reading.node);
            } else if reading.signal.class == Class::Errors
                && feed != Feed::Status
                && reading.now.peak >= STEADY_RATE_MIN
            {
                failing.insert(reading.node);
            }
        }
    }
    suspects.extend(with_regressed_statement(reader, &busier).await?);
    suspects.extend(with_failing_statement(reader, &failing).await?);
    // An episode may have begun before the screened samples.
    if reader.context.screened != reader.context.range {
        suspects.iter_mut().for_each(|suspect| suspect.range = reader.context.range);
    }

    suspects.sort_by(|a, b| (&a.node, a.range.first_sample).cmp(&(&b.node, b.range.first_sample)));
    suspects.dedup_by(|next, kept| {
        let is_adjacent = next.node == kept.node && next.range.first_sample <= kept.range.last_sample;
        if is_adjacent {
            (kept.range, kept.weight) = (kept.range.union(&next.range), kept.weight.max(next.weight));
            kept.classes.append(&mut next.classes);
        }
        is_adjacent
    });
    let tier = |suspect: &Suspect| suspect.classes.iter().map(|class| class.tier()).min();
    suspects.sort_by(|a, b| tier(a).cmp(&tier(b)).then(b.weight.total_cmp(&a.weight)));
    Ok(suspects)
}

/// The nodes whose replication lag is high, whether or not it has risen, the worst first.
pub(in crate::diagnosis) async fn lagging(reader: &mut Reader<'_>) -> Result<Vec<String>, Error> {
    let (context, margin) = (reader.context, HIGH_LAG.threshold.margin);
    let nodes = format!("{} AND role = 'replica' AND lag_s >= {margin}", context.nodes.databases());
    let sql = format!(
        "SELECT {NODE} AS node FROM history.replication WHERE sample_id BETWEEN {} AND {} AND status = 'up' AND {nodes}
GROUP BY 1 ORDER BY MAX(lag_s) DESC, 1",
        context.range.first_sample + 1,
        context.range.last_sample
    );
    Ok(reader.run(HIGH_LAG.feed.subject(), sql).await?.1.iter().map(Record::node).collect())
}

fn condition(reader: &Reader<'_>, nodes: &BTreeSet<String>) -> String {
    if nodes.len() <= LISTED_NODES_MAX { Nodes::named(nodes).condition() } else { reader.context.nodes.databases() }
}

async fn unusual(reader: &mut Reader<'_>, feed: Feed) -> Result<Vec<Reading>, Error> {
    let context = reader.context;
    let (nodes, mut readings) = (all_nodes(reader, feed), Vec::new());
    for range in context.samples.slices(&context.screened) {
        let Some(current) = summaries(reader, feed, &range, &nodes, context.screened.intervals()).await? else { break };
        for (node, signals) in current {
            for (position, (signal, now)) in feed.signals().zip(signals).enumerate() {
                let reading = Reading { node: node.clone(), range, signal, position, now, usual: Summary::default() };
                if reading.has_risen() || signal.name == EXECUTIONS.name {
                    readings.push(reading);
                }
            }
        }
    }
    let mut lengths = [GLANCE_INTERVALS, SLICE_INTERVALS].map(|most| most.min(context.reference.intervals())).to_vec();
    lengths.dedup();
    for (step, length) in lengths.into_iter().enumerate() {
        let is_open =
            |one: &&Reading| one.signal.threshold.factor > 0.0 && (step == 0 || one.has_risen() || one.has_dropped());
        let nodes: BTreeSet<_> = readings.iter().filter(is_open).map(|reading| reading.node.clone()).collect();
        if nodes.is_empty() {
            break;
        }
        let part = Range { last_sample: context.reference.first_sample + length, ..context.reference };
        let selected = condition(reader, &nodes);
        let usual = summaries(reader, feed, &part, &selected, length).await?.unwrap_or_default();
        for reading in readings.iter_mut().filter(|reading| nodes.contains(&reading.node)) {
            reading.usual = usual.get(&reading.node).map_or(reading.usual, |signals| signals[reading.position]);
        }
    }
    Ok(readings)
}

/// Among `nodes`, whose errors have not risen, finds those where a statement may fail every time.
async fn with_failing_statement(reader: &mut Reader<'_>, nodes: &BTreeSet<String>) -> Result<Vec<Suspect>, Error> {
    if nodes.is_empty() {
        return Ok(Vec::new());
    }
    let (range, selected) = (reader.context.screened, condition(reader, nodes));
    let statements = range.call("totals", "statements_summary");
    let counted = format!(
        "SELECT {NODE} AS node, MAX(sum_errors / interval_s) AS rate FROM {statements} t WHERE {selected}
  AND sum_errors >= {STEADY_RATE_MIN} * interval_s AND exec_count <= (1 + {SUCCESS_SHARE_MAX}) * sum_errors GROUP BY 1"
    );
    let logged = format!(
        "SELECT e.node, MAX(rate) AS rate
FROM (SELECT {NODE} AS node, digest, error_count, error_count / interval_s AS rate FROM {}
  WHERE {selected} AND digest_text IS NOT NULL AND error_count >= {STEADY_RATE_MIN} * interval_s) e
LEFT JOIN (SELECT {NODE} AS node, digest, exec_count FROM {statements} t WHERE {selected}) s
  ON s.node = e.node AND s.digest = e.digest
WHERE COALESCE(exec_count, 0) <= {SUCCESS_SHARE_MAX} * error_count GROUP BY 1",
        range.call("totals", "database_errors")
    );
    let mut suspects = Vec::new();
    for (feed, sql) in [(Feed::Statements, counted), (Feed::Errors, logged)] {
        let suspect = |row: &Record| Suspect {
            node: row.node(),
            range,
            classes: [Class::Errors].into(),
            weight: row.value("rate"),
        };
        suspects.extend(reader.run(feed.subject(), sql).await?.1.iter().map(suspect));
    }
    Ok(suspects)
}

/// Among `nodes`, whose total statement time has hardly changed, finds those where one statement exceeds its peaks from
/// the reference period.
async fn with_regressed_statement(reader: &mut Reader<'_>, nodes: &BTreeSet<String>) -> Result<Vec<Suspect>, Error> {
    let (context, mut nodes, mut suspects) = (reader.context, nodes.clone(), Vec::new());
    let (range, reference) = (&context.screened, context.reference);
    let current = range.coarse_statements();
    // Check a short prefix of the reference first, unless the range is so long that reading it twice costs more.
    let glance = (range.intervals().max(GLANCE_INTERVALS) < reference.intervals())
        .then_some(Range { last_sample: reference.first_sample + GLANCE_INTERVALS, ..reference });
    for part in glance.into_iter().chain([reference]) {
        if nodes.is_empty() {
            break;
        }
        let selected = format!("{} AND {MAY_BE_APPLICATION} AND digest IS NOT NULL", condition(reader, &nodes));
        let sql = format!(
            "SELECT c.node, first_sample, last_sample, MAX(c.peak_rate) / 1e9 AS sessions
FROM (SELECT {NODE} AS node, digest, MAX(peak_rate) AS peak_rate, MAX(peak_average) AS peak_average FROM {} t
  WHERE {selected} AND peak_rate / 1e9 >= {SLOWER_SESSIONS_MIN} / 3 GROUP BY 1, 2) r
RIGHT JOIN (SELECT {NODE} AS node, digest, peak_rate, peak_average, previous_sample_id AS first_sample, sample_id AS last_sample FROM {current} t
  WHERE {selected} AND peak_rate / 1e9 >= {SLOWER_SESSIONS_MIN}) c ON r.node = c.node AND r.digest = c.digest
WHERE r.digest IS NULL OR c.peak_average >= {SLOWDOWN_MIN} * r.peak_average OR c.peak_rate >= {GROWTH_MIN} * r.peak_rate
GROUP BY 1, 2, 3",
            part.call("totals", "statements_summary")
        );
        let suspect = |row: &Record| {
            let range = context.samples.span(row.count("first_sample"), row.count("last_sample"))?;
            let weight = row.value("sessions") / STATEMENT_TIME.threshold.margin;
            Some(Suspect { node: row.node(), range, classes: [Class::Slower].into(), weight })
        };
        suspects = reader.run(Feed::Statements.subject(), sql).await?.1.iter().filter_map(suspect).collect();
        nodes = suspects.iter().map(|suspect| suspect.node.clone()).collect();
    }
    Ok(suspects)
}
