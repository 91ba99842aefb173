//! Describes a comparison with its figures and a query that shows them.

use std::ops::Range;

use unum_proto::model::NodeKey;

use super::compare::{Comparison, Measure};
use super::observation::{Effect, Observation};
use super::tables::{RequestTable, SESSIONS, STATEMENTS, STATUS, condition};

/// The nodes and the samples that were compared.
pub(super) struct Shown<'a> {
    pub(super) node: &'a NodeKey,
    pub(super) controls: &'a [NodeKey],
    pub(super) before: &'a Range<u64>,
    pub(super) after: &'a Range<u64>,
    /// The node's tables that count requests by kind.
    pub(super) tables: &'a [RequestTable],
}

impl Shown<'_> {
    /// `remark` is appended to the summary.
    pub(super) fn observation(&self, effect: Effect, comparison: Comparison<'_>, remark: &str) -> Observation {
        let Comparison { measure, own, others, .. } = comparison;
        let (name, table, columns, filter) = match self.tables.first() {
            Some(main) if main.is_of_program() => source_in_program(measure, main, self.tables),
            main => source_in_database(measure, main),
        };
        let shown = |cost: f64| match measure {
            Measure::Work(_) => cost,
            Measure::TimeBetweenRequests => 1.0 / cost,
            _ => 1000.0 * cost,
        };
        let text = |(before, after)| format!("from {} to {}", rounded(shown(before)), rounded(shown(after)));
        let of_others = others.map(|others| format!(" (other nodes: {})", text(others))).unwrap_or_default();
        let nodes: Vec<_> = std::iter::once(self.node).chain(self.controls).collect();
        let nodes = condition(&nodes);
        let select = |period: &str, Range { start, end }: &Range<u64>| {
            format!(
                "SELECT '{period}' AS period, node_id, interval_s, {columns} FROM totals('{table}', {start}, {end}) WHERE {nodes}{filter}"
            )
        };
        let (before, after) = (select("before", self.before), select("after", self.after));
        let query = format!("{before} UNION ALL {after} ORDER BY node_id, period DESC");
        let mut observation = effect.on(self.node, format!("{name} went {}{of_others}{remark}", text(own)), query);
        let bits = |costs: Option<(f64, f64)>| costs.map(|(a, b)| (shown(a).to_bits(), shown(b).to_bits())).unzip();
        let evidence = &mut observation.evidence;
        ((evidence.before, evidence.after), (evidence.others_before, evidence.others_after)) =
            (bits(Some(own)), bits(others));
        evidence.measure = name;
        observation
    }
}

/// A measure's name with its unit, and the table, columns and condition that show it.
type Source<'a> = (String, &'a str, &'a str, String);

/// It names no key, because the rollout's readers may lack the privilege to see one.
fn source_in_program<'a>(measure: Measure<'a>, main: &'a RequestTable, tables: &'a [RequestTable]) -> Source<'a> {
    let named = |name: &str| tables.iter().find(|table| table.name == name).unwrap_or(main);
    let (what, table) = match measure {
        Measure::Failures(table, _) => ("failures per 1,000 requests", named(table)),
        Measure::Latency(kind) => ("latency (ms) of a kind of requests", named(kind.split(' ').next().unwrap_or(kind))),
        Measure::TimeBetweenRequests => ("requests per second", main),
        Measure::MeanLatency | Measure::Work(_) | Measure::DatabaseTime => ("mean latency (ms)", main),
    };
    (format!("{what} in {}", table.name), &table.name, &table.shown, String::new())
}

fn source_in_database<'a>(measure: Measure<'a>, statements: Option<&'a RequestTable>) -> Source<'a> {
    let latency = statements.map_or("digest_text", |table| table.shown.as_str());
    const WORK: &str = "digest_text, exec_count, sum_rows_examined, sum_blocks_hit, sum_blocks_read";
    let of_statement = |name: &str, columns, digest: &str| {
        // Sanitize the digest before embedding it in SQL, because a publisher can put any text into it.
        let prefix: String = digest.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '-').take(16).collect();
        let mark = if prefix.len() < digest.len() { "…" } else { "" };
        (format!("{name} of statement {prefix}{mark}"), STATEMENTS, columns, format!(" AND digest LIKE '{prefix}%'"))
    };
    let whole = |name: &str, table, columns| (name.to_owned(), table, columns, String::new());
    let counter = |name: String, pattern: &str| (name, STATUS, "name, number", format!(" AND name REGEXP '{pattern}'"));
    match measure {
        Measure::Failures(STATUS, name) => counter(format!("{name} per 1,000 requests"), name),
        Measure::Failures(STATEMENTS, _) => whole("failed statements per 1,000", STATEMENTS, latency),
        Measure::Failures(table, _) => whole("errors per 1,000 requests", table, "code, message, error_count"),
        Measure::Work(digest) => of_statement("rows or blocks read per execution", WORK, digest),
        Measure::Latency(digest) => of_statement("latency (ms)", latency, digest),
        Measure::MeanLatency => whole("mean latency (ms)", STATEMENTS, latency),
        Measure::DatabaseTime => whole("database time per request (ms)", SESSIONS, "digest, wait_event, db_time_s"),
        Measure::TimeBetweenRequests if statements.is_some() => whole("statements per second", STATEMENTS, latency),
        Measure::TimeBetweenRequests => counter("requests per second".into(), "Questions|xact_|total_commands"),
    }
}

fn rounded(value: f64) -> String {
    let decimals = if value > 0.0 { (2.0 - value.log10().floor()).clamp(0.0, 4.0) as usize } else { 0 };
    format!("{value:.decimals$}")
}
