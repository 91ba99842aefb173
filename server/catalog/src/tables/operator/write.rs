//! Replacing some rows of an operator table.

use unum_proto::model::{Invalid, PackedRows, PackedRowsBuilder, RowRef, TableName, TableSchema, ValueRef};
use unum_proto::stored::WriteRows;

use super::{Key, key_positions, owner};
use crate::Snapshot;
use crate::transition::Transition;

/// The maximum number of rows in an operator table.
pub const ROWS_MAX: usize = 10_000;

/// The maximum size of an operator table's packed rows. Any write then fits in one log entry.
pub const BYTES_MAX: usize = 512 * 1024;

/// Checks that an operator table has room for these rows.
///
/// # Errors
/// Names the limits.
pub fn check_size(name: &TableName, rows: usize, bytes: usize) -> Result<(), String> {
    if rows > ROWS_MAX || bytes > BYTES_MAX {
        return Err(format!(
            "table {name} is full: an operator table holds at most {ROWS_MAX} rows and {} KiB; delete rows, or \
             publish larger data with `unum push`",
            BYTES_MAX / 1024
        ));
    }
    Ok(())
}

/// The form of [`WriteRows::added`].
pub fn encode_rows(rows: &PackedRows) -> Vec<u8> {
    postcard::to_stdvec(rows).expect("model types always encode")
}

impl Transition<'_> {
    pub(crate) fn write_rows(&mut self, change_key: &str, write: &WriteRows) -> Result<(), String> {
        if write.base != self.state.operator_tables_hash() {
            return Err("an operator table has changed since the statement was evaluated".into());
        }
        let name: TableName = write.table.parse().map_err(|invalid: Invalid| invalid.to_string())?;
        let key = key_positions(self.definition(&name)?);
        let added: PackedRows = postcard::from_bytes(&write.added).map_err(|error| format!("invalid rows: {error}"))?;

        // Rows that stay the same keep their revision, so that followers do not run their queries again.
        if !write.removed.is_empty() || !added.is_empty() {
            let table = &self.state.tables[&name];
            table.schema.check_rows(added.refs().map(Into::into))?;
            added.refs().try_for_each(|row| check_not_null(&table.schema, row))?;
            let rows = merge(&table.snapshots[owner()].rows.packed(), &write.removed, &added, &key)?;
            check_size(&name, rows.len(), rows.as_bytes().len())?;
            self.put_operator_rows(&name, rows);
        }
        self.keep_receipt(change_key, write);
        Ok(())
    }

    pub(super) fn put_operator_rows(&mut self, name: &TableName, rows: PackedRows) {
        let (at_us, revision) = (self.at_us, self.state.revision);
        let snapshot = Snapshot { rows: rows.into(), collected_at_us: at_us, received_at_us: at_us, revision };
        self.put_rows(owner(), name, snapshot, None, None);
    }
}

fn check_not_null(schema: &TableSchema, row: RowRef<'_>) -> Result<(), String> {
    let values = row.values().chain(std::iter::repeat(ValueRef::Null));
    match schema.columns.iter().zip(values).find(|(column, value)| !column.nullable && *value == ValueRef::Null) {
        Some((column, _)) => Err(format!("column {} cannot be NULL", column.name)),
        None => Ok(()),
    }
}

/// The rows of `before` without those at the positions `removed`, and with `added`. All rows are in key order.
fn merge(before: &PackedRows, removed: &[u32], added: &PackedRows, key: &[usize]) -> Result<PackedRows, String> {
    if !removed.is_sorted_by(|one, next| one < next) || removed.last().is_some_and(|at| *at as usize >= before.len()) {
        return Err("the positions of the removed rows are invalid".into());
    }
    let mut merged = PackedRowsBuilder::sized_like(before);
    let (mut next, mut to_skip) = (0, removed.iter().map(|position| *position as usize).peekable());
    let mut keep_until = |merged: &mut PackedRowsBuilder, end: usize| {
        while let Some(skipped) = to_skip.next_if(|position| *position < end) {
            merged.push_rows(before, next..skipped);
            next = skipped + 1;
        }
        merged.push_rows(before, next..end);
        next = end;
    };

    let mut previous = None;
    for row in added.refs() {
        let own = Key::of_stored(row, key);
        let found = own.search(before, key);
        let is_free = !found.is_ok_and(|position| removed.binary_search(&(position as u32)).is_err());
        if !is_free || previous.is_some_and(|previous| previous >= own) {
            return Err("the added rows repeat a key, or are out of order".into());
        }
        keep_until(&mut merged, found.unwrap_or_else(|position| position));
        merged.push_row(row);
        previous = Some(own);
    }
    keep_until(&mut merged, before.len());
    Ok(merged.finish())
}
