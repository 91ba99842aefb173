//! The table names that Unum defines or reserves.

use super::{HOST_TABLES, current};
use crate::model::{CLUSTER_PREFIX, CONFIG_TABLE, RESERVED_TABLES};

/// The tables that only replicas publish.
const REPLICA_TABLES: [&str; 2] = ["raft_status", "audit_log"];

fn names() -> impl Iterator<Item = &'static str> {
    let of_sources = current::ALL.iter().map(|table| table.name);
    of_sources.chain(HOST_TABLES).chain(REPLICA_TABLES).chain(RESERVED_TABLES).chain([CONFIG_TABLE])
}

/// Whether Unum defines or reserves a table name, so that a program's own table needs another. A push under such a name
/// is rejected, or its rows join those of hosts, databases or replicas.
///
/// ```
/// # use unum_proto::schemas::is_built_in;
/// assert!(["transactions", "node_info", "config", "nodes", "cluster_queues"].into_iter().all(is_built_in));
/// assert!(!is_built_in("queues"));
/// ```
pub fn is_built_in(table: &str) -> bool {
    table.starts_with(CLUSTER_PREFIX) || names().any(|name| name == table)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn python_package_lists_the_same_names() {
        let python = include_str!("../../../client/python/src/unum_client/_built_in_tables.py");
        let listed = python.lines().filter_map(|line| line.strip_prefix("    \"")?.strip_suffix("\","));
        assert_eq!(listed.collect::<BTreeSet<_>>(), names().collect::<BTreeSet<_>>());
        assert!(python.contains(&format!("startswith({CLUSTER_PREFIX:?})")));
    }
}
