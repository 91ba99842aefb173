//! An operator table while one statement changes it.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use unum_catalog::Table;
use unum_catalog::tables::operator::{self, Key};
use unum_dialect::functions::zone::Zone;
use unum_dialect::value::Value as SqlValue;
use unum_dialect::value::stored::store;
use unum_proto::model::limits::ROW_BYTES_MAX;
use unum_proto::model::{PackedRows, PackedRowsBuilder, Row, TableName, Value, WrittenRows};
use unum_proto::stored::{OperatorTable, WriteRows};

use super::selected_key::selected_key;
use crate::statement::write::Selection;
use crate::tables::information_schema::operator_tables::value_text;
use crate::tables::target::{Target, TargetRows};
use crate::{Error, ErrorKind, Named, ReadContext};

/// The stored rows, and the differences from them. Every row here has a value for each column.
pub(super) struct Edit<'a> {
    pub(super) name: &'a TableName,
    pub(super) definition: &'a OperatorTable,
    table: &'a Table,
    base: u64,
    key: Vec<usize>,
    zone: Zone,
    stored: Cow<'a, PackedRows>,
    removed: BTreeSet<usize>,
    added: BTreeMap<Key, Row>,
    pub(super) counts: WrittenRows,
}

/// Whether two rows are stored alike. Unlike `==`, this tells -0 from 0.
pub(super) fn is_same(one: &Row, other: &Row) -> bool {
    one.iter().zip(other).all(|values| match values {
        (Value::Float64(one), Value::Float64(other)) => one.to_bits() == other.to_bits(),
        (one, other) => one == other,
    })
}

impl<'a> Edit<'a> {
    pub(super) fn new(view: &'a ReadContext, name: &'a TableName, definition: &'a OperatorTable) -> Self {
        let table: &Table = &view.state.tables[name];
        Self {
            name,
            definition,
            table,
            base: view.state.operator_tables_hash(),
            key: operator::key_positions(definition),
            zone: Zone::of_session(&view.session),
            stored: table.snapshots[operator::owner()].rows.packed(),
            removed: BTreeSet::new(),
            added: BTreeMap::new(),
            counts: WrittenRows::default(),
        }
    }

    /// The stored rows that a selection can concern, for a query.
    pub(super) fn stored_rows(&self, selection: &Selection) -> Target {
        let range = match selected_key(self.definition, &self.key, selection) {
            Some(key) => self.stored_position(&key).map_or(0..0, |position| position..position + 1),
            None => 0..self.stored.len(),
        };
        self.target(TargetRows::Stored(Arc::clone(&self.table.snapshots[operator::owner()]), range))
    }

    pub(super) fn target(&self, rows: TargetRows) -> Target {
        Target { schema: Arc::clone(&self.table.schema), rows }
    }

