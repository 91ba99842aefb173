//! Compares a node's workload with its own past, corrected by how other nodes have changed in the same time.
//!
//! Every measure is a cost per request, so more traffic alone changes none of them. A regression must exceed a factor
//! and have a minimum impact, which keeps rare and tiny statements from tripping the guard by chance.

use std::collections::BTreeMap;
use std::mem::discriminant;

use unum_proto::schemas::measures;

/// The minimum number of earlier executions needed to establish a statement's baseline cost.
const EXECUTIONS_MIN: f64 = 3.0;

/// A node counts as idle if it runs fewer client statements than this in half of the `BAKE` period.
const ACTIVE_STATEMENTS_MIN: f64 = 10.0;

/// The idle threshold for a node without statement statistics. Its request count includes the agent's own requests.
const ACTIVE_REQUESTS_PER_S_MIN: f64 = 20.0;

/// The log-likelihood ratios above which a rise in failures is suspect, and certain. Chance exceeds them about once in
/// 1,000 and once in 250,000 comparisons.
const SIGNIFICANCE_SUSPECT: f64 = 5.0;
const SIGNIFICANCE_CERTAIN: f64 = 10.0;

/// The smallest loss that is certain without lasting. Failures come in clusters, which overstates their significance.
const CERTAIN_LOSS_MIN: f64 = 20.0;

/// Added latency is certain if it exceeds what a stall of the host explains: this time, or this share of a short period.
const STALL_S_MAX: f64 = 2.0;
const STALL_SHARE_MAX: f64 = 0.2;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Statement {
    pub(super) executions: f64,
    pub(super) time_s: f64,
    /// Rows examined or blocks read.
    pub(super) work: f64,
}

/// A node's work in one period.
#[derive(Debug, Clone, Default)]
pub(super) struct Load {
    pub(super) seconds: f64,
    pub(super) requests: f64,
    pub(super) db_time_s: f64,
    pub(super) has_statements: bool,
    /// The load of each kind of request, such as a statement's digest or a program's route.
    pub(super) statements: BTreeMap<String, Statement>,
    /// Failure counts, by table and by the counter's name if the table has several.
    failures: BTreeMap<String, BTreeMap<String, f64>>,
}

/// A cost per request. Higher is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Measure<'a> {
    Failures(&'a str, &'a str),
    Work(&'a str),
    Latency(&'a str),
    /// The mean latency of all statements. It depends on the statement mix, so it is reported but never counts as a
    /// regression.
    MeanLatency,
    /// Database time per request, which also covers commits and statements that do not finish.
    DatabaseTime,
    /// The inverse of throughput.
    TimeBetweenRequests,
}

impl Measure<'_> {
    pub(super) fn is_eviction(self) -> bool {
        matches!(self, Self::Failures(_, name) if measures::Measure::Evictions.variables().contains(&name))
    }

    pub(super) fn is_timing(self) -> bool {
        !matches!(self, Self::Failures(..) | Self::Work(_))
    }

    /// Whether two measures are the same, except for their statement.
    pub(super) fn is_like(self, other: Self) -> bool {
        if matches!(self, Self::Failures(..)) { self == other } else { discriminant(&self) == discriminant(&other) }
    }

    fn factor(self) -> f64 {
        match self {
            Self::Latency(_) | Self::MeanLatency | Self::TimeBetweenRequests => 2.0,
            Self::Failures(..) | Self::Work(_) | Self::DatabaseTime => 3.0,
        }
    }

    /// The smallest excess cost in a period that counts as a regression.
    fn impact_min(self, load: &Load, expected: f64) -> f64 {
        match self {
            Self::Failures(..) => (0.001 * load.requests).max(5.0),
            Self::Work(_) => 1000.0 * load.seconds,
            Self::Latency(_) | Self::MeanLatency => 0.05 * load.seconds,
            Self::DatabaseTime => load.seconds.max(10.0),
            // The time in which 25 requests would be expected.
            Self::TimeBetweenRequests => 25.0 * expected,
        }
    }
}

impl Load {
    pub(super) fn add_failures(&mut self, table: &str, counter: &str, count: f64) {
        *self.failures.entry(table.to_owned()).or_default().entry(counter.to_owned()).or_default() += count;
    }

