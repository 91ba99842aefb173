//! Guarded rollouts, their stages and their evidence, in schema `inspection`.

use unum_catalog::State;
use unum_catalog::settings::rollout::{awaits_decision, reason_of};
use unum_dialect::syntax::names::INSPECTION;
use unum_proto::stored::{EvidenceVerdict, Rollout, RolloutEvidence, RolloutState};
use unum_proto::typed_rows;

use super::read_context::{ReadContext, Reads, RowIter, SystemTable};
use super::unum::config::{changes, rollbacks};
use super::verdicts;

/// The state of an experiment that has its verdict.
pub const EXPERIMENT: &str = "experiment";

/// The `state` of `inspection.rollouts`.
pub fn state_name(state: &State, rollout: &Rollout) -> &'static str {
    if let Some(rollback) = rollout.rollback {
        return rollbacks::progress(state, rollback.into());
    }
    match rollout.state() {
        RolloutState::Tripped | RolloutState::RolledBack => rollbacks::ROLLED_BACK,
        RolloutState::Completed => "completed",
        RolloutState::Cancelled => "cancelled",
        RolloutState::Baking if awaits_decision(rollout) && rollout.pause_reason.is_empty() => EXPERIMENT,
        _ if rollout.is_paused => "paused",
        RolloutState::Suspended => "paused",
        RolloutState::Untested => "untested",
        RolloutState::Applying => "applying",
        RolloutState::Baking => "baking",
    }
}

fn stage_state(state: &State, rollout: &Rollout, index: usize) -> &'static str {
    let stage = &rollout.stages[index];
    match stage.started_at_us {
        None => "not started",
        _ if stage.is_forced => "forced",
        _ if index < rollout.stage as usize || rollout.state() == RolloutState::Completed => "passed",
        _ => state_name(state, rollout),
    }
}

