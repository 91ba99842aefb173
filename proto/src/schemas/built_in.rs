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
        let package = std::path::PathBuf::from(std::env::var_os("CARGO_MANIFEST_DIR").expect("set by Cargo"));
        let path = package.join("../client/python/src/unum_client/_built_in_tables.py");
        let python = std::fs::read_to_string(&path).unwrap();
        let start = python.find("_NAMES = {\n").unwrap() + "_NAMES = {\n".len();
        let listed = start..start + python[start..].find('}').unwrap();

        let names: BTreeSet<_> = names().collect();
        let lines: String = names.iter().map(|name| format!("    {name:?},\n")).collect();
        let mut updated = python.clone();
        updated.replace_range(listed, &lines);
        if std::env::var_os("UNUM_DOCS_UPDATE").is_some() {
            std::fs::write(path, &updated).unwrap();
        } else {
            assert_eq!(python, updated, "the list is out of date; rerun with UNUM_DOCS_UPDATE=1");
        }
        assert!(python.contains(&format!("startswith({CLUSTER_PREFIX:?})")));
    }
}
