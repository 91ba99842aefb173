//! Describes a comparison with its figures and a query that shows them.

use std::ops::Range;

use unum_proto::model::NodeKey;

use super::compare::{Comparison, Measure};
use super::observation::{Effect, Observation};
use super::tables::{SESSIONS, STATEMENTS, STATUS, condition};

/// The nodes and the samples that were compared.
pub(super) struct Shown<'a> {
    pub(super) node: &'a NodeKey,
    pub(super) controls: &'a [NodeKey],
    pub(super) before: &'a Range<u64>,
    pub(super) after: &'a Range<u64>,
    pub(super) has_statements: bool,
}

impl Shown<'_> {
    /// `remark` is appended to the summary.
    pub(super) fn observation(&self, effect: Effect, comparison: Comparison<'_>, remark: &str) -> Observation {
        let Comparison { measure, own, others, .. } = comparison;
        let (name, table, columns, filter) = source_of(measure, self.has_statements);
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
fn source_of(measure: Measure<'_>, has_statements: bool) -> (String, &'static str, &'static str, String) {
    const LATENCY: &str = "digest_text, exec_count, sum_errors, sum_latency / exec_count / 1e6 AS latency_ms";
    const WORK: &str = "digest_text, exec_count, sum_rows_examined, sum_blocks_hit, sum_blocks_read";
    let of_statement = |name: &str, columns, digest: &str| {
        // Sanitize the digest before embedding it in SQL, because a publisher can put any text into it.
        let prefix: String = digest.chars().take_while(|c| c.is_ascii_alphanumeric() || *c == '-').take(16).collect();
        (format!("{name} of statement {prefix}"), STATEMENTS, columns, format!(" AND digest LIKE '{prefix}%'"))
    };
    let whole = |name: &str, table, columns| (name.to_owned(), table, columns, String::new());
    let counter = |name: String, pattern: &str| (name, STATUS, "name, number", format!(" AND name REGEXP '{pattern}'"));
    match measure {
        Measure::Failures(STATUS, name) => counter(format!("{name} per 1,000 requests"), name),
        Measure::Failures(STATEMENTS, _) => whole("failed statements per 1,000", STATEMENTS, LATENCY),
        Measure::Failures(table, _) => whole("errors per 1,000 requests", table, "code, message, error_count"),
        Measure::Work(digest) => of_statement("rows or blocks read per execution", WORK, digest),
        Measure::Latency(digest) => of_statement("latency (ms)", LATENCY, digest),
        Measure::MeanLatency => whole("mean latency (ms)", STATEMENTS, LATENCY),
        Measure::DatabaseTime => whole("database time per request (ms)", SESSIONS, "digest, wait_event, db_time_s"),
        Measure::TimeBetweenRequests if has_statements => whole("statements per second", STATEMENTS, LATENCY),
        Measure::TimeBetweenRequests => counter("requests per second".into(), "Questions|xact_|total_commands"),
    }
}

fn rounded(value: f64) -> String {
    let decimals = if value > 0.0 { (2.0 - value.log10().floor()).clamp(0.0, 4.0) as usize } else { 0 };
    format!("{value:.decimals$}")
}
