//! What all sections share: the resolved ranges, the node filter, and running a query for a table or a check.

use std::time::UNIX_EPOCH;

use unum_sdk::{Diagnostic, DiagnosticCode, Error};

use crate::gaps::NOT_COLLECTED;
use crate::model::{Caveat, Column, Gap, Range, Source, Status, Table};
use crate::range::{Sample, Samples};
use crate::sql::quote;
use crate::units::{counted, seconds};
use crate::{Failure, Nodes, Record, Reference, Request, Rows, Screening, Sql, Timestamp};

/// The length of the default reference period.
const REFERENCE_S: f64 = 3600.0;

/// The maximum number of rows in a table of the report.
pub(crate) const ROWS_MAX: usize = 20;

/// The maximum number of characters of a statement.
pub(crate) const STATEMENT_CHARS_MAX: usize = 600;

/// The maximum number of gaps that charts show.
const GAPS_MAX: usize = 100;

/// The maximum number of warnings of one query.
const WARNINGS_MAX: usize = 3;

/// The warning that is appended if a query has more than `WARNINGS_MAX` warnings.
const MORE_WARNINGS: &str = "further warnings are omitted; run the query to see them";

/// The select-list expression for a node's name.
pub(crate) const NODE: &str = "CONCAT(node_type, '/', node_id)";

pub(crate) struct Context<'a> {
    sql: &'a dyn Sql,
    /// Whether to read `source_problems`. Otherwise only the prose in `sources` is available.
    pub(crate) has_problem_rows: bool,
    pub(crate) nodes: &'a Nodes,
    /// The samples of the range and of the hour before it.
    pub(crate) samples: Samples,
    pub(crate) range: Range,
    /// The part of the range in which a node must look unusual to be examined.
    pub(crate) screened: Range,
    /// What earlier analyses of all nodes have read.
    pub(crate) screening: Option<&'a Screening>,
    pub(crate) reference: Range,
    pub(crate) reference_origin: String,
    pub(crate) gaps: Vec<Gap>,
    pub(crate) caveats: Vec<Caveat>,
}

/// The fixed parts of a table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Layout {
    pub(crate) id: &'static str,
    pub(crate) title: &'static str,
    pub(crate) note: &'static str,
    pub(crate) columns: &'static [Column],
}

impl Layout {
    pub(crate) fn with(self, source: Source, mut rows: Vec<Record>) -> Table {
        let Self { id, title, note, columns } = self;
        let is_truncated = rows.len() > ROWS_MAX;
        rows.truncate(ROWS_MAX);
        Table { id, title, note, source, columns, rows, is_truncated }
    }
}

impl Source {
    /// Adds the outcome of the same query for another part of the range.
    pub(crate) fn merge(&mut self, other: Self) {
        if other.status != Status::NoData {
            (self.status, self.message) = (other.status, other.message);
        }
        self.add_warnings(other.warnings);
    }

    fn add_warnings(&mut self, warnings: Vec<String>) {
        for warning in warnings {
            if self.warnings.len() <= WARNINGS_MAX && !self.warnings.contains(&warning) {
                self.warnings.push(if self.warnings.len() < WARNINGS_MAX { warning } else { MORE_WARNINGS.into() });
            }
        }
    }
}

/// Adds a `LIMIT` of one row more than a report table shows, to detect truncation.
pub(crate) fn limited(sql: &str) -> String {
    format!("{sql} LIMIT {}", ROWS_MAX + 1)
}

impl Caveat {
    /// The caveat for a query that did not succeed, if any.
    pub(crate) fn of(subject: &str, source: &Source) -> Option<Self> {
        Some(Self { subject: subject.into(), status: source.status, message: source.message.clone()? })
    }

    /// A caveat about data that is or may be missing.
    pub fn no_data(subject: &str, message: String) -> Self {
        Self { subject: subject.into(), status: Status::NoData, message }
    }
}

