//! Dropping a column of a pushed table, or changing its type.

use std::sync::Arc;

use unum_proto::model::{CONFIG_TABLE, ColumnName, DataType, NodeKey, PackedRows, TableName, Value};

use super::columnar::chunks::Chunks;
use super::columnar::narrowed;
use super::segments::{Piece, Pieces};
use crate::transition::Transition;
use crate::{Hashed, KnownSchema, SchemaObject, Snapshot, StoredRows, Table};

/// Which nodes must resend an altered table in full, instead of declaring it unchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ResendScope {
    /// Every node that has the table.
    All,
    /// Only the nodes whose stored rows changed.
    Altered,
}

impl Transition<'_> {
    /// Drops a column and its values on all nodes. Returns whether it existed.
    pub(crate) fn drop_column(
        &mut self,
        name: &TableName,
        column: &ColumnName,
        if_exists: bool,
        again: ResendScope,
    ) -> Result<bool, String> {
        let table = self.alterable(name)?;
        let Some(position) = table.schema.position(column.as_str()) else {
            return if if_exists { Ok(false) } else { Err(no_column(name, column)) };
        };
        // The program would push it again, and the counts of the time between would be lost or counted twice.
        if self.state.apply_rules().guards_declarations() && self.state.is_declared(name, column) {
            return Err(format!(
                "{column} is a key or counter that a program has declared for cluster_{name}; deploy the program without it \
                 first, or use DROP TABLE cluster_{name}"
            ));
        }
        let schema = table.schema.without(position).ok_or_else(|| {
            format!("{column} is the only column of cluster_{name}; use DROP TABLE cluster_{name} instead")
        })?;
        self.altered(name, &table, schema, again, |row| {
            if row.len() > position {
                row.remove(position);
            }
        });
        self.forget_declared_types(name, Some(column));
        self.mark_used(&SchemaObject { table: name.clone(), column: Some(column.clone()) });
        Ok(true)
    }

    /// Changes a column's type if all values convert without loss. The error names a value that does not.
    pub(crate) fn set_type(&mut self, name: &TableName, column: &ColumnName, of: DataType) -> Result<bool, String> {
        let table = self.alterable(name)?;
        let position = table.schema.position(column.as_str()).ok_or_else(|| no_column(name, column))?;
        let (known, facts) = table.schema.columns_and_facts().nth(position).ok_or_else(|| no_column(name, column))?;
        // From feature level 2 on, setting a widened column to its current type marks that type as deliberate, which
        // prevents automatic narrowing.
        let confirms = facts.widened.is_some() && self.state.apply_rules().narrows_text_columns();
        if known.data_type == of && facts.has_type && !confirms {
            return Ok(self.declare_type(name, column));
        }
        for node in table.snapshots.keys() {
            let mut values = table.node_rows(node).map(|row| Value::from(row.value(position)));
            if let Some(value) = values.find(|value| narrowed(value, of).is_none()) {
                return Err(conversion_error(name, column, node, &value, of));
            }
        }
        let schema = table.schema.with_type(position, of);
        self.altered(name, &table, schema, ResendScope::Altered, |row| {
            if let Some(value) = row.get_mut(position) {
                *value = narrowed(value, of).unwrap_or(Value::Null);
            }
        });
        self.declare_type(name, column);
        Ok(true)
    }

    fn alterable(&self, name: &TableName) -> Result<Arc<Table>, String> {
        if name.as_str() == CONFIG_TABLE {
            return Err(format!("cluster_{name} cannot be altered because SET CONFIG depends on it"));
        }
        self.state.check_pushed(name)?;
        let unknown = || format!("unknown table cluster_{name}; see SHOW TABLES");
        self.state.tables.get(name).cloned().ok_or_else(unknown)
    }

    /// Replaces a table's schema and rewrites its stored rows with `alter`.
    fn altered(
        &mut self,
        name: &TableName,
        before: &Table,
        schema: KnownSchema,
        again: ResendScope,
        alter: impl Fn(&mut Vec<Value>),
    ) {
        let schema = Hashed::schema(schema);
        self.state.tables.part.replace(Some(before.schema.part()), Some(schema.part()));
        // Discard unfinished uploads instead of rewriting them. Their next part is rejected, and publishers restart.
        self.abandon_all(|_, table| table == name);
        let mut table = Table::clone(before);
        table.schema = Arc::new(schema);
        for (node, pieces) in &before.pieces {
            table.pieces.insert(node.clone(), self.altered_pieces(node, name, pieces, &alter));
        }
        for (node, snapshot) in &before.snapshots {
            let rows = StoredRows::arranged(altered_rows(&snapshot.rows, &alter), self.state.level());
            if again == ResendScope::Altered && snapshot.has_rows_of(&rows) {
                continue;
            }
            // The new revision invalidates the publisher's reference to these rows, so it resends them.
            let altered = Snapshot { rows, revision: self.state.revision, ..*snapshot.value() };
            let altered = Hashed::snapshot(node, name, altered);
            self.state.tables.part.replace(Some(snapshot.part()), Some(altered.part()));
            table.snapshots.insert(node.clone(), Arc::new(altered));
        }
        table.columnar = Chunks::of(&table.snapshots, &table.pieces);
        self.state.tables.by_name.insert(name.clone(), Arc::new(table));
    }
}

impl Transition<'_> {
    fn altered_pieces(
        &mut self,
        node: &NodeKey,
        name: &TableName,
        before: &Pieces,
        alter: impl Fn(&mut Vec<Value>),
    ) -> Pieces {
        let mut pieces = Pieces::from(before.first());
        self.forget_pieces(before);
        for (number, piece) in before.numbered() {
            let piece = Piece { rows: altered_rows(&piece.rows, &alter).into(), came: piece.came };
            pieces.push(self.write_piece(node, name, number, piece));
        }
        pieces
    }
}

