//! How symptoms and causes read history.
//!
//! They are plain functions of a [`Case`]. One that asks for a query that has not run yet stops with [`Stop::Pending`].
//! [`Reader::evaluate`] runs the query and calls the function again. Each query thus runs once, and only if needed.

use std::cell::RefCell;
use std::collections::HashMap;

use unum_sdk::Error;

use crate::context::Context;
use crate::model::{Caveat, Link, Range, Source, Status};
use crate::range::Samples;
use crate::{Nodes, Record};

/// For a long episode, sessions and gauges are read only from this many samples at its start and at its end.
const EDGE_SAMPLES: u64 = 15;

/// The subjects of queries that only add detail to a cause.
pub(super) const DEFINITIONS: &str = "Table definitions";
pub(super) const MEMORY_CONSUMERS: &str = "Memory consumers";

/// Why a function has no result.
#[derive(Debug)]
pub(super) enum Stop {
    Pending(Query),
    /// The evidence does not support the cause being tested.
    Unsupported,
    /// The evidence is not collected, for this reason.
    Unavailable(String),
}

pub(super) type Outcome<T> = Result<T, Stop>;

pub(super) fn require(condition: bool) -> Outcome<()> {
    found(condition.then_some(()))
}

pub(super) fn found<T>(value: Option<T>) -> Outcome<T> {
    value.ok_or(Stop::Unsupported)
}

/// Converts [`Stop::Unsupported`] and [`Stop::Unavailable`] to `None`, so that the caller continues without the
/// evidence.
pub(super) fn optional<T>(outcome: Outcome<T>) -> Outcome<Option<T>> {
    match outcome {
        Err(Stop::Unsupported | Stop::Unavailable(_)) => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// Returns the item with the highest positive weight. The first item wins a tie.
pub(super) fn heaviest<T>(items: impl IntoIterator<Item = T>, weight: impl Fn(&T) -> f64) -> Option<T> {
    let weighed = items.into_iter().map(|item| (weight(&item), item)).filter(|(weight, _)| *weight > 0.0);
    weighed.min_by(|a, b| b.0.total_cmp(&a.0)).map(|(_, item)| item)
}

#[derive(Debug)]
pub(super) struct Query {
    /// The name under which a caveat refers to this query's data.
    pub(super) subject: &'static str,
    pub(super) node: String,
    pub(super) sql: String,
}

/// The result of a query. It has no rows unless the query succeeded.
#[derive(Debug)]
pub(super) struct Evidence {
    pub(super) node: String,
    pub(super) source: Source,
    pub(super) rows: Vec<Record>,
}

impl Evidence {
    pub(super) fn find(&self, test: impl Fn(&Record) -> bool) -> Option<&Record> {
        self.rows.iter().find(|row| test(row))
    }

    pub(super) fn sum(&self, column: &str, test: impl Fn(&Record) -> bool) -> f64 {
        self.rows.iter().filter(|row| test(row)).fold(0.0, |sum, row| sum + row.value(column))
    }

    /// The sum of a column over the rows whose `name` is listed.
    pub(super) fn named(&self, names: &[&str], column: &str) -> f64 {
        self.sum(column, |row| names.contains(&row.string("name")))
    }

    /// A column of the first row; 0 if there is none.
    pub(super) fn first(&self, column: &str) -> f64 {
        self.rows.first().map_or(0.0, |row| row.value(column))
    }

    /// Builds a measured link of the causal chain with `text`, citing this query as its evidence.
    pub(super) fn claim(&self, text: impl Into<String>) -> Link {
        Link::new(&self.node, text.into(), self.source.sql.clone())
    }
}

/// The time ranges of the analysis, and the query results cached by SQL text.
pub(super) struct History<'a> {
    pub(super) samples: &'a Samples,
    pub(super) range: Range,
    pub(super) reference: Range,
    pub(super) has_problem_rows: bool,
    pub(super) results: HashMap<String, Evidence>,
}

/// The scope of a symptom or cause check: one node during one time range.
#[derive(Clone, Copy)]
pub(super) struct Case<'a> {
    pub(super) history: &'a History<'a>,
    /// The queries that have been read.
    pub(super) consulted: &'a RefCell<Vec<Source>>,
    pub(super) node: &'a str,
    pub(super) range: Range,
    /// A statement that also fails in the reference period. Its errors count as new, and no change explains them.
    pub(super) steady_failure: Option<&'a str>,
}

impl<'a> Case<'a> {
    pub(super) fn new(
        history: &'a History<'a>,
        consulted: &'a RefCell<Vec<Source>>,
        node: &'a str,
        range: Range,
    ) -> Self {
        Self { history, consulted, node, range, steady_failure: None }
    }

