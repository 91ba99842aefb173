//! The contents of a report. JSON output is this model; HTML and Markdown are rendered from it.
//!
//! Durations are in seconds. Strings can contain anything that a node pushed.

use serde::Serialize;

use crate::{Record, Timestamp};

/// A complete report.
#[derive(Debug, Clone, Serialize)]
pub struct Report {
    /// The samples that the report covers.
    pub range: Range,
    /// The samples that it compares with.
    pub reference: Range,
    /// How the reference was chosen.
    pub reference_origin: String,
    /// The selected nodes and node types; empty for all nodes.
    pub node_filter: Vec<String>,
    /// Parts of the range without samples.
    pub gaps: Vec<Gap>,
    /// Reasons why the findings may be incomplete.
    pub caveats: Vec<Caveat>,
    /// What the databases or their configuration do not show.
    pub blind_spots: Vec<BlindSpot>,
    /// Incidents, by severity. Within one: outages, then errors, then replication problems, then by their cost.
    pub findings: Vec<Finding>,
    /// The number of further findings that were left out.
    pub omitted_findings: usize,
    /// The latest changes in the range.
    pub changes: Vec<Change>,
    /// The findings of the cluster's rules, then the details.
    pub sections: Vec<Section>,
}

impl Report {
    /// Whether any table, chart or check has this status.
    pub fn has(&self, status: Status) -> bool {
        let tables = self.sections.iter().flat_map(|section| &section.tables).map(|table| table.source.status);
        let charts = self.sections.iter().flat_map(|section| &section.charts).map(|chart| chart.source.status);
        let checks = self.caveats.iter().map(|caveat| caveat.status);
        tables.chain(charts).chain(checks).any(|own| own == status)
    }
}

/// The intervals between two samples.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Range {
    /// ID of the sample at the start.
    pub first_sample: u64,
    /// ID of the sample at the end.
    pub last_sample: u64,
    /// Time of the first sample.
    pub from: Timestamp,
    /// Time of the last sample.
    pub to: Timestamp,
    /// The length.
    pub seconds: f64,
}

/// A time without samples.
#[derive(Debug, Clone, Serialize)]
pub struct Gap {
    /// Time of the sample before it.
    pub from: Timestamp,
    /// Time of the sample after it.
    pub to: Timestamp,
}

/// The outcome of a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// It succeeded.
    Ok,
    /// History does not have the data.
    NoData,
    /// The reader may not see the data.
    Withheld,
    /// It failed.
    Failed,
}

/// The query behind a table or chart.
#[derive(Debug, Clone, Serialize)]
pub struct Source {
    /// Its text.
    pub sql: String,
    /// Its outcome.
    pub status: Status,
    /// The reason for any status but `ok`.
    pub message: Option<String>,
    /// The server's warnings.
    pub warnings: Vec<String>,
    /// Whether the query covers only some of the candidate statements.
    #[serde(skip)]
    pub(crate) is_truncated: bool,
}

/// Something that the report could not check.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Caveat {
    /// What is affected.
    pub subject: String,
    /// The kind of reason.
    pub status: Status,
    /// The reason.
    pub message: String,
}

/// Data that a node does not provide.
#[derive(Debug, Clone, Serialize)]
pub struct BlindSpot {
    /// What is affected.
    pub subject: &'static str,
    /// The node, as `type/id`.
    pub node: String,
    /// The number of further nodes that lack the same data.
    pub other_nodes: u64,
    /// What is missing, and how to enable it.
    pub message: String,
}

/// The findings of a range, without the sections of a report.
#[derive(Debug, Clone, Serialize)]
pub struct Diagnosis {
    /// The samples that were examined.
    pub range: Range,
    /// The samples that they were compared with.
    pub reference: Range,
    /// Incidents, the most serious first.
    pub findings: Vec<Finding>,
    /// The number of further findings that were left out.
    pub omitted_findings: usize,
    /// Nodes with unusual figures that were not examined, because there were too many.
    pub omitted_nodes: Vec<String>,
    /// Reasons why the findings may be incomplete.
    pub caveats: Vec<Caveat>,
}

