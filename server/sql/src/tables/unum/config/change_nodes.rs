//! `unum.config_change_nodes`: the values that each change sets, and its progress on each node.

use unum_catalog::State;
use unum_catalog::config::{Setting, Target, TargetState, config_row};
use unum_proto::model::{CONFIG_TABLE, ChangeId, ConfigOutcome};
use unum_proto::typed_rows;

use super::{shown, wanted};
use crate::syntax::names::DEFAULT_SCHEMA;
use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(state: &State, id: ChangeId, setting: &Setting, target: &Target) {
        let actual = config_row(state, &setting.node, &setting.key).and_then(|row| row.value);
        let is_set = matches!(target.state, TargetState::Decided(ConfigOutcome::Applied | ConfigOutcome::NeedsRestart));
        let warning = state.target_details(id, setting).filter(|_| is_set).and_then(|details| details.warning.as_deref());
    }
    "change_id": UInt64, "Change ID" => id;
    "node_type": Text, "Node type" => setting.node.node_type.as_str();
    "node_id": Text, "Node ID" => setting.node.id.as_str();
    "key": Text, "Setting name" => setting.key.as_str();
    "old": Text, "Value when the change was committed; secrets are masked" => shown(target.old.as_deref(), target.secret);
    "desired": Text, "Desired value" => wanted(&target.value, target.secret);
    "actual": Text, "Value in the node's last push" => shown(actual, target.secret);
    "state": Text, "State: waiting (for a resume or its stage), pending, applied, needs restart, failed, rejected or cancelled" => target.state.as_str();
    "error": Text, "Reason the value was not applied, or a warning about the value" => target.state.error().or(warning);
    "attempts": UInt64, "Number of attempts by the node" => target.attempts;
    "applied_at": Timestamp, "Time of the node's last report (leader clock)" => target.reported_at_us;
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
    Box::new(view.state.config.targets.iter().flat_map(move |(id, targets)| {
        let shown = targets.iter().filter(move |(setting, _)| view.shows_settings_of(&TABLE, &setting.node));
        shown.map(move |(setting, target)| row(&view.state, *id, setting, target))
    }))
}
