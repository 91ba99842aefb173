//! Table schemas, with the type inference and widening state of each column.
//!
//! A column that has only ever held NULL has no type yet, because its publisher may not have known it. If nodes push
//! different types, the column gets the narrowest type that holds all values without loss ([`DataType::widened`]). Rows
//! are stored as pushed and converted to the column's type on read.

use std::ops::Deref;

use serde::{Deserialize, Serialize};
use unum_proto::model::limits::COLUMNS_MAX;
use unum_proto::model::{Column, DataType, NodeKey, Placement, TableSchema, TableSnapshot, Value, ValueRef};
use unum_proto::stored::{Refusal, RefusalCode};

use super::stored::StoredRow;
use crate::State;
use crate::nodes::refusal::refusal;

/// The union of the columns that nodes have pushed to a table, in order of first appearance.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KnownSchema {
    schema: TableSchema,
    /// One entry per column.
    facts: Vec<ColumnFacts>,
}

/// A column's type inference state.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnFacts {
    /// Whether a non-NULL value was ever pushed. Until then, the column's type is provisional.
    pub has_type: bool,
    /// The last time that its type became a wider one. Read it through [`ColumnFacts::widening`].
    ///
    /// From level 2 on, a widening from TEXT to TEXT marks a column whose first values included a non-numeric string.
    /// That string may be a bad cell, so the column counts as widened once another type is pushed to it.
    pub widened: Option<Widened>,
}

/// A widening of a column's type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Widened {
    /// The previous type. From level 5 on, a column that widens again keeps its original type here.
    pub from: DataType,
    /// The revision of the widening.
    pub revision: u64,
    /// The leader's wall clock at that revision, microseconds since the epoch.
    pub at_us: i64,
}

impl Deref for KnownSchema {
    type Target = TableSchema;

    fn deref(&self) -> &TableSchema {
        &self.schema
    }
}

impl KnownSchema {
    /// A schema whose column types are all provisional.
    pub fn new(schema: TableSchema) -> Self {
        let facts = vec![ColumnFacts::default(); schema.columns.len()];
        Self { schema, facts }
    }

    /// Converts a version 1 schema record, treating all column types as established.
    pub fn of_old_record(schema: TableSchema) -> Self {
        let facts = vec![ColumnFacts { has_type: true, widened: None }; schema.columns.len()];
        Self { schema, facts }
    }

    /// Whether each column has its metadata. False only for a corrupt record.
    pub(crate) fn is_whole(&self) -> bool {
        self.facts.len() == self.schema.columns.len()
    }

    /// The columns with their type inference state.
    pub fn columns_and_facts(&self) -> impl Iterator<Item = (&Column, &ColumnFacts)> {
        self.schema.columns.iter().zip(&self.facts)
    }

    pub(crate) fn facts(&self, position: usize) -> &ColumnFacts {
        &self.facts[position]
    }

    /// A copy without the column at `position`, or `None` if it is the only column.
    pub(crate) fn without(&self, position: usize) -> Option<Self> {
        let mut left = self.clone();
        left.schema.columns.remove(position);
        left.facts.remove(position);
        (!left.facts.is_empty()).then_some(left)
    }

    /// A copy in which the column at `position` has type `of` and no recorded widening.
    pub(crate) fn with_type(&self, position: usize, of: DataType) -> Self {
        let mut typed = self.clone();
        typed.schema.columns[position].data_type = of;
        typed.facts[position] = ColumnFacts { has_type: true, widened: None };
        typed
    }

    /// A copy in which the column at `position` has type `of`, and still counts as widened.
    pub(crate) fn less_widened(&self, position: usize, of: DataType) -> Self {
        let mut typed = self.clone();
        typed.schema.columns[position].data_type = of;
        typed
    }

    /// A copy with one more column, unless the name is taken.
    pub(crate) fn with_column(&self, column: Column) -> Option<Self> {
        let columns = self.schema.columns.iter().cloned().chain([column]).collect();
        let facts = self.facts.iter().cloned().chain([ColumnFacts { has_type: true, widened: None }]).collect();
        Some(Self { schema: TableSchema::stored(self.name.clone(), columns).ok()?, facts })
    }