/// An incident: its main symptom, its cause and its other effects.
#[derive(Debug, Clone, Serialize)]
pub struct Finding {
    /// The main symptom: `crash`, `node_down`, `failover`, `restart`, `connections`, `errors`, `failing_statement`,
    /// `replication`, `lock_waits`, `slower_statement`, `new_statement`, `frequent_statement`, `waits`, `capacity` or
    /// `request_rate`.
    pub kind: &'static str,
    /// `critical`, `warning`, or `info` for load without a victim.
    pub severity: &'static str,
    /// What the incident did to the work of `node`; none if its statements were not measured.
    pub impact: Option<Impact>,
    /// The most affected node, as `type/id`.
    pub node: String,
    /// The number of further nodes with the same problem.
    pub other_nodes: u64,
    /// All nodes with a symptom, `node` first.
    pub nodes: Vec<String>,
    /// The main symptom, in one sentence.
    pub summary: String,
    /// The database statement concerned, if any.
    pub statement: Option<String>,
    /// The digest of that statement.
    pub digest: Option<String>,
    /// The end of the chain; none if no cause was observed or measured.
    pub cause: Option<Cause>,
    /// The next best explanation, which can be coincident.
    pub runner_up: Option<Cause>,
    /// From the symptom to the cause. Each link is the reason for the one before it.
    pub chain: Vec<Link>,
    /// The incident's other symptoms. A long list is truncated.
    pub effects: Vec<Effect>,
    /// What to do, the most urgent first.
    pub next_steps: Vec<Step>,
    /// Causes that were tested without finding evidence.
    pub ruled_out: Vec<Check>,
    /// Causes whose evidence is missing.
    pub not_checked: Vec<Unchecked>,
    /// Supporting facts.
    pub details: Vec<Detail>,
    /// The database time that the incident cost on all affected nodes, if known.
    pub db_time_s: Option<f64>,
    /// The incident's cost as a percentage of `node`'s database time in the range.
    pub db_time_percent: Option<f64>,
    /// Whether the cost may be higher, because counters were reset or missing.
    pub is_lower_bound: bool,
    /// The first affected interval on `node`.
    pub onset: Range,
    /// When the incident began, if known more precisely than `onset`.
    pub started_at: Option<Timestamp>,
    /// Whether the reference period has the same problem, so that `onset` is not its start.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_steady: bool,
    /// Whether the incident is still visible in the last sample of the range.
    pub is_ongoing: bool,
    /// The time of the last sample that shows the incident.
    pub last_seen: Timestamp,
    /// The query that detected the incident.
    pub sql: String,
    /// What else changed around the onset. These links are coincident: they need not be the cause.
    pub changes: Vec<Change>,
    /// The changes around the onset that `chain` or `details` already mentions.
    #[serde(skip)]
    pub named_changes: Vec<Change>,
}

/// The harm to a node's work during an incident. Percentages are of all requests, or of the writes if that is more.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub struct Impact {
    /// The requests that failed, beyond the usual ones.
    pub failed_percent: f64,
    /// The fall in completed requests that failures do not account for.
    pub lost_percent: f64,
    /// How much longer the statements that the reference period also has took in total.
    pub delay_percent: f64,
    /// The same delay for an average request.
    pub delay_s: f64,
    /// The figures, in a sentence or two.
    pub summary: String,
}

/// How well the evidence supports a link, from the weakest to the strongest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Grade {
    /// Only timing or age suggests it.
    Coincident,
    /// A counter of the mechanism moved.
    Measured,
    /// The server names it.
    Observed,
}

impl Grade {
    /// The name in JSON.
    pub fn name(self) -> &'static str {
        match self {
            Self::Coincident => "coincident",
            Self::Measured => "measured",
            Self::Observed => "observed",
        }
    }
}

/// The cause of an incident.
#[derive(Debug, Clone, Serialize)]
pub struct Cause {
    /// The cause's identifier in the manual.
    pub id: &'static str,
    /// The cause's name.
    pub title: &'static str,
    /// The node, as `type/id`.
    pub node: String,
    /// The culprit, in a sentence or two. If it is coincident, the wording says so.
    pub summary: String,
    /// The database statement concerned, if any.
    pub statement: Option<String>,
    /// The grade of the weakest link that leads to it.
    pub grade: Grade,
    /// How much of the symptom's extra time or errors it explains, if that was measured.
    pub share_percent: Option<f64>,
}

impl Cause {
    /// Identifies the culprit. Unlike `summary`, it stays the same while the figures of an incident change.
    pub fn culprit(&self) -> String {
        format!("{} {} {}", self.id, self.node, crate::statement_shape(self.statement.as_deref().unwrap_or_default()))
    }
}

/// A step from a symptom to its cause.
#[derive(Debug, Clone, Serialize)]
pub struct Link {
    /// The node, as `type/id`.
    pub node: String,
    /// The description of this step.
    pub text: String,
    /// The database statement concerned, if any.
    pub statement: Option<String>,
    /// When it happened, if that is known.
    pub time: Option<Timestamp>,
    /// The query that returns the evidence.
    pub sql: String,
    /// How well the evidence supports it.
    pub grade: Grade,
    /// The fraction of the symptom that it explains, if that was measured.
    #[serde(skip)]
    pub(crate) share: Option<f64>,
}

/// A further symptom of an incident.
#[derive(Debug, Clone, Serialize)]
pub struct Effect {
    /// As in [`Finding::kind`].
    pub kind: &'static str,
    /// The node, as `type/id`.
    pub node: String,
    /// One sentence.
    pub summary: String,
    /// The database statement concerned, if any.
    pub statement: Option<String>,
    /// The symptom's start time, or the time of the last sample before it began.
    pub from: Timestamp,
    /// The time of the last sample that shows the symptom.
    pub to: Timestamp,
    /// The query that returns the evidence.
    pub sql: String,
}

/// A cause for which there is no evidence.
#[derive(Debug, Clone, Serialize)]
pub struct Check {
    /// The cause's identifier in the manual.
    pub id: &'static str,
    /// The cause's name.
    pub title: &'static str,
    /// The queries that were read.
    pub sql: Vec<String>,
}

