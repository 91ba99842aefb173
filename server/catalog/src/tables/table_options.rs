//! The keys, counters and reservations of tables, from feature level 5 on. Part of the data format.
//!
//! A reservation lasts until it is ended. Keys outlast their table while the history has samples of it, but a table
//! that is created again starts without them.

use std::collections::BTreeSet;
use std::sync::Arc;

use unum_proto::model::{CONFIG_TABLE, ColumnName, DECLARATIONS_TABLE, DataType, NodeKey, NodeName, TableName};
use unum_proto::stored::{ReserveTable, SetTableKeys};
pub use unum_proto::stored::{TableKeys, TableOptions};

use super::alter_table::ResendScope;
use crate::access::{AUDIT_TABLE, Denied, Privilege, Rights};
use crate::encoding::record_map::record_map;
use crate::transition::Transition;
use crate::{State, TABLES_MAX, Table};

record_map! {
    /// The options by table.
    pub(crate) struct Options(RecordMap<b'K', TableName, TableOptions>);
}

/// The maximum number of node types that share a reserved table.
const NODE_TYPES_MAX: usize = 64;

/// Checks that a user may change the options of tables.
///
/// # Errors
/// Names the missing privilege.
pub fn permit(rights: &Rights) -> Result<(), Denied> {
    rights.need(&Privilege::NodeAdmin, "drop or alter nodes, tables or columns")
}

/// The key and counters in force.
pub fn keys_of(options: &TableOptions) -> Option<&TableKeys> {
    options.named.as_ref().or(options.declared.as_ref())
}

impl State {
    /// The options of a table, which need not exist.
    pub fn table_options(&self, table: &TableName) -> Option<&TableOptions> {
        self.table_options.get(table).map(|record| record.value())
    }

    /// The tables that have options, by name.
    pub fn all_table_options(&self) -> impl Iterator<Item = (&TableName, &TableOptions)> {
        self.table_options.iter().map(|(table, record)| (table, record.value()))
    }

    /// Whether a table is reserved for types other than that of `node`.
    pub fn is_reserved_against(&self, node: &NodeKey, table: &TableName) -> bool {
        self.table_options(table).is_some_and(|options| !admits(&options.reserved_for, node))
    }

    fn check_keys(&self, name: &TableName, keys: &TableKeys) -> Result<(), String> {
        let table = self.tables.get(name).ok_or_else(|| unknown_table(name))?;
        let mut seen = BTreeSet::new();
        for column in keys.key.iter().chain(&keys.counters) {
            let found = table.schema.columns_and_facts().find(|(known, _)| known.name.as_str() == column);
            let (known, facts) = found
                .ok_or_else(|| format!("cluster_{name} has no pushed column {column}; see DESC cluster_{name}"))?;
            if !seen.insert(column) {
                return Err(format!("column {column} appears twice among the key and counters; name it once"));
            }
            let data_type = facts.widening(known.data_type).map_or(known.data_type, |widened| widened.from);
            if keys.counters.contains(column) && facts.has_type && !is_number(data_type) && !is_number(known.data_type)
            {
                return Err(format!("column {column} is {data_type}, so it cannot be a counter; name numeric columns"));
            }
        }
        Ok(())
    }

    /// The columns of a table that its nodes with rows are known not to publish, or that had values only `before` an
    /// eviction. A node that has not pushed since a column was added is not known to omit it.
    fn unpublished_columns(&self, name: &TableName, before: Option<&Table>) -> Vec<ColumnName> {
        let table = &self.tables[name];
        let nodes = Vec::from_iter(table.snapshots.keys().filter(|node| table.held_by(node).rows > 0));
        let is_omitted = |column: &&ColumnName| {
            let omits = |node: &&NodeKey| {
                self.omitted_columns(node, name)
                    .is_some_and(|omitted| omitted.names.iter().any(|own| own == column.as_str()))
            };
            let was_of_others = |before: &Table| !before.is_unused(Some(column)) && !self.is_declared(name, column);
            !nodes.is_empty()
                && (nodes.iter().all(omits) || before.is_some_and(was_of_others))
                && table.is_unused(Some(column))
        };
        table.schema.columns.iter().map(|column| &column.name).filter(is_omitted).cloned().collect()
    }
}

fn is_number(data_type: DataType) -> bool {
    matches!(data_type, DataType::Int64 | DataType::UInt64 | DataType::Float64)
}

fn admits(node_types: &[String], node: &NodeKey) -> bool {
    node_types.is_empty() || node_types.iter().any(|node_type| node_type == node.node_type.as_str())
}

fn unknown_table(name: &TableName) -> String {
    format!("unknown table cluster_{name}; see SHOW TABLES")
}