fn altered_rows(rows: &StoredRows, alter: impl Fn(&mut Vec<Value>)) -> PackedRows {
    let mut rows = rows.to_rows();
    rows.iter_mut().for_each(alter);
    rows.into()
}

fn no_column(table: &TableName, column: &ColumnName) -> String {
    format!("cluster_{table} has no pushed column {column}; see DESC cluster_{table}")
}

fn conversion_error(table: &TableName, column: &ColumnName, node: &NodeKey, value: &Value, of: DataType) -> String {
    const CHARS_MAX: usize = 60;
    let shown: String = format!("{value:?}").chars().take(CHARS_MAX).collect();
    format!(
        "value {shown} of node {node} in cluster_{table}.{column} cannot be converted to {of} without loss; \
         choose a wider type or push corrected rows"
    )
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{NodeDescription, Push, TableSchema, TableSnapshot};

    use super::*;
    use crate::change::{CatalogChange, Changed};
    use crate::tables::columnar::local_batch;
    use crate::{Command, Outcome, StampedPush, State};

    fn state() -> State {
        let mut state = State::default();
        for (id, of, value) in [("1", DataType::Text, Value::from("12")), ("2", DataType::Int64, 7i64.into())] {
            let columns = [("a", of, ""), ("b", DataType::Int64, "")];
            let schema = TableSchema::of("t", &columns).unwrap().into();
            let tables = vec![TableSnapshot::new(schema, vec![vec![value, 3i64.into()]], 1)];
            let push = Push::new(NodeDescription::new(NodeKey::parse("db", id).unwrap()), 1, 1, tables).unwrap();
            state
                .apply(state.revision + 1, Command::Pushes { received_at_us: 2, pushes: vec![StampedPush::new(push)] });
        }
        state
    }

    fn change(state: &mut State, change: CatalogChange) -> Result<Changed, String> {
        let change_key = state.revision.to_string();
        let applied = state.apply(state.revision + 1, Command::Change { at_us: 3, change_key, change });
        // The incrementally maintained hash and size must match the stored records.
        state.check_invariants().unwrap();
        match applied.outcome {
            Outcome::Changed(changed) => changed,
            other => panic!("{other:?}"),
        }
    }

    fn shown(state: &State) -> String {
        let table = state.tables.values().next().unwrap();
        let batch = |node| arrow::util::pretty::pretty_format_batches(&[local_batch(table, node)]).unwrap().to_string();
        table.snapshots.keys().map(batch).collect()
    }

    fn set_type(of: DataType) -> CatalogChange {
        CatalogChange::SetType { table: "t".parse().unwrap(), column: "a".parse().unwrap(), data_type: of }
    }

    fn drop_column(column: &str, if_exists: bool) -> CatalogChange {
        CatalogChange::DropColumn { table: "t".parse().unwrap(), column: column.parse().unwrap(), if_exists }
    }

    #[test]
    fn type_changes_only_if_all_values_convert() {
        let mut state = state();
        assert_eq!(change(&mut state, set_type(DataType::Int64)), Ok(Changed::Made));
        assert_eq!(change(&mut state, set_type(DataType::Int64)), Ok(Changed::Nothing));
        assert_eq!(state.tables.values().next().unwrap().schema.columns[0].data_type, DataType::Int64);
        assert!(shown(&state).contains("| 12 | 3 |") && shown(&state).contains("| 7 | 3 |"), "{}", shown(&state));
        let before = state.part();
        let refused = change(&mut state, set_type(DataType::Bool)).unwrap_err();
        assert!(
            refused.contains("Int64(12) of node db/1 in cluster_t.a cannot be converted to BOOLEAN without loss"),
            "{refused}"
        );
        assert_eq!(state.part(), before);
        assert_eq!(change(&mut state, set_type(DataType::Text)), Ok(Changed::Made));
    }

    #[test]
    fn dropping_a_column_removes_its_values() {
        let mut state = state();
        assert_eq!(change(&mut state, drop_column("a", false)), Ok(Changed::Made));
        assert!(shown(&state).contains("| 3 |") && !shown(&state).contains("12"), "{}", shown(&state));
        assert!(change(&mut state, drop_column("a", false)).unwrap_err().contains("cluster_t has no pushed column a"));
        assert_eq!(change(&mut state, drop_column("a", true)), Ok(Changed::Nothing));
        assert!(change(&mut state, drop_column("b", false)).unwrap_err().contains("the only column of cluster_t"));
    }

    /// A publisher that still has a dropped column recreates it, even if it holds only NULLs.
    #[test]
    fn dropping_a_column_makes_all_nodes_resend_the_table() {
        let mut state = State::default();
        let columns = [("a", DataType::Int64, ""), ("b", DataType::Int64, "")];
        let schema = TableSchema::of("t", &columns).unwrap().into();
        let tables = vec![TableSnapshot::new(schema, vec![vec![1i64.into(), Value::Null]], 1)];
        let push = Push::new(NodeDescription::new(NodeKey::parse("db", "1").unwrap()), 1, 1, tables).unwrap();
        state.apply(1, Command::Pushes { received_at_us: 2, pushes: vec![StampedPush::new(push)] });
        assert_eq!(change(&mut state, drop_column("b", false)), Ok(Changed::Made));
        let table = state.tables.values().next().unwrap();
        assert_eq!(table.snapshots.values().map(|snapshot| snapshot.revision).collect::<Vec<_>>(), [2]);
    }
}
