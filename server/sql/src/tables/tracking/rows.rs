//! The old and new rows of the nodes that changed in one table. Pairs are arrays, with the old side first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use arrow::array::{ArrayRef, UInt64Array};
use unum_catalog::tables::columnar;
use unum_catalog::{NodeStatus, QuotaUsage, State, Table, differences};
use unum_proto::model::{NodeKey, Row, TableName, ValueRef};

use super::Tracked;
use crate::tables::unum::nodes;

/// Larger changes are not compared, because that would hold up the caller's thread. Their queries run again instead.
const NODES_MAX: usize = 2048;
const ROWS_MAX: u64 = 16_384;
const BYTES_MAX: u64 = 4 * 1024 * 1024;

#[derive(Debug)]
pub(super) struct ChangedRows<'a> {
    keys: Vec<&'a NodeKey>,
    sides: [Side<'a>; 2],
    /// A number for each row, which identifies its node and that node's status.
    pub(super) origins: Column,
    /// Whether a node has joined or left the table, or has another status.
    pub(super) changes_coverage: bool,
    /// The columns built so far, by position.
    columns: BTreeMap<usize, Column>,
}

#[derive(Debug)]
pub(super) struct Column {
    pub(super) sides: [ArrayRef; 2],
    pub(super) differs: bool,
}

impl Column {
    fn new(sides: [ArrayRef; 2]) -> Self {
        Self { differs: *sides[0] != *sides[1], sides }
    }
}

/// The table in one state.
#[derive(Debug)]
enum Side<'a> {
    Nodes(&'a State, Vec<Row>),
    Pushed(&'a State, &'a Table),
}

impl Side<'_> {
    /// A node's status and number of rows, if it is in the table.
    fn presence(&self, key: &NodeKey) -> Option<(NodeStatus, u64)> {
        match self {
            Self::Nodes(state, _) => Some((state.nodes.get(key)?.status_of(None), 1)),
            Self::Pushed(_, table) if table.is_operator_table() => Some((NodeStatus::Up, table.held_by(key).rows)),
            Self::Pushed(state, table) => {
                let node = state.nodes.get(key).filter(|_| table.snapshots.contains_key(key))?;
                Some((node.status_of(Some(table.schema.name.as_str())), table.held_by(key).rows))
            }
        }
    }

    fn origins(&self, keys: &[&NodeKey]) -> ArrayRef {
        let mut origins = Vec::new();
        for (number, key) in (0_u64..).zip(keys) {
            if let Some((status, rows)) = self.presence(key) {
                origins.extend((0..rows).map(|_| number << 8 | status as u64));
            }
        }
        Arc::new(UInt64Array::from(origins))
    }

    fn column(&self, keys: &[&NodeKey], position: usize) -> ArrayRef {
        match self {
            Self::Nodes(_, rows) => {
                columnar::build(nodes::TABLE.columns[position].1, rows.iter().map(|row| ValueRef::from(&row[position])))
            }
            Self::Pushed(state, table) => columnar::column_of_nodes(state, table, keys, position),
        }
    }
}

impl<'a> ChangedRows<'a> {
    /// Returns `None` if the table's columns changed, or too many of its rows.
    pub(super) fn of(table: &Tracked, states: [&'a State; 2]) -> Option<Self> {
        let keys = at_most(differences::nodes(states[0], states[1]))?;
        match table {
            Tracked::Nodes => {
                let sides = states.map(|state| {
                    let present = keys.iter().filter_map(|key| state.nodes.get(*key));
                    Side::Nodes(state, present.map(|node| nodes::row(node)).collect())
                });
                Some(Self::new(keys, sides))
            }
            Tracked::Pushed { name, reads_times } => Self::of_pushed(name, *reads_times, keys, states),
        }
    }

    fn of_pushed(name: &TableName, reads_times: bool, nodes: Vec<&'a NodeKey>, states: [&'a State; 2]) -> Option<Self> {
        let old = states[0].tables.get(name)?;
        let new = states[1].tables.get(name)?;
        if old.is_operator_table() != new.is_operator_table() {
            return None;
        }
        let mut keys = BTreeSet::from_iter(at_most(differences::snapshots(old, new)?)?);
        for key in nodes.into_iter().filter(|key| new.snapshots.contains_key(*key)) {
            let status = |state: &State| state.nodes.get(key).map(|node| node.status_of(Some(name.as_str())));
            if reads_times || status(states[0]) != status(states[1]) {
                keys.insert(key);
            }
        }
        let mut size = QuotaUsage::default();
        for key in &keys {
            size += old.held_by(key);
            size += new.held_by(key);
        }
        let sides = [Side::Pushed(states[0], old), Side::Pushed(states[1], new)];
        (size.rows <= ROWS_MAX && size.bytes <= BYTES_MAX).then(|| Self::new(Vec::from_iter(keys), sides))
    }

    fn new(keys: Vec<&'a NodeKey>, sides: [Side<'a>; 2]) -> Self {
        let status = |side: &Side<'_>, key| side.presence(key).map(|(status, _)| status);
        let changes_coverage = keys.iter().any(|key| status(&sides[0], key) != status(&sides[1], key));
        let origins = Column::new(sides.each_ref().map(|side| side.origins(&keys)));
        Self { keys, sides, origins, changes_coverage, columns: BTreeMap::new() }
    }

    /// The number of old and new rows together.
    pub(super) fn count(&self) -> usize {
        self.origins.sides.iter().map(|side| side.len()).sum()
    }

    pub(super) fn column(&mut self, position: usize) -> &Column {
        let build = || Column::new(self.sides.each_ref().map(|side| side.column(&self.keys, position)));
        self.columns.entry(position).or_insert_with(build)
    }
}

fn at_most<'a>(keys: impl Iterator<Item = &'a NodeKey>) -> Option<Vec<&'a NodeKey>> {
    let keys: Vec<_> = keys.take(NODES_MAX + 1).collect();
    (keys.len() <= NODES_MAX).then_some(keys)
}
