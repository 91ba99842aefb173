//! `unum.config_change_nodes`: the values that each change sets, and its progress on each node.

use unum_catalog::State;
use unum_catalog::settings::{Setting, Target, TargetState, setting_facts};
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::{CONFIG_TABLE, ChangeId, ConfigOutcome};
use unum_proto::typed_rows;

use super::changes::is_applied;
use super::preview::{carried_edits, stages, with_unit};
use super::rollbacks::{self, ROLLED_BACK};
use super::{shown, wanted};
use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(state: &State, id: ChangeId, setting: &Setting, target: &Target, stage: Option<u64>, rollback: Option<ChangeId>) {
        let (facts, details) = (setting_facts(state, setting), state.target_details(id, setting));
        let value = state.target_value(id, setting, target);
        let (desired, is_open) = (wanted(&value, target.secret), target.state.is_open());
        let is_set = is_applied(&target.state);
        let restoring = rollback.and_then(|rollback| state.config.targets.get(&rollback)?.get(setting));
        let is_undone = is_set && restoring.is_some_and(|restoring| restoring.state == TargetState::Decided(ConfigOutcome::Applied));
        let warning = details.filter(|_| is_set).and_then(|details| details.warning.as_deref());
        let delay = details.filter(|_| is_open).and_then(|details| details.delay.as_deref());
        let is_verified = match is_open || target.attempts == 0 {
            true => facts.is_some_and(|facts| facts.is_transactional),
            false => details.is_some_and(|details| details.is_verified),
        };
    }
    "change_id": UInt64, "Change ID" => id;
    "node_type": Text, "Node type" => setting.node.node_type.as_str();
    "node_id": Text, "Node ID" => setting.node.id.as_str();
    "key": Text, "Setting name" => setting.key.as_str();
    "old": Text, "Value when the change was committed; secrets are masked" => shown(target.old.as_deref(), target.secret);
    "desired": Text, "Desired value" => desired;
    "actual": Text, "Value in the node's last push" => shown(facts.and_then(|facts| facts.value), target.secret);
    "state": Text, "State: waiting (for a resume or its stage), pending, applied, needs restart, failed, rejected, cancelled or rolled back" => if is_undone { ROLLED_BACK } else { target.state.as_str() };
    "error": Text, "Reason the value was not applied, or a warning about the value" => target.state.error().or(warning).or(delay);
    "attempts": UInt64, "Number of attempts by the node" => target.attempts;
    "applied_at": Timestamp, "Time of the node's last report (leader clock)" => target.reported_at_us;
    "stage": UInt64, "Stage of the rollout that changes the node, from 1" => stage;
    "persisted": Text, "Persisted value in the node's last push; NULL if none or unknown" => shown(facts.and_then(|facts| facts.persisted), target.secret);
    "desired_with_unit": Text, "Desired value, followed by the unit in which the node reads a plain number" => with_unit(desired, facts.and_then(|facts| facts.unit));
    "pending_edits": Text, "While waiting or pending, up to five edits of other settings that a reload or rewrite would carry" => is_open.then(|| carried_edits(state, setting)).flatten();
    "verified": Bool, "Whether the node records its earlier state, checks the result and can undo the change itself" => is_verified;
}

/// One row per change and setting, ordered by change, node and key.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "config_change_nodes",
    comment: "Status of each configuration change, by node and setting",
    columns: COLUMNS,
    reads: Reads::Pushed(CONFIG_TABLE),
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let rollbacks = rollbacks::latest(&view.state);
    Box::new(view.state.config.targets.iter().flat_map(move |(id, targets)| {
        let shown = targets.iter().filter(move |(setting, _)| view.shows_settings_of(&TABLE, &setting.node));
        let (stages, rollback) = (stages(&view.state, *id), rollbacks.get(id).copied());
        shown.map(move |(setting, target)| {
            let stage = if stages.is_empty() { None } else { stages.get(setting.node.to_string().as_str()).copied() };
            row(&view.state, *id, setting, target, stage, rollback)
        })
    }))
}
