//! Removing a setting's desired value. The nodes keep their current value and are free to change it, except that nodes
//! with settings in memory return to their default.

use super::database::Database;
use super::records::{ConfigRecordKey, Setting};
use crate::apply::Transition;
use crate::change::Nodes;

impl Transition<'_> {
    /// Removes the desired value of `key` on `nodes`. Fails if there is none, or if a change is still setting it.
    pub(crate) fn forget_setting(&mut self, nodes: &Nodes, key: &str) -> Result<bool, String> {
        let config = &self.state.config;
        let wanted = config.desired.iter().filter(|(node, _)| nodes.mean(node)).filter_map(|(node, keys)| {
            let published = Database::in_apply(self.state, node).and_then(|_| self.state.config_key(node, key));
            let key = published.unwrap_or(key);
            keys.contains_key(key).then(|| Setting::new(node, key))
        });
        let wanted: Vec<Setting> = wanted.collect();
        if let Some((setting, change)) = wanted.iter().find_map(|setting| Some((setting, config.open.get(setting)?))) {
            return Err(format!(
                "change {change} is setting {key} of node {}; wait for it or run CANCEL CHANGE {change}",
                setting.node
            ));
        }
        let of_types = self.state.type_values_reset_by(nodes, key);
        if wanted.is_empty() && of_types.is_empty() {
            return Err(format!("{key} has no value set through SQL on these nodes; see SELECT * FROM config_changes"));
        }
        wanted.into_iter().for_each(|setting| self.put_config(ConfigRecordKey::Desired(setting), None));
        self.remove_type_values(of_types);
        Ok(true)
    }
}
