//! The columns of a program's table, as far as they are known.

use unum_proto::model::limits::COLUMNS_MAX;
use unum_proto::model::{PROVENANCE_COLUMNS, Row, TableDeclaration};
use unum_sdk::{Column, ColumnName, DataType, Invalid, TableName, TableSchema, Value};

use super::probe::Fields;

pub(super) struct Columns {
    table: TableName,
    /// A type is `None` while its column has had only NULL.
    all: Vec<(ColumnName, Option<DataType>)>,
    /// Whether a row can add a column.
    can_grow: bool,
}

fn unknown_field(table: &str, name: &str) -> Invalid {
    let what = format!("the rows of table {table} have no field {name}");
    Invalid::new(what, "declare the column under the name that serde gives the field")
}

impl Columns {
    /// Starts with the declared columns, and gets the others from the rows.
    pub(super) fn from_rows(table: &str, declared: &[(String, DataType)]) -> Result<Self, Invalid> {
        let mut columns = Self { table: table.parse()?, all: Vec::new(), can_grow: true };
        for (name, data_type) in declared {
            columns.add(name, Some(*data_type))?;
        }
        Ok(columns)
    }

    /// Has a column for each field. A declared type overrides the field's own.
    pub(super) fn of_fields(table: &str, fields: Fields, declared: &[(String, DataType)]) -> Result<Self, Invalid> {
        if let Some((name, _)) = declared.iter().find(|(name, _)| !fields.iter().any(|(field, _)| field == name)) {
            return Err(unknown_field(table, name));
        }
        if fields.is_empty() {
            return Err(Invalid::new(format!("table {table} has no columns"), "give its row type a field"));
        }
        let declared = Self::from_rows(table, declared)?;
        let mut columns = Self { table: declared.table.clone(), all: Vec::new(), can_grow: false };
        for (name, own) in fields {
            let data_type = declared.find(name).and_then(|position| declared.data_type(position)).or(own);
            let unknown =
                || Invalid::new(format!("the type of {table}.{name} is unknown"), "declare it in TableOptions");
            columns.add(name, Some(data_type.ok_or_else(unknown)?))?;
        }
        Ok(columns)
    }

    fn add(&mut self, name: &str, data_type: Option<DataType>) -> Result<usize, Invalid> {
        let table = &self.table;
        if PROVENANCE_COLUMNS.contains(&name) {
            let remedy = format!("cluster_{table} adds a column of that name, so rename the field");
            return Err(Invalid::new(format!("the column name {table}.{name} is reserved"), remedy));
        }
        if self.find(name).is_some() {
            return Err(Invalid::new(format!("table {table} names the column {name} twice"), "declare it once"));
        }
        if self.all.len() == COLUMNS_MAX {
            return Err(Invalid::new(
                format!("table {table} has too many columns"),
                format!("the limit is {COLUMNS_MAX}"),
            ));
        }
        self.all.push((name.parse()?, data_type));
        Ok(self.all.len() - 1)
    }

    /// Checks a declaration against the columns, as far as they are known.
    pub(super) fn check(&self, declaration: &TableDeclaration) -> Result<(), Invalid> {
        let table = &self.table;
        let mut named = declaration.key.iter().chain(&declaration.counters);
        if let Some(name) = named.find(|name| !self.can_grow && self.find(name.as_str()).is_none()) {
            return Err(unknown_field(table.as_str(), name.as_str()));
        }
        for name in &declaration.counters {
            match self.find(name.as_str()).and_then(|position| self.data_type(position)) {
                None | Some(DataType::Int64 | DataType::UInt64 | DataType::Float64) => {}
                Some(other) => {
                    let what = format!("the counter {table}.{name} is {other}");
                    return Err(Invalid::new(what, "use a number, or declare a numeric type for the column"));
                }
            }
        }
        Ok(())
    }

    fn find(&self, name: &str) -> Option<usize> {
        self.all.iter().position(|(column, _)| column.as_str() == name)
    }

    pub(super) fn count(&self) -> usize {
        self.all.len()
    }

    /// The position of a field's column, which is usually the `expected` one.
    pub(super) fn position(&mut self, field: &str, expected: usize) -> Result<usize, String> {
        if self.all.get(expected).is_some_and(|(name, _)| name.as_str() == field) {
            return Ok(expected);
        }
        match self.find(field) {
            Some(position) => Ok(position),
            None if self.can_grow => self.add(field, None).map_err(|error| error.to_string()),
            None => Err("Serialize writes it, but Deserialize has no such field; use TableOptions::from_rows".into()),
        }
    }

    pub(super) fn data_type(&self, position: usize) -> Option<DataType> {
        self.all[position].1
    }

    /// Gives a column without a type that of `value`.
    pub(super) fn learn(&mut self, position: usize, value: &Value) {
        let (_, data_type) = &mut self.all[position];
        *data_type = data_type.or(value.data_type());
    }

    /// The table of the columns that have a type, if there are any.
    pub(super) fn table(&self, mut rows: Vec<Row>) -> Option<unum_sdk::Table> {
        let column = |(name, data_type): &(ColumnName, Option<DataType>)| {
            Some(Column { name: name.clone(), data_type: (*data_type)?, nullable: true, comment: String::new() })
        };
        let columns: Vec<Column> = self.all.iter().filter_map(column).collect();
        for row in &mut rows {
            row.resize(self.all.len(), Value::Null);
            let mut all = self.all.iter();
            row.retain(|_| all.next().is_some_and(|(_, data_type)| data_type.is_some()));
        }
        (!columns.is_empty()).then(|| unum_sdk::Table::of(TableSchema { name: self.table.clone(), columns }, rows))
    }
}
