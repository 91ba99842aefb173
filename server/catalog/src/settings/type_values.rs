//! The desired values of node types. Part of the data format.
//!
//! A change that names a type records its values for that type. Nothing that happens to a node alters such a record, once
//! any node has accepted it. Earlier values stay beneath the newest, so a rollback only has to withdraw that one.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

use imbl::OrdMap;
use unum_proto::model::{ChangeId, NodeName};
use unum_proto::stored::{TypeValue, TypeValueState};

use super::records::{Setting, Target};
use crate::State;
use crate::encoding::record_map::{RecordMap, encode_as};
use crate::encoding::records::{Records, ensure};
use crate::transition::Transition;

/// A node type and one of its keys.
pub type TypeKey = (NodeName, String);

#[derive(Debug, Clone, Default)]
pub(crate) struct TypeValues {
    pub(super) records: RecordMap<b'T', (TypeKey, ChangeId), TypeValue>,
    by_change: OrdMap<ChangeId, imbl::OrdSet<TypeKey>>,
}

impl TypeValues {
    pub(super) fn put(&mut self, (key, change): (TypeKey, ChangeId), value: Option<TypeValue>) {
        let mut keys = self.by_change.remove(&change).unwrap_or_default();
        match value {
            Some(_) => keys.insert(key.clone()),
            None => keys.remove(&key),
        };
        if !keys.is_empty() {
            self.by_change.insert(change, keys);
        }
        self.records.put((key, change), value);
    }
}

impl Records for TypeValues {
    encode_as!(records);

    fn restore(&mut self, _: u8, name: &[u8], value: &[u8]) -> Result<(), String> {
        let (key, record) = self.records.decode_new(name, value)?;
        self.put(key, Some(record));
        Ok(())
    }

    fn check_invariants(&self, state: &State, rebuilt: &State) -> Result<(), String> {
        ensure(self.by_change == rebuilt.type_values.by_change, "the index of type values matches their records")?;
        ensure(self.by_change.keys().all(|id| state.config.changes.contains_key(id)), "a type value has a change")
    }
}

impl Setting {
    pub(crate) fn type_key(&self) -> TypeKey {
        (self.node.node_type.clone(), self.key.clone())
    }
}

impl State {
    pub(crate) fn type_value(&self, key: &TypeKey, change: ChangeId) -> Option<&TypeValue> {
        self.type_values.records.get(&(key.clone(), change)).map(|record| record.value())
    }

    /// The keys that a change has set or rolled back for whole types.
    pub fn type_keys_of(&self, change: ChangeId) -> impl Iterator<Item = &TypeKey> {
        self.type_values.by_change.get(&change).into_iter().flatten()
    }

    /// All records of a key, newest first.
    pub(super) fn type_records<'a>(
        &'a self,
        key: &TypeKey,
    ) -> impl Iterator<Item = (ChangeId, &'a TypeValue)> + use<'a> {
        let bound = |change: u64| (key.clone(), ChangeId::from(change));
        let records = self.type_values.records.range(bound(0)..=bound(u64::MAX)).rev();
        records.map(|((_, change), record)| (*change, record.value()))
    }

    /// The desired values of a key, newest first. They include those of canaries and rollouts.
    pub fn desired_for_type<'a>(&'a self, key: &TypeKey) -> impl Iterator<Item = (ChangeId, &'a TypeValue)> + use<'a> {
        self.type_records(key).filter(|(_, value)| value.state() == TypeValueState::Desired)
    }

    /// The desired values of a key that are meant for every node of the type, newest first.
    pub fn released_for_type<'a>(&'a self, key: &TypeKey) -> impl Iterator<Item = (ChangeId, &'a TypeValue)> + use<'a> {
        self.desired_for_type(key).filter(|(change, _)| self.is_released(*change))
    }

    /// The keys of a type that have a desired value.
    pub(super) fn desired_keys<'a>(&'a self, node_type: &'a NodeName) -> impl Iterator<Item = &'a str> {
        let after = |key: TypeKey| {
            let rest = (Excluded((key, ChangeId::from(u64::MAX))), Unbounded);
            self.type_values.records.range(rest).next().map(|((next, _), _)| next)
        };
        std::iter::successors(after((node_type.clone(), String::new())), move |key| after((*key).clone()))
            .take_while(move |(own, _)| own == node_type)
            .filter(|key| self.desired_for_type(key).next().is_some())
            .map(|(_, key)| key.as_str())
    }
}

/// The value that `targets` give to each type and key. A key whose nodes get different values has none.
pub(crate) fn common_values<'a>(
    targets: impl Iterator<Item = (&'a Setting, &'a Target)>,
) -> BTreeMap<TypeKey, TypeValue> {
    let mut by_key = BTreeMap::<TypeKey, Vec<&Target>>::new();
    for (setting, target) in targets {
        by_key.entry(setting.type_key()).or_default().push(target);
    }
    by_key.retain(|_, targets| targets.iter().all(|target| target.value.plain() == targets[0].value.plain()));
    let value_of = |targets: &[&Target]| TypeValue {
        value: targets[0].value.plain().map(str::to_owned),
        is_secret: targets.iter().any(|target| target.secret),
        is_accepted: targets.iter().any(|target| target.is_applied()),
        ..TypeValue::default()
    };
    by_key.into_iter().map(|(key, targets)| (key, value_of(&targets))).collect()
}

impl Transition<'_> {
    pub(crate) fn put_type_value(&mut self, key: TypeKey, change: ChangeId, value: Option<TypeValue>) {
        self.affected.types.insert(key.0.clone());
        self.state.type_values.put((key, change), value);
    }

    /// Makes `value` the newest desired value of a key.
    pub(crate) fn add_type_value(&mut self, key: TypeKey, change: ChangeId, value: TypeValue) {
        self.declare_key(&key);
        let previous = self.state.released_for_type(&key).next().map(|(previous, _)| previous.into());
        self.put_type_value(key, change, Some(TypeValue { previous, state: TypeValueState::Desired.into(), ..value }));
    }

    pub(super) fn withdraw_type_value(&mut self, key: TypeKey, change: ChangeId) {
        if let Some(value) = self.state.type_value(&key, change).cloned() {
            self.put_type_value(key, change, Some(TypeValue { state: TypeValueState::Withdrawn.into(), ..value }));
        }
    }

    /// Notifies the types that have a value of a change. Its phase and stage decide which of their nodes inherit it.
    pub(super) fn notify_inheritors(&mut self, id: ChangeId) {
        self.affected.types.extend(self.state.type_keys_of(id).map(|(node_type, _)| node_type.clone()));
        self.notify_inheritors_at_level_4(id);
    }
}