/// Runs a query without which there is no report.
async fn required(sql: &dyn Sql, query: &str) -> Result<Vec<Record>, Error> {
    sql.select(query).await.map(|rows| rows.records).map_err(|failure| match failure {
        Failure::Denied(message) => Error::NotPermitted(message),
        Failure::Missing => Error::Refused("this cluster has no history".into()),
        Failure::Failed(message) => Error::Refused(format!("cannot list the history samples: {message}")),
        Failure::Fatal(error) => error,
    })
}

/// Resolves `from` and `to` to a range of history samples. Also returns the samples of that range and of the hour
/// before it.
async fn resolve(sql: &dyn Sql, from: Timestamp, to: Timestamp, reach_s: f64) -> Result<(Range, Samples), Error> {
    if from >= to {
        // Callers limit the end to the current time, so a future start also looks like a reversed range.
        reject_future_start(from)?;
        let remedy = if from == to { "use a later end (a date alone means 00:00)" } else { "swap or correct them" };
        return Err(Error::Refused(format!("the start {from} is not before the end {to}; {remedy}")));
    }
    let readable = "FROM information_schema.history_samples WHERE NOT is_lost";
    let (earliest, latest) = (from.plus(-REFERENCE_S - reach_s).literal(), to.plus(reach_s).literal());
    let query =
        format!("SELECT sample_id, sampled_at {readable} AND sampled_at BETWEEN {earliest} AND {latest} ORDER BY 1");
    let sample = |row: &Record| Some(Sample { id: row.count("sample_id"), at: row.time("sampled_at")? });
    let samples = Samples(required(sql, &query).await?.iter().filter_map(sample).collect());
    if let Some(range) = samples.covering(from, to, reach_s) {
        return Ok((range, samples));
    }
    reject_future_start(from)?;
    let all = required(sql, &format!("SELECT MIN(sampled_at) AS oldest, MAX(sampled_at) AS newest {readable}")).await?;
    let remedy = match all.first().and_then(|row| row.time("oldest").zip(row.time("newest"))) {
        Some((oldest, newest)) if oldest < newest => format!("choose a range between {oldest} and {newest}"),
        _ => "wait for the next sample or run CREATE SAMPLE".into(),
    };
    Err(Error::Refused(format!("history has fewer than two samples from {from} to {to}; {remedy}")))
}

fn reject_future_start(from: Timestamp) -> Result<(), Error> {
    match UNIX_EPOCH.elapsed().map(|elapsed| Timestamp(0).plus(elapsed.as_secs_f64())) {
        Ok(now) if from > now => Err(Error::Refused(format!(
            "the start {from} is in the future (now is {now}); check its date and time zone"
        ))),
        _ => Ok(()),
    }
}

async fn baseline(sql: &dyn Sql, name: &str) -> Result<Range, Error> {
    let query = format!(
        "SELECT first_sample_id, last_sample_id, started_at, ended_at FROM information_schema.history_baselines \
         WHERE name = {}",
        quote(name)
    );
    let range = |row: &Record| {
        let sample = |id, at| Some(Sample { id: row.count(id), at: row.time(at)? });
        Some(Range::between(sample("first_sample_id", "started_at")?, sample("last_sample_id", "ended_at")?))
    };
    required(sql, &query).await?.first().and_then(range).ok_or_else(|| {
        Error::Refused(format!(
            "baseline {name:?} does not exist; information_schema.history_baselines lists them, and \
             CREATE BASELINE adds one. To compare with a time, use --compare-from (over HTTP, compare_from)"
        ))
    })
}

fn default_reference(samples: &Samples, range: &Range) -> (Range, &'static str) {
    let first = Sample { id: range.first_sample, at: range.from };
    let earliest = samples.before(range, REFERENCE_S);
    if earliest != first {
        return (Range::between(earliest, first), "the time before the range");
    }
    let within = samples.within(range);
    let end = within.get((within.len() / 4).max(1)).map_or(*range, |end| Range::between(first, *end));
    (end, "the start of the range, because there are no earlier samples")
}