    pub(super) fn query(self, subject: &'static str, sql: String) -> Outcome<&'a Evidence> {
        let Some(evidence) = self.history.results.get(&sql) else {
            return Err(Stop::Pending(Query { subject, node: self.node.into(), sql }));
        };
        let mut consulted = self.consulted.borrow_mut();
        if consulted.iter().all(|source| source.sql != sql) {
            consulted.push(evidence.source.clone());
        }
        Ok(evidence)
    }

    pub(super) fn on(self, node: &'a str) -> Self {
        Self { node, ..self }
    }

    pub(super) fn during(self, range: Range) -> Self {
        Self { range, ..self }
    }

    /// The same node during the reference period.
    pub(super) fn usual(self) -> Self {
        self.during(self.history.reference)
    }

    /// The range with more samples before and after it, as far as they exist.
    pub(super) fn widened(self, before: u64, after: u64) -> Self {
        self.between(self.range.first_sample.saturating_sub(before), self.range.last_sample + after)
    }

    /// Narrows the range to the samples around its start, where the trigger of an episode should appear. Agents poll
    /// some tables less often than others, so a change can appear after its effect.
    pub(super) fn onset(self) -> Self {
        self.between(self.range.first_sample.saturating_sub(2), self.range.first_sample + 2)
    }

    /// The range, starting some seconds earlier.
    pub(super) fn since(self, seconds: f64) -> Self {
        self.between(self.history.samples.before(&self.range, seconds).id, self.range.last_sample)
    }

    pub(super) fn between(self, first_sample: u64, last_sample: u64) -> Self {
        self.during(self.history.samples.span(first_sample, last_sample).unwrap_or(self.range))
    }

    pub(super) fn nodes(self) -> Nodes {
        Nodes::named([self.node])
    }

    /// The SQL condition that selects this node.
    pub(super) fn own(self) -> String {
        self.nodes().condition()
    }

    /// Returns a SQL condition that selects this node's rows in the samples after the range's first. For a long range,
    /// it selects only `EDGE_SAMPLES` samples at each end.
    pub(super) fn sampled(self) -> String {
        let (first, last) = ((self.range.first_sample + 1).min(self.range.last_sample), self.range.last_sample);
        let mut samples = format!("sample_id BETWEEN {first} AND {last}");
        if last - first > 2 * EDGE_SAMPLES {
            samples += &format!(" AND sample_id NOT BETWEEN {} AND {}", first + EDGE_SAMPLES, last - EDGE_SAMPLES);
        }
        format!("{samples} AND {}", self.own())
    }
}

/// Runs queries, and remembers those that were denied or failed.
pub(super) struct Reader<'a> {
    pub(super) context: &'a Context<'a>,
    pub(super) caveats: Vec<Caveat>,
    history: History<'a>,
}

impl<'a> Reader<'a> {
    pub(super) fn new(context: &'a Context<'a>) -> Self {
        let Context { range, reference, has_problem_rows, ref samples, .. } = *context;
        let history = History { samples, range, reference, has_problem_rows, results: HashMap::new() };
        Self { context, caveats: Vec::new(), history }
    }

    /// Runs a query. A missing table is not reported as a caveat, because few fleets have every table.
    pub(super) async fn run(&mut self, subject: &str, sql: String) -> Result<(Source, Vec<Record>), Error> {
        let (source, rows) = self.context.run(sql).await?;
        if source.status != Status::NoData && self.caveats.iter().all(|caveat| caveat.subject != subject) {
            // Grants from before a table existed must not make a user's rules fail.
            let is_optional = source.status == Status::Withheld && [DEFINITIONS, MEMORY_CONSUMERS].contains(&subject);
            let status = if is_optional { Status::NoData } else { source.status };
            self.caveats.extend(Caveat::of(subject, &source).map(|caveat| Caveat { status, ..caveat }));
        }
        Ok((source, rows))
    }

    /// Evaluates `function`. Whenever it returns `Stop::Pending`, runs the requested query and calls `function` again.
    pub(super) async fn evaluate<T: Default>(
        &mut self,
        node: &str,
        range: Range,
        function: impl Fn(Case<'_>) -> Outcome<T>,
    ) -> Result<T, Error> {
        loop {
            let query = match function(Case::new(&self.history, &RefCell::default(), node, range)) {
                Err(Stop::Pending(query)) => query,
                outcome => return Ok(outcome.unwrap_or_default()),
            };
            let (source, rows) = self.run(query.subject, query.sql.clone()).await?;
            self.history.results.insert(query.sql, Evidence { node: query.node, source, rows });
        }
    }

    /// Frees the results, so that memory does not grow with the number of nodes.
    pub(super) fn clear(&mut self) {
        self.history.results.clear();
    }
}
