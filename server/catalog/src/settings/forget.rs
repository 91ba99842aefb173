//! Removing a setting's desired value. The nodes keep their current value and are free to change it, except that nodes
//! with settings in memory return to their default.

use std::collections::BTreeSet;

use unum_proto::model::ChangeId;
use unum_proto::stored::TypeValueState;

use super::records::{ConfigRecordKey, Setting};
use super::type_values::TypeKey;
use crate::State;
use crate::change::Nodes;
use crate::replay::Database;
use crate::transition::Transition;

impl State {
    /// The settings of `nodes` that have a desired value for `key`.
    pub(crate) fn settings_reset_by(&self, nodes: &Nodes, key: &str) -> Vec<Setting> {
        let chosen = self.nodes.keys().filter(|node| nodes.mean(node));
        let chosen = chosen
            .filter(|node| self.config.desired.contains_key(*node) || (self.is_there(node) && self.follows_type(node)));
        let settings = chosen.map(|node| {
            let published = Database::in_apply(self, node).and_then(|_| self.config_key(node, key));
            Setting::new(node, published.unwrap_or(key))
        });
        settings.filter(|setting| self.desired_value(setting).is_some()).collect()
    }

    /// The type values that `RESET CONFIG` of `key` on `nodes` withdraws.
    pub(crate) fn type_keys_reset_by(&self, nodes: &Nodes, key: &str) -> Vec<(TypeKey, ChangeId)> {
        let is_chosen = |(node_type, own): &TypeKey| match nodes {
            Nodes::All => own == key,
            Nodes::OfType(name) => own == key && node_type.as_str() == name,
            Nodes::Named(_) => false,
        };
        let desired = self.type_values.records.iter().filter(|(_, value)| value.state() == TypeValueState::Desired);
        desired.map(|(name, _)| name).filter(|(name, _)| is_chosen(name)).cloned().collect()
    }
}

impl Transition<'_> {
    /// Removes the desired value of `key` on `nodes`. Fails if there is none, or if a change is still setting it.
    pub(crate) fn forget_setting(&mut self, nodes: &Nodes, key: &str) -> Result<bool, String> {
        if !self.state.apply_rules().keeps_service_values() {
            return self.forget_setting_at_level_4(nodes, key).map(|()| true);
        }
        self.atomically(|draft| {
            let settings = draft.state.settings_reset_by(nodes, key);
            for setting in &settings {
                draft.withdraw_request(setting, "the setting was reset");
            }
            let of_types = draft.state.type_keys_reset_by(nodes, key);
            let of_nodes = settings.iter().map(|setting| &setting.node.node_type);
            for node_type in BTreeSet::from_iter(of_nodes.chain(of_types.iter().map(|((own, _), _)| own))) {
                draft.record_reset(node_type, key);
            }
            draft.forget_own_values(key, settings, !of_types.is_empty())?;
            for (key, change) in of_types {
                draft.withdraw_type_value(key, change);
            }
            Ok(true)
        })
    }

    pub(crate) fn forget_own_values(
        &mut self,
        key: &str,
        settings: Vec<Setting>,
        has_type_values: bool,
    ) -> Result<(), String> {
        let open = &self.state.config.open;
        if let Some((setting, change)) = settings.iter().find_map(|setting| Some((setting, open.get(setting)?))) {
            return Err(format!(
                "change {change} is setting {key} of node {}; wait for it or run CANCEL CHANGE {change}",
                setting.node
            ));
        }
        if settings.is_empty() && !has_type_values {
            return Err(format!("{key} has no value set through SQL on these nodes; see SELECT * FROM config_changes"));
        }
        settings.into_iter().for_each(|setting| self.put_config(ConfigRecordKey::Desired(setting), None));
        Ok(())
    }
}
