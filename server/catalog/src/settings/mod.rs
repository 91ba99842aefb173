//! Node configuration changes: desired values, per-node progress and the history of each key.
//!
//! A change is one command that lists the settings of all target nodes and is validated and applied atomically. Nodes
//! fetch it and report their outcome; each step is stored as a record.
//!
//! - `records`: the stored records and their keys.
//! - `rows`: the configuration that a node published.
//! - `values`: the values that a node should run with. Start reading here.
//! - `change`: the targets of a change, and resuming and cancelling it. `start` and `rollback` create changes.
//! - `outcome`: what a process made of a value.
//! - `rollout`: the stages of a guarded rollout.
//! - `confirm`: the values that nodes revert if they lose contact during a stage.
//! - `restore`: the values that the rollback of a rollout restores.
//! - `volatile`: the values that a database gets again after a restart.
//! - `undo`: the records and the enforcement that a rollback restores.
//! - `converge`: progress according to the nodes' reports and pushes.
//! - `details`: canonical values, warnings and overrides that nodes report.
//! - `database`: the rules for nodes whose values a database server interprets.
//! - `forget`: removing a desired value.
//! - `hold`: keeping a restored backup from reconfiguring nodes.
//! - `inherit`: cluster-wide settings for new replicas.
//! - `type_values`: values that apply to a whole node type.
//! - `declarations`: the settings of a service that has no nodes.
//! - `exits`: the processes that end during a rollout.
//! - `removal`: what a node's removal deletes. `retention` deletes finished changes.
//! - `purge`: erasing past values.
//! - `sealed`: secrets that only the target node can decrypt. `service_keys` lets later nodes inherit them.
//! - `usage`: the size of the desired values.
//!
//! This module is independent of SQL. The caller resolves a statement's target nodes, and the command carries the
//! configuration version at which they were resolved.

pub(crate) mod change;
mod confirm;
mod converge;
mod database;
mod declarations;
mod details;
mod exits;
mod forget;
mod hold;
mod inherit;
mod outcome;
mod purge;
pub(crate) mod records;
mod removal;
mod restore;
mod retention;
mod rollback;
pub mod rollout;
pub(crate) mod rows;
mod sealed;
mod service_keys;
mod start;
#[cfg(test)]
mod tests;
pub(crate) mod type_values;
mod undo;
mod usage;
mod values;
mod volatile;

use std::sync::Arc;

pub use change::{Assignment, ConfigDone, ConfigIntent, ConfigProposal, ConfigRefusal, ConfigStep};
pub use database::Database;
pub(crate) use exits::Exit;
use imbl::OrdMap;
pub use records::{
    ConfigChange, ConfigRecord, ConfigRecordKey, ConfigSpan, Desired, Kind, Phase, Setting, Since, Target, TargetState,
};
pub(crate) use removal::Removal;
pub use rows::{ConfigRow, config_row, config_rows};
pub use rows::{SettingFacts, pending_edits, setting_facts};
pub use sealed::Sealer;
pub use type_values::TypeKey;
pub(crate) use type_values::TypeValues;
use unum_proto::model::{ChangeId, NodeKey};
use unum_proto::pki::sealed_secret::SealingKey;

use crate::State;
use crate::encoding::state_hash;
use crate::encoding::state_hash::Part;
use crate::transition::Transition;

/// The maximum number of retained changes, unless more are in progress or have desired values.
pub const CHANGES_MAX: usize = 1_000;

/// The maximum number of targets in one change, below feature level 4.
pub const TARGETS_MAX: usize = 20_000;

/// The maximum number of targets in one change from feature level 4 on: two settings of every node.
pub(crate) const LEVEL_4_TARGETS_MAX: usize = 200_000;

/// The maximum number of past values kept per node and key.
pub const SPANS_PER_KEY_MAX: usize = 32;

/// The replicated state of configuration management.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// The revision at which any row of any node's configuration last changed.
    pub version: u64,
    /// Changes by id, which is their commit revision.
    pub changes: OrdMap<ChangeId, Arc<ConfigChange>>,
    /// Each change's targets and their progress.
    pub targets: OrdMap<ChangeId, OrdMap<Setting, Arc<Target>>>,
    /// Desired values, by node and key.
    pub desired: OrdMap<NodeKey, OrdMap<String, Arc<Desired>>>,
    /// Past values by node, key and the revision at which they took effect.
    pub spans: OrdMap<NodeKey, OrdMap<(String, u64), Arc<ConfigSpan>>>,
    /// When each node first published its configuration.
    pub since: OrdMap<NodeKey, Since>,
    /// Each node's public key for encrypting secret settings.
    pub sealing_keys: OrdMap<NodeKey, SealingKey>,
    /// The change in progress for each setting. Derived from `targets`.
    pub open: OrdMap<Setting, ChangeId>,
    /// Change ids by change key. Derived from `changes`.
    pub by_change_key: OrdMap<String, ChangeId>,
}

