//! The settings that a service declares, which let it be configured while it has no nodes. Part of the data format.

use std::collections::BTreeMap;

use unum_proto::model::secrets::is_secret_value_in_apply;
use unum_proto::model::{CONFIG_TABLE, ConfigType, ConfigValue, MASK, NodeKey, NodeName, ValueRef};
use unum_proto::stored::ServiceKey;
use unum_proto::stored::{Declaration, Declarations, TypeValue};

use super::change::Assignment;
use super::type_values::TypeKey;
use crate::State;
use crate::encoding::record_map::record_map;
use crate::tables::pushed_rows::rows;
use crate::transition::Transition;

record_map! {
    /// The settings and sealing keys of each service.
    pub(crate) struct Services(RecordMap<b'D', NodeName, Declarations>);
}

impl Assignment {
    /// Sets a value for a service that has no nodes. The key carries the type, because this postcard type cannot gain a
    /// field.
    pub fn for_service(node_type: &NodeName, key: &str, value: &str) -> Self {
        Self { key: format!("{node_type}/{key}"), value: value.into(), nodes: Vec::new() }
    }

    /// The type and key of an assignment from [`Assignment::for_service`].
    pub fn service_key(&self) -> Option<TypeKey> {
        let (node_type, key) = self.key.split_once('/').filter(|_| self.nodes.is_empty())?;
        Some((node_type.parse().ok()?, key.to_owned()))
    }
}

impl State {
    /// Each service with its declared settings.
    pub fn services(&self) -> impl Iterator<Item = (&NodeName, &[Declaration])> {
        self.declarations.iter().map(|(name, declarations)| (name, declarations.settings.as_slice()))
    }

    /// How a service has declared a key.
    pub fn declaration(&self, (node_type, key): &TypeKey) -> Option<&Declaration> {
        self.declarations.get(node_type)?.settings.iter().find(|declaration| declaration.key == *key)
    }

    /// The nodes of a type that were not removed.
    pub fn nodes_of_type<'a>(&'a self, node_type: &'a NodeName) -> impl Iterator<Item = &'a NodeKey> {
        let first = NodeKey { node_type: node_type.clone(), id: "-".parse().expect("the lowest valid ID") };
        let nodes = self.nodes.range(first..).map(|(node, _)| node);
        nodes.take_while(move |node| node.node_type == *node_type).filter(|node| self.is_there(node))
    }

    /// Whether a type has neither nodes nor desired values.
    pub(crate) fn is_unused_type(&self, node_type: &NodeName) -> bool {
        self.nodes_of_type(node_type).next().is_none() && self.desired_keys(node_type).next().is_none()
    }

    /// The encrypted values that `assignments` have for whole services, in their text form.
    pub(super) fn secrets_of_services(&self, assignments: &[Assignment]) -> BTreeMap<TypeKey, Vec<String>> {
        let mut secrets = BTreeMap::<_, Vec<_>>::new();
        if !self.apply_rules().seals_for_services() {
            return secrets;
        }
        for assignment in assignments {
            if let (Some(key), ConfigValue::Sealed(sealed)) = (assignment.service_key(), &assignment.value) {
                secrets.entry(key).or_default().push(sealed.to_string());
            }
        }
        secrets
    }

    /// Validates a value against its declaration.
    pub(super) fn declared_value(
        &self,
        name: &TypeKey,
        value: &str,
        if_revision: Option<u64>,
    ) -> Result<TypeValue, String> {
        let (node_type, key) = name;
        let declaration =
            self.declaration(name).ok_or_else(|| format!("unknown config key {key} for type {node_type}"))?;
        let is_secret = declaration.is_secret || is_secret_value_in_apply(value);
        let data_type = declaration.data_type.as_ref().and_then(|name| name.parse().ok()).unwrap_or(ConfigType::Text);
        data_type.check(value).map_err(|remedy| {
            let shown = if is_secret { MASK } else { value };
            format!("{shown:?} is not a valid {data_type} value for {key} of type {node_type}; {remedy}")
        })?;
        self.check_type_revision(name, if_revision)?;
        Ok(TypeValue { value: Some(value.to_owned()), is_secret, ..TypeValue::default() })
    }

