//! Reads the counters of some changed nodes and of their comparison nodes, and turns them into observations.

use std::collections::BTreeMap;
use std::ops::Range;

use unum_proto::model::NodeKey;

use super::compare::{Comparison, Load, Measure, Series};
use super::controls::Controls;
use super::counters::{Counters, Readings};
use super::evidence::Shown;
use super::judge::{self, Period, Verdict};
use super::observation::{Effect, Observation};
use super::tables::RequestTable;
use crate::query::Error;

/// The minimum observation time before a lasting regression is reported, unless the `BAKE` period is shorter.
const OBSERVED_S_MIN: f64 = 20.0;

/// The minimum number of samples searched for workload data. Otherwise, the search covers three `BAKE` periods.
const SEARCHED_SAMPLES_MIN: u64 = 30;

/// The minimum number of samples for which an uncertain regression is watched before it pauses the rollout. Otherwise,
/// that takes two `BAKE` periods.
const PROLONGED_SAMPLES_MIN: u64 = 4;

/// Losses are counted for at most this many times the searched samples.
const WHOLE_SEARCHES_MAX: u64 = 10;

/// The IDs of the samples that bound a stage's periods.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timeline {
    pub(super) oldest: u64,
    /// The last one before the rollout. The baseline ends here.
    pub(super) reference: u64,
    /// The last one before the stage. Losses count from here.
    pub(super) start: u64,
    /// The first one after the stage's nodes applied the change, or else `latest`.
    pub(super) settled: u64,
    pub(super) latest: u64,
    pub(super) interval_s: u64,
    pub(super) bake_s: u64,
    /// Whether a node has been or must be restarted, which causes a burst of errors.
    pub(super) has_restarts: bool,
}

impl Timeline {
    fn searched_samples(&self) -> u64 {
        (3 * self.bake_s / self.interval_s).max(SEARCHED_SAMPLES_MIN)
    }

    /// Bounds the cost of a stage that lasts for days, as an experiment can.
    fn whole_samples_max(&self) -> u64 {
        WHOLE_SEARCHES_MAX * self.searched_samples()
    }

    /// The samples that cover one bake before the rollout, and the last bake of the stage.
    pub(super) fn bakes(&self) -> [Range<u64>; 2] {
        let count = self.bake_s.div_ceil(self.interval_s).max(2);
        let before = self.reference.saturating_sub(count).max(self.oldest)..self.reference;
        [before, self.latest.saturating_sub(count).max(self.settled)..self.latest]
    }

    /// The part of `first..end` that is searched for readings.
    fn searched(&self, first: u64, end: u64) -> Range<u64> {
        end.saturating_sub(self.searched_samples()).max(first).max(self.oldest)..end
    }

    /// Whether enough workload data for the `BAKE` period should have arrived long ago.
    fn is_overdue(&self) -> bool {
        self.latest >= self.settled + self.searched_samples()
    }

    fn is_prolonged(&self) -> bool {
        self.latest >= self.settled + (2 * self.bake_s / self.interval_s).max(PROLONGED_SAMPLES_MIN)
    }
}

/// Loads by node ID.
type Loads = BTreeMap<String, Load>;

/// The latest samples of a range that cover the bake time.
struct Window {
    samples: Range<u64>,
    halves: [Loads; 2],
}