impl Config {
    /// A record, if there is one under that name.
    pub fn get(&self, key: &ConfigRecordKey) -> Option<ConfigRecord> {
        Some(match key {
            ConfigRecordKey::Version => match self.version {
                0 => return None,
                version => ConfigRecord::Version(version),
            },
            ConfigRecordKey::Change(id) => ConfigRecord::Change(self.changes.get(id)?.as_ref().clone()),
            ConfigRecordKey::Target(id, setting) => {
                ConfigRecord::Target(self.targets.get(id)?.get(setting)?.as_ref().clone())
            }
            ConfigRecordKey::Desired(Setting { node, key }) => {
                ConfigRecord::Desired(self.desired.get(node)?.get(key)?.as_ref().clone())
            }
            ConfigRecordKey::Span(Setting { node, key }, from) => {
                ConfigRecord::Span(self.spans.get(node)?.get(&(key.clone(), *from))?.as_ref().clone())
            }
            ConfigRecordKey::Since(node) => ConfigRecord::Since(*self.since.get(node)?),
            ConfigRecordKey::SealingKey(node) => ConfigRecord::SealingKey(*self.sealing_keys.get(node)?),
        })
    }

    /// Every record.
    pub fn records(&self) -> impl Iterator<Item = (ConfigRecordKey, ConfigRecord)> {
        let version = (self.version > 0).then_some(ConfigRecordKey::Version);
        let changes = self.changes.keys().map(|id| ConfigRecordKey::Change(*id));
        let targets = self
            .targets
            .iter()
            .flat_map(|(id, targets)| targets.keys().map(|setting| ConfigRecordKey::Target(*id, setting.clone())));
        let desired = self
            .desired
            .iter()
            .flat_map(|(node, desired)| desired.keys().map(|key| ConfigRecordKey::Desired(Setting::new(node, key))));
        let spans = self.spans.iter().flat_map(|(node, spans)| {
            spans.keys().map(|(key, from)| ConfigRecordKey::Span(Setting::new(node, key), *from))
        });
        let since = self.since.keys().map(|node| ConfigRecordKey::Since(node.clone()));
        let sealing_keys = self.sealing_keys.keys().map(|node| ConfigRecordKey::SealingKey(node.clone()));
        let of_changes = version.into_iter().chain(changes).chain(targets).chain(desired);
        let keys = of_changes.chain(spans).chain(since).chain(sealing_keys);
        keys.filter_map(|key| self.get(&key).map(|record| (key, record)))
    }

    /// A setting's desired value, if it has one.
    pub fn desired_of(&self, setting: &Setting) -> Option<&Arc<Desired>> {
        self.desired.get(&setting.node)?.get(&setting.key)
    }

