//! What became of the changes that were rolled back.

use std::collections::BTreeMap;

use unum_catalog::State;
use unum_catalog::settings::{Kind, TargetState};
use unum_proto::model::ChangeId;

use super::changes::is_failed;

pub(crate) const ROLLED_BACK: &str = "rolled back";

/// The latest rollback of each change that has one.
pub(super) fn latest(state: &State) -> BTreeMap<ChangeId, ChangeId> {
    let rollbacks = state.config.changes.iter().filter_map(|(id, change)| match change.kind {
        Kind::Set => None,
        Kind::Rollback { of } => Some((of, *id)),
    });
    rollbacks.collect()
}

/// The state of a change whose latest rollback is `rollback`.
pub(crate) fn progress(state: &State, rollback: ChangeId) -> &'static str {
    let targets = state.config.targets.get(&rollback);
    let any = |is: fn(&TargetState) -> bool| targets.is_some_and(|all| all.values().any(|one| is(&one.state)));
    if any(TargetState::is_open) {
        "rolling back"
    } else if any(|state| is_failed(state) || matches!(state, TargetState::Cancelled(_))) {
        "rollback failed"
    } else {
        ROLLED_BACK
    }
}
