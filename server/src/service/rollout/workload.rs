//! Checks the changed nodes' workload for regressions over the most recent `BAKE` period.
//!
//! The period is split in half. A regression in both halves fails the stage. A regression in only the first half was
//! transient, like a cold cache. A regression in only the second half extends the period until it proves lasting or
//! transient.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::ops::Range;

use unum_proto::model::NodeKey;

use super::compare::{Comparison, Load, Measure, Series};
use super::counters::{Reader, Readings};
use super::observation::{Effect, Observation};
use super::stage::Stage;
use super::tables::{SESSIONS, STATEMENTS, STATUS, condition};
use crate::service::query::Error;

/// The minimum observation time before a regression is reported, unless the `BAKE` period is shorter.
const OBSERVED_S_MIN: f64 = 20.0;

/// The minimum number of samples searched for workload data. Otherwise, the search covers three `BAKE` periods.
const SEARCHED_SAMPLES_MIN: u64 = 30;

/// Maximum nodes per query, which bounds the size of its result.
const NODES_PER_QUERY: usize = 20;

pub(super) async fn observe(stage: &Stage<'_>, reader: &Reader<'_>, first_sample: u64) -> Vec<Observation> {
    let history = stage.state.history();
    let (latest, bake_s, last_report) = (history.latest_id(), stage.rollout.bake_s, stage.last_report());
    if latest < first_sample + 2 {
        return vec![Effect::Undecided.on("", "too few samples", "")];
    }
    let (measured, unmeasured): (Vec<_>, Vec<_>) =
        stage.subjects().into_iter().partition(|node| reader.request_table(node).is_some());
    let mut observations = Vec::new();
    for of_type in measured.chunk_by(|a, b| a.node_type == b.node_type) {
        for nodes in of_type.chunks(NODES_PER_QUERY) {
            match Batch::read(stage, reader, nodes, first_sample).await {
                Ok(batch) => observations.extend(nodes.iter().flat_map(|node| batch.judge(node, bake_s as f64))),
                Err(error) => {
                    // Use a constant message, so that it is committed once instead of at every sample.
                    observations.push(Effect::Gap.on("", "the history cannot be read", ""));
                    observations.push(Effect::Gap.on("", error.to_string(), ""));
                }
            }
        }
    }
    observations.extend(unmeasured.iter().map(|node| Effect::Caveat.on(node, "the node has no workload counters", "")));
    // A node that applied the change late is still observed for the whole `BAKE` period.
    let start = history.samples_in(first_sample..=latest).find(|sample| sample.revision > last_report);
    let baked_us = start.zip(history.latest()).map_or(0, |(start, end)| end.elapsed_us - start.elapsed_us);
    let is_tested = observations.iter().any(|observation| observation.effect != Effect::Caveat)
        || stage.follows_passed_stage()
        || (measured.is_empty() && !unmeasured.is_empty() && !stage.rollout.guards.is_empty());
    observations.push(match is_tested {
        _ if baked_us / 1_000_000 < bake_s => Effect::Undecided.on("", "the bake time has not passed", ""),
        true => Effect::Healthy.on("", format!("observed from sample {first_sample} to {latest}"), ""),
        false if measured.is_empty() => {
            Effect::Untested.on("", "there are no workload counters and no GUARD rules", "")
        }
        false => Effect::Untested.on("", "the changed nodes are idle, or were idle before the rollout", ""),
    });
    observations
}

/// The latest samples of a range that cover the bake time.
struct Window {
    samples: Range<u64>,
    /// The load in each half of the window, keyed by node ID.
    halves: [BTreeMap<String, Load>; 2],
}

impl Window {
    async fn read(
        reader: &Reader<'_>,
        (subjects, all): (&[&NodeKey], &[&NodeKey]),
        searched: Range<u64>,
        bake_s: u64,
    ) -> Result<Self, Error> {
        let readings = reader.readings(all, &searched).await?;
        let own = subjects.iter().filter_map(|node| readings.get(node.id.as_str()));
        let start = own.filter_map(|own| start_of(own, bake_s as f64)).min().unwrap_or(searched.start);
        let (middle, end) = (start.midpoint(searched.end), searched.end);
        let halves = [
            reader.loads(all, &(start..middle), &readings).await?,
            reader.loads(all, &(middle..end), &readings).await?,
        ];
        Ok(Self { samples: start..end, halves })
    }

    fn loads(&self, node: &NodeKey) -> Vec<&Load> {
        self.halves.iter().filter_map(|half| half.get(node.id.as_str())).collect()
    }
}

/// Finds the shortest trailing window that has at least two readings and spans `seconds`. Returns the ID of the sample
/// just before that window.
fn start_of(readings: &Readings, seconds: f64) -> Option<u64> {
    let mut covered_s = 0.0;
    readings.iter().rev().enumerate().find_map(|(later, (sample, interval_s))| {
        covered_s += interval_s;
        (later > 0 && covered_s >= seconds).then_some(sample - 1)
    })
}

