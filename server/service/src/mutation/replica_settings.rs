//! Validation hooks for changes to replica settings. A replica applies its own rules on behalf of all replicas.

use std::collections::BTreeMap;

use unum_common::tunable::Tunable;
use unum_proto::model::{Invalid, NodeKey};

use crate::ingest::quota::Limits;

/// Validates new values, given a replica's current settings.
type ValueValidator = fn(&BTreeMap<&str, &str>, &[(&str, &str)]) -> Result<(), Invalid>;

/// Validates the settings of all replicas together, given the changed keys.
type ClusterValidator = fn(&BTreeMap<&NodeKey, BTreeMap<&str, &str>>, &[&str]) -> Result<(), Invalid>;

/// The local replica's node identity and the validators for replica settings.
#[derive(Debug)]
pub struct LocalReplica {
    /// The key under which the replica publishes.
    pub node: NodeKey,
    /// Checks that a replica with the given settings would accept the new values, applied in order.
    pub would_take: ValueValidator,
    /// Checks that the replicas' settings are compatible with each other.
    pub go_together: ClusterValidator,
    /// Its quotas.
    pub limits: Tunable<Limits>,
}
