//! Searches a long range for events one slice at a time.
//!
//! Events such as lock waits and changed settings have no stored totals. A query that groups them needs memory in
//! proportion to its range.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use unum_sdk::Error;

use crate::context::{Context, Layout, ROWS_MAX, limited};
use crate::model::{Range, Status, Table};
use crate::{Nodes, Record};

/// Builds a report table from a query that sorts the latest rows first. Each row must depend on only one sampling
/// interval.
pub(crate) async fn latest(
    context: &Context<'_>,
    layout: Layout,
    query: fn(&Range, &Nodes) -> String,
) -> Result<Table, Error> {
    let mut slices = context.samples.slices(&context.range);
    let mut searched = slices.pop().unwrap_or(context.range);
    let (mut source, mut rows) = context.run(limited(&query(&searched, context.nodes))).await?;
    while rows.len() <= ROWS_MAX
        && matches!(source.status, Status::Ok | Status::NoData)
        && let Some(slice) = slices.pop()
    {
        let (earlier, more) = context.run(limited(&query(&slice, context.nodes))).await?;
        source.merge(earlier);
        rows.extend(more);
        searched.first_sample = slice.first_sample;
    }
    source.sql = limited(&query(&searched, context.nodes));
    Ok(layout.with(source, rows))
}

/// The groups of a query and their order.
pub(crate) struct Ranking {
    /// The columns that identify a group.
    pub(crate) key: &'static [&'static str],
    pub(crate) order: fn(&Record, &Record) -> Ordering,
}

/// Orders rows by a numeric column, with NULL last.
pub(crate) fn descending(column: &str, a: &Record, b: &Record) -> Ordering {
    let value = |row: &Record| row.number(column).unwrap_or(f64::NEG_INFINITY);
    value(b).total_cmp(&value(a))
}

/// The top-ranked groups of all time slices, which the query over the whole range must include. The default value
/// selects all groups.
#[derive(Default)]
pub(crate) struct Leaders {
    rows: Vec<Record>,
    /// The sum of the slices' `events`, if the query has that column.
    pub(crate) events: u64,
}

impl Leaders {
    /// An SQL condition that `expression` equals the `column` value of one of the top-ranked groups.
    pub(crate) fn condition(&self, expression: &str, column: &str) -> String {
        let values: BTreeSet<_> = self.rows.iter().map(|row| row.literal(column)).collect();
        let listed: Vec<_> = values.iter().flatten().map(String::as_str).collect();
        let is_listed = (!listed.is_empty()).then(|| format!("{expression} IN ({})", listed.join(", ")));
        let is_null = values.contains(&None).then(|| format!("{expression} IS NULL"));
        let terms: Vec<_> = is_listed.into_iter().chain(is_null).collect();
        if terms.is_empty() { "TRUE".into() } else { format!("({})", terms.join(" OR ")) }
    }

    /// An SQL condition that selects the nodes of the top-ranked groups, which are a subset of `all`.
    pub(crate) fn nodes(&self, all: &Nodes) -> String {
        if self.rows.is_empty() {
            all.databases()
        } else {
            Nodes::named(self.rows.iter().map(Record::node)).condition()
        }
    }
}

/// Builds a report table from a query that ranks groups by a maximum. A top group of the whole range is also a top
/// group of the time slice that contains its maximum, so only each slice's top groups are read for the whole range.
pub(crate) async fn highest(
    context: &Context<'_>,
    layout: Layout,
    range: &Range,
    ranking: Ranking,
    query: impl Fn(&Range, &Leaders) -> String,
) -> Result<Table, Error> {
    let (all, slices) = (Leaders::default(), context.samples.slices(range));
    let [first, _, ..] = slices.as_slice() else { return context.table(layout, query(range, &all)).await };
    let (mut source, mut rows) = context.run(limited(&query(first, &all))).await?;
    let events_of = |rows: &[Record]| rows.first().map_or(0, |row| row.count("events"));
    let mut events = events_of(&rows);
    for slice in &slices[1..] {
        if matches!(source.status, Status::Failed | Status::Withheld) {
            break;
        }
        let (later, more) = context.run(limited(&query(slice, &all))).await?;
        source.merge(later);
        events += events_of(&more);
        rows.extend(more);
        rows.sort_by(ranking.order);
        let mut seen = BTreeSet::new();
        rows.retain(|row| seen.insert(ranking.key.iter().map(|column| row.literal(column)).collect::<Vec<_>>()));
        rows.truncate(ROWS_MAX + 1);
    }
    if source.status != Status::Ok || rows.is_empty() {
        source.sql = limited(&query(range, &all));
        return Ok(layout.with(source, Vec::new()));
    }
    context.table(layout, query(range, &Leaders { rows, events })).await
}
