//! The records of settings in memory, with their indexes and their encoding.

use std::ops::Deref;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use unum_proto::model::{ChangeId, NodeKey};
use unum_proto::pki::sealed_secret::SealingKey;

use super::{ConfigChange, ConfigRecord, ConfigRecordKey, ConfigSpan, Desired, Setting, Since, Target};
use crate::State;
use crate::encoding::codec::{NameCodec, Postcard, ValueCodec};
use crate::encoding::records::{DUPLICATE, Encoded, Records, ensure, key};
use crate::encoding::state_hash::{self, Part};
use crate::transition::Transition;

const CONFIG: u8 = b'c';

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
    pub(super) fn open_of<'a>(&'a self, node: &'a NodeKey) -> impl Iterator<Item = (&'a Setting, &'a ChangeId)> {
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
    fn set(&mut self, key: &ConfigRecordKey, record: Option<ConfigRecord>) {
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
    state_hash::part_of(CONFIG, &(key, record))
}

impl Transition<'_> {
    /// Makes the index of open changes name the newest change of each setting, as it does from feature level 5 on.
    pub(crate) fn name_newest_open_changes(&mut self) {
        let records = &mut self.state.config;
        records.config.open.extend(records.open_targets.iter().cloned());
    }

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

        self.state.config.put(&key, record);
        if let ConfigRecordKey::Target(_, setting) = &key
            && self.state.apply_rules().keeps_service_values()
            && let Some(newest) = self.state.open_changes(setting).last()
        {
            // Name the newest change, as the index does after a restore.
            self.state.config.config.open.insert(setting.clone(), newest);
        }
    }
}

impl State {
    /// A copy for reading the outcome of one change. It lacks the targets of the others, so it must not be stored.
    #[must_use]
    pub fn with_targets_of(&self, change: ChangeId) -> Self {
        let mut narrowed = self.clone();
        narrowed.config.config.targets =
            self.config.targets.get(&change).map(|own| (change, own.clone())).into_iter().collect();
        narrowed
    }

    /// The changes with an open target for a setting. There are two while an enforced value is reapplied, and a newer one
    /// waits for its stage.
    pub(super) fn open_changes(&self, setting: &Setting) -> impl Iterator<Item = ChangeId> {
        let bound = |change: u64| (setting.clone(), ChangeId::from(change));
        self.config.open_targets.range(bound(0)..=bound(u64::MAX)).map(|(_, id)| *id)
    }
}

/// A [`Config`] that only this module can change.
#[derive(Debug, Clone, Default)]
pub struct ConfigRecords {
    config: Config,
    part: Part,
    /// The size of the changes and their targets.
    change_bytes: u64,
    open_targets: OrdSet<(Setting, ChangeId)>,
}

impl Deref for ConfigRecords {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.config
    }
}

impl ConfigRecords {
    pub(crate) fn open_targets(&self) -> &OrdSet<(Setting, ChangeId)> {
        &self.open_targets
    }

    pub(crate) fn change_bytes(&self) -> u64 {
        self.change_bytes
    }

    pub(super) fn put(&mut self, key: &ConfigRecordKey, record: Option<ConfigRecord>) {
        let removed = self.config.get(key).map(|before| part_of(key, &before));
        let added = record.as_ref().map(|record| part_of(key, record));
        self.part.replace(removed, added);
        if key.is_part_of_change() {
            self.change_bytes += added.unwrap_or_default().bytes;
            self.change_bytes -= removed.unwrap_or_default().bytes;
        }

        if let ConfigRecordKey::Target(id, setting) = key {
            if matches!(&record, Some(ConfigRecord::Target(target)) if target.state.is_open()) {
                self.open_targets.insert((setting.clone(), *id));
            } else {
                self.open_targets.remove(&(setting.clone(), *id));
            }
        }
        self.config.set(key, record);
    }
}

impl Records for ConfigRecords {
    fn kinds(&self) -> &'static [u8] {
        &[CONFIG]
    }

    fn part(&self) -> Part {
        self.part
    }

    fn encode(&self) -> Box<dyn Iterator<Item = Encoded> + Send + '_> {
        // The value repeats the name.
        let records = self.config.records();
        Box::new(records.map(|both| (key(CONFIG, &Postcard::encode_name(&both.0)), Postcard::encode_value(&both))))
    }

    fn restore(&mut self, _: u8, _: &[u8], value: &[u8]) -> Result<(), String> {
        let (key, record): (ConfigRecordKey, ConfigRecord) = Postcard::decode_value(value)?;
        if !record.belongs_to(&key) {
            return Err("its value does not match its key".to_owned());
        }
        if self.config.get(&key).is_some() {
            return Err(DUPLICATE.to_owned());
        }
        self.put(&key, Some(record));
        Ok(())
    }

    fn check_invariants(&self, state: &State, rebuilt: &State) -> Result<(), String> {
        let copy = &rebuilt.config;
        ensure(self.change_bytes == copy.change_bytes, "the size of changes matches their records")?;
        ensure(self.open_targets == copy.open_targets, "the index of open targets matches their records")?;
        ensure(self.by_change_key == copy.by_change_key, "the index of changes matches their records")?;
        if state.apply_rules().keeps_service_values() {
            ensure(self.open == copy.open, "each setting with an open target names its newest change")?;
        }

        ensure(self.targets.keys().all(|id| self.changes.contains_key(id)), "a target has a change")
    }
}
