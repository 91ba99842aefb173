//! `inspection.rollout_verdicts`: whether each stage of a rollout has helped.

use unum_dialect::syntax::names::INSPECTION;
use unum_proto::stored::{EffectInterval, Rollout, RolloutEstimate, RolloutMeasure, RolloutState};
use unum_proto::typed_rows;

use super::read_context::{ReadContext, Reads, RowIter, SystemTable};
use super::rollouts::visible;

/// In order of precedence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Verdict {
    Worse,
    Better,
    NoEvidence,
}

impl Verdict {
    fn of(estimate: &RolloutEstimate) -> Self {
        match figures(estimate) {
            Some([_, low, _]) if low > 0.0 => Self::Worse,
            Some([_, _, high]) if high < 0.0 => Self::Better,
            _ => Self::NoEvidence,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Worse => "worse",
            Self::Better => "better",
            Self::NoEvidence => "no evidence",
        }
    }
}

/// The effect, and the ends of its interval.
fn figures(estimate: &RolloutEstimate) -> Option<[f64; 3]> {
    let EffectInterval { effect, low, high } = estimate.interval?;
    Some([effect, low, high].map(f64::from_bits))
}

/// The estimates of all stages, each with the index of its stage.
fn estimates(rollout: &Rollout) -> impl Iterator<Item = (usize, &RolloutEstimate)> {
    let judged =
        rollout.stages.iter().enumerate().filter_map(|(index, stage)| Some((index, stage.judgement.as_ref()?)));
    judged.flat_map(|(index, judgement)| judgement.estimates.iter().map(move |estimate| (index, estimate)))
}

/// Whether this is the most precise estimate of its measure. The sizes of the groups decide, because choosing a stage
/// by its result would favor chance.
fn is_decisive(rollout: &Rollout, estimate: &RolloutEstimate) -> bool {
    let is_rival = |other: &&RolloutEstimate| {
        other.node_type == estimate.node_type
            && other.is_standby == estimate.is_standby
            && other.measure == estimate.measure
    };
    let precision = |own: &RolloutEstimate| {
        let (changed, others) = (f64::from(own.changed_nodes), f64::from(own.comparison_nodes));
        changed * others / (changed + others)
    };
    let rivals = estimates(rollout).map(|(_, other)| other).filter(is_rival);
    rivals.max_by(|a, b| precision(a).total_cmp(&precision(b))).is_some_and(|best| std::ptr::eq(best, estimate))
}

/// The `verdict` of `inspection.rollouts`.
pub(super) fn of_rollout(rollout: &Rollout) -> Option<&'static str> {
    if rollout.state() == RolloutState::Tripped {
        return Some(Verdict::Worse.name());
    }
    let decisive = estimates(rollout).filter(|(_, estimate)| is_decisive(rollout, estimate));
    let verdict = decisive.map(|(_, estimate)| Verdict::of(estimate)).min().unwrap_or(Verdict::NoEvidence);
    rollout.stages.iter().any(|stage| stage.judgement.is_some()).then_some(verdict.name())
}

fn summary(estimate: &RolloutEstimate) -> String {
    let (name, decimals, unit) = match estimate.measure() {
        RolloutMeasure::Failures => ("the share of failed requests", 2, " percentage points"),
        RolloutMeasure::Time => ("the time per request", 1, "%"),
    };
    let nodes = format!("changed nodes: {}, unchanged: {}", estimate.changed_nodes, estimate.comparison_nodes);
    match figures(estimate).map(|all| all.map(|figure| format!("{:+.decimals$}", 100.0 * figure))) {
        Some([effect, low, high]) => {
            format!("{name} changed by {effect}{unit} (95% interval: {low} to {high}; {nodes})")
        }
        None => format!("too few nodes with traffic to compare {name} ({nodes})"),
    }
}

typed_rows! {
    const COLUMNS;
    fn row(id: u64, rollout: &Rollout, index: usize, estimate: &RolloutEstimate) {
        let figure = |position: usize| figures(estimate).map(|all| all[position]);
        let measure = match estimate.measure() {
            RolloutMeasure::Failures => "failures",
            RolloutMeasure::Time => "time",
        };
        let role = if estimate.is_standby { "standby" } else { "primary" };
    }
    "change_id": UInt64, "Change ID" => id;
    "stage": UInt64, "Stage, from 1" => index as u64 + 1;
    "node_type": Text, "Node type" => estimate.node_type.as_str();
    "role": Text, "standby for nodes that replicate from another, and otherwise primary" => role;
    "measure": Text, "failures or time, each per request" => measure;
    "verdict": Text, "better, worse or no evidence" => Verdict::of(estimate).name();
    "is_decisive": Bool, "Whether this stage has the most precise comparison, and so counts for the rollout's verdict" => is_decisive(rollout, estimate);
    "effect": Float64, "For failures, the difference in their share; for time, the relative difference, so -0.2 is 20% less. NULL with too few nodes." => figure(0);
    "low": Float64, "Lower end of the effect's 95% confidence interval" => figure(1);
    "high": Float64, "Upper end of that interval" => figure(2);
    "before_value": Float64, "Failures or seconds per request on the changed nodes before the rollout" => f64::from_bits(estimate.before);
    "after_value": Float64, "The same during the stage's bake" => f64::from_bits(estimate.after);
    "changed_nodes": UInt64, "Number of changed nodes that were compared" => u64::from(estimate.changed_nodes);
    "comparison_nodes": UInt64, "Number of unchanged nodes that were compared" => u64::from(estimate.comparison_nodes);
    "summary": Text, "The estimate in one sentence" => summary(estimate);
}

pub(super) static TABLE: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "rollout_verdicts",
    comment: "The effect of a rollout on failures and time per request, as judged at the end of each stage's bake",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

pub(super) fn rows(view: &ReadContext) -> RowIter<'_> {
    Box::new(
        visible(view).flat_map(|(id, rollout)| {
            estimates(rollout).map(move |(index, estimate)| row(id, rollout, index, estimate))
        }),
    )
}
