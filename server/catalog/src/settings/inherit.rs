//! Cluster-wide settings reach replicas that join later, or that start with an empty directory after a restore.
//!
//! A setting is cluster-wide if `SET CONFIG` has given it the same value on all other replicas.

use unum_proto::model::{ChangeId, NodeKey, REPLICA_TYPE};

use super::records::{ConfigChange, ConfigRecord, ConfigRecordKey, Desired, Kind, Phase, Setting, Target, TargetState};
use super::rows::config_row;
use crate::State;
use crate::transition::Transition;

impl State {
    /// Whether the node is a replica whose settings are inherited and enforced.
    pub(super) fn manages(&self, node: &NodeKey) -> bool {
        node.node_type.as_str() == REPLICA_TYPE && self.apply_rules().manages_replica_settings()
    }

    fn cluster_wide_settings(&self, new: &NodeKey) -> Vec<(String, Desired)> {
        let config = &self.config;
        let others: Vec<_> = config.since.keys().filter(|node| *node != new && self.manages(node)).collect();
        let candidates = others.first().and_then(|first| config.desired.get(*first)).into_iter().flatten();
        let shared = candidates.filter(|(key, desired)| {
            let agrees =
                |node| config.desired_of(&Setting::new(node, key)).is_some_and(|own| own.value == desired.value);
            others.iter().copied().all(agrees)
        });
        shared.map(|(key, desired)| (key.clone(), Desired::clone(desired))).collect()
    }
}

impl Transition<'_> {
    /// Adds a new replica to the changes that made the cluster-wide settings, so that `ROLLBACK CHANGE` covers it too.
    pub(super) fn inherit_settings(&mut self, node: &NodeKey) {
        if !self.state.manages(node) {
            return;
        }
        for (key, desired) in self.state.cluster_wide_settings(node) {
            let Some(row) = config_row(self.state, node, &key) else { continue };
            let setting = Setting::new(node, &key);
            let target =
                Target { state: TargetState::Pending, ..self.new_target(&setting, &row, desired.value.clone()) };
            self.restore_expired_change(desired.change);
            self.put_config(
                ConfigRecordKey::Target(desired.change, setting.clone()),
                Some(ConfigRecord::Target(target)),
            );
            self.put_config(ConfigRecordKey::Desired(setting), Some(ConfigRecord::Desired(desired)));
        }
    }

    /// Recreates change `id` as a placeholder if it was evicted. Every target must belong to a change, but only the
    /// newest changes are retained.
    fn restore_expired_change(&mut self, id: ChangeId) {
        if self.state.config.changes.contains_key(&id) {
            return;
        }
        let change = ConfigChange {
            change_key: format!("inherited {id}"),
            who: String::new(),
            host: String::new(),
            at_us: self.at_us,
            statement: "(inherited by a new replica)".into(),
            kind: Kind::Set,
            phase: Phase::Running,
            enforce: false,
        };
        self.put_config(ConfigRecordKey::Change(id), Some(ConfigRecord::Change(change)));
    }
}