    pub(super) fn check_type_revision(&self, name: &TypeKey, if_revision: Option<u64>) -> Result<(), String> {
        let (node_type, key) = name;
        if let (Some(expected), Some((changed, _))) = (if_revision, self.type_records(name).next())
            && u64::from(changed) > expected
        {
            return Err(format!(
                "{key} of type {node_type} was changed at revision {changed}, after revision {expected}; read the \
                 current value and retry"
            ));
        }
        Ok(())
    }

    /// The settings that a node publishes, by key.
    pub fn declared_by(&self, node: &NodeKey) -> BTreeMap<String, Declaration> {
        let text = |value| if let ValueRef::Text(text) = value { Some(text.to_owned()) } else { None };
        let settings = rows(self, node, CONFIG_TABLE, ["key", "type", "default_value", "description", "secret"]);
        let declarations = settings.filter_map(|[key, data_type, default, description, secret]| {
            Some(Declaration {
                key: text(key)?,
                data_type: text(data_type),
                default_value: text(default),
                description: text(description),
                is_secret: secret == ValueRef::Bool(true),
            })
        });
        declarations.map(|declaration| (declaration.key.clone(), declaration)).collect()
    }
}

impl Transition<'_> {
    pub(crate) fn forget_declarations(&mut self, node_type: NodeName) {
        self.state.declarations.put(node_type, None);
    }

    pub(super) fn edit_service_keys(&mut self, node_type: &NodeName, edit: impl FnOnce(&mut Vec<ServiceKey>)) {
        let state = &mut *self.state;
        let Some(known) = state.declarations.get(node_type) else { return };
        let mut service: Declarations = known.value().clone();
        edit(&mut service.keys);
        state.declarations.put(node_type.clone(), Some(service));
    }

    /// Declares a key that only older publishers have, so that its new value stays listed after they have gone.
    pub(super) fn declare_key(&mut self, name: &TypeKey) {
        let state = &mut *self.state;
        let Some(known) = state.declarations.get(&name.0).filter(|_| state.declaration(name).is_none()) else { return };
        let mut declarations = known.value().clone();
        declarations
            .settings
            .extend(state.nodes_of_type(&name.0).find_map(|node| state.declared_by(node).remove(&name.1)));
        declarations.settings.sort_by(|a, b| a.key.cmp(&b.key));
        state.declarations.put(name.0.clone(), Some(declarations));
    }

    /// Makes a node's settings those of its service, unless a newer publisher has declared others.
    pub(crate) fn declare_settings(&mut self, node: &NodeKey) {
        let state = &mut *self.state;
        let known = state.declarations.get(&node.node_type);
        let epoch = state.nodes.get(node).map_or(0, |node| node.epoch);
        if !state.follows_type(node) || known.is_some_and(|known| known.epoch > epoch) {
            return;
        }
        let mut settings = state.declared_by(node);
        // The deploy that dropped a key may be rolled back.
        for key in state.desired_keys(&node.node_type) {
            settings.entry(key.to_owned()).or_insert_with_key(|key| {
                let earlier = state.declaration(&(node.node_type.clone(), key.clone())).cloned();
                earlier.unwrap_or_else(|| Declaration { key: key.clone(), ..Declaration::default() })
            });
        }
        let settings: Vec<_> = settings.into_values().collect();
        if known.is_none_or(|known| known.settings != settings) {
            let keys = known.map(|known| known.keys.clone()).unwrap_or_default();
            let declarations = Declarations { epoch, settings, keys };
            state.declarations.put(node.node_type.clone(), Some(declarations));
        }
    }
}