    /// A measure for each kind of failures.
    pub(super) fn failure_measures(&self) -> impl Iterator<Item = Measure<'_>> {
        self.failures.iter().flat_map(|(table, own)| own.keys().map(move |name| Measure::Failures(table, name)))
    }

    pub(super) fn is_active(&self) -> bool {
        self.requests
            >= if self.has_statements { ACTIVE_STATEMENTS_MIN } else { ACTIVE_REQUESTS_PER_S_MIN * self.seconds }
    }

    /// The cost per request and the number of requests.
    fn cost(&self, measure: Measure<'_>, executions_min: f64) -> Option<(f64, f64)> {
        let statement = |digest: &str| self.statements.get(digest).filter(|own| own.executions >= executions_min);
        let requests = self.requests.max(1.0);
        let (total, count) = match measure {
            Measure::Failures(table, name) => {
                (self.failures.get(table).and_then(|own| own.get(name)).copied().unwrap_or(0.0), requests)
            }
            Measure::Work(digest) => statement(digest).map(|own| (own.work, own.executions))?,
            Measure::Latency(digest) => statement(digest).map(|own| (own.time_s, own.executions))?,
            Measure::MeanLatency if self.statements.is_empty() => return None,
            Measure::MeanLatency => (self.statements.values().map(|own| own.time_s).sum(), requests),
            Measure::DatabaseTime => (self.db_time_s, requests),
            Measure::TimeBetweenRequests => (self.seconds, requests),
        };
        Some((total / count, count))
    }
}

/// One node's load before the rollout and during part of the `BAKE` period.
pub(super) struct Series<'a> {
    /// The load in periods before the rollout. For each measure, the highest cost among them is the baseline.
    pub(super) before: Vec<&'a Load>,
    pub(super) after: &'a Load,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Comparison<'a> {
    pub(super) measure: Measure<'a>,
    /// The cost before and after.
    pub(super) own: (f64, f64),
    /// The median comparison node's cost before and after.
    pub(super) others: Option<(f64, f64)>,
    /// The node's whole cost in the later period, such as its number of failures.
    pub(super) total: f64,
    /// Whether this is a regression that noise does not explain.
    pub(super) is_certain: bool,
    /// The excess cost as a multiple of the minimum for a regression; 0 if the cost grew by less than the required
    /// factor.
    impact: f64,
}

impl<'a> Series<'a> {
    fn costs(&self, measure: Measure<'_>) -> Option<(f64, f64)> {
        let before = self.before.iter().filter_map(|load| Some(load.cost(measure, EXECUTIONS_MIN)?.0));
        Some((before.reduce(f64::max)?, self.after.cost(measure, 1.0)?.0))
    }

