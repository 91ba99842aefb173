//! Warnings about privileges that have no effect, usually because of a misspelled name.

use unum_catalog::State;
use unum_catalog::rbac::{AccountChange, Privilege, Scope, Tables};
use unum_proto::model::CLUSTER_PREFIX;

/// Returns warnings about privileges that have no effect. The grantor holds each privilege, so the warnings leak no
/// information.
pub(super) fn warnings(change: &AccountChange, state: &State) -> Vec<String> {
    let privileges = change.granted().into_iter().flat_map(|granted| &granted.privileges);
    let warning = |privilege: &Privilege| match privilege {
        Privilege::Select(Tables::Named(name) | Tables::Column(name, _)) if state.view(name.as_str()).is_some() => {
            Some(format!(
                "{privilege} has no effect on view {name}, which runs with the reader's privileges; use the tables \
                 that the view reads"
            ))
        }
        _ if matches!(change, AccountChange::Grant { .. }) => {
            let (cause, listing) = missing_object(privilege, state)?;
            Some(format!("{cause}, so the grant has no effect yet; check the name with {listing}"))
        }
        _ => None,
    };
    privileges.filter_map(warning).collect()
}

/// If a privilege names an object that does not exist, returns a message and a statement that lists the existing
/// objects. `PUSH` is exempt, because it is usually granted before its nodes exist.
fn missing_object(privilege: &Privilege, state: &State) -> Option<(String, &'static str)> {
    const NODES: &str = "SELECT node_type, id FROM nodes";
    match privilege {
        Privilege::Select(Tables::Named(name) | Tables::Column(name, _)) if !state.tables.contains_key(name) => {
            let mut system = unum_sql::SYSTEM_TABLES.iter().map(|table| table.name.trim_start_matches(CLUSTER_PREFIX));
            system
                .all(|own| own != name.as_str())
                .then(|| (format!("no node has pushed a table {name}"), "SHOW TABLES"))
        }
        Privilege::Select(Tables::Column(name, column)) => {
            let columns = unum_catalog::columnar::cluster_schema(state.tables.get(name)?);
            let is_missing = columns.column_with_name(column.as_str()).is_none();
            is_missing.then(|| (format!("{CLUSTER_PREFIX}{name} has no column {column}"), "DESCRIBE"))
        }
        Privilege::Config(Scope::Type(name)) if state.nodes.keys().all(|node| node.node_type != *name) => {
            Some((format!("no node has the type {name}"), NODES))
        }
        Privilege::Config(Scope::Node(node)) if !state.nodes.contains_key(node) => {
            Some((format!("there is no node {node}"), NODES))
        }
        _ => None,
    }
}
