//! The identity of an agent that publishes several nodes of one host.

use std::fmt;
use std::str::FromStr;

use super::{Invalid, NodeKey, NodeName, REPLICA_TYPE};

/// The node type in an enrolled host's certificate. It differs from `host`, so that an ordinary certificate for the
/// node `host/NAME` grants no access to the host's other nodes.
const IDENTITY_TYPE: &str = "unum-host";

/// Ends the host's name in a node ID. Unlike `_`, `-` and `.`, it is unusual in IDs that users choose.
const SEPARATOR: &str = "__";

/// An enrolled host. It owns `host/NAME` and the nodes whose ID starts with `NAME__`. No node has two owners.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostName(NodeName);

impl HostName {
    /// The node type that represents a host.
    pub const NODE_TYPE: &str = "host";

    /// The host that a certificate for `identity` stands for, if any.
    pub fn of_identity(identity: &NodeKey) -> Option<Self> {
        (identity.node_type.as_str() == IDENTITY_TYPE).then(|| identity.id.as_str().parse().ok())?
    }

    /// The identity in the host's tokens and certificates.
    pub fn identity(&self) -> NodeKey {
        NodeKey { node_type: IDENTITY_TYPE.parse().expect("a valid node type"), id: self.0.clone() }
    }

    /// The host that would own `node` if it were enrolled.
    #[doc(hidden)]
    pub fn owner_of(node: &NodeKey) -> Option<Self> {
        let id = node.id.as_str();
        let name = id.split_once(SEPARATOR).map_or(id, |(host, _)| host);
        name.parse::<Self>().ok().filter(|host| host.owns(node))
    }

    /// The node that represents the host.
    #[doc(hidden)]
    pub fn node(&self) -> NodeKey {
        NodeKey { node_type: Self::NODE_TYPE.parse().expect("a valid node type"), id: self.0.clone() }
    }

    /// The ID of one of the nodes of `host`.
    pub fn node_id(host: &str, suffix: &str) -> String {
        format!("{host}{SEPARATOR}{suffix}")
    }

    /// Whether the host may act as `node`.
    pub fn owns(&self, node: &NodeKey) -> bool {
        match node.id.as_str().split_once(SEPARATOR) {
            Some((host, _)) => host == self.0.as_str() && node.node_type.as_str() != REPLICA_TYPE,
            None => node.id == self.0 && node.node_type.as_str() == Self::NODE_TYPE,
        }
    }

    /// Explains which nodes the host owns.
    pub fn scope(&self) -> String {
        format!("host {self} may publish only host/{self} and nodes whose ID starts with {self}{SEPARATOR}")
    }
}

impl FromStr for HostName {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let name = text.parse().ok().filter(|_| !text.contains(SEPARATOR) && !text.ends_with('_'));
        name.map(Self).ok_or_else(|| {
            Invalid::new(
                format!("invalid host name {text:?}"),
                "name the agent's host, such as db1, in lowercase letters, digits, dots and hyphens",
            )
        })
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_owns_only_its_own_nodes() {
        let host: HostName = "db1".parse().unwrap();
        let owns = |node_type, id| host.owns(&NodeKey::parse(node_type, id).unwrap());
        assert!(owns("host", "db1") && owns("postgres", "db1__5432") && owns("redis", "db1__db2__6379"));
        for id in ["db1", "db10__5432", "db1_5432", "db1.eu__5432", "db1_a__5432", "db2__db1__5432", "__db1"] {
            assert!(!owns("postgres", id), "{id}");
        }
        assert!(!owns("host", "db2") && !owns("unum", "db1__1"));
        assert_eq!(HostName::owner_of(&host.node()).as_ref(), Some(&host));
        assert_eq!(HostName::owner_of(&NodeKey::parse("postgres", "db1").unwrap()), None);
        assert_eq!(HostName::of_identity(&host.identity()), Some(host));
        for (node_type, id) in [("host", "db1"), ("unum-host", "db1__a"), ("unum-host", "db1_")] {
            assert_eq!(HostName::of_identity(&NodeKey::parse(node_type, id).unwrap()), None);
        }
    }
}
