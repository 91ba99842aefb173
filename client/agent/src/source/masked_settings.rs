//! A source's `mask_settings`: settings to treat as secrets in addition to the detected ones.

use serde::Deserialize;

use super::{Reading, wildcard};

/// Case-insensitive setting names, with `*` as a wildcard.
#[derive(Debug, Clone, Default, PartialEq, Deserialize)]
#[serde(transparent)]
pub struct MaskedSettings(Vec<String>);

fn matches(pattern: &str, key: &str) -> bool {
    wildcard::matches(&pattern.to_lowercase(), &key.to_lowercase())
}

impl MaskedSettings {
    pub(crate) fn has(&self, key: &str) -> bool {
        self.0.iter().any(|pattern| matches(pattern, key))
    }

    /// Marks the matching settings of the node and of its cluster as secrets.
    pub(crate) fn apply(&self, reading: &mut Reading) {
        let of_cluster = reading.cluster.as_mut().and_then(|cluster| cluster.config.as_mut());
        for entry in reading.config.iter_mut().chain(of_cluster).flatten() {
            entry.secret |= self.has(&entry.key);
        }
    }

    /// The patterns that match no setting, and so may be misspelled.
    pub(crate) fn unmatched(&self, reading: &Reading) -> Vec<&str> {
        let of_cluster = reading.cluster.as_ref().and_then(|cluster| cluster.config.as_ref());
        let entries = || reading.config.iter().chain(of_cluster).flatten();
        self.0
            .iter()
            .map(String::as_str)
            .filter(|pattern| !entries().any(|entry| matches(pattern, &entry.key)))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use unum_sdk::NodeKey;
    use unum_sdk::config::{ConfigEntry, ConfigType};

    use super::*;
    use crate::source::{Cluster, SourceSpec};

    #[test]
    fn node_and_cluster_settings_that_match_a_mask_pattern_become_secrets() {
        let source: SourceSpec =
            toml::from_str("mask_settings = ['*_command', 'App.pin', 'work']\nkind = 'pd'").unwrap();
        let config = || {
            Some(
                ["archive_command", "app.PIN", "work_mem"]
                    .map(|key| ConfigEntry::new(key, "1", ConfigType::Text))
                    .to_vec(),
            )
        };
        let cluster = Cluster { node: NodeKey::parse("db", "all").unwrap(), tables: Vec::new(), config: config() };
        let mut reading = Reading { config: config(), cluster: Some(cluster), ..Reading::default() };
        source.mask_settings.apply(&mut reading);
        assert_eq!(source.mask_settings.unmatched(&reading), ["work"]);
        for entries in [reading.config, reading.cluster.unwrap().config] {
            assert_eq!(entries.unwrap().iter().map(ConfigEntry::is_secret).collect::<Vec<_>>(), [true, true, false]);
        }
    }
}
