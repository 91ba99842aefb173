//! `unum.config_changes`: all node configuration changes.

use unum_catalog::State;
use unum_catalog::access::TableVisibility;
use unum_catalog::settings::{ConfigChange, Kind, Phase, Target, TargetState};
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::{ChangeId, ConfigOutcome};
use unum_proto::stored::RolloutState;
use unum_proto::typed_rows;

use super::rollbacks;
use crate::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(state: &State, id: ChangeId, change: &ConfigChange, rollback: Option<ChangeId>) {
        let targets = state.config.targets.get(&id).into_iter().flatten().map(|(_, target)| target.as_ref());
        let count = |is: fn(&TargetState) -> bool| targets.clone().filter(|target| is(&target.state)).count() as u64;
        let of_rollout = state.rollout(id).and_then(|rollout| match rollout.state() {
            RolloutState::Completed => None,
            RolloutState::Tripped => Some("failed"),
            RolloutState::RolledBack | RolloutState::Cancelled => Some("cancelled"),
            _ => Some("running"),
        });
        let held = state.is_change_held(id).then_some("held");
        let undone = rollback.map(|rollback| rollbacks::progress(state, rollback));
        let state_name = held.or(of_rollout).unwrap_or_else(|| state_of(change, targets.clone(), undone));
        let rollback_of = match change.kind {
            Kind::Set => None,
            Kind::Rollback { of } => Some(of),
        };
    }
    "id": UInt64, "Change ID, equal to its commit revision" => id;
    "state": Text, "State: running, canary (waiting for RESUME CHANGE), held (likewise, after a restore), done, needs restart, failed or cancelled. After its rollback, a change that was done or needed a restart is rolling back, rolled back or rollback failed" => state_name;
    "statement": Text, "Statement text, with secrets masked" => change.statement.as_str();
    "targets": UInt64, "Number of settings targeted" => targets.clone().count() as u64;
    "applied": UInt64, "Number of settings applied or awaiting a restart" => count(is_applied);
    "failed": UInt64, "Number of settings that failed or were rejected" => count(is_failed);
    "open": UInt64, "Number of settings that are waiting or pending" => count(TargetState::is_open);
    "who": Text, "User who made the change; client-supplied if authentication is disabled" => change.who.as_str();
    "host": Text, "Client address" => change.host.as_str();
    "created_at": Timestamp, "Commit time (leader clock)" => change.at_us;
    "rollback_of": UInt64, "ID of the change that this one rolls back" => rollback_of;
    "enforce": Bool, "Whether the value is reapplied after it drifts" => state.enforces(id);
    "change_key": Text, "Idempotency key that identifies retries" => change.change_key.as_str();
}

/// One row per change, oldest first.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "config_changes",
    comment: "Configuration changes: up to 1000 recent ones, and all that are in progress or whose values are still desired",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows: |view| rows(view).collect(),
};

/// The state of a change, from those of its targets. `undone` is the progress of its rollback.
fn state_of<'a>(
    change: &ConfigChange,
    targets: impl Iterator<Item = &'a Target> + Clone,
    undone: Option<&'static str>,
) -> &'static str {
    let any = |is: fn(&TargetState) -> bool| targets.clone().any(|target| is(&target.state));
    match change.phase {
        Phase::Cancelled => "cancelled",
        Phase::Running if any(TargetState::is_open) => "running",
        _ if any(is_failed) => "failed",
        Phase::Canary if any(TargetState::is_open) => "canary",
        _ if any(|state| *state == TargetState::Decided(ConfigOutcome::NeedsRestart)) => {
            undone.unwrap_or("needs restart")
        }
        _ => undone.unwrap_or("done"),
    }
}

/// Whether a node failed to apply a value or rejected it.
pub fn is_failed(state: &TargetState) -> bool {
    matches!(state, TargetState::Decided(ConfigOutcome::Failed(_) | ConfigOutcome::Rejected(_)))
}

/// Whether a node has stored a value, even if it takes effect only after a restart.
pub(super) fn is_applied(state: &TargetState) -> bool {
    matches!(state, TargetState::Decided(ConfigOutcome::Applied | ConfigOutcome::NeedsRestart))
}

/// Whether the reader may see change `id`. A change reveals its values, so the reader needs access to all of its target
/// nodes or, if it has none, to its types.
pub(crate) fn is_shown(view: &ReadContext, id: ChangeId) -> bool {
    if let Some(targets) = view.state.config.targets.get(&id) {
        return targets.keys().all(|setting| view.shows_settings_of(&TABLE, &setting.node));
    }
    let mut types = view.state.type_keys_of(id).peekable();
    match types.peek() {
        Some(_) => types.all(|(node_type, _)| view.shows_type(TABLE.name, node_type)),
        // A rollback's statement has no values.
        None => {
            view.rights().seen(TABLE.name) == TableVisibility::All
                || view.state.config.changes.get(&id).is_some_and(|change| change.kind != Kind::Set)
        }
    }
}

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let state: &State = &view.state;
    let changes = state.config.changes.iter().filter(move |(id, _)| is_shown(view, **id));
    let rollbacks = rollbacks::latest(state);
    Box::new(changes.map(move |(id, change)| row(state, *id, change, rollbacks.get(id).copied())))
}
