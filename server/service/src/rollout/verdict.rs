//! Judges whether a change has helped, by comparing its nodes with those that wait for a later stage.

use std::collections::BTreeMap;

use unum_proto::model::NodeKey;
use unum_proto::stored::{EffectInterval, Judgement, RolloutEstimate, RolloutMeasure};

use super::batch::Timeline;
use super::counters::Counters;
use super::estimate::{self, NodeChange, Ratio, Slice};
use super::plan::{Class, Role};
use crate::query::Error;

/// The maximum number of nodes that are read on each side of a comparison.
const NODES_MAX: usize = 50;

/// The maximum number of classes that are judged in one stage, which bounds the rollout's record.
const CLASSES_MAX: usize = 20;

/// The nodes of one class.
#[derive(Debug, Default)]
pub(super) struct Pool {
    pub(super) changed: Vec<NodeKey>,
    pub(super) unchanged: Vec<NodeKey>,
}

pub(super) async fn judge(
    counters: &dyn Counters,
    timeline: Timeline,
    pools: &BTreeMap<Class, Pool>,
) -> Result<Judgement, Error> {
    let mut estimates = Vec::new();
    for ((node_type, role), pool) in pools.iter().take(CLASSES_MAX) {
        let [changed, unchanged] = [&pool.changed, &pool.unchanged].map(|all| &all[..all.len().min(NODES_MAX)]);
        let nodes = Vec::from_iter(changed.iter().chain(unchanged));
        let [baseline, bake] = timeline.bakes();
        let periods = [counters.slices(&nodes, &baseline).await?, counters.slices(&nodes, &bake).await?];

        for measure in [RolloutMeasure::Failures, RolloutMeasure::Time] {
            let change_of = |node: &NodeKey| {
                let [before, after] = periods.each_ref().map(|all| all.get(node.id.as_str()).map(Vec::as_slice));
                NodeChange::new(measure, &ratios(measure, before?), &ratios(measure, after?))
            };
            let [changed, unchanged] = [changed, unchanged].map(|all| Vec::from_iter(all.iter().filter_map(change_of)));
            if !changed.is_empty() {
                let (node_type, is_standby) = (node_type.to_string(), *role == Role::Standby);
                estimates.push(RolloutEstimate { node_type, is_standby, ..compare(measure, &changed, &unchanged) });
            }
        }
    }
    Ok(Judgement { estimates })
}

fn ratios(measure: RolloutMeasure, slices: &[Slice]) -> Vec<Ratio> {
    let ratio = |slice: &Slice| match measure {
        RolloutMeasure::Failures => slice.failures,
        RolloutMeasure::Time => slice.time,
    };
    slices.iter().map(ratio).collect()
}

fn compare(measure: RolloutMeasure, changed: &[NodeChange], unchanged: &[NodeChange]) -> RolloutEstimate {
    let interval = estimate::effect(measure, changed, unchanged).map(|figures| {
        let [effect, low, high] = figures.map(f64::to_bits);
        EffectInterval { effect, low, high }
    });
    RolloutEstimate {
        measure: measure.into(),
        changed_nodes: changed.len() as u32,
        comparison_nodes: unchanged.len() as u32,
        before: changed.iter().map(|node| node.before).sum::<Ratio>().value().to_bits(),
        after: changed.iter().map(|node| node.after).sum::<Ratio>().value().to_bits(),
        interval,
        ..RolloutEstimate::default()
    }
}
