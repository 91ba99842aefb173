//! Keeps one node's strings from turning a column of a declared type into TEXT for all nodes.
//!
//! A type is declared by `--schema`, by `ALTER TABLE … MODIFY`, or by an SDK's node that has rows in the table.

use std::sync::Arc;
use std::time::Duration;

use unum_catalog::tables::columnar::narrowed;
use unum_catalog::{Proposal, State, Table};
use unum_common::clock;
use unum_proto::model::{
    ALL_TABLES_LABEL, CLUSTER_PREFIX, Column, ColumnName, DataType, NodeDescription, NodeKey, Push, TableRefusal,
    TableSchema, TableSnapshot, Value,
};
use unum_proto::stored::DeclareTypes;
use unum_proto::stored::change::Kind;
use unum_raft::Group;

const DECLARE_TIMEOUT: Duration = Duration::from_secs(2);

/// Converts the strings that a push has for such columns, and refuses a table in which one does not convert.
pub(super) fn enforce(state: &State, push: &mut Push) {
    let Push { node, tables, refused, .. } = push;
    tables.retain_mut(|pushed| match convert(state, node, pushed) {
        Ok(()) => true,
        Err(why) => {
            refused.push(TableRefusal::new(pushed.schema.name.as_str(), why));
            false
        }
    });
}

fn convert(state: &State, node: &NodeDescription, pushed: &mut TableSnapshot) -> Result<(), String> {
    // A reservation rejects the table anyway, and is the better explanation.
    let table =
        state.tables.get(&pushed.schema.name).filter(|_| !state.is_reserved_against(&node.key, &pushed.schema.name));
    let Some(table) = table else { return Ok(()) };
    for position in 0..pushed.schema.columns.len() {
        let column = &pushed.schema.columns[position];
        // Nearly all pushes have the table's columns and types.
        let in_order = table.schema.columns.get(position);
        if in_order.is_some_and(|known| known.data_type == column.data_type && known.name == column.name) {
            continue;
        }
        let Some((known, facts)) = table.schema.columns_and_facts().find(|(known, _)| known.name == column.name) else {
            continue;
        };
        let (name, data_type) = (&known.name, known.data_type);
        if !facts.has_type
            || !becomes_text(data_type, column.data_type)
            || !is_declared(state, table, name, node, pushed)
        {
            continue;
        }

        for value in pushed.rows.iter_mut().filter_map(|row| row.get_mut(position)) {
            *value = converted(value, data_type).ok_or_else(|| {
                let table = format!("{CLUSTER_PREFIX}{}", table.schema.name);
                format!(
                    "column {table}.{name} is declared {data_type}, but node {} has a value of another type; push \
                     {data_type} or NULL (see --null), or run ALTER TABLE {table} MODIFY {name} TEXT",
                    node.key
                )
            })?;
        }
        Arc::make_mut(&mut pushed.schema).columns[position].data_type = data_type;
    }
    Ok(())
}

/// Whether no type narrower than TEXT holds both. Numbers may still widen, which keeps their order.
fn becomes_text(known: DataType, pushed: DataType) -> bool {
    use DataType::{Bool, Bytes, Float64, Int64, Text, Timestamp, UInt64};
    match known {
        Text | Bytes => false,
        Timestamp => pushed != Timestamp,
        Bool | Int64 | UInt64 | Float64 => matches!(pushed, Text | Bytes | Timestamp),
    }
}

pub(super) fn is_declared(
    state: &State,
    table: &Table,
    column: &ColumnName,
    node: &NodeDescription,
    pushed: &TableSnapshot,
) -> bool {
    let is_of_sdk = |node: &NodeDescription| node.labels.contains_key(ALL_TABLES_LABEL);
    let mut others = table.snapshots.keys().filter(|other| **other != node.key).peekable();
    // A table's only publisher may declare other types.
    if others.peek().is_none() && (pushed.has_declared_types || is_of_sdk(node)) {
        return false;
    }
    let has_sdk = |other: &NodeKey| state.nodes.get(other).is_some_and(|other| is_of_sdk(&other.description));
    state.has_declared_type(&table.schema.name, column) || others.any(has_sdk)
}

fn converted(value: &Value, data_type: DataType) -> Option<Value> {
    // `007` and `+49` are identifiers.
    if let (Value::Text(text), false) = (value, data_type == DataType::Timestamp)
        && matches!(text.as_bytes(), [b'0', b'0'..=b'9', ..] | [b'+', ..])
    {
        return None;
    }
    narrowed(value, data_type)
}

/// The declared columns of a push, by table.
pub(super) fn of(push: &Push) -> Vec<Arc<TableSchema>> {
    let declared = push.tables.iter().filter(|table| table.has_declared_types && table.placement.is_visible());
    declared.map(|table| Arc::clone(&table.schema)).collect()
}

/// Records the declarations of an accepted push. Returns a warning for each that fails; the next push repeats it.
pub(super) async fn record(group: &Group, revision: u64, schemas: Vec<Arc<TableSchema>>) -> Vec<String> {
    let deadline = tokio::time::Instant::now() + DECLARE_TIMEOUT;
    let mut warnings = Vec::new();
    for schema in schemas {
        let declare = async {
            let state = group.wait_for_revision(revision, deadline).await.map_err(|error| error.to_string())?;
            let is_new = |column: &&Column| {
                !matches!(column.data_type, DataType::Text | DataType::Bytes)
                    && state.can_declare_type(&schema.name, &column.name)
            };
            let columns: Vec<_> = schema.columns.iter().filter(is_new).map(|column| column.name.to_string()).collect();
            drop(state);
            if columns.is_empty() {
                return Ok(());
            }

            let change = Kind::DeclareTypes(DeclareTypes { table: schema.name.to_string(), columns });
            let proposal = Proposal::leader_change(clock::now_us(), change);
            let proposed = tokio::time::timeout_at(deadline, group.propose_anywhere(&proposal)).await;
            proposed.map_err(|_| "timed out".to_owned())?.map(drop).map_err(|error| error.to_string())
        };
        if let Err(why) = declare.await {
            warnings.push(format!("the rows are stored, but the declared types of {} are not: {why}", schema.name));
        }
    }
    warnings
}
