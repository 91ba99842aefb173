//! Encryption (sealing) of secret settings for their target node.
//!
//! A secret is sealed before it enters a command, so only that node can read it from the log, a snapshot or any copy of
//! them. If the node has no sealing key, the secret is rejected, or stored in plaintext if authentication is disabled.

use unum_proto::model::secrets::{is_secret, is_secret_value};
use unum_proto::model::{ConfigValue, MASK, NodeKey};
use unum_proto::pki::sealed_secret::SealingKey;

use super::change::{Assignment, check_type};
use super::records::{ConfigRecord, ConfigRecordKey, Setting};
use super::rows::config_row;
use super::type_values::TypeKey;
use crate::State;
use crate::transition::Transition;

/// Encrypts the secret values of a change with the target nodes' keys.
#[derive(Debug, Clone, Copy)]
pub struct Sealer<'a> {
    /// The state in which the target nodes were resolved.
    pub state: &'a State,
    /// Allows plaintext for a node without a key. Set when authentication is disabled, which keeps nothing secret.
    pub may_be_plain: bool,
}

impl Sealer<'_> {
    /// Whether the key or value looks like a secret, or any of `nodes` marks the setting as one.
    pub fn is_secret(&self, key: &str, value: &str, nodes: &[NodeKey]) -> bool {
        let marked = |node: &NodeKey| config_row(self.state, node, key).is_some_and(|row| row.secret);
        is_secret(key) || is_secret_value(value) || nodes.iter().any(marked)
    }

    /// Replaces each secret assignment with one sealed assignment per node.
    ///
    /// # Errors
    ///
    /// If a secret is invalid for its setting's type, or its node lacks a required sealing key.
    pub fn seal(&self, assignments: Vec<Assignment>) -> Result<Vec<Assignment>, String> {
        let mut sealed = Vec::with_capacity(assignments.len());
        for Assignment { key, value, nodes } in assignments {
            let Some(plain) = value.plain().filter(|plain| self.is_secret(&key, plain, &nodes)) else {
                sealed.push(Assignment { key, value, nodes });
                continue;
            };
            for node in nodes {
                let value = self.sealed_for(Setting { node: node.clone(), key: key.clone() }, plain)?;
                sealed.push(Assignment { key: key.clone(), value, nodes: vec![node] });
            }
        }
        Ok(sealed)
    }

    /// Encrypts the secret of a service for each of its keys, so that later nodes inherit it. The result is empty if the
    /// service has no keys, or the feature level is too low.
    ///
    /// # Errors
    ///
    /// If the value is invalid for the setting's declared type.
    pub fn seal_for_service(&self, name: &TypeKey, value: &str) -> Result<Vec<Assignment>, String> {
        if !self.state.apply_rules().seals_for_services() {
            return Ok(Vec::new());
        }
        // The catalog's own message could quote a value that it does not take for a secret.
        let declared = self.state.declared_value(name, value, None);
        declared.map_err(|why| why.replacen(&format!("{value:?}"), &format!("{MASK:?}"), 1))?;

        let (node_type, key) = name;
        let keys = self.state.service_keys(node_type);
        // An invalid key belongs to no process that could decrypt a secret.
        let sealed = keys.iter().filter_map(|sealing_key| sealing_key.seal_for_type(node_type, key, value).ok());
        let unsealed = Assignment::for_service(node_type, key, "");
        Ok(sealed.map(|sealed| Assignment { value: ConfigValue::Sealed(sealed), ..unsealed.clone() }).collect())
    }

    fn sealed_for(&self, setting: Setting, value: &str) -> Result<ConfigValue, String> {
        // Validate now, because `apply` cannot read a sealed value.
        check_type(self.state, &setting, value, true)?;
        let Setting { node, key } = &setting;
        match self.state.config.sealing_keys.get(node) {
            Some(sealing_key) => sealing_key.seal(node, key, value).map(ConfigValue::Sealed).map_err(|e| e.to_string()),
            None if self.may_be_plain => Ok(value.into()),
            None => Err(format!(
                "{key} is a secret, but node {node} has not registered a sealing key to encrypt it with; \
                 retry after its agent connects"
            )),
        }
    }
}

impl State {
    /// Whether the node exists or a publisher has registered its name.
    pub fn is_named(&self, node: &NodeKey) -> bool {
        self.is_there(node) || self.publishers.contains_key(node)
    }
}

impl Transition<'_> {
    /// Deletes the sealing key of a removed node.
    pub(crate) fn forget_sealing_key(&mut self, node: &NodeKey) {
        if self.state.config.sealing_keys.contains_key(node) {
            self.put_config(ConfigRecordKey::SealingKey(node.clone()), None);
            // Wake the node's watcher, so that it registers its key again if the node returns.
            self.affected.add_settings_of(node);
        }
    }

    /// Registers a node's sealing key and returns whether it changed. Existing secrets are not re-encrypted.
    pub(crate) fn set_sealing_key(&mut self, node: NodeKey, key: SealingKey) -> Result<bool, String> {
        if !self.state.is_named(&node) {
            return Err(format!("unknown node {node}"));
        }
        if self.state.config.sealing_keys.get(&node) == Some(&key) {
            return Ok(false);
        }
        self.put_config(ConfigRecordKey::SealingKey(node), Some(ConfigRecord::SealingKey(key)));
        Ok(true)
    }
}
