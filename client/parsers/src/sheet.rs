//! Intermediate representation of parsed input, before column types are assigned.
//!
//! Cells are stored by column, in one buffer each, and NULLs take no space. Limits are checked as rows are added, so
//! oversized input is rejected before it is expanded in memory.

use std::borrow::Cow;
use std::collections::HashMap;

use unum_proto::model::limits::{COLUMNS_MAX, TABLE_BYTES_MAX, TABLE_ROWS_MAX};
use unum_proto::model::{Column, ColumnName, Invalid, PROVENANCE_COLUMNS};

use super::error::{at, quoted};
use super::existing::Existing;
use super::names;
use super::options::Options;
use super::report::Report;

/// The highest row limit that a replica can be configured with.
pub const ROWS_MAX: usize = TABLE_ROWS_MAX as usize;

/// A non-NULL value as it was written.
#[derive(Debug, Clone)]
pub(super) struct Cell<'a> {
    pub(super) text: Cow<'a, str>,
    pub(super) kind: Kind,
}

/// The type information that the format provides for a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// None, as in CSV. An empty cell is an empty string in a text column and NULL in any other.
    Untyped,
    Boolean,
    Number,
    String,
    /// An array or an object, as JSON text.
    Nested,
}

impl<'a> Cell<'a> {
    pub(super) fn new(kind: Kind, text: impl Into<Cow<'a, str>>) -> Self {
        Self { text: text.into(), kind }
    }

    /// An untyped cell, or NULL if the text is empty.
    pub(super) fn untyped(text: impl Into<Cow<'a, str>>) -> Option<Self> {
        Some(Self::new(Kind::Untyped, text)).filter(|cell| !cell.text.is_empty())
    }
}

/// A stored cell and its position.
#[derive(Debug, Clone, Copy)]
pub(super) struct Entry<'a> {
    pub(super) text: &'a str,
    pub(super) kind: Kind,
    pub(super) row: usize,
    pub(super) line: u64,
}

/// The cells of one column.
#[derive(Debug)]
pub(super) struct SheetColumn {
    pub(super) name: ColumnName,
    /// The name in the input.
    pub(super) header: String,
    text: String,
    /// Row, end offset in `text`, and kind.
    cells: Vec<(u32, u32, Kind)>,
    /// The last row that had a member for this column, even a null one.
    last_member_row: Option<usize>,
}

/// Column names and untyped cells.
#[derive(Debug)]
pub(super) struct Sheet {
    pub(super) columns: Vec<SheetColumn>,
    pub(super) report: Report,
    /// Set [`Report::depends_on_table`] when these affect the result.
    pub(super) existing: Existing,
    /// The delimiter, if the input is CSV or TSV.
    pub(super) delimiter: Option<u8>,
    /// Whether an error was caused by the row or byte limit.
    pub(super) is_over_limit: bool,
    /// The number of rows according to a footer such as `(3 rows)`.
    pub(super) stated_rows: Option<u64>,
    /// See [`Options::normalize_json`].
    pub(super) normalizes_json: bool,
    /// The line on which each row starts.
    lines: Vec<u32>,
    positions: HashMap<ColumnName, usize>,
    /// Positions by member name as written, so that each name is normalized once.
    members: HashMap<String, usize>,
    nulls: Vec<String>,
    /// A lower bound for the size of the typed values.
    bytes: u64,
    rows_max: u64,
    bytes_max: u64,
}

impl Sheet {
    pub(super) fn new(nulls: &[String], options: &Options) -> Self {
        Self {
            columns: Vec::new(),
            report: Report::default(),
            existing: options.existing.clone(),
            delimiter: None,
            is_over_limit: false,
            stated_rows: None,
            normalizes_json: options.normalize_json,
            lines: Vec::new(),
            positions: HashMap::new(),
            members: HashMap::new(),
            nulls: nulls.to_vec(),
            bytes: 0,
            rows_max: options.max_rows.map_or(TABLE_ROWS_MAX, |rows| rows.min(TABLE_ROWS_MAX)),
            bytes_max: options.max_bytes.map_or(TABLE_BYTES_MAX, |bytes| bytes.min(TABLE_BYTES_MAX)),
        }
    }

    pub(super) fn add_column(&mut self, line: u64, header: &str) -> Result<(), Invalid> {
        let position = self.columns.len();
        if position == COLUMNS_MAX {
            let what = format!("too many columns at {} (field {})", quoted(header), position + 1);
            return Err(at(
                line,
                what,
                format!("the limit is {COLUMNS_MAX}: push fewer columns, or turn them into rows"),
            ));
        }
        let name = names::legal(header, position, &self.positions);
        self.positions.insert(name.clone(), position);
        let header = header.to_owned();
        self.columns.push(SheetColumn { name, header, text: String::new(), cells: Vec::new(), last_member_row: None });
        Ok(())
    }