    /// The positions of the columns that a statement lists.
    pub(super) fn positions<'n>(&self, names: impl Iterator<Item = &'n String>) -> Result<Vec<usize>, Error> {
        let (table, mut positions) = (self.name, Vec::new());
        for name in names {
            let unknown =
                || Error::Unknown(Named::Column, format!("table {table} has no column {name}; see DESC {table}"));
            let position = self.table.schema.position(name).ok_or_else(unknown)?;
            if positions.contains(&position) {
                return Err(Error::Wrong(
                    ErrorKind::DuplicateColumn,
                    format!("the statement sets column {name} twice"),
                ));
            }
            positions.push(position);
        }
        Ok(positions)
    }

    /// What a column stores for a value, or for `DEFAULT` if there is none.
    pub(super) fn cell(&self, position: usize, value: Option<&SqlValue<'_>>) -> Result<Value, Error> {
        let column = &self.definition.columns[position];
        match value {
            Some(value) => store(value, column, self.zone),
            None if column.is_not_null && column.default_value.is_none() => {
                let why = format!("column {} is NOT NULL and has no default, so it needs a value", column.name);
                Err(Error::Wrong(ErrorKind::NoDefault, why))
            }
            None => Ok(operator::default_of(column)),
        }
    }

    pub(super) fn key_of(&self, row: &Row) -> Key {
        Key::of(row, &self.key)
    }

    /// The row at a position of the stored table.
    pub(super) fn stored_row(&self, position: usize) -> Row {
        let mut row = self.stored.row(position).to_row();
        row.resize(self.definition.columns.len(), Value::Null);
        row
    }

    fn stored_position(&self, key: &Key) -> Option<usize> {
        key.search(&self.stored, &self.key).ok()
    }

    /// The row that has this key now.
    pub(super) fn get(&self, key: &Key) -> Option<Row> {
        let stored = || self.stored_position(key).filter(|position| !self.removed.contains(position));
        self.added.get(key).cloned().or_else(|| stored().map(|position| self.stored_row(position)))
    }

    pub(super) fn remove_stored(&mut self, position: usize) {
        self.removed.insert(position);
    }

    pub(super) fn remove_all(&mut self) {
        self.removed.extend(0..self.stored.len());
    }

    /// Adds a row, in place of any that has its key.
    pub(super) fn put(&mut self, row: Row) -> Result<(), Error> {
        let bytes: usize = row.iter().map(Value::bytes).sum();
        if bytes > ROW_BYTES_MAX {
            return Err(Error::Wrong(
                ErrorKind::TooLong,
                format!("a row has {bytes} bytes; the limit is {ROW_BYTES_MAX}"),
            ));
        }
        let key = self.key_of(&row);
        self.removed.extend(self.stored_position(&key));
        self.added.insert(key, row);
        Ok(())
    }

    /// Adds a row whose key must be free.
    pub(super) fn put_new(&mut self, row: Row) -> Result<(), Error> {
        if self.get(&self.key_of(&row)).is_none() {
            return self.put(row);
        }
        let key = Vec::from_iter(self.key.iter().map(|position| value_text(&row[*position]).unwrap_or_default()));
        let why = format!("duplicate entry '{:.200}' for the primary key of {}", key.join("-"), self.name);
        Err(Error::Wrong(ErrorKind::DuplicateKey, why))
    }

    /// Counts one row of the statement, which changed `affected` rows.
    pub(super) fn count(&mut self, affected: u64) {
        self.counts.affected += affected;
        self.counts.matched += affected.max(1);
    }

    /// Forgets the rows that were replaced by equal ones.
    fn drop_unchanged(&mut self) {
        for (key, row) in std::mem::take(&mut self.added) {
            match self.stored_position(&key).filter(|position| is_same(&self.stored_row(*position), &row)) {
                Some(position) => drop(self.removed.remove(&position)),
                None => drop(self.added.insert(key, row)),
            }
        }
    }

    /// Counts the rows that differ from the stored ones as affected, and the others as only matched.
    pub(super) fn count_differences(&mut self) {
        let rows = self.added.len();
        self.drop_unchanged();
        let is_deleted =
            |position: &&usize| !self.added.contains_key(&Key::of_stored(self.stored.row(**position), &self.key));
        let deleted = self.removed.iter().filter(is_deleted).count();
        self.counts = WrittenRows { affected: (self.added.len() + deleted) as u64, matched: (rows + deleted) as u64 };
    }

    pub(super) fn finish(mut self) -> Result<WriteRows, Error> {
        self.drop_unchanged();
        let mut added = PackedRowsBuilder::default();
        self.added.values().for_each(|row| added.push_trimmed(row));
        let added = added.finish();

        let freed: usize = self.removed.iter().map(|position| self.stored.row(*position).as_bytes().len()).sum();
        let rows = self.stored.len() - self.removed.len() + added.len();
        check_size(self.name, rows, self.stored.as_bytes().len() - freed + added.as_bytes().len())?;

        Ok(WriteRows {
            table: self.name.to_string(),
            base: self.base,
            removed: self.removed.iter().map(|position| *position as u32).collect(),
            added: operator::encode_rows(&added),
            affected_rows: self.counts.affected,
            matched_rows: self.counts.matched,
        })
    }
}

fn check_size(name: &TableName, rows: usize, bytes: usize) -> Result<(), Error> {
    operator::check_size(name, rows, bytes).map_err(|full| Error::Wrong(ErrorKind::TableFull, full))
}