fn nullable(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

/// Whether `table` is one of the rollout tables. They share the privilege of `config_changes`.
pub(super) fn contains(table: &SystemTable) -> bool {
    [&ROLLOUTS, &NODES, &EVIDENCE, &verdicts::TABLE].into_iter().any(|own| std::ptr::eq(own, table))
}

/// The rollouts whose change the reader sees in `config_changes`.
pub(super) fn visible(view: &ReadContext) -> impl Iterator<Item = (u64, &Rollout)> {
    view.state.rollouts().filter(|(id, _)| changes::is_shown(view, (*id).into()))
}

typed_rows! {
    const ROLLOUT_COLUMNS;
    fn rollout_row(state: &State, id: u64, rollout: &Rollout) {
        let sizes = || rollout.stages.iter().map(|stage| stage.nodes.len() as u64);
        let guards = rollout.guards.join(", ");
    }
    "change_id": UInt64, "Change ID" => id;
    "state": Text, "applying, baking, experiment, paused, untested, completed, rolling back, rolled back, rollback failed or cancelled" => state_name(state, rollout);
    "stage": UInt64, "Current or final stage, from 1" => u64::from(rollout.stage) + 1;
    "stages": UInt64, "Number of stages" => rollout.stages.len() as u64;
    "changed_nodes": UInt64, "Number of nodes in the stages that have started" => sizes().take(rollout.stage as usize + 1).sum::<u64>();
    "nodes": UInt64, "Number of nodes in all stages" => sizes().sum::<u64>();
    "reason": Text, "Why the guard stopped the rollout, and any nodes that joined too late for it; NULL if neither applies" => nullable(reason_of(rollout));
    "bake_s": UInt64, "Observation time per stage in seconds" => rollout.bake_s;
    "guards": Text, "Rules in the GUARD clause" => nullable(&guards);
    "author": Text, "User whose privileges it acts with; NULL without authentication" => nullable(&rollout.author);
    "started_at": Timestamp, "Start of the first stage (leader clock)" => rollout.stages.first().and_then(|stage| stage.started_at_us);
    "updated_at": Timestamp, "Time of the last step (leader clock)" => rollout.updated_at_us;
    "rollback_id": UInt64, "ID of the change that restores the old values" => rollout.rollback;
    "verdict": Text, "Whether the change has helped: better, worse or no evidence; NULL until a stage has been judged" => verdicts::of_rollout(rollout);
}

typed_rows! {
    const NODE_COLUMNS;
    fn node_row(id: u64, rollout: &Rollout, index: usize, stage_state: &str, node: &str) {
        let (node_type, node_id) = node.split_once('/').unzip();
    }
    "change_id": UInt64, "Change ID" => id;
    "stage": UInt64, "Stage that changes the node, from 1" => index as u64 + 1;
    "node_type": Text, "Node type" => node_type;
    "node_id": Text, "Node ID" => node_id;
    "stage_state": Text, "not started, passed, forced, or the state of the rollout" => stage_state;
    "started_at": Timestamp, "Start of the stage (leader clock)" => rollout.stages[index].started_at_us;
    "ended_at": Timestamp, "End of the stage (leader clock)" => rollout.stages[index].ended_at_us;
}

typed_rows! {
    const EVIDENCE_COLUMNS;
    fn evidence_row(id: u64, index: usize, evidence: &RolloutEvidence) {
        let (node_type, node_id) = evidence.node.split_once('/').unzip();
        let verdict = match evidence.verdict() {
            EvidenceVerdict::Worse => "worse",
            EvidenceVerdict::Untested => "untested",
            EvidenceVerdict::Ok => "ok",
        };
    }
    "change_id": UInt64, "Change ID" => id;
    "stage": UInt64, "Stage, from 1" => index as u64 + 1;
    "node_type": Text, "Node type; NULL if the row concerns no single node" => node_type;
    "node_id": Text, "Node ID" => node_id;
    "verdict": Text, "worse, untested or ok" => verdict;
    "summary": Text, "The observation in one sentence" => evidence.summary.as_str();
    "measure": Text, "Name and unit of the metric in the before and after columns" => nullable(&evidence.measure);
    "before_value": Float64, "Value on this node before the rollout" => evidence.before.map(f64::from_bits);
    "after_value": Float64, "Value on this node during the stage" => evidence.after.map(f64::from_bits);
    "others_before": Float64, "Value on the median comparison node before the rollout" => evidence.others_before.map(f64::from_bits);
    "others_after": Float64, "Value on that node during the stage" => evidence.others_after.map(f64::from_bits);
    "query": Text, "A SELECT that shows the evidence" => nullable(&evidence.query);
}

pub(super) static ROLLOUTS: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "rollouts",
    comment: "Progress and verdict of each guarded rollout",
    columns: ROLLOUT_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rollout_rows(view).collect(),
};

pub(super) static NODES: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "rollout_nodes",
    comment: "The stage of each node in a guarded rollout",
    columns: NODE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| node_rows(view).collect(),
};

pub(super) static EVIDENCE: SystemTable = SystemTable {
    schema: INSPECTION,
    name: "rollout_evidence",
    comment: "Evidence for the guard's last decision in each stage: up to 20 rows, worst first",
    columns: EVIDENCE_COLUMNS,
    reads: Reads::Nothing,
    rows: |view| evidence_rows(view).collect(),
};

pub(super) fn rollout_rows(view: &ReadContext) -> RowIter<'_> {
    Box::new(visible(view).map(|(id, rollout)| rollout_row(&view.state, id, rollout)))
}

fn stages(view: &ReadContext) -> impl Iterator<Item = (u64, &Rollout, usize)> {
    visible(view).flat_map(|(id, rollout)| (0..rollout.stages.len()).map(move |index| (id, rollout, index)))
}

pub(super) fn node_rows(view: &ReadContext) -> RowIter<'_> {
    Box::new(stages(view).flat_map(|(id, rollout, index)| {
        let state = stage_state(&view.state, rollout, index);
        rollout.stages[index].nodes.iter().map(move |node| node_row(id, rollout, index, state, node))
    }))
}

pub(super) fn evidence_rows(view: &ReadContext) -> RowIter<'_> {
    Box::new(stages(view).flat_map(|(id, rollout, index)| {
        rollout.stages[index].evidence.iter().map(move |evidence| evidence_row(id, index, evidence))
    }))
}
