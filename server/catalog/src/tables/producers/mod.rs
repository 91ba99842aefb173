//! The processes behind declared counters, from feature level 5 on. Part of the data format.
//!
//! A sample sees only the rows of that moment. To count across restarts, it must also know which process produced each
//! row, and what the processes that ended since the previous sample had counted.
//!
//! - This module follows each node's *producer* of a table through its pushes.
//! - `ended` keeps the last rows of a producer until the next sample.
//! - `sampled` adds both to a table for the history files.

mod ended;
mod sampled;

use unum_proto::model::{ColumnName, DECLARATIONS_TABLE, NodeKey, TableDeclaration, TableName};
use unum_proto::stored::{ProcessDescription, Producer, TableKeys};

pub(crate) use self::ended::Ended;
pub use self::sampled::{LABELS_COLUMN, MARK_COLUMN, Mark, VERSION_COLUMN, added_position, without_added};
use super::pushed_rows;
use crate::State;
use crate::encoding::record_map::record_map;
use crate::encoding::records::ensure;
use crate::transition::Transition;

record_map! {
    /// The process behind each node's rows of a declared table.
    pub(crate) struct Producers(RecordMap<b'P', (NodeKey, TableName), Producer>);
    invariants: check_producers
}

/// A table that a push updates or confirms.
pub(crate) struct Produced {
    name: TableName,
    /// An append-only table has no producer, because its rows come from many pushes.
    is_appended: bool,
}

impl State {
    fn producer(&self, node: &NodeKey, table: &TableName) -> Option<&Producer> {
        self.producers.get(&(node.clone(), table.clone())).map(|record| record.value())
    }

    fn process_description(&self, node: &NodeKey) -> Option<ProcessDescription> {
        if !self.apply_rules().describes_producers() {
            return None;
        }
        let described = &self.nodes.get(node)?.description;
        let labels = serde_json::to_string(&described.labels).expect("a map of strings is JSON");
        Some(ProcessDescription { version: described.version.clone(), labels })
    }

    /// Whether a node with rows in a table has declared this column as a key or counter.
    pub(crate) fn is_declared(&self, table: &TableName, column: &ColumnName) -> bool {
        let nodes = self.tables.get(table).into_iter().flat_map(|table| table.snapshots.keys());
        let mut declarations = nodes.flat_map(|node| self.declarations_of(node)).filter(|own| own.table == *table);
        declarations.any(|own| own.key.contains(column) || own.counters.contains(column))
    }

    /// The tables of a push, or none if it cannot concern a producer.
    pub(crate) fn produced_tables<'a>(
        &self,
        updated: impl Iterator<Item = &'a TableName> + Clone,
        is_appended: impl Fn(&TableName) -> bool,
    ) -> Vec<Produced> {
        let declares = || updated.clone().any(|name| name.as_str() == DECLARATIONS_TABLE);
        if !self.apply_rules().tracks_producers() || (self.producers.is_empty() && !declares()) {
            return Vec::new();
        }
        updated.map(|name| Produced { name: name.clone(), is_appended: is_appended(name) }).collect()
    }

    /// A node's valid declarations. The replica that receives an invalid one warns its publisher.
    fn declarations_of(&self, node: &NodeKey) -> Vec<TableDeclaration> {
        let Some(table) = pushed_rows::table(self, DECLARATIONS_TABLE) else { return Vec::new() };
        let rows = table.node_rows(node).take(crate::tables::table::TABLES_PER_NODE_MAX);
        rows.filter_map(|row| TableDeclaration::from_row(&table.schema, |at| row.value(at))?.ok()).collect()
    }
}