    /// A node's settings that a change is setting, with that change.
    fn open_of<'a>(&'a self, node: &'a NodeKey) -> impl Iterator<Item = (&'a Setting, &'a ChangeId)> {
        self.open.range(Setting::new(node, "")..).take_while(move |(own, _)| own.node == *node)
    }

    /// The targets of a change on one node.
    pub fn targets_on<'a>(
        &'a self,
        id: ChangeId,
        node: &'a NodeKey,
    ) -> impl Iterator<Item = (&'a Setting, &'a Arc<Target>)> {
        let rest = self.targets.get(&id).into_iter().flat_map(|targets| targets.range(Setting::new(node, "")..));
        rest.take_while(move |(own, _)| own.node == *node)
    }

    /// A node's desired keys and values, excluding sealed secrets.
    pub fn plain_desired(&self, node: &NodeKey) -> impl Iterator<Item = (&str, &str)> {
        let desired = self.desired.get(node).into_iter().flatten();
        desired.filter_map(|(key, desired)| Some((key.as_str(), desired.value.plain()?)))
    }

    /// A setting's most recent past value, with the revision at which it took effect.
    pub fn last_span(&self, node: &NodeKey, key: &str) -> Option<(u64, &Arc<ConfigSpan>)> {
        let spans = self.spans.get(node)?;
        let (from, to) = ((key.to_owned(), 0), (key.to_owned(), u64::MAX));
        spans.range(from..=to).next_back().map(|((_, from), span)| (*from, span))
    }

    /// Stores a record, or deletes it if `None`, and updates the derived indexes.
    pub(crate) fn set(&mut self, key: &ConfigRecordKey, record: Option<ConfigRecord>) {
        match (key, record) {
            (ConfigRecordKey::Version, Some(ConfigRecord::Version(version))) => self.version = version,
            (ConfigRecordKey::Change(id), Some(ConfigRecord::Change(change))) => {
                self.by_change_key.insert(change.change_key.clone(), *id);
                self.changes.insert(*id, Arc::new(change));
            }
            (ConfigRecordKey::Change(id), None) => {
                if let Some(change) = self.changes.remove(id) {
                    self.by_change_key.remove(&change.change_key);
                }
            }
            (ConfigRecordKey::Target(id, setting), Some(ConfigRecord::Target(target))) => {
                match target.state.is_open() {
                    true => {
                        self.open.insert(setting.clone(), *id);
                    }
                    false => self.close(*id, setting),
                }
                self.targets.entry(*id).or_default().insert(setting.clone(), Arc::new(target));
            }
            (ConfigRecordKey::Target(id, setting), None) => {
                self.close(*id, setting);
                if let Some(targets) = self.targets.get_mut(id) {
                    targets.remove(setting);
                    if targets.is_empty() {
                        self.targets.remove(id);
                    }
                }
            }
            (ConfigRecordKey::Desired(Setting { node, key }), Some(ConfigRecord::Desired(desired))) => {
                self.desired.entry(node.clone()).or_default().insert(key.clone(), Arc::new(desired));
            }
            (ConfigRecordKey::Desired(Setting { node, key }), None) => {
                if let Some(desired) = self.desired.get_mut(node) {
                    desired.remove(key);
                    if desired.is_empty() {
                        self.desired.remove(node);
                    }
                }
            }
            (ConfigRecordKey::Span(Setting { node, key }, from), Some(ConfigRecord::Span(span))) => {
                self.spans.entry(node.clone()).or_default().insert((key.clone(), *from), Arc::new(span));
            }
            (ConfigRecordKey::Span(Setting { node, key }, from), None) => {
                if let Some(spans) = self.spans.get_mut(node) {
                    spans.remove(&(key.clone(), *from));
                    if spans.is_empty() {
                        self.spans.remove(node);
                    }
                }
            }
            (ConfigRecordKey::Since(node), Some(ConfigRecord::Since(since))) => {
                self.since.insert(node.clone(), since);
            }
            (ConfigRecordKey::Since(node), None) => {
                self.since.remove(node);
            }
            (ConfigRecordKey::SealingKey(node), Some(ConfigRecord::SealingKey(key))) => {
                self.sealing_keys.insert(node.clone(), key);
            }
            (ConfigRecordKey::SealingKey(node), None) => {
                self.sealing_keys.remove(node);
            }
            (key, record) => unreachable!("{record:?} is no record of {key:?}"),
        }
    }

    fn close(&mut self, change: ChangeId, setting: &Setting) {
        if self.open.get(setting) == Some(&change) {
            self.open.remove(setting);
        }
    }
}

/// A record's contribution to the state hash and size.
pub(crate) fn part_of(key: &ConfigRecordKey, record: &ConfigRecord) -> Part {
    state_hash::part_of(b'c', &(key, record))
}

impl Transition<'_> {
    /// Stores a record, or deletes it if `None`, and updates the state hash.
    pub(crate) fn put_config(&mut self, key: ConfigRecordKey, record: Option<ConfigRecord>) {
        match &key {
            ConfigRecordKey::Target(_, setting) | ConfigRecordKey::Desired(setting) => {
                self.affected.add_settings_of(&setting.node);
            }
            ConfigRecordKey::Change(id) => self.notify_inheritors(*id),
            // A stream's lists are complete only while the node has published its settings.
            ConfigRecordKey::Since(node) => self.affected.add_settings_of(node),
            _ => {}
        }
        let removed = self.state.config.get(&key).map(|before| part_of(&key, &before));
        let added = record.as_ref().map(|record| part_of(&key, record));
        self.state.set_config(&key, record);
        match key.is_part_of_change() {
            true => self.state.replaced_in_change(removed, added),
            false => self.state.replaced(removed, added),
        }
    }
}

impl State {
    /// Stores a record, or deletes it if `None`, and updates the derived indexes.
    pub(crate) fn set_config(&mut self, key: &ConfigRecordKey, record: Option<ConfigRecord>) {
        let is_open = matches!(&record, Some(ConfigRecord::Target(target)) if target.state.is_open());
        self.config.set(key, record);
        let ConfigRecordKey::Target(id, setting) = key else { return };
        let target = (setting.clone(), *id);
        if is_open {
            self.open_targets.insert(target);
        } else {
            self.open_targets.remove(&target);
        }
        // Name the newest change, as the index does after a restore.
        let newest = self.open_changes(setting).last().filter(|_| self.apply_rules().keeps_service_values());
        self.config.open.extend(newest.map(|newest| (setting.clone(), newest)));
    }

    /// The changes with an open target for a setting. There are two while an enforced value is reapplied, and a newer one
    /// waits for its stage.
    fn open_changes(&self, setting: &Setting) -> impl Iterator<Item = ChangeId> {
        let bound = |change: u64| (setting.clone(), ChangeId::from(change));
        self.open_targets.range(bound(0)..=bound(u64::MAX)).map(|(_, id)| *id)
    }
}