impl<'a> Context<'a> {
    /// Resolves the request's ranges and checks its node filter.
    pub(crate) async fn open(sql: &'a dyn Sql, request: &'a Request) -> Result<Self, Error> {
        let policy = required(sql, "SELECT interval_s FROM information_schema.history_policy").await?;
        let reach_s = 2.0 * policy.first().and_then(|row| row.number("interval_s")).unwrap_or_default();
        let (range, samples) = resolve(sql, request.from, request.to, reach_s).await?;
        let (reference, reference_origin) = match &request.reference {
            Reference::Preceding => {
                let (reference, origin) = default_reference(&samples, &range);
                (reference, origin.into())
            }
            Reference::Range(from, to) => (resolve(sql, *from, *to, reach_s).await?.0, "as requested".into()),
            Reference::Baseline(name) => (baseline(sql, name).await?, format!("baseline {name}")),
        };
        let gaps = required(sql, &gaps_sql(&range)).await?;
        let gap = |row: &Record| Some(Gap { from: row.time("started_at")?, to: row.time("ended_at")? });
        let mut gaps: Vec<Gap> = gaps.iter().filter_map(gap).collect();

        let mut caveats = Vec::new();
        for (missing_s, end) in [(range.from.since(request.from), "first"), (request.to.since(range.to), "last")] {
            if missing_s > reach_s {
                let message = format!("the {end} {} of the requested range have no samples", seconds(missing_s));
                caveats.push(Caveat::no_data("Range", message));
            }
        }
        if !gaps.is_empty() {
            let total_s = gaps.iter().map(|gap| gap.to.since(gap.from)).sum();
            let message =
                format!("{} without samples, {} in total", counted(gaps.len() as u64, "gap"), seconds(total_s));
            caveats.push(Caveat::no_data("Range", message));
        }
        if gaps.len() > GAPS_MAX {
            gaps.truncate(GAPS_MAX);
            caveats.push(Caveat::no_data("Range", format!("charts mark only the {GAPS_MAX} longest gaps")));
        }
        if reference == range {
            caveats.push(Caveat::no_data("Regressions", "there is no other range to compare with".into()));
        }
        let nodes = &request.nodes;
        let mut context = Self {
            sql,
            has_problem_rows: false,
            nodes,
            samples,
            range,
            screened: range,
            screening: None,
            reference,
            reference_origin,
            gaps,
            caveats,
        };
        context.check_nodes().await?;
        context.detect_problem_rows().await?;
        Ok(context)
    }

    /// Agents publish `source_problems` from feature level 4 on, so only its absence needs no caveat.
    async fn detect_problem_rows(&mut self) -> Result<(), Error> {
        let query = format!("SELECT sample_id FROM history.source_problems WHERE {} LIMIT 1", self.ends());
        let (source, rows) = self.run(query).await?;
        self.has_problem_rows = !rows.is_empty();
        let caveat = Caveat::of(NOT_COLLECTED, &source);
        self.caveats.extend(match source.status {
            Status::Ok | Status::NoData => None,
            // Grants from before the table existed still give a complete report.
            Status::Withheld => caveat.map(|denied| {
                Caveat::no_data(NOT_COLLECTED, format!("read from the text in sources, because {}", denied.message))
            }),
            Status::Failed => caveat,
        });
        Ok(())
    }

    /// A condition for the selected databases in the first and last sample of the range.
    pub(crate) fn ends(&self) -> String {
        format!("sample_id IN ({}, {}) AND {}", self.range.first_sample, self.range.last_sample, self.nodes.databases())
    }

