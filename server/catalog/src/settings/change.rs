//! The lifecycle of a configuration change: start, resume after the canaries, cancel, roll back. Each step is atomic.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::secrets::is_secret_value_in_apply;
use unum_proto::model::{ChangeId, ConfigOutcome, ConfigType, ConfigValue, MASK, NodeKey};
use unum_proto::stored::{RolloutState, TypeValueState};

use super::records::{ConfigChange, ConfigRecord, ConfigRecordKey, Desired, Phase, Setting, Target, TargetState};
use super::rows::{ConfigRow, config_row, setting_facts};
use super::{CHANGES_MAX, LEVEL_4_TARGETS_MAX, TARGETS_MAX};
use crate::replay::Database;
use crate::transition::Transition;
use crate::{NodeStatus, State};

/// A request to change node configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigProposal {
    /// The idempotency key, which distinguishes a retry from a new change.
    pub change_key: String,
    /// The requesting user, as reported by the client.
    pub who: String,
    /// The client's address.
    pub host: String,
    /// The statement text, with secrets masked.
    pub statement: String,
    /// The requested operation.
    pub wish: ConfigIntent,
}

/// The operation that a configuration change performs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigIntent {
    /// Sets new values.
    Set {
        /// The values and their target nodes.
        assignments: Vec<Assignment>,
        /// The configuration version at which the target nodes were resolved.
        seen: u64,
        /// The number of nodes that receive the change first. The rest wait until it is resumed.
        canaries: Option<u32>,
        /// Rejects the change if any target setting changed after this revision.
        if_revision: Option<u64>,
        /// Whether to reapply the value if it is changed outside Unum.
        enforce: bool,
    },
    /// Restores the values from before another change, and cancels that change's open targets.
    Rollback {
        /// The change to roll back.
        of: ChangeId,
    },
}

impl ConfigIntent {
    /// Makes the values count for the types of their nodes too, from feature level 4 on. The mark is an assignment
    /// without nodes, because this postcard type cannot gain a field.
    #[must_use]
    pub fn for_types(mut self) -> Self {
        if let Self::Set { assignments, .. } = &mut self {
            assignments.push(Assignment { key: String::new(), value: "".into(), nodes: Vec::new() });
        }
        self
    }

    pub(crate) fn is_for_types(&self) -> bool {
        matches!(self, Self::Set { assignments, .. } if assignments.iter().any(|one| one.nodes.is_empty()))
    }
}

/// One key and value for some nodes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    pub key: String,
    pub value: ConfigValue,
    /// The nodes, each once.
    pub nodes: Vec<NodeKey>,
}

/// An action on a change in progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigStep {
    /// Rolls the change out to the nodes after the canaries.
    Resume,
    /// Withdraws the change from nodes that have not reported an outcome.
    Cancel,
}

/// A change was committed, now or by an earlier attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConfigDone {
    /// The change's id.
    pub change: ChangeId,
    /// Whether an earlier attempt already committed the change.
    pub duplicate: bool,
}

/// Why a configuration change was rejected. The state is unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConfigRefusal {
    /// The configuration changed after the target nodes were resolved. Resolve them again and retry.
    Moved,
    /// The change is invalid for this reason.
    Refused(String),
}

pub(crate) fn refused<T>(why: String) -> Result<T, ConfigRefusal> {
    Err(ConfigRefusal::Refused(why))
}

pub(crate) fn too_many_changes<T>() -> Result<T, ConfigRefusal> {
    refused(format!(
        "the limit of {CHANGES_MAX} changes in progress has been reached; find them in config_changes and cancel some \
         with CANCEL CHANGE"
    ))
}

pub(super) fn set_by_later_change<T>(later: ChangeId, Setting { node, key }: &Setting) -> Result<T, ConfigRefusal> {
    refused(format!("a later change ({later}) also set {key} of node {node}; roll back that change first"))
}

pub(super) fn unknown_former_value<T>(of: ChangeId, key: &str, holder: &str) -> Result<T, ConfigRefusal> {
    refused(format!("the value of {key} on {holder} before change {of} is unknown; set it with SET CONFIG"))
}

impl State {
    pub(super) fn check_not_open(&self, setting: &Setting) -> Result<(), ConfigRefusal> {
        let Setting { node, key } = setting;
        let Some(other) = self.config.open.get(setting) else { return Ok(()) };
        refused(format!(
            "change {other} is in progress and also sets {key} of node {node}; wait for it or run CANCEL CHANGE {other}"
        ))
    }
}

