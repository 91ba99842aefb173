//! Intermediate representation of parsed input, before column types are assigned.

use std::collections::HashMap;

use unum_proto::model::limits::{COLUMNS_MAX, TABLE_ROWS_MAX};
use unum_proto::model::{Column, ColumnName, Invalid, PROVENANCE_COLUMNS, Value};

use super::error::at;
use super::names;
use super::schema::Columns;
use super::types::{self, Cell};

/// What is said of a text that has neither rows nor names of columns.
pub(crate) const NO_ROWS: &str = "the input has no rows to infer the columns from";

/// Rows of a table that is read: the most that a replica can be set to take.
pub const ROWS_MAX: usize = TABLE_ROWS_MAX as usize;

/// What a file says, before its types are known.
#[derive(Debug, Default)]
pub(super) struct Sheet {
    pub(super) columns: Vec<ColumnName>,
    pub(super) records: Vec<Record>,
    /// Where each column is.
    positions: HashMap<ColumnName, usize>,
    /// Which names are not as the file has them, in words.
    pub(super) renamed: Vec<String>,
}

/// A line, counted from 1, and its cells in the order of the columns. A short record ends in NULLs.
#[derive(Debug)]
pub(super) struct Record {
    pub(super) line: u64,
    pub(super) cells: Vec<Option<Cell>>,
}

impl Sheet {
    pub(super) fn add_column(&mut self, line: u64, name: &str) -> Result<(), Invalid> {
        if self.columns.len() == COLUMNS_MAX {
            return Err(at(line, format!("too many columns at {name:?}"), format!("the limit is {COLUMNS_MAX}")));
        }
        let column = names::legal(name, self.columns.len(), &self.positions);
        if column.as_str() != name.trim().to_ascii_lowercase() {
            self.renamed.push(format!("{name} renamed to {column}"));
        }
        self.positions.insert(column.clone(), self.columns.len());
        self.columns.push(column);
        Ok(())
    }

    /// Other names for what the catalog itself says of each row.
    pub(super) fn leave_reserved(&mut self) {
        for position in 0..self.columns.len() {
            let name = self.columns[position].clone();
            if PROVENANCE_COLUMNS.contains(&name.as_str()) {
                let column = names::free(&format!("{name}_"), &self.positions);
                self.renamed.push(format!("{name} renamed to {column}"));
                self.positions.remove(&name);
                self.positions.insert(column.clone(), position);
                self.columns[position] = column;
            }
        }
    }

    pub(super) fn add_record(&mut self, record: Record) -> Result<(), Invalid> {
        if self.records.len() == ROWS_MAX {
            return Err(at(
                record.line,
                "too many rows",
                format!("the limit is {ROWS_MAX} rows per table and node: push fewer rows"),
            ));
        }
        self.records.push(record);
        Ok(())
    }

    /// The named columns, if the file has no other.
    pub(super) fn held_to(&self, Columns(columns): &Columns) -> Result<Vec<Column>, Invalid> {
        let names = || columns.iter().map(|column| column.name.as_str()).collect::<Vec<_>>().join(", ");
        match self.columns.iter().find(|name| columns.iter().all(|column| column.name != **name)) {
            Some(name) => Err(Invalid::new(
                format!("the column {name} is not in the schema, which has {}", names()),
                "add it to the schema or remove it from the input",
            )),
            None => Ok(columns.clone()),
        }
    }

    /// Each column with the narrowest type that fits all its values. Where there are none, the catalog takes it for unknown.
    pub(super) fn inferred(&self) -> Result<Vec<Column>, Invalid> {
        if self.columns.is_empty() && self.records.is_empty() {
            return Err(Invalid::new(NO_ROWS, "pass --schema to publish an empty table"));
        }
        let column = |(position, name): (usize, &ColumnName)| Column {
            name: name.clone(),
            data_type: types::infer(self.records.iter().filter_map(|record| record.cell(position))),
            nullable: true,
            comment: String::new(),
        };
        Ok(self.columns.iter().enumerate().map(column).collect())
    }

    /// The values of all records, in the order of the columns.
    pub(super) fn into_rows(self, columns: &[Column]) -> Result<Vec<Vec<Value>>, Invalid> {
        let position = |column: &Column| self.columns.iter().position(|name| *name == column.name);
        let positions: Vec<_> = columns.iter().map(|column| (column, position(column))).collect();
        let row = |record: &Record| {
            let value = |(column, position): &(&Column, Option<usize>)| {
                types::value(position.and_then(|position| record.cell(position)), column)
                    .map_err(|e| at(record.line, e.what, e.remedy))
            };
            positions.iter().map(value).collect()
        };
        self.records.iter().map(row).collect()
    }
}

impl Record {
    pub(super) fn cell(&self, position: usize) -> Option<&Cell> {
        self.cells.get(position)?.as_ref()
    }
}