    /// Adds a row of cells in column order.
    pub(super) fn add_row<'a>(
        &mut self,
        line: u64,
        cells: impl IntoIterator<Item = Option<Cell<'a>>>,
    ) -> Result<(), Invalid> {
        let row = self.start_row(line)?;
        for (position, cell) in cells.into_iter().enumerate() {
            if let Some(cell) = cell {
                self.store(row, position, &cell)?;
            }
        }
        Ok(())
    }

    /// Adds a row of named cells. A new name adds a column.
    pub(super) fn add_members<'a>(
        &mut self,
        line: u64,
        members: impl IntoIterator<Item = (impl AsRef<str>, Option<Cell<'a>>)>,
    ) -> Result<(), Invalid> {
        let row = self.start_row(line)?;
        for (index, (key, cell)) in members.into_iter().enumerate() {
            // Most objects have the same members in the same order.
            let key = key.as_ref();
            let is_in_place = self.columns.get(index).is_some_and(|own| own.header == key && own.name.as_str() == key);
            let position = if is_in_place { index } else { self.position_of_member(line, key)? };
            let column = &mut self.columns[position];
            if column.last_member_row.replace(row) == Some(row) {
                let remedy = "use each key once per object (keys are case-insensitive), or pass --normalize-json";
                return Err(at(line, format!("duplicate key {}", column.name), remedy));
            }
            if let Some(cell) = cell {
                self.store(row, position, &cell)?;
            }
        }
        Ok(())
    }

    fn position_of_member(&mut self, line: u64, key: &str) -> Result<usize, Invalid> {
        if let Some(position) = self.members.get(key) {
            return Ok(*position);
        }
        let known = self.columns.iter().position(|column| column.name.as_str().eq_ignore_ascii_case(key));
        if known.is_none() {
            self.add_column(line, key)?;
        }
        let position = known.unwrap_or(self.columns.len() - 1);
        self.members.insert(key.to_owned(), position);
        Ok(position)
    }

    fn start_row(&mut self, line: u64) -> Result<usize, Invalid> {
        let row = self.lines.len();
        self.check_rows(line, row + 1)?;
        // The input size limit keeps line numbers within 32 bits.
        self.lines.push(line as u32);
        Ok(row)
    }

    fn store(&mut self, row: usize, position: usize, cell: &Cell<'_>) -> Result<(), Invalid> {
        /// The maximum length of text that can be a number or a timestamp.
        const SCALAR_BYTES_MAX: usize = 64;
        let text: &str = &cell.text;
        if self.is_null(text) {
            return Ok(());
        }
        // The smallest `Value::bytes` of any type that the text can get.
        self.bytes += match text.len() {
            4 | 5 if text.eq_ignore_ascii_case("true") || text.eq_ignore_ascii_case("false") => 1,
            0 => 1,
            4..=SCALAR_BYTES_MAX => 8,
            length => length as u64 + 4,
        };
        self.check_bytes(self.line(row), self.bytes)?;
        let column = &mut self.columns[position];
        column.text.push_str(text);
        let end = u32::try_from(column.text.len()).map_err(|_| Invalid::new("a column exceeds 4 GiB", "split it"))?;
        column.cells.push((row as u32, end, cell.kind));
        Ok(())
    }

    /// Fails if a table of `rows` rows exceeds the limit.
    pub(super) fn check_rows(&mut self, line: u64, rows: usize) -> Result<(), Invalid> {
        if rows as u64 <= self.rows_max {
            return Ok(());
        }
        self.is_over_limit = true;
        let remedy = format!("the limit is {} rows per table and node: push fewer rows", self.rows_max);
        Err(at(line, "too many rows", remedy))
    }

    /// Fails if values of this total size exceed the limit.
    pub(super) fn check_bytes(&mut self, line: u64, bytes: u64) -> Result<(), Invalid> {
        if bytes <= self.bytes_max {
            return Ok(());
        }
        self.is_over_limit = true;
        let remedy = format!("the limit is {} bytes per table and node: push fewer rows or columns", self.bytes_max);
        Err(at(line, "too much data", remedy))
    }

    /// Whether the text is one of the configured NULL markers.
    pub(super) fn is_null(&self, text: &str) -> bool {
        !self.nulls.is_empty() && self.nulls.iter().any(|null| null == text)
    }

    pub(super) fn rows_max(&self) -> u64 {
        self.rows_max
    }

    pub(super) fn rows(&self) -> usize {
        self.lines.len()
    }

    pub(super) fn line(&self, row: usize) -> u64 {
        self.lines[row].into()
    }

    /// The non-NULL cells of a column, in row order.
    pub(super) fn entries(&self, position: usize) -> impl Iterator<Item = Entry<'_>> + Clone {
        let SheetColumn { text, cells, .. } = &self.columns[position];
        let mut start = 0;
        cells.iter().map(move |&(row, end, kind)| {
            let text = &text[std::mem::replace(&mut start, end as usize)..end as usize];
            Entry { text, kind, row: row as usize, line: self.line(row as usize) }
        })
    }

    /// Whether any cell of a column has a character. This is much faster than searching each cell.
    pub(super) fn has_character(&self, position: usize, character: char) -> bool {
        self.columns[position].text.contains(character)
    }

    /// The `index`th non-NULL cell of a column, if it belongs to `row`.
    pub(super) fn entry_in_row(&self, position: usize, index: usize, row: usize) -> Option<Entry<'_>> {
        let SheetColumn { text, cells, .. } = &self.columns[position];
        let &(_, end, kind) = cells.get(index).filter(|cell| cell.0 as usize == row)?;
        let start = index.checked_sub(1).map_or(0, |before| cells[before].1);
        Some(Entry { text: &text[start as usize..end as usize], kind, row, line: self.line(row) })
    }

    /// The approximate size of the buffers that grow with the input.
    pub(super) fn memory_bytes(&self) -> usize {
        let of_column = |SheetColumn { header, text, cells, .. }: &SheetColumn| {
            header.capacity() + text.capacity() + cells.capacity() * size_of::<(u32, u32, Kind)>()
        };
        let names: usize = self.members.keys().map(String::capacity).sum();
        let members = names + self.members.capacity() * size_of::<(String, usize)>();
        self.columns.iter().map(of_column).sum::<usize>() + self.lines.capacity() * size_of::<u32>() + members
    }

    /// Turns all empty strings into NULLs.
    pub(super) fn drop_empty_strings(&mut self) {
        for column in &mut self.columns {
            let mut start = 0;
            column.cells.retain(|&(_, end, _)| std::mem::replace(&mut start, end) != end);
        }
    }

    /// Removes columns with neither a name nor a value, which stray delimiters produce.
    pub(super) fn drop_blank_columns(&mut self) {
        let is_used = |column: &SheetColumn| !column.header.is_empty() || !column.text.is_empty();
        if self.columns.iter().any(is_used) {
            self.columns.retain(is_used);
        }
    }

    /// Refuses input whose footer states another number of rows than were read.
    pub(super) fn check_stated_rows(&mut self) {
        let rows = self.rows();
        if let Some(stated) = self.stated_rows.filter(|stated| *stated != rows as u64) {
            let line = rows.checked_sub(1).map_or(1, |last| self.line(last));
            let remedy = "if values have line breaks, export the rows as CSV, for example with psql --csv";
            self.report.refuse(line, format_args!("the footer counts {stated} rows, but {rows} were read"), remedy);
        }
    }

    /// Gives an undeclared column the declared name that differs only by normalization, such as `node_id_`.
    pub(super) fn adopt_names(&mut self, declared: &[Column]) {
        for Column { name, .. } in declared {
            if self.columns.iter().any(|read| read.name == *name) {
                continue;
            }
            let normalized = names::normalized(name.as_str());
            let is_match = |read: &&mut SheetColumn| {
                (read.name == normalized || read.header == name.as_str())
                    && declared.iter().all(|other| other.name != read.name)
            };
            if let Some(read) = self.columns.iter_mut().find(is_match) {
                read.name = name.clone();
            }
        }
    }

    /// Renames the columns whose names the catalog reserves.
    pub(super) fn rename_reserved(&mut self) {
        for (position, column) in self.columns.iter_mut().enumerate() {
            if PROVENANCE_COLUMNS.contains(&column.name.as_str()) {
                column.name = names::free(&format!("{}_", column.name), &self.positions);
                self.positions.insert(column.name.clone(), position);
            }
        }
    }

    /// Adds a note for each column whose name differs from its header by more than case.
    pub(super) fn report_renamed(&mut self) {
        let renamed = self.columns.iter().filter(|c| !c.name.as_str().eq_ignore_ascii_case(c.header.trim()));
        self.report.notes.extend(renamed.map(|column| format!("column {} renamed to {}", column.header, column.name)));
    }
}
