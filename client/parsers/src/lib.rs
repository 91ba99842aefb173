//! Parsers that convert command output or file contents to a [`Table`].
//!
//! 1. `decode` converts the bytes to text.
//! 2. The [`Format`] is specified, or detected from the file name or the start of the text (`detect`).
//! 3. The format's parser fills a `Sheet` with normalized column names and untyped cells, up to the size limits.
//! 4. `infer` gives each column the type declared in [`Columns`], or the narrowest type that fits every value.
//! 5. `types` checks the cells, and `lazy_rows` converts them. A cell that does not fit is an error that reports its
//!    line, column and value.
//!
//! Where the input allows several readings, the table's `existing` columns decide. Otherwise the parser refuses a
//! reading that would drop or change values, and warns about any other. Both name the line and the option. Inferred types depend
//! on the data; the catalog widens columns as needed.
//!
//! This crate performs no I/O.

#![warn(missing_docs)]

#[doc(hidden)]
pub mod args;
mod columns;
mod comments;
mod csv;
mod datetime;
mod detect;
mod envelope;
mod error;
mod existing;
mod format;
mod infer;
mod json;
mod json_text;
mod lazy_rows;
mod logfmt;
mod misread;
mod names;
mod ndjson;
mod number;
mod options;
mod pattern;
mod preview;
mod prometheus;
mod raw_text;
mod report;
mod schema;
mod sheet;
mod slow_log;
mod types;
#[doc(hidden)]
pub mod unmatched;

use std::path::Path;

pub use error::ParseError;
#[doc(hidden)]
pub use existing::Existing;
pub use format::Format;
pub use json::Path as RowsPath;
#[doc(hidden)]
pub use lazy_rows::LazyRows;
pub use options::{DateOrder, Decimal, Delimiter, EmptyRows, Options};
pub use pattern::LinePattern;
pub use schema::Columns;
pub use sheet::ROWS_MAX;
pub use unum_host::TEXT_BYTES_MAX;
use unum_proto::model::{Invalid, TableName, TableSchema};
use unum_sdk::Table;

use self::sheet::Sheet;
use self::types::Planned;

/// Options for parsing text into a table.
#[derive(Debug, Clone, Default)]
pub struct Reading {
    /// The input format. Detected if `None`.
    pub format: Option<Format>,
    /// For JSON, the path to the objects that become rows.
    pub path: Option<RowsPath>,
    /// A pattern for log lines. Overrides the format.
    pub pattern: Option<LinePattern>,
    /// Strings that mean NULL, in addition to the empty string.
    pub nulls: Vec<String>,
    /// The columns and their types. They are inferred by default.
    pub columns: Option<Columns>,
}

/// The result of parsing.
#[derive(Debug)]
pub struct Rows {
    /// The table to push.
    pub table: Table,
    /// The input format. `None` if a line pattern was used.
    pub format: Option<Format>,
    /// Messages about adjustments, such as renamed columns and skipped lines.
    pub notes: Vec<String>,
}

/// A parsed table and a description of how the input was interpreted.
#[derive(Debug)]
#[non_exhaustive]
pub struct Parsed {
    /// The table to push.
    pub table: Table,
    /// The input format, or `None` if a pattern was used.
    pub format: Option<Format>,
    /// The detected or specified properties of the format, such as `delimiter ';'`.
    pub dialect: Vec<String>,
    /// Routine adjustments, such as renamed columns.
    pub notes: Vec<String>,
    /// Interpretations that may be unintended, each with its line and remedy.
    pub warnings: Vec<String>,
    /// The columns whose numbers lost digits. They keep them if [`Existing`] has the column as TEXT.
    pub rounded_columns: Vec<String>,
    /// The declared columns that the input does not have. They are NULL in every row.
    pub absent_columns: Vec<String>,
}

/// Input whose columns are typed, but whose cells are still text.
struct Draft {
    name: TableName,
    format: Option<Format>,
    sheet: Sheet,
    columns: Vec<Planned>,
    has_declared_types: bool,
}

