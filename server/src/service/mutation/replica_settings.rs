//! Validation hooks for changes to replica settings. A replica applies its own rules on behalf of all replicas.

use std::collections::BTreeMap;

use unum_proto::model::{Invalid, NodeKey};

/// Asked with settings by key, and with what they are to be.
type WouldTake = fn(&BTreeMap<&str, &str>, &[(&str, &str)]) -> Result<(), Invalid>;

/// Asked with the settings of all replicas, and with which of them change.
type GoTogether = fn(&BTreeMap<&NodeKey, BTreeMap<&str, &str>>, &[&str]) -> Result<(), Invalid>;

/// The replica as a node, and what is known of all nodes of its type.
#[derive(Debug)]
pub struct Own {
    /// As a node.
    pub node: NodeKey,
    /// Whether a replica that publishes these settings would take these values, one after the other.
    pub would_take: WouldTake,
    /// Whether replicas with such settings can be a group.
    pub go_together: GoTogether,
}