    pub(super) fn compare(&self, measure: Measure<'a>, controls: &[Series<'_>]) -> Option<Comparison<'a>> {
        let (before, after) = self.costs(measure)?;
        let predict = |(others_before, others_after): (f64, f64)| {
            let scaled = if others_before > 0.0 { before * others_after / others_before } else { before };
            // These measures are often zero, so their baseline cannot be scaled by a factor.
            let is_sparse = matches!(measure, Measure::Failures(..) | Measure::DatabaseTime);
            before.max(scaled).max(if is_sparse { before + others_after - others_before } else { 0.0 })
        };
        let median = |measure| {
            let active = controls.iter().filter(|control| control.before.iter().any(|load| load.is_active()));
            let mut all: Vec<_> = active.filter_map(|control| control.costs(measure)).collect();
            all.sort_by(|a, b| predict(*a).total_cmp(&predict(*b)));
            all.get(all.len() / 2).copied()
        };
        let others = median(measure);
        // If no comparison node runs this statement, use their mean latency, which still reveals a fleet-wide slowdown.
        let trend = others.or_else(|| matches!(measure, Measure::Latency(_)).then(|| median(Measure::MeanLatency))?);
        let expected = trend.map_or(before, predict);
        let count = self.after.cost(measure, 1.0)?.1;
        let excess = (after - expected) * count;
        let is_worse = after > measure.factor() * expected;
        let impact = if is_worse { excess / measure.impact_min(self.after, expected) } else { 0.0 };
        Some(Comparison { measure, own: (before, after), others, total: after * count, is_certain: false, impact })
    }

    /// The number of failures and of requests, before and after.
    fn counts(&self, measure: Measure<'_>) -> [(f64, f64); 2] {
        let sum = |loads: &[&Load]| {
            let costs = loads.iter().filter_map(|load| load.cost(measure, 1.0));
            costs.fold((0.0, 0.0), |(failures, requests), (cost, count)| (failures + cost * count, requests + count))
        };
        [sum(self.before.as_slice()), sum(std::slice::from_ref(&self.after))]
    }

    /// The log-likelihood ratio of two Poisson failure rates against one. It allows for a baseline that was low by chance.
    fn significance(&self, measure: Measure<'_>) -> f64 {
        let [before, after] = self.counts(measure);
        let rate = (before.0 + after.0) / (before.1 + after.1);
        let failing = [before, after].into_iter().filter(|(failures, _)| *failures > 0.0);
        failing.map(|(failures, requests)| failures * (failures / (rate * requests)).ln()).sum()
    }

    /// Returns a regression in a kind of failures that needs no second period to confirm it. It must exceed all such
    /// failures of the baseline, or a regular burst would look large in a short period.
    pub(super) fn loss(&self, measure: Measure<'a>, controls: &[Series<'_>]) -> Option<Comparison<'a>> {
        let comparison = self.compare(measure, controls).filter(|comparison| comparison.impact >= 1.0)?;
        let ([(before, _), (after, _)], significance) = (self.counts(measure), self.significance(measure));
        let is_certain = significance >= SIGNIFICANCE_CERTAIN && after >= CERTAIN_LOSS_MIN;
        (after > before && significance >= SIGNIFICANCE_SUSPECT).then_some(Comparison { is_certain, ..comparison })
    }

    fn is_certain(&self, measure: Measure<'_>, impact: f64) -> bool {
        match measure {
            Measure::Failures(..) => self.significance(measure) >= SIGNIFICANCE_CERTAIN,
            Measure::Latency(_) => {
                impact * measure.impact_min(self.after, 0.0) >= STALL_S_MAX.min(STALL_SHARE_MAX * self.after.seconds)
            }
            _ => true,
        }
    }

    /// Returns the worst regression for each kind of measure. The impacts of all statements are summed to decide
    /// whether a kind has regressed.
    pub(super) fn regressions(&self, controls: &[Series<'_>]) -> Vec<Comparison<'a>> {
        let digests = || self.after.statements.keys().filter(|digest| !digest.is_empty());
        let failures = self.after.failure_measures().map(|measure| vec![measure]);
        let kinds = failures.chain([
            digests().map(|digest| Measure::Work(digest)).collect(),
            digests().map(|digest| Measure::Latency(digest)).collect(),
            vec![Measure::DatabaseTime],
            vec![Measure::TimeBetweenRequests],
        ]);
        let worst = |measures: Vec<Measure<'a>>| {
            let all: Vec<_> = measures.into_iter().filter_map(|measure| self.compare(measure, controls)).collect();
            let impact: f64 = all.iter().map(|one| one.impact).sum();
            let worst = all.into_iter().max_by(|a, b| a.impact.total_cmp(&b.impact)).filter(|_| impact >= 1.0)?;
            Some(Comparison { is_certain: self.is_certain(worst.measure, impact), ..worst })
        };
        kinds.filter_map(worst).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A minute of 100 statements with equal shares.
    fn load(per_s: f64, latency_ms: f64, rows: f64, failing: f64) -> Load {
        let (requests, executions) = (60.0 * per_s, 0.6 * per_s);
        let statement = Statement { executions, time_s: executions * latency_ms / 1e3, work: executions * rows };
        let statements = (0..100).map(|digest| (digest.to_string(), statement)).collect();
        let failures = BTreeMap::from([("t".into(), BTreeMap::from([("c".into(), failing * requests)]))]);
        Load { seconds: 60.0, requests, db_time_s: 0.0, has_statements: true, statements, failures }
    }

    fn regressions(after: &Load, others: [&Load; 3]) -> usize {
        let normal = load(100.0, 1.0, 10.0, 0.0);
        let series = |after| Series { before: vec![&normal], after };
        series(after).regressions(&others.map(series)).len()
    }

    #[test]
    fn regression_survives_the_correction_unless_most_other_nodes_also_regress() {
        let normal = load(100.0, 1.0, 10.0, 0.0);
        for (name, bad) in [
            ("all statements are a little slower", load(100.0, 2.5, 10.0, 0.0)),
            ("plans read more rows", load(100.0, 1.0, 500.0, 0.0)),
            ("1% of requests fail", load(100.0, 1.0, 10.0, 0.01)),
            ("clients are locked out", load(0.0, 1.0, 10.0, 0.0)),
            ("sessions hang", Load { db_time_s: 300.0, ..normal.clone() }),
        ] {
            assert_eq!(regressions(&bad, [&normal, &bad, &normal]), 1, "{name}");
            assert_eq!(regressions(&bad, [&normal, &bad, &bad]), 0, "{name}");
        }
    }

    #[test]
    fn traffic_changes_and_noise_are_not_regressions() {
        let normal = load(100.0, 1.0, 10.0, 0.0);
        for fine in [load(1000.0, 1.0, 10.0, 0.0), load(70.0, 1.5, 20.0, 0.0005)] {
            assert_eq!(regressions(&fine, [&normal; 3]), 0);
        }
        assert_eq!(regressions(&normal, [&load(1000.0, 0.1, 1.0, 0.0); 3]), 0, "only the others improved");
    }

    #[test]
    fn fleet_wide_peak_does_not_hide_a_larger_regression_on_changed_nodes() {
        assert_eq!(regressions(&load(300.0, 30.0, 10.0, 0.0), [&load(300.0, 3.0, 10.0, 0.0); 3]), 1);
    }
}