    /// The schema after a push adds or widens columns, or `None` if it is unchanged. Fails at the column limit.
    pub(crate) fn grown(
        &self,
        state: &State,
        pushed: &TableSnapshot,
        node: &NodeKey,
        at_us: i64,
    ) -> Result<Option<Self>, Refusal> {
        let mut grown = None;
        for (from, column) in pushed.schema.columns.iter().enumerate() {
            // Fast path: nearly all pushes match the table's column order and types.
            let at_same = self.schema.columns.get(from).filter(|known| known.name == column.name);
            if at_same.is_some_and(|known| known.data_type == column.data_type) && self.facts[from].has_type {
                continue;
            }
            let values = pushed.rows.iter().filter_map(|row| row.get(from)).filter(|value| **value != Value::Null);
            let widening = |from| Widened { from, revision: state.revision, at_us };
            let is_word = |value: &Value| matches!(value, Value::Text(text) if text.parse::<f64>().map_or(true, |n| !n.is_finite()));
            let first_facts = || ColumnFacts {
                has_type: values.clone().next().is_some(),
                widened: (state.apply_rules().narrows_text_columns() && values.clone().any(is_word))
                    .then(|| widening(DataType::Text)),
            };
            let Some(position) = self.position(column.name.as_str()) else {
                let of = grown.get_or_insert_with(|| self.clone());
                of.schema.columns.push(column.clone());
                of.facts.push(first_facts());
                continue;
            };
            let (known, facts) = (self.schema.columns[position].data_type, &self.facts[position]);
            let has_values = values.clone().next().is_some();
            let is_marked = known == DataType::Text && facts.widened.as_ref().is_some_and(|mark| mark.from == known);
            let (data_type, facts) = if !has_values {
                continue;
            } else if !facts.has_type {
                (column.data_type, first_facts())
            } else if is_marked && !matches!(column.data_type, DataType::Text | DataType::Bytes) {
                (known, ColumnFacts { has_type: true, widened: Some(widening(column.data_type)) })
            } else {
                let holds_known = |wider| state.retained_values(pushed, node, position).all(|value| value.fits(wider));
                match known.widened_by(holds_known, values.clone()) {
                    same if same == known => continue,
                    wider => {
                        let earlier = facts.widening(known).filter(|_| state.apply_rules().narrows_every_type());
                        let original = earlier.map_or(known, |earlier| earlier.from);
                        (wider, ColumnFacts { has_type: true, widened: Some(widening(original)) })
                    }
                }
            };
            let of = grown.get_or_insert_with(|| self.clone());
            of.schema.columns[position].data_type = data_type;
            of.facts[position] = facts;
        }
        let Some(grown) = grown else { return Ok(None) };
        let columns = grown.schema.columns.len();
        if columns > COLUMNS_MAX {
            return Err(refusal(&self.name, RefusalCode::TooManyColumns, &[columns as u64, COLUMNS_MAX as u64]));
        }
        Ok(Some(grown))
    }
}

impl State {
    /// A column's stored values, including unfinished uploads, except those that the push replaces.
    fn retained_values(
        &self,
        pushed: &TableSnapshot,
        node: &NodeKey,
        position: usize,
    ) -> impl Iterator<Item = ValueRef<'_>> {
        let name = &pushed.schema.name;
        let goes = pushed.placement == Placement::WHOLE;
        let table = self.tables.get(name).into_iter();
        let own = table.clone().flat_map(|table| &table.snapshots);
        let own = own.filter(move |(owner, _)| !goes || *owner != node).flat_map(|(_, snapshot)| snapshot.rows.refs());
        let pieces = table.flat_map(|table| &table.pieces);
        let unfinished = self.tables.uploads.iter().filter(move |((_, table), _)| table == name);
        let unfinished = unfinished.map(|((owner, _), unfinished)| (owner, unfinished.pieces()));
        let pieces = pieces.chain(unfinished).filter(move |(owner, _)| !goes || *owner != node);
        let rows = own.chain(pieces.flat_map(|(_, pieces)| pieces.row_refs()));
        rows.map(move |row| row.value(position))
    }
}

impl KnownSchema {
    /// Checks that no row has more values than the table has columns, and that each value fits its column's type.
    pub(super) fn check_rows<'a>(&self, rows: impl IntoIterator<Item = StoredRow<'a>>) -> Result<(), String> {
        for row in rows {
            let (values, columns) = (row.values().len(), self.columns.len());
            if values > columns {
                return Err(format!("a row of table {} has {values} values for {columns} columns", self.name));
            }
            if let Some((position, value)) = row.non_null().find(|(at, value)| !value.fits(self.columns[*at].data_type))
            {
                let (table, column, found) = (&self.name, &self.columns[position], value.data_type());
                let (name, expected) = (&column.name, column.data_type);
                return Err(format!("value {found:?} in {table}.{name} does not match column type {expected}"));
            }
        }
        Ok(())
    }
}