impl Draft {
    /// Checks the cells, and returns the empty table and its rows.
    fn finish(mut self) -> Result<(Parsed, LazyRows), ParseError> {
        types::check(&mut self.sheet, &self.columns)?;
        let columns = self.columns.iter().map(|(column, _)| column.clone()).collect();
        let table =
            Table::of(TableSchema::new(self.name, columns)?, Vec::new()).with_declared_types(self.has_declared_types);
        let report = std::mem::take(&mut self.sheet.report);
        let format = self.format;
        let absent = self.columns.iter().filter(|(_, source)| source.is_none());
        let parsed = Parsed {
            absent_columns: absent.map(|(column, _)| column.name.to_string()).collect(),
            table,
            format,
            dialect: report.dialect,
            notes: report.notes,
            warnings: report.warnings,
            rounded_columns: report.rounded_columns,
        };
        Ok((parsed, LazyRows::new(self.sheet, &self.columns)))
    }
}

impl Reading {
    /// Like [`Reading::parse`] with default options. The notes include the warnings.
    ///
    /// # Errors
    /// Names the line, the column and the invalid value, or the exceeded limit.
    pub fn table(&self, table: &str, file: Option<&Path>, bytes: &[u8]) -> Result<Rows, Invalid> {
        let Parsed { table, format, mut notes, warnings, .. } = self.parse(table, file, bytes, &Options::default())?;
        notes.extend(warnings);
        Ok(Rows { table, format, notes })
    }

    /// Parses `bytes` as the table named `table`. The extension of `file` can determine the format.
    ///
    /// # Errors
    /// See [`ParseError`].
    pub fn parse(
        &self,
        table: &str,
        file: Option<&Path>,
        bytes: &[u8],
        options: &Options,
    ) -> Result<Parsed, ParseError> {
        let (parsed, rows) = self.parse_lazily(table, file, bytes, options)?;
        Ok(Parsed { table: rows.fold(parsed.table, Table::row), ..parsed })
    }

    /// Like [`Reading::parse`], but the table is empty, and its rows are built on demand.
    ///
    /// # Errors
    /// See [`ParseError`].
    #[doc(hidden)]
    pub fn parse_lazily(
        &self,
        table: &str,
        file: Option<&Path>,
        bytes: &[u8],
        options: &Options,
    ) -> Result<(Parsed, LazyRows), ParseError> {
        self.draft(table, file, bytes, options)?.finish()
    }

    fn draft(&self, table: &str, file: Option<&Path>, bytes: &[u8], options: &Options) -> Result<Draft, ParseError> {
        let name: TableName = table.parse()?;
        let mut sheet = Sheet::new(&self.nulls, options);
        if let Some(declared) = &self.columns {
            sheet.existing = Existing::declared(&declared.columns);
        }
        let filled = self.fill(file, bytes, options, &mut sheet);
        let is_empty = self.columns.is_none() && sheet.columns.is_empty() && sheet.rows() == 0;
        let format = outcome(&sheet, filled)?;
        if is_empty {
            // A push may omit columns, so one is enough to empty the table.
            let columns: Vec<Planned> = sheet.existing.columns(1).into_iter().map(|own| (own.clone(), None)).collect();
            return match format {
                Some(Format::Json) if columns.is_empty() => Err(ParseError::EmptyList),
                Some(Format::Json) => Ok(Draft { name, format, sheet, columns, has_declared_types: false }),
                _ => Err(ParseError::NoColumns),
            };
        }
        if let Some(declared) = &self.columns {
            sheet.adopt_names(&declared.columns);
        } else {
            sheet.rename_reserved();
        }
        sheet.report_renamed();
        // Unlike an object or a line of text, an array of objects is hardly an error message.
        let is_array = format == Some(Format::Json) && bytes.trim_ascii_start().starts_with(b"[");
        if self.columns.is_none() && !is_array {
            sheet.existing.check_overlap(sheet.columns.iter().map(|column| &column.name))?;
        }
        let planned = types::plan(&mut sheet, self.columns.as_ref(), options);
        let columns = outcome(&sheet, planned)?;
        Ok(Draft { name, format, sheet, columns, has_declared_types: self.columns.is_some() })
    }

