//! The sealing keys of a service, for which its secrets are encrypted so that later nodes inherit them. Part of the data
//! format, except for the choice of recipients.
//!
//! A service has the keys of its present nodes, and remembers those of its most recently removed ones.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use unum_proto::model::{ConfigValue, NodeKey, NodeName, Who};
use unum_proto::pki::sealed_secret::{Sealed, SealingKey};
use unum_proto::stored::{PublisherIdentity, ServiceKey, TypeValue};

use super::records::{ConfigRecord, ConfigRecordKey};
use crate::State;
use crate::nodes::publisher_identity::principal_of;
use crate::transition::Transition;

/// A service remembers this many keys. A secret is encrypted for those, and for as many keys of present nodes.
const SERVICE_KEYS_MAX: usize = 16;

impl State {
    /// The keys for which a new secret of a service is encrypted. Their owners may all still publish.
    pub(super) fn service_keys(&self, node_type: &NodeName) -> Vec<SealingKey> {
        // Of the present nodes' keys, those that most of them share are likeliest to be used again.
        let mut users = BTreeMap::<SealingKey, usize>::new();
        for node in self.nodes_of_type(node_type).filter(|node| self.has_valid_publisher(node)) {
            if let Some(key) = self.config.sealing_keys.get(node) {
                *users.entry(*key).or_default() += 1;
            }
        }
        let mut keys: Vec<SealingKey> = users.keys().copied().collect();
        keys.sort_by_key(|key| Reverse(users[key]));
        keys.truncate(SERVICE_KEYS_MAX);

        for remembered in self.declarations.get(node_type).into_iter().flat_map(|service| &service.keys) {
            if let Ok(key) = SealingKey::try_from(remembered.key.as_slice())
                && !keys.contains(&key)
                && self.may_still_publish(remembered)
            {
                keys.push(key);
            }
        }
        keys
    }

    fn has_valid_publisher(&self, node: &NodeKey) -> bool {
        self.follows_type(node) && self.publisher_credentials(node).is_some_and(|credentials| credentials.is_valid)
    }

    /// False once the key's user has lost the privilege to push, or has a new password.
    fn may_still_publish(&self, ServiceKey { who, password_revision, node, .. }: &ServiceKey) -> bool {
        let principal = principal_of(&PublisherIdentity { who: who.clone(), password_revision: *password_revision });
        let node = node.split_once('/').and_then(|(node_type, id)| NodeKey::parse(node_type, id).ok());
        principal.zip(node).is_some_and(|(principal, node)| self.may_push(&principal, &node))
    }

    /// A type's secret as it was encrypted for a node's key, if it was.
    pub(super) fn sealed_for(&self, node: &NodeKey, value: &TypeValue) -> Option<ConfigValue> {
        let key = self.config.sealing_keys.get(node)?;
        value.sealed.iter().find_map(|text| Sealed::of_text(text)?.addressed_to(key)).map(ConfigValue::Sealed)
    }

    /// A copy for reading the values of a process whose key is not registered yet.
    #[must_use]
    pub fn with_sealing_key(&self, node: &NodeKey, key: SealingKey) -> Self {
        let mut state = self.clone();
        state.config.put(&ConfigRecordKey::SealingKey(node.clone()), Some(ConfigRecord::SealingKey(key)));
        state
    }
}

impl Transition<'_> {
    /// Keeps the key of a node that is being removed, unless its credentials are no longer valid.
    pub(super) fn remember_service_key(&mut self, node: &NodeKey) {
        let state = &*self.state;
        if !state.apply_rules().seals_for_services() || !state.has_valid_publisher(node) {
            return;
        }
        let (Some(key), Some(identity)) = (state.config.sealing_keys.get(node), state.publisher_identities.get(node))
        else {
            return;
        };
        let newest = ServiceKey {
            key: key.as_bytes().to_vec(),
            who: identity.who.clone(),
            password_revision: identity.password_revision,
            node: node.to_string(),
        };
        self.edit_service_keys(&node.node_type, |keys| {
            keys.retain(|known| known.key != newest.key);
            keys.insert(0, newest);
            keys.truncate(SERVICE_KEYS_MAX);
        });
    }

    /// Forgets the remembered keys of an identity whose certificates are revoked.
    pub(crate) fn forget_service_keys(&mut self, who: &Who) {
        let who = who.to_string();
        let services =
            self.state.declarations.iter().filter(|(_, service)| service.keys.iter().any(|key| key.who == who));
        for node_type in Vec::from_iter(services.map(|(name, _)| name.clone())) {
            self.edit_service_keys(&node_type, |keys| keys.retain(|key| key.who != who));
        }
    }
}
