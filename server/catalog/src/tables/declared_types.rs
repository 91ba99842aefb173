//! The columns whose types were declared, from feature level 6 on. The leader keeps strings out of them.

use unum_proto::model::{ColumnName, DataType, TableName};
use unum_proto::stored::{DeclareTypes, DeclaredTypes};

use crate::State;
use crate::encoding::record_map::record_map;
use crate::transition::Transition;

record_map! {
    /// The declared columns by table.
    pub(crate) struct TypeDeclarations(RecordMap<b'Y', TableName, DeclaredTypes>);
}

impl State {
    /// Whether `--schema` or `ALTER TABLE … MODIFY` has declared a column's type.
    pub fn has_declared_type(&self, table: &TableName, column: &ColumnName) -> bool {
        self.declared_types
            .get(table)
            .is_some_and(|declared| declared.columns.iter().any(|name| name == column.as_str()))
    }

    /// Whether a declaration of a column's present type would be new, and would keep strings out.
    pub fn can_declare_type(&self, table: &TableName, column: &ColumnName) -> bool {
        let known = self
            .tables
            .get(table)
            .and_then(|known| Some(&known.schema.columns[known.schema.position(column.as_str())?]));
        self.apply_rules().records_intent_of_pushes()
            && known.is_some_and(|known| !matches!(known.data_type, DataType::Text | DataType::Bytes))
            && !self.has_declared_type(table, column)
    }
}

impl Transition<'_> {
    pub(crate) fn declare_types(&mut self, DeclareTypes { table, columns }: DeclareTypes) {
        let Ok(table) = table.parse() else { return };
        for column in columns.iter().filter_map(|column| column.parse().ok()) {
            self.declare_type(&table, &column);
        }
    }

    /// Returns whether the declaration was new.
    pub(crate) fn declare_type(&mut self, table: &TableName, column: &ColumnName) -> bool {
        let is_new = self.state.can_declare_type(table, column);
        if is_new {
            self.edit_declared_types(table, |columns| columns.push(column.to_string()));
        }
        is_new
    }

    /// Forgets the declaration of one column, or of all.
    pub(crate) fn forget_declared_types(&mut self, table: &TableName, column: Option<&ColumnName>) {
        self.edit_declared_types(table, |columns| {
            columns.retain(|name| column.is_some_and(|one| one.as_str() != name))
        });
    }

    fn edit_declared_types(&mut self, table: &TableName, edit: impl FnOnce(&mut Vec<String>)) {
        let state = &mut *self.state;
        let mut columns = state.declared_types.get(table).map(|declared| declared.columns.clone()).unwrap_or_default();
        edit(&mut columns);
        columns.sort();
        let record = (!columns.is_empty()).then_some(DeclaredTypes { columns });
        state.declared_types.put(table.clone(), record);
    }
}