    /// Reads the input into `sheet` and returns its format.
    fn fill(
        &self,
        file: Option<&Path>,
        bytes: &[u8],
        options: &Options,
        sheet: &mut Sheet,
    ) -> Result<Option<Format>, Invalid> {
        if bytes.len() > TEXT_BYTES_MAX {
            return Err(Invalid::new(
                format!("the input has {} bytes", bytes.len()),
                format!("the limit is {TEXT_BYTES_MAX}: push fewer rows"),
            ));
        }
        let text = raw_text::prepare(bytes, !options.verbatim, &mut sheet.report)?;
        let had_text = !text.trim().is_empty();
        let text = raw_text::skip_lines(text, options.skip_lines.unwrap_or(0));
        if had_text && text.trim().is_empty() && self.columns.is_none() {
            return Err(Invalid::new("the input is empty after --skip-lines", "skip only the lines above the header"));
        }
        let (text, stated_rows) = raw_text::split_row_count(&text);
        let is_delimited = options.delimiter.is_some() || options.no_header || options.comment.is_some();
        let not_delimited = || {
            Invalid::new(
                "--delimiter, --no-header and --comment apply only to CSV and TSV",
                "remove them or specify --format csv",
            )
        };
        if let Some(pattern) = &self.pattern {
            return if is_delimited {
                Err(not_delimited())
            } else {
                raw_text::check_line_ends(text, &mut sheet.report);
                pattern::read(text, pattern, sheet).map(|()| None)
            };
        }
        let known = self.format.or_else(|| Format::of_file(file?));
        if matches!(known, None | Some(Format::Csv | Format::Tsv | Format::Columns)) {
            csv::boxed::check_vertical(text)?;
        }
        let format = known.or_else(|| if is_delimited { Some(Format::Csv) } else { Format::of_text(text) });
        let misread = misread::recognize(text, format).filter(|_| !options.no_header);
        sheet.report.warnings.extend(misread.as_ref().map(Invalid::to_string));
        let format = match format {
            // With a path, each line is one of several documents.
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
            None => {
                let undetected = || Invalid::new("cannot detect the input format", misread::REMEDY);
                return Err(misread.unwrap_or_else(undetected));
            }
        };
        if matches!(format, Format::Columns | Format::Prometheus | Format::Logfmt) {
            raw_text::check_line_lengths(text)?;
            raw_text::check_line_ends(text, &mut sheet.report);
        }
        if format == Format::Ndjson && known.is_none() {
            ndjson::check_detected(text, &mut sheet.report);
        }
        if self.path.is_some() && format != Format::Json {
            return Err(Invalid::new(
                "--path needs JSON, but the input is not JSON",
                "check the input, or remove --path",
            ));
        }
        sheet.stated_rows = stated_rows;
        let is_detected = known.is_none() && !is_delimited;
        let (schema, any) = (self.columns.as_ref(), &csv::layout::DELIMITERS[..]);
        match format {
            Format::Csv => csv::read(text, (any, csv::COMMA), schema, options, sheet),
            // An extension is weaker evidence than --format.
            Format::Tsv if self.format.is_none() => csv::read(text, (any, csv::TAB), schema, options, sheet),
            Format::Tsv => csv::read(text, (&[csv::TAB], csv::TAB), schema, options, sheet),
            _ if is_delimited => Err(not_delimited()),
            Format::Ndjson => ndjson::read(text, sheet),
            Format::Json => json::read(text, self.path.as_ref(), sheet),
            Format::Columns => columns::read(text, options, sheet),
            Format::Prometheus => prometheus::read(text, sheet),
            Format::SlowLog => slow_log::read(text, schema, options, sheet),
            Format::Logfmt => logfmt::read(text, sheet),
        }
        .and_then(|()| if options.no_header { Ok(()) } else { misread::check_header(text, format, is_detected, sheet) })
        .map_err(|error| misread.filter(|_| !sheet.is_over_limit).unwrap_or(error))?;
        sheet.check_stated_rows();
        Ok(Some(format))
    }
}

/// Classifies the result of a step that worked on `sheet`.
fn outcome<T>(sheet: &Sheet, result: Result<T, Invalid>) -> Result<T, ParseError> {
    let done = result.map_err(if sheet.is_over_limit { ParseError::TooLarge } else { ParseError::Invalid })?;
    sheet.report.refusal.clone().map_or(Ok(done), |refusal| Err(ParseError::Invalid(refusal)))
}

/// The table that the text describes, its columns typed as named or, without names, as narrow as the values allow.
///
/// ```
/// # use unum_parsers::{self as parsers, Format};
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
mod ambiguity_tests;
mod conversion;
#[cfg(test)]
mod existing_tests;
#[cfg(test)]
mod saved_files_tests;
#[cfg(test)]
mod tests;