/// A cause that could not be tested.
#[derive(Debug, Clone, Serialize)]
pub struct Unchecked {
    /// The cause's identifier in the manual.
    pub id: &'static str,
    /// The cause's name.
    pub title: &'static str,
    /// What is missing.
    pub reason: String,
}

/// A recommendation.
#[derive(Debug, Clone, Serialize)]
pub struct Step {
    /// What to do.
    pub text: String,
    /// The SQL statement that performs the step.
    pub sql: Option<String>,
    /// The node whose database runs the statement; none if Unum does.
    pub run_on: Option<String>,
    /// A machine-readable form of `sql`.
    pub action: Option<Action>,
}

/// A change that Unum can make.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Action {
    /// `KILL … ON NODE`.
    Kill {
        /// The node, as `type/id`.
        node: String,
        /// The session.
        session_id: u64,
        /// Whether to cancel only its statement.
        query_only: bool,
    },
    /// `ROLLBACK CHANGE`.
    RollbackChange {
        /// The configuration change.
        change_id: u64,
    },
    /// `SET CONFIG`.
    SetConfig {
        /// The node, as `type/id`.
        node: String,
        /// The setting.
        key: String,
        /// Its previous value.
        value: String,
    },
}

/// A fact that supports a finding.
#[derive(Debug, Clone, Serialize)]
pub struct Detail {
    /// The fact.
    pub text: String,
    /// A statement that the text introduces.
    pub statement: Option<String>,
    /// The query that returns the evidence.
    pub sql: String,
}

/// Something that changed on a node.
#[derive(Debug, Clone, Serialize)]
pub struct Change {
    /// One of `setting`, `schema`, `restart`, `version`, `new_statement` and `event`. A finding can also have `table`,
    /// `counter` and `node`.
    pub kind: &'static str,
    /// The node, as `type/id`.
    pub node: String,
    /// The number of further nodes with the same change.
    pub other_nodes: u64,
    /// When it happened or, unless `is_time_exact`, the time of the first sample that shows it.
    pub time: Timestamp,
    /// Whether `time` is exact.
    pub is_time_exact: bool,
    /// What changed.
    pub text: String,
    /// A statement that the text introduces.
    pub statement: Option<String>,
    /// The query that returns the evidence.
    pub sql: String,
}

/// A section of the report, with the charts and tables on one topic.
#[derive(Debug, Clone, Serialize)]
pub struct Section {
    /// A stable identifier.
    pub id: &'static str,
    /// The heading.
    pub title: &'static str,
    pub charts: Vec<Chart>,
    pub tables: Vec<Table>,
}

/// The first rows of a query.
#[derive(Debug, Clone, Serialize)]
pub struct Table {
    /// A stable identifier.
    pub id: &'static str,
    /// The heading.
    pub title: &'static str,
    /// An explanation of how to read the table.
    pub note: &'static str,
    /// The query.
    #[serde(flatten)]
    pub source: Source,
    /// The columns to display. Rows can have more.
    pub columns: &'static [Column],
    /// The rows. If a row's `is_lower_bound` is 1, its sums and rates are lower bounds.
    pub rows: Vec<Record>,
    /// Whether the query has more rows.
    pub is_truncated: bool,
}

/// A displayed column.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Column {
    /// The key in each row.
    pub name: &'static str,
    /// The heading.
    pub label: &'static str,
    /// How to display it.
    pub unit: Unit,
    /// Whether it is a sum or rate of counters in the range, to which a row's `is_lower_bound` applies.
    pub is_sum: bool,
}

impl Column {
    pub(crate) const fn new(name: &'static str, label: &'static str, unit: Unit) -> Self {
        Self { name, label, unit, is_sum: false }
    }

    pub(crate) const fn sum(name: &'static str, label: &'static str, unit: Unit) -> Self {
        Self { name, label, unit, is_sum: true }
    }
}

/// The kind of a column's values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Unit {
    /// A string or an identifier.
    Text,
    /// A node's name. If the row has a `nodes` column, the row represents that number of nodes.
    Node,
    /// Statement text.
    Statement,
    /// A count or a rate.
    Number,
    /// A duration.
    Seconds,
    /// A percentage.
    Percent,
    /// A timestamp.
    Time,
}

/// Values over time.
#[derive(Debug, Clone, Serialize)]
pub struct Chart {
    /// A stable identifier.
    pub id: &'static str,
    /// The heading, with the unit.
    pub title: &'static str,
    /// The query.
    #[serde(flatten)]
    pub source: Source,
    /// Whether the series add up.
    pub is_stacked: bool,
    /// The boundaries of the time buckets: one more than each series has values.
    pub times: Vec<Timestamp>,
    pub series: Vec<Series>,
}

/// One quantity in a chart.
#[derive(Debug, Clone, Serialize)]
pub struct Series {
    pub name: String,
    /// A value per bucket; none if nothing was recorded.
    pub values: Vec<Option<f64>>,
    /// The highest value.
    pub peak: f64,
    /// The end of the bucket with the highest value.
    pub peak_at: Timestamp,
}