    /// Refuses a name that matches no node, so that a typing error does not produce a clean report.
    async fn check_nodes(&self) -> Result<(), Error> {
        let names = self.nodes.names();
        if names.is_empty() {
            return Ok(());
        }
        let (range, nodes) = (self.range.condition(), self.nodes.condition_on("id"));
        let query = format!(
            "SELECT DISTINCT node_type, CONCAT(node_type, '/', id) AS node FROM history.nodes WHERE {range} AND {nodes}"
        );
        let (source, rows) = self.run(query).await?;
        let is_known =
            |name: &str| rows.iter().any(|row| [row.text("node"), row.text("node_type")].contains(&Some(name)));
        match names.iter().find(|name| source.status == Status::Ok && !is_known(name)) {
            Some(name) => Err(Error::Refused(format!(
                "no node matches {name:?} in this range; specify TYPE or TYPE/ID as `unum node list` shows them"
            ))),
            None => Ok(()),
        }
    }

    /// Runs a query. Only a failure that would repeat for every query is an error.
    pub(crate) async fn run(&self, sql: String) -> Result<(Source, Vec<Record>), Error> {
        let result = self.sql.select(&sql).await.and_then(|rows| {
            let is_absent = rows.warnings.iter().any(|warning| warning.code == DiagnosticCode::TableNotSampled);
            if is_absent && rows.records.is_empty() { Err(Failure::Missing) } else { Ok(rows) }
        });
        let (status, message, Rows { records, warnings }) = match result {
            Ok(rows) => (Status::Ok, None, rows),
            Err(Failure::Denied(message)) => (Status::Withheld, Some(message), Rows::default()),
            Err(Failure::Missing) => {
                (Status::NoData, Some("no node published this data in these samples".into()), Rows::default())
            }
            Err(Failure::Failed(message)) => (Status::Failed, Some(message), Rows::default()),
            Err(Failure::Fatal(error)) => return Err(error),
        };
        let mut source = Source { sql, status, message, warnings: Vec::new(), is_truncated: false };
        source.add_warnings(warnings.iter().map(Diagnostic::to_string).collect());
        Ok((source, records))
    }

    /// Runs an ordered query for its first rows.
    pub(crate) async fn table(&self, layout: Layout, sql: String) -> Result<Table, Error> {
        let (source, rows) = self.run(limited(&sql)).await?;
        Ok(layout.with(source, rows))
    }

    /// The same query for the range and for the reference.
    pub(crate) fn both(&self, query: impl Fn(&Range) -> String) -> [String; 2] {
        [query(&self.range), query(&self.reference)]
    }

    /// Joins a query for the range, `c`, with one for the reference, `r`, on `keys`, which must not be NULL.
    /// Each of the layout's columns named `reference_x` is the column `x` of the reference.
    pub(crate) async fn compared(
        &self,
        layout: Layout,
        [current, reference]: [String; 2],
        keys: &[&str],
        order: &str,
    ) -> Result<Table, Error> {
        let on = keys.iter().map(|key| format!("c.{key} = r.{key}")).collect::<Vec<_>>().join(" AND ");
        let names = layout.columns.iter().filter_map(|column| column.name.strip_prefix("reference_"));
        let added = names.map(|name| format!("r.{name} AS reference_{name}")).collect::<Vec<_>>().join(", ");
        let joined = |reference: &str| {
            format!(
                "WITH c AS (\n  {current}\n), r AS (\n  {reference}\n)\nSELECT c.*, {added}\n\
                 FROM c LEFT JOIN r ON {on}\nORDER BY {order}"
            )
        };
        let table = self.table(layout, joined(&reference)).await?;
        if table.source.status != Status::NoData {
            return Ok(table);
        }
        // The reference may predate the first push of the table.
        self.table(layout, joined("SELECT * FROM c WHERE FALSE")).await
    }
}

pub(crate) fn gaps_sql(range: &Range) -> String {
    format!(
        "SELECT started_at, ended_at, seconds, reason FROM information_schema.history_gaps
WHERE previous_sample_id >= {} AND next_sample_id <= {} ORDER BY seconds DESC",
        range.first_sample, range.last_sample
    )
}
