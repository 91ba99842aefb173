//! Parsers that convert command output or file contents to a [`Table`].
//!
//! 1. `decode` converts the bytes to text.
//! 2. The [`Format`] is specified, or detected from the file name or the start of the text (`detect`).
//! 3. The format's parser produces a `Sheet`: normalized column names and untyped cells.
//! 4. `types` gives each column the type declared in [`Columns`], or the narrowest type that fits every value.
//! 5. Cells are converted. A cell that does not fit is an error that reports its line, column and value.
//!
//! JSON `null`, missing keys, configured null markers and empty fields (quoted or not, as CSV does not distinguish
//! them) become NULL. Inferred types depend on the data; the catalog widens columns as needed.
//!
//! This module performs no I/O.

mod columns;
mod csv;
mod decode;
mod detect;
mod error;
mod format;
mod json;
mod logfmt;
mod names;
mod ndjson;
mod pattern;
mod prometheus;
mod schema;
mod sheet;
mod slow_log;
mod types;

use std::path::Path;

pub use format::Format;
pub use json::Path as RowsPath;
pub use pattern::LinePattern;
pub use schema::Columns;
pub(crate) use sheet::NO_ROWS;
pub use sheet::ROWS_MAX;
pub use unum_host::TEXT_BYTES_MAX;
use unum_proto::model::{Invalid, TableName, TableSchema};
use unum_sdk::Table;

use self::sheet::Sheet;

/// How a table is to be read.
#[derive(Debug, Clone, Default)]
pub struct Reading {
    /// How it is written, if that is known.
    pub format: Option<Format>,
    /// Of JSON: which objects are the rows.
    pub path: Option<RowsPath>,
    /// Of a log: how its lines are written. Then nothing else tells a format.
    pub pattern: Option<LinePattern>,
    /// Texts that are NULL, besides the empty one.
    pub nulls: Vec<String>,
    /// The columns and their types; inferred if they are not named.
    pub columns: Option<Columns>,
}

/// A table that was read.
#[derive(Debug)]
pub struct Rows {
    /// What is to be pushed.
    pub table: Table,
    /// How it was written; none if a pattern says so.
    pub format: Option<Format>,
    /// What was not taken as it is written, in words: names of columns, lines around a table.
    pub notes: Vec<String>,
}

impl Reading {
    /// The table that some bytes describe; `file` is where they are from, if its name may tell the format.
    ///
    /// # Errors
    /// Says the line, the column and the value that is wrong, or the bound that is passed.
    pub fn table(&self, table: &str, file: Option<&Path>, bytes: &[u8]) -> Result<Rows, Invalid> {
        let name: TableName = table.parse()?;
        if bytes.len() > TEXT_BYTES_MAX {
            return Err(Invalid::new(
                format!("the input has {} bytes", bytes.len()),
                format!("the limit is {TEXT_BYTES_MAX}: push fewer rows"),
            ));
        }
        let text = decode::text(bytes)?;
        let mut notes = Vec::new();
        if let Some(pattern) = &self.pattern {
            let sheet = pattern::read(&text, pattern, &mut notes)?;
            return self.typed(name, sheet, None, notes);
        }
        let told = self.format.or_else(|| Format::of_file(file?)).or_else(|| Format::of_text(&text));
        let unknown = || {
            let remedy = "specify --format csv, tsv, ndjson, json, columns, prometheus, slow-log or logfmt";
            Invalid::new("cannot detect the input format", remedy)
        };
        // Where rows are named by a path, a line is one document of several.
        let format = match told {
            Some(Format::Ndjson) if self.path.is_some() => Format::Json,
            Some(Format::Columns) if text.trim().is_empty() => {
                return Err(Invalid::new("the input is empty", "start with a header line of column names"));
            }
            Some(format) => format,
            None if text.trim().is_empty() && self.columns.is_some() => Format::Ndjson,
            None if text.trim().is_empty() => {
                let remedy = "check the command that produced it, or pass --schema to publish an empty table";
                return Err(Invalid::new("the input is empty", remedy));
            }
            None => return Err(unknown()),
        };
        let sheet = match format {
            Format::Csv => csv::read(&text, None, &self.nulls)?,
            Format::Tsv => csv::read(&text, Some(csv::TAB), &self.nulls)?,
            Format::Ndjson => ndjson::read(&text)?,
            Format::Json => json::read(&text, self.path.as_ref(), &mut notes)?,
            Format::Columns => columns::read(&text, &self.nulls, &mut notes)?,
            Format::Prometheus => prometheus::read(&text)?,
            Format::SlowLog => slow_log::read(&text)?,
            Format::Logfmt => logfmt::read(&text)?,
        };
        self.typed(name, sheet, Some(format), notes)
    }

    fn typed(
        &self,
        name: TableName,
        mut sheet: Sheet,
        format: Option<Format>,
        mut notes: Vec<String>,
    ) -> Result<Rows, Invalid> {
        if self.columns.is_none() {
            sheet.leave_reserved();
        }
        notes.extend(sheet.renamed.iter().map(|renamed| format!("column {renamed}")));
        let columns = match &self.columns {
            Some(columns) => sheet.held_to(columns)?,
            None => sheet.inferred()?,
        };
        let schema = TableSchema::new(name, columns)?;
        let rows = sheet.into_rows(&schema.columns)?;
        Ok(Rows { table: Table::of(schema, rows), format, notes })
    }
}

/// The table that the text describes, its columns typed as named or, without names, as narrow as the values allow.
///
/// ```
/// # use unum_agent::parsers::{self, Format};
/// let table = parsers::parse("backlog", "queue,depth\na,0.25\nb,\n", Format::Csv, None)?;
/// assert_eq!(table.snapshot().rows.len(), 2);
/// # Ok::<(), unum_sdk::Invalid>(())
/// ```
///
/// # Errors
/// Says the line, the column and the value that is wrong, or the bound that is passed.
pub fn parse(table: &str, text: &str, format: Format, columns: Option<&Columns>) -> Result<Table, Invalid> {
    let reading = Reading { format: Some(format), columns: columns.cloned(), ..Reading::default() };
    Ok(reading.table(table, None, text.as_bytes())?.table)
}

#[cfg(test)]
mod tests;
