//! Warnings for `REVOKE CERTIFICATES`: an unknown identity, and publishers that keep their access.

use unum_catalog::{AuthMethod, NodeStatus, PublisherCredentials, State};
use unum_proto::model::{HostName, NodeKey, ROOT, UserName, Who};
use unum_proto::pki::enrollment::EnrollmentScope;

const SIGNED_AGENTS: &str = "agents whose certificates this replica signed now exit; restart them with --enroll and a \
    new token from `unum token create`";

/// A warning if the cluster has no trace of the identity. It is revoked anyway, since it may not have been used yet.
pub(super) fn unknown_identity(of: &Who, state: &State) -> Option<String> {
    let is_known = match of {
        Who::Replica(id) => state.nodes.contains_key(&NodeKey::of_replica(*id)),
        Who::Node(identity) => {
            let host = HostName::of_identity(identity);
            let is_covered = |node: &NodeKey| node == identity || host.as_ref().is_some_and(|host| host.owns(node));
            let scope = EnrollmentScope::Node(identity.clone());
            state.nodes.keys().chain(state.publishers.keys()).any(is_covered)
                || state.tokens.values().any(|token| token.whom == scope)
        }
        Who::User(user) => user.as_str() == ROOT || state.accounts.contains_key(user),
    };
    (!is_known).then(|| format!("{of} is unknown to this cluster; check the spelling"))
}

/// A warning about the revocation's effect on publishers, on a cluster with authentication. `state` contains the
/// revocation.
pub(super) fn effect_on_publishers(of: &Who, state: &State) -> Option<String> {
    match of {
        Who::Replica(_) => Some(SIGNED_AGENTS.to_owned()),
        Who::Node(identity) => remaining_publisher(identity, state),
        Who::User(user) => remaining_password(user, state),
    }
}

fn remaining_publisher(identity: &NodeKey, state: &State) -> Option<String> {
    let node = HostName::of_identity(identity).map_or_else(|| identity.clone(), |host| host.node());
    let status = state.nodes.get(&node).map(|node| node.status);
    let has_lease = state.publishers.contains_key(&node);
    if status.is_none() && !has_lease {
        return None;
    }
    match state.publisher_credentials(&node) {
        Some(PublisherCredentials { who, method, is_valid: true }) => Some(match method {
            AuthMethod::Certificate => format!(
                "node {node} is published by {who}, which keeps its access; run REVOKE CERTIFICATES OF '{who}' or \
                 `unum cert revoke {who}`"
            ),
            AuthMethod::Password => format!(
                "node {node} is published by {who} with a password, which stays valid; change it with ALTER USER, or \
                 use DROP USER"
            ),
            AuthMethod::Presumed => format!(
                "if node {node} belongs to an enrolled host, it is published by {who}, which keeps its access; run \
                 REVOKE CERTIFICATES OF '{who}' or `unum cert revoke {who}`"
            ),
        }),
        Some(PublisherCredentials { method: AuthMethod::Certificate | AuthMethod::Password, .. }) => None,
        // A host's identity is the presumed publisher, and a removed node has none.
        _ if node != *identity || (status == Some(NodeStatus::Removed) && !has_lease) => None,
        _ => Some(format!(
            "the identity that publishes node {node} is not recorded, and may be another one; check that \
                 its pushes stop"
        )),
    }
}

fn remaining_password(user: &UserName, state: &State) -> Option<String> {
    let remaining = PublisherCredentials { who: Who::User(user.clone()), method: AuthMethod::Password, is_valid: true };
    let node = state.publishers.keys().find(|node| state.publisher_credentials(node).as_ref() == Some(&remaining))?;
    Some(format!(
        "{user} publishes node {node} with a password, which stays valid; change it with ALTER USER, or use DROP USER"
    ))
}
