//! Storing and deleting one node's table snapshot, with the effects on the table's schema.

use std::sync::Arc;

use unum_proto::model::{
    NodeKey, PackedRows, PackedRowsBuilder, Placement, Row, TableName, TableSchema, TableSnapshot, Value, ValueRef,
};

use super::rows::Placed;
use crate::transition::Transition;
use crate::{Hashed, KnownSchema, StoredRows, Table};

impl Transition<'_> {
    pub(crate) fn put_snapshot(&mut self, node: &NodeKey, pushed: TableSnapshot, grown: Option<KnownSchema>) {
        let name = pushed.schema.name.clone();
        let schema_before = self.state.tables.get(&name).map(|table| table.schema.part());
        if schema_before.is_none() {
            self.forget_table_keys(&name);
            let schema = KnownSchema::new(TableSchema::clone(&pushed.schema));
            self.state.tables.by_name.insert(name.clone(), Arc::new(Table::new(Hashed::schema(schema))));
        }
        if let Some(schema) = grown {
            let schema = Hashed::schema(schema);
            self.state.tables.part.replace(schema_before, Some(schema.part()));
            let table = self.table_mut(&name);
            table.schema = Arc::new(schema);
            table.columnar.redrawn();
        }
        let TableSnapshot { schema: of_push, rows, collected_at_us, placement, .. } = pushed;
        if !rows.is_empty() && placement.is_visible() && placement.added.is_none() {
            self.record_omitted_columns(node, &of_push);
        }
        let schema = &self.state.tables[&name].schema;
        let rows = align(schema, &of_push, &rows);
        let fit = schema.check_rows(rows.refs().map(Into::into));
        assert!(fit.is_ok(), "{fit:?}");
        let is_snapshot = placement == Placement::WHOLE && !self.state.is_audit_log(node, &name);
        let rows = if is_snapshot { StoredRows::arranged(rows, self.state.level()) } else { rows.into() };
        self.replace_rows(node, &name, Placed { rows, collected_at_us, placement, changed_in_place: None });
    }

    /// Stores a node's rows, and narrows the type of any column that was widened only for the replaced rows.
    pub(crate) fn replace_rows(&mut self, node: &NodeKey, name: &TableName, placed: Placed) {
        let placement = placed.placement;
        // After appends and removals, the leader's garbage collection narrows the column types instead. This avoids
        // scanning a large append-only table on every push.
        let replaces = placement.is_visible() && placement.added.is_none();
        let kept_wide = if replaces { self.state.columns_kept_wide_by(node, name) } else { Vec::new() };
        self.place_rows(node, name, placed);
        if !kept_wide.is_empty() {
            let still_wide = self.state.columns_kept_wide_by(node, name);
            let released = kept_wide.into_iter().filter(|position| !still_wide.contains(position));
            released.for_each(|position| self.restore_type(name, position));
        }
    }

    /// Removes a node from a table that exists.
    pub(crate) fn remove_rows(&mut self, node: &NodeKey, name: &TableName) {
        self.end_producer(node, name);
        self.put_omitted_columns(node, name, Vec::new());
        let pieces = self.take_pieces(node, name);
        pieces.iter().for_each(|pieces| self.forget_pieces(pieces));
        let table = self.table_mut(name);
        let removed = table.snapshots.remove(node);
        table.columnar.removed(node, &table.pieces);
        self.state.tables.part.replace(removed.map(|snapshot| snapshot.part()), None);
    }

    /// Invalidates a node's cached columns, which include its status.
    pub(crate) fn invalidate_columns(&mut self, node: &NodeKey) {
        for name in self.state.tables_of(node) {
            let mut table = Table::clone(&self.state.tables[&name]);
            table.columnar.changed(node, false, &table.snapshots, &table.pieces);
            self.state.tables.by_name.insert(name, Arc::new(table));
        }
    }
}

/// Rows in the table's column order, without trailing NULLs. Columns that the node did not push are NULL.
fn align(table: &TableSchema, pushed: &TableSchema, rows: &[Row]) -> PackedRows {
    let same = table.columns.iter().zip(&pushed.columns).all(|(a, b)| a.name == b.name)
        && pushed.columns.len() <= table.columns.len();
    if same {
        return PackedRows::trimmed(rows);
    }
    let positions: Vec<_> = table.columns.iter().map(|column| pushed.position(column.name.as_str())).collect();
    let mut aligned = PackedRowsBuilder::default();
    for row in rows {
        let value = |position: &Option<usize>| position.map_or(&Value::Null, |position| &row[position]);
        let end = positions.iter().rposition(|position| *value(position) != Value::Null).map_or(0, |last| last + 1);
        aligned.push(positions[..end].iter().map(value).map(ValueRef::from));
    }
    aligned.finish()
}
