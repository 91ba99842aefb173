//! Table schemas and row validation.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::invalid::{at_most, quoted};
use super::limits::{COLUMNS_MAX, DESCRIPTION_CHARS_MAX};
use super::{ColumnName, DataType, Invalid, Row, TableName};

/// One column of a table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Column {
    /// The column name, unique within the table.
    pub name: ColumnName,
    /// The type of its values.
    pub data_type: DataType,
    /// Whether the column accepts NULL.
    pub nullable: bool,
    /// A description of the column, including its unit. At most 256 characters.
    pub comment: String,
}

/// A table's name and columns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Unchecked")]
pub struct TableSchema {
    /// The table's name.
    pub name: TableName,
    /// The columns in the order that `SELECT *` shows.
    pub columns: Vec<Column>,
}

/// A deserialized schema before validation.
#[derive(Deserialize)]
struct Unchecked {
    name: TableName,
    columns: Vec<Column>,
}

impl TryFrom<Unchecked> for TableSchema {
    type Error = Invalid;

    fn try_from(Unchecked { name, columns }: Unchecked) -> Result<Self, Invalid> {
        Self::stored(name, columns)
    }
}

impl TableSchema {
    /// Creates a validated schema.
    ///
    /// # Errors
    /// If there are no columns or more than 512, a column name is repeated, or a comment exceeds 256 characters.
    pub fn new(name: TableName, columns: Vec<Column>) -> Result<Self, Invalid> {
        Self::within(COLUMNS_MAX, name, columns)
    }

    /// Like [`Self::new`], with room for the three columns that the history adds to a table with counters.
    ///
    /// # Errors
    /// As for [`Self::new`].
    #[doc(hidden)]
    pub fn stored(name: TableName, columns: Vec<Column>) -> Result<Self, Invalid> {
        Self::within(COLUMNS_MAX + 3, name, columns)
    }

    fn within(columns_max: usize, name: TableName, columns: Vec<Column>) -> Result<Self, Invalid> {
        if columns.is_empty() {
            return Err(Invalid::new(format!("table {name} has no columns"), "define at least one"));
        }
        at_most(format_args!("table {name}"), columns.len(), columns_max, "columns")?;
        let mut seen = BTreeSet::new();
        for column in &columns {
            if !seen.insert(&column.name) {
                return Err(Invalid::new(
                    format!("table {name} has a duplicate column {}", column.name),
                    "use unique column names",
                ));
            }
            at_most(
                format_args!("the comment of {name}.{}", column.name),
                column.comment.chars().count(),
                DESCRIPTION_CHARS_MAX,
                "characters",
            )?;
        }
        Ok(Self { name, columns })
    }

    /// Creates a schema from `(name, type, comment)` tuples, such as `("cpu", DataType::Float64, "percent busy")`. All
    /// columns are nullable.
    ///
    /// # Errors
    /// Those of [`TableSchema::new`], and if a name is not a valid [`TableName`] or [`ColumnName`].
    pub fn of(name: &str, columns: &[(&str, DataType, &str)]) -> Result<Self, Invalid> {
        let columns = columns.iter().map(|(name, data_type, comment)| {
            Ok(Column { name: name.parse()?, data_type: *data_type, nullable: true, comment: (*comment).to_owned() })
        });
        Self::new(name.parse()?, columns.collect::<Result<_, Invalid>>()?)
    }

    /// Returns the zero-based index of the named column, if it exists.
    pub fn position(&self, column: &str) -> Option<usize> {
        self.columns.iter().position(|c| c.name.as_str() == column)
    }

    /// Validates a row against the schema.
    ///
    /// # Errors
    /// If the row has the wrong number of values, a value of the wrong type, or NULL in a non-nullable column.
    pub fn check_row(&self, row: &Row) -> Result<(), Invalid> {
        if row.len() != self.columns.len() {
            return Err(Invalid::new(
                format!("a row of table {} has {} values", self.name, row.len()),
                format!("its schema has {} columns: send one value for each", self.columns.len()),
            ));
        }
        for (column, value) in self.columns.iter().zip(row) {
            let place = || format!("{}.{}", self.name, column.name);
            match value.data_type() {
                None if column.nullable => {}
                None => return Err(Invalid::new(format!("{} is NULL", place()), "the column is declared NOT NULL")),
                Some(actual) if actual == column.data_type => {}
                Some(actual) => {
                    return Err(Invalid::new(
                        format!(
                            "{} is {} but the row has a {actual}: {}",
                            place(),
                            column.data_type,
                            quoted(&format!("{value:?}"))
                        ),
                        "send the declared type",
                    ));
                }
            }
        }
        Ok(())
    }
}