/// Parses the name of a table that may have options.
fn alterable(name: &str) -> Result<TableName, String> {
    if [CONFIG_TABLE, AUDIT_TABLE, DECLARATIONS_TABLE].contains(&name) {
        return Err(format!("cluster_{name} is a built-in table, which has no options"));
    }
    TableName::of_record(name).map_err(|invalid| invalid.to_string())
}

impl Transition<'_> {
    pub(crate) fn set_table_keys(&mut self, SetTableKeys { table, keys }: SetTableKeys) -> Result<(), String> {
        let name = alterable(&table)?;
        self.state.check_pushed(&name)?;
        if keys.is_some() || self.state.table_options(&name).is_none() {
            self.state.check_keys(&name, &keys.clone().unwrap_or_default())?;
        }
        self.edit_table_options(&name, |options| options.named = keys);
        Ok(())
    }

    /// Reserves a table, and deletes what other node types have put into it.
    pub(crate) fn reserve_table(&mut self, reserve: &ReserveTable) -> Result<(), String> {
        let name = alterable(&reserve.table)?;
        self.state.check_pushed(&name)?;
        let node_types = reserve.node_types.iter().map(|node_type| node_type.parse::<NodeName>());
        let node_types = node_types.collect::<Result<BTreeSet<_>, _>>().map_err(|invalid| invalid.to_string())?;
        if node_types.len() > NODE_TYPES_MAX {
            return Err(format!("the statement names {} node types; the limit is {NODE_TYPES_MAX}", node_types.len()));
        }
        let table = self.state.tables.get(&name);
        if table.is_none() && self.state.table_options(&name).is_none() {
            return Err(unknown_table(&name));
        }
        let reserved = self
            .state
            .all_table_options()
            .filter(|(other, own)| **other != name && !own.reserved_for.is_empty())
            .count();
        if !node_types.is_empty() && reserved >= TABLES_MAX {
            return Err(format!("{TABLES_MAX} tables are reserved, which is the limit; end a reservation first"));
        }
        let reserved_for = Vec::from_iter(node_types.iter().map(ToString::to_string));
        let mut others = table.map_or_else(Vec::new, |table| table.snapshots.keys().cloned().collect());
        others.retain(|node| !admits(&reserved_for, node));
        // A misspelled type would delete every row.
        if let Some(other) = others.first()
            && node_types.iter().all(|node_type| self.state.nodes_of_type(node_type).next().is_none())
        {
            return Err(format!(
                "no node has type {}, and the rows of {other} would be deleted; check the name, or start a node first",
                reserved_for.join(" or ")
            ));
        }
        self.abandon_all(|node, table| *table == name && !admits(&reserved_for, node));
        self.edit_table_options(&name, |options| options.reserved_for = reserved_for);
        if !others.is_empty() {
            self.evict(&name, &others)?;
        }
        Ok(())
    }

    /// Deletes the rows of `nodes`, and undoes their effects on the columns.
    fn evict(&mut self, name: &TableName, nodes: &[NodeKey]) -> Result<(), String> {
        let before = Arc::clone(&self.state.tables[name]);
        nodes.iter().for_each(|node| self.remove_rows(node, name));
        self.edit_table_options(name, |options| options.declared = None);
        let is_guarded = self.state.apply_rules().guards_declarations();
        if is_guarded {
            self.declare_again(name);
        }
        if self.state.tables[name].snapshots.is_empty() {
            self.remove_table(name);
            return Ok(());
        }
        for column in self.state.unpublished_columns(name, is_guarded.then_some(&before)) {
            if self.state.tables[name].schema.columns.len() > 1 {
                self.drop_column(name, &column, true, ResendScope::All)?;
            }
        }
        (0..self.state.tables[name].schema.columns.len()).for_each(|position| self.restore_type(name, position));
        Ok(())
    }

    pub(crate) fn edit_table_options(&mut self, table: &TableName, edit: impl FnOnce(&mut TableOptions)) {
        let before = self.state.table_options(table).cloned().unwrap_or_default();
        let mut options = before.clone();
        edit(&mut options);
        if options != before {
            let record = (options != TableOptions::default()).then_some(options);
            self.state.table_options.put(table.clone(), record);
        }
    }

    pub(crate) fn forget_table_keys(&mut self, table: &TableName) {
        self.edit_table_options(table, |options| {
            options.declared = None;
            options.named = None;
        });
    }

    /// Forgets the keys of a table that neither exists nor is in the history.
    pub(crate) fn forget_unused_table_keys(&mut self, table: &TableName) {
        if self.state.table_options(table).is_some()
            && !self.state.tables.contains_key(table)
            && self.state.history().versions(table).is_empty()
        {
            self.forget_table_keys(table);
        }
    }
}