/// Validates a value against the type that its node declared. The error message masks secrets.
pub(super) fn check_type(state: &State, setting: &Setting, value: &str, is_secret: bool) -> Result<(), String> {
    let Setting { node, key } = setting;
    let data_type = config_row(state, node, key).map_or(ConfigType::Text, |row| row.data_type);
    if Database::in_apply(state, node).is_some_and(|database| database.may_accept(&data_type, value)) {
        return Ok(());
    }
    data_type.check(value).map_err(|remedy| {
        let shown = if is_secret { MASK } else { value };
        format!("{shown:?} is not a valid {data_type} value for {key} of node {node}; {remedy}")
    })
}

impl Transition<'_> {
    /// Starts a change atomically: either all of its targets are valid, or nothing changes.
    pub(crate) fn propose_config(&mut self, proposal: ConfigProposal) -> Result<ConfigDone, ConfigRefusal> {
        if let Some(change) = self.state.config.by_change_key.get(&proposal.change_key) {
            return Ok(ConfigDone { change: *change, duplicate: true });
        }
        self.atomically(|draft| match draft.state.apply_rules().keeps_service_values() {
            true => draft.begin(proposal),
            false => draft.begin_at_level_4(proposal),
        })
    }

    /// Works on a copy, so that a rejection midway leaves the state unchanged.
    pub(super) fn atomically<T, E>(&mut self, edit: impl FnOnce(&mut Transition<'_>) -> Result<T, E>) -> Result<T, E> {
        let mut drafted = self.state.clone();
        let done = edit(&mut Transition { state: &mut drafted, at_us: self.at_us, by: None, affected: self.affected })?;
        *self.state = drafted;
        Ok(done)
    }

    /// `has_moved` tells that some node's settings changed after the nodes were resolved.
    pub(crate) fn targets_of(
        &self,
        assignments: Vec<Assignment>,
        if_revision: Option<u64>,
        has_moved: bool,
    ) -> Result<BTreeMap<Setting, Target>, ConfigRefusal> {
        let count: usize = assignments.iter().map(|assignment| assignment.nodes.len()).sum();
        if count == 0 {
            return refused("no node matches; see SELECT node_type, node_id, key FROM cluster_config".into());
        }
        let limit = if self.state.apply_rules().allows_large_changes() { LEVEL_4_TARGETS_MAX } else { TARGETS_MAX };
        if count > limit {
            return refused(format!(
                "the change targets {count} settings, but the limit is {limit}; split it into smaller changes"
            ));
        }
        let mut targets = BTreeMap::new();
        for Assignment { key, value, nodes } in assignments {
            for node in nodes {
                let row = match config_row(self.state, &node, &key) {
                    None if has_moved => continue,
                    None => return Err(ConfigRefusal::Moved),
                    Some(row) => row,
                };
                // The proposer checked the replicas' other settings, and sealed only the values that were secret then.
                if has_moved && (self.state.manages(&node) || (row.secret && value.plain().is_some())) {
                    return Err(ConfigRefusal::Moved);
                }
                let setting = Setting::new(&node, &key);
                if let (Some(expected), Some(changed)) = (if_revision, self.changed_at(&setting))
                    && changed > expected
                    && !planted(Bug::IgnoreRevision)
                {
                    return refused(format!(
                        "{} of node {} was changed at revision {changed}, after revision {expected}; read the \
                         current value and retry",
                        setting.key, setting.node,
                    ));
                }
                let target = self.new_target(&setting, &row, value.clone());
                targets.insert(setting, target);
            }
        }
        if targets.is_empty() { Err(ConfigRefusal::Moved) } else { Ok(targets) }
    }

    pub(crate) fn new_target(&self, setting: &Setting, row: &ConfigRow<'_>, value: ConfigValue) -> Target {
        // A node that already has the value is done, unless a different value is currently desired.
        let wanted = self.state.desired_value(setting);
        // Compare database settings as text, because each database defines its own units: in Redis, `1g` is not
        // 1073741824.
        let is_database = Database::in_apply(self.state, &setting.node).is_some();
        let data_type = if is_database { &ConfigType::Text } else { &row.data_type };
        let is_same =
            |other: Option<&str>| other.zip(value.plain()).is_some_and(|(other, value)| data_type.same(other, value));
        // A transactional node must also persist a value that it is already running with.
        let is_lasting = || {
            !self.state.apply_rules().has_transactional_settings()
                || setting_facts(self.state, setting)
                    .is_none_or(|facts| !facts.is_transactional || is_same(facts.persisted))
        };
        let has = !row.secret
            && is_same(row.value)
            && wanted.is_none_or(|wanted| is_same(wanted.value.plain()))
            && is_lasting();
        Target {
            old: row.value.map(str::to_owned),
            secret: row.secret || value.plain().is_none_or(|value| self.looks_secret(setting, value)),
            value,
            state: if has { TargetState::Decided(ConfigOutcome::Applied) } else { TargetState::Pending },
            attempts: 0,
            reported_at_us: None,
            reported_at: None,
            before: self.state.config.desired_of(setting).map(|own| Desired::clone(own)),
        }
    }

    /// Whether `value` looks like a secret to `is_secret_value_in_apply`. That rule cannot change and misclassifies
    /// MySQL's `optimizer_switch`, so this setting is exempt. Queries still mask values by the current rule.
    fn looks_secret(&self, setting: &Setting, value: &str) -> bool {
        let is_exempt = setting.key == "optimizer_switch" && Database::in_apply(self.state, &setting.node).is_some();
        !is_exempt && is_secret_value_in_apply(value)
    }

    /// The revision at which a setting's published or desired value last changed.
    fn changed_at(&self, setting: &Setting) -> Option<u64> {
        let wanted = self.state.desired_value(setting).map(|wanted| wanted.revision);
        let was = self.state.config.last_span(&setting.node, &setting.key).map(|(_, span)| span.until);
        wanted.max(was)
    }

    /// The values that a change's settings had before it, except on the nodes of services.
    pub(crate) fn former_values(&self, of: ChangeId) -> Result<BTreeMap<Setting, Target>, ConfigRefusal> {
        let mut targets = BTreeMap::new();
        for (setting, target) in self.state.config.targets.get(&of).into_iter().flatten() {
            let is_unreported = matches!(target.state, TargetState::Cancelled(_)) && target.attempts == 0;
            if self.state.follows_type(&setting.node) || (is_unreported && !self.state.is_in_doubt(of, setting, target))
            {
                continue;
            }
            // Skip nodes and keys that no longer exist.
            let Some(row) = config_row(self.state, &setting.node, &setting.key) else { continue };
            if let Some(wanted) = self.state.config.desired_of(setting)
                && wanted.change > of
            {
                return set_by_later_change(wanted.change, setting);
            }
            let former = match (&target.before, &target.old) {
                (Some(before), _) if !self.state.was_replaced(of, setting, before, &row) => before.value.clone(),
                (_, Some(old)) if old != MASK => old.as_str().into(),
                _ => return unknown_former_value(of, &setting.key, &format!("node {}", setting.node)),
            };
            let is_bare = former.plain().is_some_and(|value| row.secret || self.looks_secret(setting, value));
            if is_bare && self.state.config.sealing_keys.contains_key(&setting.node) {
                return refused(format!(
                    "the value of {} on node {} before change {of} is an unencrypted secret and cannot be \
                     restored; set it with SET CONFIG",
                    setting.key, setting.node,
                ));
            }
            let may_have_record = (is_unreported || target.attempts > 0) && self.state.is_transactional(setting);
            let mut target = self.new_target(setting, &row, former);
            // The node must restore its record, or remove the override that the change added, even if the setting
            // already has its former value.
            if may_have_record || self.state.added_override(of, setting) {
                target.state = TargetState::Pending;
            }
            targets.insert(setting.clone(), target);
        }
        Ok(targets)
    }

    /// Rejects targets with a removed node, an invalid value or another change in progress.
    pub(crate) fn check(&self, targets: &BTreeMap<Setting, Target>) -> Result<(), ConfigRefusal> {
        for (setting, target) in targets {
            let node = &setting.node;
            if self.state.nodes.get(node).is_none_or(|node| node.status == NodeStatus::Removed) {
                return refused(format!("node {node} was removed"));
            }
            if let Some(value) = target.value.plain() {
                check_type(self.state, setting, value, target.secret).map_err(ConfigRefusal::Refused)?;
            }
            self.state.check_not_open(setting)?;
        }
        Ok(())
    }

    /// Holds back the targets of all but the first `canaries` nodes, and returns the initial phase.
    pub(crate) fn choose_canaries(&self, targets: &mut BTreeMap<Setting, Target>, canaries: Option<u32>) -> Phase {
        let Some(canaries) = canaries else { return Phase::Running };
        let nodes: BTreeSet<NodeKey> = targets.keys().map(|setting| setting.node.clone()).collect();
        let first: BTreeSet<&NodeKey> = nodes.iter().take(canaries as usize).collect();
        for (setting, target) in targets.iter_mut() {
            if !first.contains(&setting.node) && target.state == TargetState::Pending {
                target.state = TargetState::Waiting;
            }
        }
        match targets.values().any(|target| target.state == TargetState::Waiting) {
            true => Phase::Canary,
            false => Phase::Running,
        }
    }

    /// Makes `value` the node's own, unless the node shares it with its type.
    pub(crate) fn set_desired(&mut self, change: ChangeId, setting: &Setting, value: ConfigValue) {
        self.end_reapplication(setting);
        let of_type = self.state.type_value(&setting.type_key(), change);
        let is_shared = of_type.is_some_and(|one| one.value.is_some() && one.state() == TypeValueState::Desired);
        if is_shared && self.state.follows_type(&setting.node) {
            return;
        }
        let desired = Desired { value, change, revision: self.state.revision };
        self.put_config(ConfigRecordKey::Desired(setting.clone()), Some(ConfigRecord::Desired(desired)));
    }

    /// Resumes or cancels a change. Idempotent.
    pub(crate) fn step_config(&mut self, id: ChangeId, step: ConfigStep) -> Result<ConfigDone, ConfigRefusal> {
        let done = ConfigDone { change: id, duplicate: false };
        let is_rollout = self.state.active_rollout(id).is_some();
        match step {
            ConfigStep::Resume if is_rollout => refused(format!("change {id} is a rollout, which advances by stages")),
            ConfigStep::Cancel if is_rollout => {
                self.cancel(id, "the rollout was cancelled")?;
                self.end_rollout(id, RolloutState::Cancelled, None);
                Ok(done)
            }
            ConfigStep::Cancel => self.cancel(id, "").map(|()| done),
            // A change that also waits after its canaries must be resumed again.
            ConfigStep::Resume if self.state.is_change_held(id) => {
                self.release_targets(id);
                Ok(done)
            }
            ConfigStep::Resume => {
                let change = self.known(id)?;
                match change.phase {
                    Phase::Cancelled => return refused(format!("change {id} was cancelled; run SET CONFIG again")),
                    Phase::Running => return Ok(ConfigDone { duplicate: true, ..done }),
                    Phase::Canary => {}
                }
                let change = ConfigChange { phase: Phase::Running, ..change };
                self.put_config(ConfigRecordKey::Change(id), Some(ConfigRecord::Change(change)));
                for (setting, target) in self.targets_in(id, |state| *state == TargetState::Waiting) {
                    self.release_target(id, setting, target);
                }
                Ok(done)
            }
        }
    }

    pub(super) fn known(&self, id: ChangeId) -> Result<ConfigChange, ConfigRefusal> {
        match self.state.config.changes.get(&id) {
            Some(change) => Ok(change.as_ref().clone()),
            None => refused(format!("unknown change {id}; see SELECT * FROM config_changes")),
        }
    }

    pub(super) fn targets_in(&self, id: ChangeId, is_in: impl Fn(&TargetState) -> bool) -> Vec<(Setting, Target)> {
        let targets = self.state.config.targets.get(&id).into_iter().flatten();
        let chosen = targets.filter(|(_, target)| is_in(&target.state));
        chosen.map(|(setting, target)| (setting.clone(), target.as_ref().clone())).collect()
    }

    /// Cancels a change's open targets.
    pub(crate) fn cancel(&mut self, id: ChangeId, why: &str) -> Result<(), ConfigRefusal> {
        let change = self.known(id)?;
        let open = self.targets_in(id, TargetState::is_open);
        if open.is_empty() {
            return match change.phase {
                Phase::Cancelled => Ok(()),
                _ if why.is_empty() => refused(format!(
                    "change {id} has already finished; run ROLLBACK CHANGE {id} to restore the previous values"
                )),
                _ => Ok(()),
            };
        }
        for (setting, target) in open {
            self.cancel_open_target(id, setting, target, why);
        }
        let change = ConfigChange { phase: Phase::Cancelled, ..change };
        self.put_config(ConfigRecordKey::Change(id), Some(ConfigRecord::Change(change)));
        Ok(())
    }

    /// Cancels a target that its node may be applying.
    pub(super) fn cancel_open_target(&mut self, id: ChangeId, setting: Setting, target: Target, why: &str) {
        if target.state == TargetState::Pending && self.state.is_transactional(&setting) {
            self.edit_details(id, &setting, |details| details.was_pending = true);
        }
        self.cancel_target(id, setting, target, why);
    }

    /// Cancels one target and restores the previous desired value.
    pub(super) fn cancel_target(&mut self, id: ChangeId, setting: Setting, target: Target, why: &str) {
        self.restore_desired(id, &setting, &target);
        self.mark_cancelled(id, setting, target, why);
    }

    pub(super) fn mark_cancelled(&mut self, id: ChangeId, setting: Setting, target: Target, why: &str) {
        let state = TargetState::Cancelled(why.to_owned());
        let target =
            Target { state, reported_at_us: Some(self.at_us), reported_at: Some(self.state.revision), ..target };
        self.put_config(ConfigRecordKey::Target(id, setting), Some(ConfigRecord::Target(target)));
    }

    pub(crate) fn restore_desired(&mut self, id: ChangeId, setting: &Setting, target: &Target) {
        if self.state.config.desired_of(setting).is_some_and(|wanted| wanted.change == id) {
            let before = target.before.clone().map(ConfigRecord::Desired);
            self.put_config(ConfigRecordKey::Desired(setting.clone()), before);
        }
    }
}
