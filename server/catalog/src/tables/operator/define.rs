//! Creating, altering and dropping an operator table.

use std::sync::Arc;

use unum_proto::model::{DECLARATIONS_TABLE, Invalid, PackedRows, Row, TableName, Value};
use unum_proto::stored::define_table::Kind;
use unum_proto::stored::{DefineTable, OperatorColumn, OperatorTable, TableKeys};

use super::{check_definition, check_size, default_of, owner};
use crate::access::AUDIT_TABLE;
use crate::transition::Transition;
use crate::{Hashed, KnownSchema, State, Table};

/// The maximum number of operator tables.
pub const TABLES_MAX: usize = 100;

impl State {
    /// What else has this name, and so keeps an operator table from taking it.
    pub fn holder_of_name(&self, name: &TableName) -> Option<&'static str> {
        let is_reserved = self.table_options(name).is_some_and(|options| !options.reserved_for.is_empty());
        if self.operator_table(name).is_some() {
            Some("an operator table")
        } else if self.tables.contains_key(name) || is_reserved {
            Some("a pushed table")
        } else if self.view(name.as_str()).is_some() {
            Some("a view")
        } else if self.collectors.contains_key(name.as_str()) {
            // Even a dropped collector decides who may read a table of its name.
            Some("a collector")
        } else if [AUDIT_TABLE, DECLARATIONS_TABLE].contains(&name.as_str()) {
            Some("a built-in table")
        } else {
            None
        }
    }
}

impl Transition<'_> {
    pub(crate) fn define_table(&mut self, DefineTable { table, kind }: DefineTable) -> Result<(), String> {
        let name: TableName = table.parse().map_err(|invalid: Invalid| invalid.to_string())?;
        match kind.ok_or("the change of the table is empty")? {
            Kind::Create(definition) => self.create_operator_table(&name, definition),
            Kind::AddColumn(column) => self.add_operator_column(&name, column),
            Kind::DropColumn(column) => self.drop_operator_column(&name, &column),
            Kind::Drop(_) => {
                self.definition(&name)?;
                self.state.operator_tables.put(name.clone(), None);
                self.remove_table(&name);
                Ok(())
            }
        }
    }

    pub(super) fn definition(&self, name: &TableName) -> Result<&OperatorTable, String> {
        self.state.operator_table(name).ok_or_else(|| format!("unknown operator table {name}; see SHOW TABLES"))
    }

    fn create_operator_table(&mut self, name: &TableName, definition: OperatorTable) -> Result<(), String> {
        if let Some(holder) = self.state.holder_of_name(name) {
            return Err(format!("{name} is the name of {holder}; choose another name"));
        }
        if self.state.operator_tables.len() >= TABLES_MAX || self.state.tables.len() >= crate::TABLES_MAX {
            return Err(format!(
                "the limit is {TABLES_MAX} operator tables, and {} tables in all; drop one first",
                crate::TABLES_MAX
            ));
        }

        let keys = TableKeys { key: definition.key.clone(), counters: Vec::new() };
        self.redefine(name, definition, &[])?;
        // The history pairs rows by this key, also after the table is dropped.
        self.forget_table_keys(name);
        self.edit_table_options(name, |options| options.named = Some(keys));
        Ok(())
    }

    fn add_operator_column(&mut self, name: &TableName, column: OperatorColumn) -> Result<(), String> {
        let (mut definition, mut rows) = self.definition_and_rows(name)?;
        let default = default_of(&column);
        if column.is_not_null && default == Value::Null && !rows.is_empty() {
            return Err(format!("the rows of {name} would have no value for {}; add a DEFAULT", column.name));
        }

        // A long default must not be copied for more rows than fit.
        check_size(name, rows.len(), rows.len().saturating_mul(column.default_value.as_ref().map_or(0, Vec::len)))?;
        rows.iter_mut().for_each(|row| row.push(default.clone()));
        definition.columns.push(column);
        self.redefine(name, definition, &rows)
    }

    fn drop_operator_column(&mut self, name: &TableName, column: &str) -> Result<(), String> {
        let (mut definition, mut rows) = self.definition_and_rows(name)?;
        let position = definition.columns.iter().position(|own| own.name == column);
        let position = position.ok_or_else(|| format!("table {name} has no column {column}; see DESC {name}"))?;
        if definition.key.iter().any(|part| part == column) {
            return Err(format!("column {column} is part of the primary key of {name}, and cannot be dropped"));
        }

        rows.iter_mut().for_each(|row| drop(row.remove(position)));
        definition.columns.remove(position);
        self.redefine(name, definition, &rows)
    }

    /// The rows have a value for every column.
    fn definition_and_rows(&self, name: &TableName) -> Result<(OperatorTable, Vec<Row>), String> {
        let definition = self.definition(name)?.clone();
        let mut rows = self.state.tables[name].snapshots[owner()].rows.to_rows();
        rows.iter_mut().for_each(|row| row.resize(definition.columns.len(), Value::Null));
        Ok((definition, rows))
    }

    /// Stores a new or altered table, unless it is invalid.
    fn redefine(&mut self, name: &TableName, definition: OperatorTable, rows: &[Row]) -> Result<(), String> {
        let schema = Hashed::schema(KnownSchema::of_old_record(check_definition(name, &definition)?));
        let rows = PackedRows::trimmed(rows);
        check_size(name, rows.len(), rows.as_bytes().len())?;

        let tables = &mut self.state.tables;
        let before = tables.by_name.remove(name);
        tables.part.replace(before.as_ref().map(|table| table.schema.part()), Some(schema.part()));
        tables.part.replace(before.as_ref().and_then(|table| table.operator_rows()).map(Hashed::part), None);
        tables.by_name.insert(name.clone(), Arc::new(Table::new(schema)));

        self.state.operator_tables.put(name.clone(), Some(definition));
        self.put_operator_rows(name, rows);
        Ok(())
    }
}
