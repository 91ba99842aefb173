//! Encryption (sealing) of secret settings for their target node.
//!
//! A secret is sealed before it enters a command, so only that node can read it from the log, a snapshot or any copy of
//! them. If the node has no sealing key, the secret is rejected, or stored in plaintext if authentication is disabled.

use unum_proto::model::secrets::{is_secret, is_secret_value};
use unum_proto::model::{ConfigValue, NodeKey};
use unum_proto::pki::sealed_secret::SealingKey;

use super::change::{Assignment, check_type};
use super::records::{ConfigRecord, ConfigRecordKey, Setting};
use super::rows::config_row;
use crate::State;
use crate::apply::Transition;

/// Seals what is secret of a change, as the nodes are in a state.
#[derive(Debug, Clone, Copy)]
pub struct Sealer<'a> {
    /// The state in which the nodes were found.
    pub state: &'a State,
    /// Whether a secret may go to a node as it is if that has no key: where nobody shows who he is, nothing is hidden from anybody.
    pub may_be_plain: bool,
}

impl Sealer<'_> {
    /// Whether a value of some nodes' key is masked wherever it is shown.
    pub fn is_secret(&self, key: &str, value: &str, nodes: &[NodeKey]) -> bool {
        let marked = |node: &NodeKey| config_row(self.state, node, key).is_some_and(|row| row.secret);
        is_secret(key) || is_secret_value(value) || nodes.iter().any(marked)
    }

    /// The same assignments, secrets sealed for each node by itself.
    ///
    /// # Errors
    /// When a secret cannot be what the key's type says, or its node has no key.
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

    fn sealed_for(&self, setting: Setting, value: &str) -> Result<ConfigValue, String> {
        // Who applies it cannot look.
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
    /// Whether there is a node of that name, or somebody who was given it to push as one.
    pub fn is_named(&self, node: &NodeKey) -> bool {
        self.is_there(node) || self.publishers.contains_key(node)
    }
}

impl Transition<'_> {
    /// Nothing is sealed for a node any more that is gone.
    pub(crate) fn forget_sealing_key(&mut self, node: &NodeKey) {
        if self.state.config.sealing_keys.contains_key(node) {
            self.put_config(ConfigRecordKey::SealingKey(node.clone()), None);
            // Who listens for it names its key again if the node comes back.
            self.wanted_changed = true;
        }
    }

    /// From now on a node's secrets are sealed to this key; says whether that is news. What was sealed to another one stays as it is.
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
