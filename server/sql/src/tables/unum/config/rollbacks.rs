//! What became of the changes that were rolled back.

use std::collections::BTreeMap;

use unum_catalog::State;
use unum_catalog::settings::{Kind, TargetState};
use unum_proto::model::{ChangeId, FeatureLevel};

use super::changes::is_failed;

pub(crate) const ROLLED_BACK: &str = "rolled back";

/// The latest rollback of each change that has one. Below level 6 there are none, so that the replicas of both releases
/// show the same states during an upgrade.
pub(super) fn latest(state: &State) -> BTreeMap<ChangeId, ChangeId> {
    if state.level() < FeatureLevel::V6 {
        return BTreeMap::new();
    }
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