/// The counters of some changed nodes and of their comparison nodes.
struct Batch<'a> {
    controls: Vec<&'a NodeKey>,
    before: Window,
    after: Window,
    /// Whether enough workload data for the `BAKE` period should have arrived long ago.
    is_overdue: bool,
}

impl<'a> Batch<'a> {
    async fn read(
        stage: &Stage<'a>,
        reader: &Reader<'_>,
        nodes: &[&'a NodeKey],
        first_sample: u64,
    ) -> Result<Self, Error> {
        let (history, bake_s, reference) =
            (stage.state.history(), stage.rollout.bake_s, stage.rollout.reference_sample);
        let length = (3 * bake_s / history.policy().interval_s).max(SEARCHED_SAMPLES_MIN);
        let (oldest, latest) = (history.samples().next().map_or(1, |sample| sample.id), history.latest_id());
        let controls = stage.controls(nodes[0]);
        let all = [nodes, &controls].concat();
        let read = |first: u64, end: u64| {
            Window::read(reader, (nodes, &all), end.saturating_sub(length).max(first)..end, bake_s)
        };
        let (before, after) = (read(oldest, reference).await?, read(first_sample.max(oldest), latest).await?);
        Ok(Self { controls, before, after, is_overdue: latest >= first_sample + length })
    }

    fn series(&self, node: &NodeKey, half: usize) -> Option<Series<'_>> {
        Some(Series { before: self.before.loads(node), after: self.after.halves[half].get(node.id.as_str())? })
    }

    fn controls(&self, half: usize) -> Vec<Series<'_>> {
        self.controls.iter().filter_map(|node| self.series(node, half)).collect()
    }

    fn judge(&self, node: &NodeKey, bake_s: f64) -> Vec<Observation> {
        let only = |effect: Effect, summary: &str| vec![effect.on(node, summary, "")];
        let too_few = || only(if self.is_overdue { Effect::Gap } else { Effect::Undecided }, "too few recent readings");
        if self.before.loads(node).is_empty() {
            return only(Effect::Gap, "history has no counters from before the rollout");
        }
        let (Some(first), Some(second)) = (self.series(node, 0), self.series(node, 1)) else { return too_few() };
        let (observed_s, controls) = (first.after.seconds + second.after.seconds, self.controls(1));
        let (earlier, recent) = (first.regressions(&self.controls(0)), second.regressions(&controls));
        let describe = |effect, comparison| self.describe(effect, node, comparison, second.after.has_statements);
        let lasting = recent
            .iter()
            .filter(|one| earlier.iter().any(|other| discriminant(&other.measure) == discriminant(&one.measure)));
        let harm: Vec<_> = lasting.map(|comparison| describe(Effect::Harm, *comparison)).collect();
        if !harm.is_empty() && observed_s >= bake_s.min(OBSERVED_S_MIN) {
            harm
        } else if observed_s < bake_s {
            too_few()
        } else if !recent.is_empty() {
            only(Effect::Undecided, "a regression may be starting")
        } else if !(second.after.is_active() && second.before.iter().any(|load| load.is_active())) {
            only(Effect::Caveat, "the node is idle, or was idle before the rollout")
        } else {
            let shown =
                [Measure::MeanLatency, Measure::TimeBetweenRequests].map(|measure| second.compare(measure, &controls));
            shown.into_iter().flatten().map(|comparison| describe(Effect::Healthy, comparison)).collect()
        }
    }

    fn describe(
        &self,
        effect: Effect,
        node: &NodeKey,
        comparison: Comparison<'_>,
        has_statements: bool,
    ) -> Observation {
        let Comparison { measure, own, others, .. } = comparison;
        let (name, table, columns, filter) = source_of(measure, has_statements);
        let shown = |cost: f64| match measure {
            Measure::Work(_) => cost,
            Measure::TimeBetweenRequests => 1.0 / cost,
            _ => 1000.0 * cost,
        };
        let text = |(before, after)| format!("from {} to {}", rounded(shown(before)), rounded(shown(after)));
        let of_others = others.map(|others| format!(" (other nodes: {})", text(others))).unwrap_or_default();
        let nodes = condition(&[&[node], self.controls.as_slice()].concat());
        let select = |period: &str, Range { start, end }: &Range<u64>| {
            format!(
                "SELECT '{period}' AS period, node_id, interval_s, {columns} FROM totals('{table}', {start}, {end}) WHERE {nodes}{filter}"
            )
        };
        let (before, after) = (select("before", &self.before.samples), select("after", &self.after.samples));
        let query = format!("{before} UNION ALL {after} ORDER BY node_id, period DESC");
        let mut observation = effect.on(node, format!("{name} went {}{of_others}", text(own)), query);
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
