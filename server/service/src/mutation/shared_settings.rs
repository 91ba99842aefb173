//! Settings that all servers of a monitored cluster share, such as TiDB's global variables.

use unum_catalog::State;
use unum_catalog::settings::Assignment;
use unum_proto::model::config::{CLUSTER_NODE_LABEL, SHARED_SETTING};
use unum_proto::model::{CONFIG_TABLE, NodeKey, TableName, ValueRef};

use crate::error::Error;

/// Returns a warning for each assigned setting that all servers of a database cluster share. With a canary, such a
/// setting is an error instead.
pub(super) fn check(state: &State, assignments: &[Assignment], has_canary: bool) -> Result<Vec<String>, Error> {
    let shared = assignments.iter().filter(|one| one.nodes.iter().any(|node| is_shared(state, node, &one.key)));
    let judge = |Assignment { key, .. }: &Assignment| match has_canary {
        true => Err(Error::ChangeRefused(format!(
            "{key} is shared by all servers of a cluster, so a canary would change them all; omit CANARY and ROLLOUT"
        ))),
        false => Ok(format!("{key} changes on all servers of the cluster, including any that are not selected")),
    };
    shared.map(judge).collect()
}

fn is_shared(state: &State, node: &NodeKey, key: &str) -> bool {
    let find = || {
        let table = state.tables.get(&CONFIG_TABLE.parse::<TableName>().ok()?)?;
        let (name, description) = table.schema.position("key").zip(table.schema.position("description"))?;
        let row = table.snapshots.get(node)?.rows.refs().find(|row| row.value(name) == ValueRef::Text(key))?;
        Some(row.value(description) == ValueRef::Text(SHARED_SETTING))
    };
    find().unwrap_or(false)
}

/// Whether the node that represents `member`'s cluster has the setting.
pub(super) fn is_on_cluster_node(state: &State, member: &NodeKey, key: &str) -> bool {
    let label = state.nodes.get(member).and_then(|node| node.description.labels.get(CLUSTER_NODE_LABEL));
    let cluster = label.and_then(|name| name.split_once('/')).and_then(|(kind, id)| NodeKey::parse(kind, id).ok());
    cluster.is_some_and(|cluster| state.config_key(&cluster, key).is_some())
}
