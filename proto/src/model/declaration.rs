//! A program's declaration of a table's key and counters. It travels as a row of [`DECLARATIONS_TABLE`], in the push
//! that has the table.

use std::collections::BTreeSet;

use super::{ColumnName, DataType, Invalid, Row, TableName, TableSchema, ValueRef};

/// The table in which a node pushes its [`TableDeclaration`]s.
pub const DECLARATIONS_TABLE: &str = "table_declarations";

const PROCESS_CHARS_MAX: usize = 128;

const COLUMNS: [(&str, DataType, &str); 7] = [
    ("table_name", DataType::Text, "Table that this node declares"),
    ("key_columns", DataType::Text, "Columns that identify a row, separated by commas"),
    ("counter_columns", DataType::Text, "Cumulative counters, separated by commas"),
    ("is_partial", DataType::Bool, "Whether the table omits some keys"),
    ("process", DataType::Text, "ID that changes whenever the counters start again at zero"),
    ("is_first", DataType::Bool, "Whether no earlier push of the table by this process was acknowledged"),
    ("is_last", DataType::Bool, "Whether this is the last push at a clean stop"),
];

/// What one process says about one of its tables.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableDeclaration {
    /// The declared table.
    pub table: TableName,
    /// The columns that identify a row within the node. Empty if the node has one row.
    pub key: Vec<ColumnName>,
    /// The cumulative counters. They start at zero with the process, and with a new key.
    pub counters: Vec<ColumnName>,
    /// Whether the table omits some keys, so that a new key may have older counts.
    pub is_partial: bool,
    /// An ID that changes whenever the counters start again at zero.
    pub process: String,
    /// Whether no push of the table by this process has been acknowledged yet.
    pub is_first: bool,
    /// Whether this is the last push at a clean stop.
    pub is_last: bool,
}

impl TableDeclaration {
    /// Declares a complete table for its first push.
    ///
    /// # Errors
    /// If there is no column, a column appears twice, or `process` does not have 1 to 128 characters.
    pub fn new(
        table: TableName,
        key: Vec<ColumnName>,
        counters: Vec<ColumnName>,
        process: &str,
    ) -> Result<Self, Invalid> {
        if key.is_empty() && counters.is_empty() {
            return Err(Invalid::new(format!("table {table} has neither a key nor counters"), "name some columns"));
        }
        let mut seen = BTreeSet::new();
        if let Some(column) = key.iter().chain(&counters).find(|column| !seen.insert(*column)) {
            let what = format!("column {column} appears twice among the key and counters of table {table}");
            return Err(Invalid::new(what, "name it once"));
        }
        if !(1..=PROCESS_CHARS_MAX).contains(&process.chars().count()) {
            let remedy = format!("use 1 to {PROCESS_CHARS_MAX} characters");
            return Err(Invalid::new(format!("the process ID for table {table} is invalid"), remedy));
        }
        let process = process.to_owned();
        Ok(Self { table, key, counters, is_partial: false, process, is_first: true, is_last: false })
    }

    /// The schema of [`DECLARATIONS_TABLE`].
    pub fn schema() -> TableSchema {
        TableSchema::of(DECLARATIONS_TABLE, &COLUMNS).expect("a valid schema")
    }

    /// Its row in that schema.
    pub fn to_row(&self) -> Row {
        let list = |columns: &[ColumnName]| Vec::from_iter(columns.iter().map(ColumnName::as_str)).join(",");
        vec![
            self.table.as_str().into(),
            list(&self.key).into(),
            list(&self.counters).into(),
            self.is_partial.into(),
            self.process.as_str().into(),
            self.is_first.into(),
            self.is_last.into(),
        ]
    }

    /// Reads a row whose columns are those of `schema`. Returns `None` if the table merely has the same name.
    ///
    /// Which rows are valid is part of the data format.
    pub fn from_row<'a>(schema: &TableSchema, value: impl Fn(usize) -> ValueRef<'a>) -> Option<Result<Self, Invalid>> {
        let mut values = [ValueRef::Null; COLUMNS.len()];
        for (own, (name, ..)) in values.iter_mut().zip(COLUMNS) {
            *own = value(schema.position(name)?);
        }
        Some(Self::parse(values))
    }

    fn parse(values: [ValueRef<'_>; COLUMNS.len()]) -> Result<Self, Invalid> {
        use ValueRef::{Bool, Text};
        let [Text(table), Text(key), Text(counters), Bool(is_partial), Text(process), Bool(is_first), Bool(is_last)] =
            values
        else {
            return Err(Invalid::new("a value is NULL or has the wrong type", "push texts and booleans"));
        };
        let list = |names: &str| names.split_terminator(',').map(str::parse).collect::<Result<_, Invalid>>();
        Ok(Self { is_partial, is_first, is_last, ..Self::new(table.parse()?, list(key)?, list(counters)?, process)? })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::model::Value;

    fn read(row: &Row) -> Option<Result<TableDeclaration, Invalid>> {
        TableDeclaration::from_row(&TableDeclaration::schema(), |at| (&row[at]).into())
    }

    fn row(key: &str, counters: &str) -> Row {
        vec!["http".into(), key.into(), counters.into(), false.into(), "p".into(), true.into(), false.into()]
    }

    #[test]
    fn mistakes_are_named() {
        let mut without_flag = row("route", "n");
        without_flag[5] = Value::Null;
        for (row, expected) in [
            (row("", ""), "neither a key nor counters"),
            (row("route", "route"), "route appears twice"),
            (row("route, code", "n"), "\" code\" is not a column name"),
            (without_flag, "is NULL"),
        ] {
            let error = read(&row).unwrap().unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        let namesake = TableSchema::of(DECLARATIONS_TABLE, &COLUMNS[..1]).unwrap();
        assert!(TableDeclaration::from_row(&namesake, |_| ValueRef::Null).is_none());
    }

    proptest! {
        #![proptest_config(crate::model::packed::tests::config())]

        #[test]
        fn accepted_rows_survive_a_round_trip(key in "[ab,_ ]{0,6}", counters in "[bc,é]{0,6}") {
            if let Ok(declaration) = read(&row(&key, &counters)).unwrap() {
                prop_assert_eq!(read(&declaration.to_row()).unwrap().unwrap(), declaration);
            }
        }
    }
}
