//! Starts a change: stores its desired values and its targets. Part of the data format.

use std::collections::BTreeMap;

use unum_proto::model::{ChangeId, NodeKey};
use unum_proto::stored::TypeValue;

use super::change::{ConfigDone, ConfigIntent, ConfigProposal, ConfigRefusal};
use super::records::{ConfigChange, ConfigRecord, ConfigRecordKey, Desired, Kind, Phase, Setting, Target, TargetState};
use super::type_values::common_values;
use crate::transition::Transition;
use crate::{NodeStatus, State};

impl State {
    fn is_running(&self, node: &NodeKey) -> bool {
        self.nodes.get(node).is_some_and(|node| node.status == NodeStatus::Up)
            && self.publishers.get(node).is_none_or(|lease| !lease.released)
    }
}

impl Transition<'_> {
    pub(super) fn begin(&mut self, proposal: ConfigProposal) -> Result<ConfigDone, ConfigRefusal> {
        let ConfigProposal { change_key, who, host, statement, wish } = proposal;
        let id = ChangeId::from(self.state.revision);
        let is_for_types = wish.is_for_types();
        let at_us = self.at_us;
        let change = |kind, phase, enforce| {
            Some(ConfigRecord::Change(ConfigChange { change_key, who, host, at_us, statement, kind, phase, enforce }))
        };
        match wish {
            ConfigIntent::Set { assignments, seen, canaries, if_revision, enforce } => {
                self.state.check_open_changes()?;
                // In a large fleet, some node's settings are always changing. A selection by type does not depend on
                // their values.
                let has_moved = self.state.config.version != seen;
                if has_moved && !is_for_types {
                    return Err(ConfigRefusal::Moved);
                }
                let mut type_values = BTreeMap::new();
                for (key, value) in assignments.iter().filter_map(|one| one.service_key().zip(one.value.plain())) {
                    let value = self.state.declared_value(&key, value, if_revision).map_err(ConfigRefusal::Refused)?;
                    type_values.insert(key, value);
                }
                let secrets = self.state.secrets_of_services(&assignments);
                for key in secrets.keys() {
                    self.state.check_type_revision(key, if_revision).map_err(ConfigRefusal::Refused)?;
                    type_values.insert(key.clone(), TypeValue { is_secret: true, ..TypeValue::default() });
                }
                let mut targets = BTreeMap::new();
                if type_values.is_empty() || assignments.iter().any(|one| !one.nodes.is_empty()) {
                    targets = self.targets_of(assignments, if_revision, has_moved)?;
                }
                self.replace_pending(id, &mut targets);
                self.check(&targets)?;
                let phase = self.choose_canaries(&mut targets, canaries);
                self.put_config(ConfigRecordKey::Change(id), change(Kind::Set, phase, enforce));
                if is_for_types {
                    type_values.extend(common_values(targets.iter()));
                }
                for (key, value) in type_values {
                    let sealed = secrets.get(&key).cloned().unwrap_or_default();
                    self.add_type_value(key, id, TypeValue { is_enforced: enforce, sealed, ..value });
                }
                for (setting, target) in targets {
                    if target.state != TargetState::Waiting {
                        self.set_desired(id, &setting, target.value.clone());
                    }
                    self.put_config(ConfigRecordKey::Target(id, setting), Some(ConfigRecord::Target(target)));
                }
            }
            ConfigIntent::Rollback { of } => {
                self.known(of)?;
                self.put_config(ConfigRecordKey::Change(id), change(Kind::Rollback { of }, Phase::Running, false));
                self.roll_back(id, of)?;
            }
        }
        self.evict_oldest_change(id);
        Ok(ConfigDone { change: id, duplicate: false })
    }

    /// Sends its value to a node that has waited for canaries or for its stage.
    pub(super) fn release_target(&mut self, id: ChangeId, setting: Setting, target: Target) {
        self.set_desired(id, &setting, self.state.target_value(id, &setting, &target));
        let target = Target { state: TargetState::Pending, ..target };
        self.put_config(ConfigRecordKey::Target(id, setting.clone()), Some(ConfigRecord::Target(target)));
        if self.state.follows_type(&setting.node)
            && let Some(offered) = self.state.offered(&setting)
        {
            self.end_overtaken_requests(offered.change, &setting);
        }
    }

    /// Lets the new `targets` of change `id` replace the requests that need not block them.
    pub(super) fn replace_pending(&mut self, id: ChangeId, targets: &mut BTreeMap<Setting, Target>) {
        let why = format!("change {id} replaced it");
        for (setting, target) in targets {
            if self.withdraw_request(setting, &why) {
                target.before = self.state.config.desired_of(setting).map(|own| Desired::clone(own));
            }
        }
    }

    /// Ends a setting's reapplication, or cancels a value that is pending on a stopped node. Returns whether it cancelled.
    pub(super) fn withdraw_request(&mut self, setting: &Setting, why: &str) -> bool {
        self.end_reapplication(setting);
        let Some(id) = self.state.config.open.get(setting).copied() else { return false };
        let Some(target) = self.state.target(id, setting).cloned() else { return false };
        let is_stuck = target.state == TargetState::Pending
            && !self.state.is_running(&setting.node)
            && self.state.active_rollout(id).is_none();
        if is_stuck {
            self.cancel_open_target(id, setting.clone(), target, why);
        }
        is_stuck
    }
}
