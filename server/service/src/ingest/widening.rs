//! Warnings for a push that mixes strings and other types in a column, which makes it TEXT for all nodes.

use unum_catalog::{State, Table};
use unum_proto::model::{CLUSTER_PREFIX, DataType, NodeKey, Push, Value, ValueRef};

use super::declared_types::is_declared;
use crate::builtin_tables;

const NOTES_MAX: usize = 8;

/// Returns notes about columns that are widened to text, by comparing a push with the catalog before the push is
/// applied. The notes never name another node, because the publisher may lack permission to see it.
pub(super) fn notes(state: &State, push: &Push) -> Vec<String> {
    let mut notes = Vec::new();
    let node = &push.node.key;
    for pushed in &push.tables {
        let name = &pushed.schema.name;
        let Some(table) = state.tables.get(name) else { continue };
        let mut known = table.schema.columns_and_facts();
        for (index, column) in pushed.schema.columns.iter().enumerate() {
            // Nearly all pushes list the columns in the table's order.
            let in_order = known.next().filter(|(known, _)| known.name == column.name);
            let found =
                in_order.or_else(|| table.schema.columns_and_facts().find(|(known, _)| known.name == column.name));
            let Some((known, facts)) = found.filter(|(_, facts)| facts.has_type) else { continue };
            let is_typed = |data_type: &DataType| !matches!(data_type, DataType::Text | DataType::Bytes);
            let previous = facts.widening(known.data_type).map(|widened| widened.from);
            let usual = Some(known.data_type).filter(is_typed).or(previous.filter(is_typed));
            let (instead_of, cause) = match usual {
                Some(usual) if column.data_type == DataType::Text => {
                    // This check visits all of the table's nodes, so an ordinary push must not reach it.
                    if known.data_type != DataType::Text && is_declared(state, table, &column.name, &push.node, pushed)
                    {
                        continue;
                    }
                    (usual, format!("node {node} pushed strings"))
                }
                // An earlier push of strings widened the column. It stays text after this push if another node has
                // rows.
                None if known.data_type == DataType::Text
                    && is_typed(&column.data_type)
                    && facts.widened.is_some()
                    && table.snapshots.keys().any(|other| other != node) =>
                {
                    (column.data_type, "another node pushed strings".to_owned())
                }
                // A column that began with numbers in strings has no earlier type to regain.
                None if known.data_type == DataType::Text
                    && is_typed(&column.data_type)
                    && facts.widened.is_none()
                    // Finding the first row of an append-only table visits all its segments.
                    && (pushed.placement.added.is_none() || push.sequence == 1)
                    && starts_with_numeric_string(table, node, column.name.as_str()) =>
                {
                    (column.data_type, "earlier pushes had strings".to_owned())
                }
                _ => continue,
            };
            let has_values = pushed.rows.iter().any(|row| row.get(index).is_some_and(|value| *value != Value::Null));
            let is_fixed = builtin_tables::comment(name.as_str(), column.name.as_str()).is_some();
            if has_values && !is_fixed && notes.len() < NOTES_MAX {
                let remedy = match usual.is_some() || facts.widened.is_some() {
                    true => "push corrected rows, for example with --null or --schema".to_owned(),
                    false => format!(
                        "unless it holds identifiers, run ALTER TABLE {CLUSTER_PREFIX}{name} MODIFY {} {instead_of}",
                        column.name
                    ),
                };
                notes.push(format!(
                    "column {CLUSTER_PREFIX}{name}.{} is TEXT instead of {instead_of} for all nodes because {cause}, so it \
                     cannot be ordered as {instead_of}; {remedy}",
                    column.name
                ));
            }
        }
    }
    notes
}

fn starts_with_numeric_string(table: &Table, node: &NodeKey, column: &str) -> bool {
    let first = table.node_rows(node).next().zip(table.schema.position(column));
    first.is_some_and(|(row, at)| matches!(row.value(at), ValueRef::Text(text) if text.parse::<f64>().is_ok()))
}
