//! `SET CONFIG` for services that have no nodes. Their declarations take the place of the nodes' settings.

use std::collections::BTreeSet;

use unum_catalog::State;
use unum_catalog::settings::{Assignment, Sealer};
use unum_proto::model::{ChangeId, NodeName};
use unum_proto::stored::Declaration;
use unum_sql::configure::NodeSelector;

use crate::error::Error;

/// The selected services that have no nodes, with their settings.
pub(super) struct IdleServices<'a>(Vec<(&'a NodeName, &'a [Declaration])>);

impl<'a> IdleServices<'a> {
    pub(super) fn of(state: &'a State, chosen: &NodeSelector) -> Self {
        let is_chosen = |service: &NodeName| match chosen {
            NodeSelector::All => true,
            NodeSelector::Type(name) => service.as_str() == name,
            NodeSelector::Node(_) => false,
        };
        Self(
            state
                .services()
                .filter(|(name, _)| is_chosen(name) && state.nodes_of_type(name).next().is_none())
                .collect(),
        )
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &'a str> {
        self.0.iter().flat_map(|(_, settings)| *settings).map(|setting| setting.key.as_str())
    }

    /// One assignment for each service that has the key.
    pub(super) fn assignments(&self, key: &str, value: &str) -> Vec<Assignment> {
        let declaring = self.0.iter().filter(|(_, settings)| settings.iter().any(|setting| setting.key == key));
        declaring.map(|(name, _)| Assignment::for_service(name, key, value)).collect()
    }
}

pub(super) fn is_secret(sealer: Sealer<'_>, assignment: &Assignment) -> bool {
    assignment.service_key().is_some_and(|name| {
        sealer.state.declaration(&name).is_some_and(|declaration| declaration.is_secret)
            || assignment.value.plain().is_none_or(|value| sealer.is_secret(&name.1, value, &[]))
    })
}

/// Separates the assignments for nodes from those for idle services, whose secrets it encrypts. Stages need nodes and
/// secrets need keys, so a statement leaves out the services that lack them, or fails if it has no others.
pub(super) fn split(
    sealer: Sealer<'_>,
    assignments: Vec<Assignment>,
    is_staged: bool,
) -> Result<(Vec<Assignment>, Vec<Assignment>), Error> {
    let (of_nodes, idle): (Vec<_>, Vec<_>) = assignments.into_iter().partition(|one| !one.nodes.is_empty());
    let mut of_services = Vec::new();
    for assignment in idle {
        let (Some(name), Some(value)) = (assignment.service_key(), assignment.value.plain()) else { continue };
        let kept = if is_staged {
            Vec::new()
        } else if !sealer.may_be_plain && is_secret(sealer, &assignment) {
            sealer.seal_for_service(&name, value).map_err(Error::ChangeRefused)?
        } else {
            vec![assignment]
        };

        let (node_type, key) = name;
        if kept.is_empty() && of_nodes.iter().all(|one| one.key != key) {
            return Err(Error::ChangeRefused(if is_staged {
                format!("type {node_type} has no nodes on which to test {key}; start some, or omit CANARY and ROLLOUT")
            } else {
                format!("{key} is a secret, but type {node_type} has no key to encrypt it with; start one of its nodes")
            }));
        }
        of_services.extend(kept);
    }
    Ok((of_nodes, of_services))
}

/// Encrypts the secrets that `of_nodes` give to services once more, for the nodes that start later.
pub(super) fn secrets_for_later_nodes(sealer: Sealer<'_>, of_nodes: &[Assignment]) -> Result<Vec<Assignment>, Error> {
    let mut sealed = Vec::new();
    for Assignment { key, value, nodes } in of_nodes {
        let Some(value) = value.plain().filter(|value| sealer.is_secret(key, value, nodes)) else { continue };
        for node_type in nodes.iter().map(|node| &node.node_type).collect::<BTreeSet<_>>() {
            let name = (node_type.clone(), key.clone());
            if sealer.state.declaration(&name).is_some() {
                sealed.extend(sealer.seal_for_service(&name, value).map_err(Error::ChangeRefused)?);
            }
        }
    }
    Ok(sealed)
}

/// Explains the empty result of a change that has no targets.
pub(super) fn warning(state: &State, change: ChangeId, is_dry_run: bool) -> Option<String> {
    let (name, _) = state.type_keys_of(change).next().filter(|key| state.declaration(key).is_some())?;
    if state.config.targets.contains_key(&change) || state.nodes_of_type(name).next().is_some() {
        return None;
    }
    let effect = if is_dry_run { "the change would apply".to_owned() } else { format!("change {change} applies") };
    Some(format!(
        "type {name} has no nodes; {effect} to those that start later (see information_schema.service_config)"
    ))
}