impl Window {
    async fn read(
        counters: &dyn Counters,
        (subjects, all): (&[&NodeKey], &[&NodeKey]),
        readings: &BTreeMap<String, Readings>,
        searched: Range<u64>,
        bake_s: u64,
    ) -> Result<Self, Error> {
        let start = subjects
            .iter()
            .filter_map(|node| start_of(readings.get(node.id.as_str())?, bake_s as f64))
            .min()
            .map_or(searched.start, |start| start.max(searched.start));
        let (middle, end) = (start.midpoint(searched.end), searched.end);
        let first = counters.loads(all, &(start..middle), readings).await?;
        let second = counters.loads(all, &(middle..end), readings).await?;
        Ok(Self { samples: start..end, halves: [first, second] })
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

pub(super) struct Batch {
    timeline: Timeline,
    controls: Controls,
    /// The tables that count each changed node's requests by kind, by node ID.
    tables: BTreeMap<String, Vec<RequestTable>>,
    before: Window,
    recent: Window,
    /// The samples since the stage began, and their loads. The `seconds` of those cover only the searched samples.
    whole: (Range<u64>, Loads),
}

impl Batch {
    /// `nodes` and `controls` must have the same type.
    pub(super) async fn read(
        counters: &dyn Counters,
        timeline: Timeline,
        nodes: &[&NodeKey],
        controls: Controls,
    ) -> Result<Self, Error> {
        let Timeline { oldest, reference, start, settled, latest, bake_s, .. } = timeline;
        let mut all = nodes.to_vec();
        all.extend(&controls.nodes);
        let searched = timeline.searched(oldest, reference);
        let readings = counters.readings(&all, &searched).await?;
        let before = Window::read(counters, (nodes, all.as_slice()), &readings, searched, bake_s).await?;

        let readings = counters.readings(&all, &timeline.searched(start, latest)).await?;
        let searched = timeline.searched(settled, latest);
        let recent = Window::read(counters, (nodes, all.as_slice()), &readings, searched, bake_s).await?;
        let samples = start.max(oldest).max(latest.saturating_sub(timeline.whole_samples_max()))..latest;
        let loads = counters.loads(&all, &samples, &readings).await?;
        let tables = nodes.iter().map(|node| (node.id.to_string(), counters.request_tables(node))).collect();
        Ok(Self { timeline, controls, tables, before, recent, whole: (samples, loads) })
    }

    fn period<'a>(&'a self, node: &NodeKey, loads: &'a Loads) -> Option<Period<'a>> {
        let series =
            |node: &NodeKey| Some(Series { before: self.before.loads(node), after: loads.get(node.id.as_str())? });
        let own = series(node)?;
        let controls = self.controls.nodes.iter().filter_map(series).collect();
        Some(Period { own, controls, are_controls_changed: self.controls.are_changed() })
    }

    /// The node's unusual failures since the stage began.
    pub(super) fn losses(&self, node: &NodeKey) -> Vec<(Verdict, Comparison<'_>)> {
        let mut losses = self.period(node, &self.whole.1).map(|period| period.losses()).unwrap_or_default();
        losses.retain(|(_, loss)| loss.measure.is_eviction() || !self.timeline.has_restarts);
        losses
    }

    pub(super) fn judge(&self, node: &NodeKey) -> Vec<Observation> {
        if self.before.loads(node).is_empty() {
            // A service usually has some processes that have only just started.
            let is_program = self.tables[node.id.as_str()].iter().any(RequestTable::is_of_program);
            let effect = if is_program { Effect::Caveat } else { Effect::Gap };
            return vec![effect.on(node, "history has no counters from before the rollout", "")];
        }
        let mut observations = self.judge_recent(node);
        observations.extend(self.losses(node).into_iter().map(|loss| self.describe(node, &self.whole.0, loss)));
        observations
    }

    fn judge_recent(&self, node: &NodeKey) -> Vec<Observation> {
        let only = |effect: Effect, summary: &str| vec![effect.on(node, summary, "")];
        let too_few = || {
            only(if self.timeline.is_overdue() { Effect::Gap } else { Effect::Undecided }, "too few recent readings")
        };
        let [Some(first), Some(second)] = self.recent.halves.each_ref().map(|half| self.period(node, half)) else {
            return too_few();
        };
        let (observed_s, bake_s) = (first.own.after.seconds + second.own.after.seconds, self.timeline.bake_s as f64);
        let lasting = judge::lasting(&first, &second);
        // In a large stage, some node always has an uncertain regression in one half.
        let is_starting = |one: &Comparison<'_>| one.is_certain || !self.timeline.is_prolonged();
        if !lasting.is_empty() && observed_s >= bake_s.min(OBSERVED_S_MIN) {
            lasting.into_iter().map(|one| self.describe(node, &self.recent.samples, one)).collect()
        } else if observed_s < bake_s {
            too_few()
        } else if second.own.regressions(&[]).iter().any(is_starting) {
            only(Effect::Undecided, "a regression may be starting")
        } else if !(second.own.after.is_active() && second.own.before.iter().any(|load| load.is_active())) {
            only(Effect::Caveat, "the node is idle, or was idle before the rollout")
        } else {
            let controls = if second.are_controls_changed { &[][..] } else { second.controls.as_slice() };
            let measures = [Measure::MeanLatency, Measure::TimeBetweenRequests];
            let comparisons = measures.into_iter().filter_map(|measure| second.own.compare(measure, controls));
            let shown = self.shown(node, &self.recent.samples);
            comparisons.map(|comparison| shown.observation(Effect::Healthy, comparison, "")).collect()
        }
    }

    fn describe(&self, node: &NodeKey, after: &Range<u64>, judged: (Verdict, Comparison<'_>)) -> Observation {
        let (effect, remark) = match judged.0 {
            Verdict::Worse => (Effect::Harm, ""),
            Verdict::Shared => (Effect::Doubt, "; inconclusive, because other nodes got worse too"),
            Verdict::Uncertain if self.timeline.is_prolonged() => {
                (Effect::Doubt, "; inconclusive, as it may be chance")
            }
            Verdict::Uncertain => (Effect::Undecided, ""),
        };
        self.shown(node, after).observation(effect, judged.1, remark)
    }

    fn shown<'a>(&'a self, node: &'a NodeKey, after: &'a Range<u64>) -> Shown<'a> {
        let tables = &self.tables[node.id.as_str()];
        Shown { node, controls: &self.controls.nodes, before: &self.before.samples, after, tables }
    }
}