impl Transition<'_> {
    /// Call this before a push replaces rows. A new epoch usually belongs to a new process.
    pub(crate) fn keep_rows_of_earlier_epochs(&mut self, node: &NodeKey, epoch: u64, tables: &[Produced]) {
        for Produced { name, .. } in tables {
            if let Some(producer) = self.state.producer(node, name).filter(|producer| producer.epoch != epoch) {
                self.keep_ended_rows(node, name, producer.clone());
            }
        }
    }

    /// Call this after a push is stored. Its declarations apply only to its own tables.
    pub(crate) fn update_producers(&mut self, node: &NodeKey, epoch: u64, tables: &[Produced]) {
        let declares = tables.iter().any(|table| table.name.as_str() == DECLARATIONS_TABLE);
        let declarations = if declares { self.state.declarations_of(node) } else { Vec::new() };
        for Produced { name, is_appended } in tables {
            let declaration = declarations.iter().find(|declaration| declaration.table == *name);
            let producer = match is_appended {
                true => None,
                false => self.next_producer(node, epoch, name, declaration),
            };
            self.put_producer(node, name, producer);
        }
    }

    fn next_producer(
        &mut self,
        node: &NodeKey,
        epoch: u64,
        table: &TableName,
        declaration: Option<&TableDeclaration>,
    ) -> Option<Producer> {
        let is_same =
            |known: &&Producer| known.epoch == epoch || declaration.is_some_and(|own| own.process == known.process);
        let known = self.state.producer(node, table).filter(is_same).cloned();
        let Some(declaration) = declaration else { return known.map(|known| Producer { is_final: false, ..known }) };
        if let Some(known) = known.as_ref().filter(|known| known.epoch != epoch) {
            // The process has only registered again.
            self.discard_ended_rows(node, table, known);
        }
        if known.is_none() || self.state.table_options(table).is_none_or(|options| options.declared.is_none()) {
            self.declare(declaration);
        }
        let producer = known.unwrap_or_else(|| Producer {
            process: declaration.process.clone(),
            since_revision: self.state.revision,
            starts_at_zero: declaration.is_first,
            ..Producer::default()
        });
        let description = producer.description.or_else(|| self.state.process_description(node));
        let TableDeclaration { is_partial, is_last: is_final, .. } = *declaration;
        Some(Producer { epoch, is_partial, is_final, description, ..producer })
    }

    /// Makes a process's declaration that of its table.
    fn declare(&mut self, declaration: &TableDeclaration) {
        let name = &declaration.table;
        let [key, counters] =
            [&declaration.key, &declaration.counters].map(|all| all.iter().map(ToString::to_string).collect());
        let mut keys = TableKeys { key, counters };
        let earlier = self.state.table_options(name).and_then(|options| options.declared.as_ref());
        let is_guarded = self.state.apply_rules().guards_declarations();
        if let Some((earlier, table)) = earlier.zip(self.state.tables.get(name)).filter(|_| is_guarded) {
            // An unknown column may come with a later row. It may also be misspelled, so it displaces nothing. Nor
            // does a declaration without counters.
            let exists = |column: &String| table.schema.position(column).is_some();
            if !keys.key.iter().all(exists) && earlier.key.iter().all(exists) {
                keys.key.clone_from(&earlier.key);
            }
            if keys.counters.is_empty() || !keys.counters.iter().all(exists) {
                let kept = earlier.counters.iter().filter(|column| exists(column) && !keys.counters.contains(column));
                keys.counters.extend(kept.cloned().collect::<Vec<_>>());
            }
            keys.counters.retain(|column| !keys.key.contains(column));
        }
        self.edit_table_options(name, |options| options.declared = Some(keys));
    }

    /// Repeats the declarations of a table's processes, in the order in which they started.
    pub(crate) fn declare_again(&mut self, table: &TableName) {
        let state = &*self.state;
        let nodes = state.tables[table].snapshots.keys();
        let mut nodes =
            Vec::from_iter(nodes.filter_map(|node| Some((state.producer(node, table)?.since_revision, node))));
        nodes.sort();
        let declarations = nodes.into_iter().flat_map(|(_, node)| state.declarations_of(node));
        for declaration in Vec::from_iter(declarations.filter(|declaration| declaration.table == *table)) {
            self.declare(&declaration);
        }
    }

    /// Call this before a node's rows are deleted.
    pub(crate) fn end_producer(&mut self, node: &NodeKey, table: &TableName) {
        if let Some(producer) = self.state.producer(node, table).cloned() {
            self.keep_ended_rows(node, table, producer);
            self.put_producer(node, table, None);
        }
    }

    pub(crate) fn put_producer(&mut self, node: &NodeKey, table: &TableName, producer: Option<Producer>) {
        if self.state.producer(node, table) != producer.as_ref() {
            self.state.producers.put((node.clone(), table.clone()), producer);
        }
    }
}

fn check_producers(state: &State) -> Result<(), String> {
    let has_rows = |(node, table): &(NodeKey, TableName)| state.held_of(table, node).tables > 0;
    ensure(state.producers.keys().all(has_rows), "a producer's node has the table")
}
