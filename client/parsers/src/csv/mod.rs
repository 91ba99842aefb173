//! Parser for CSV and TSV.
//!
//! `layout` finds the delimiter and the header, and `records` splits the text. Tab-separated input comes in two dialects:
//! spreadsheets quote fields, while databases escape them with backslashes and write `NULL` or `\N`. The text decides
//! which applies, and a warning is given where both would fit.

pub(super) mod boxed;
mod escapes;
pub(super) mod layout;
mod records;

use std::borrow::Cow;

use unum_proto::model::Invalid;

use self::escapes::Escapes;
pub(super) use self::records::Syntax;
use self::records::{Field, Record, Records};
use super::comments::Comments;
use super::error::{at, quoted};
use super::options::{Delimiter, EmptyRows, Options};
use super::schema::Columns;
use super::sheet::{Cell, Kind, Sheet};

pub(super) const COMMA: u8 = b',';
pub(super) const TAB: u8 = b'\t';

const COMMENT_REMEDY: &str = "skip such lines with --comment PREFIX, or pass --comment '' to confirm";

/// Reads delimited text. `delimiters` are the candidates, and `fallback` applies if none of them occurs in the header.
pub(super) fn read(
    text: &str,
    (delimiters, fallback): (&[u8], u8),
    schema: Option<&Columns>,
    options: &Options,
    sheet: &mut Sheet,
) -> Result<(), Invalid> {
    let chosen = options.delimiter.map(|Delimiter(byte)| byte);
    let syntax = Syntax { comment: options.comment.as_deref().unwrap_or_default(), is_verbatim: options.verbatim };
    if chosen.is_none()
        && !options.no_header
        && let Some(frame) = boxed::Frame::find(text)
        && (frame.title.is_none() || options.skip_lines.is_none())
        && !(options.verbatim && frame.is_markdown())
    {
        sheet.report.dialect("table with borders");
        return boxed::read(text, &frame, sheet);
    }
    let hint = layout::separator_hint(text).filter(|_| !options.verbatim);
    let (text, first_line) = hint.map_or((text, 1), |(_, rest)| (rest, 2));
    let chosen = chosen.or(hint.map(|(delimiter, _)| delimiter));
    let candidates = chosen.as_ref().map_or(delimiters, std::slice::from_ref);
    // In a one-column TSV file, commas in the values must not turn the header into a title.
    let finds_title = |delimiter| {
        options.skip_lines.is_none() && !options.no_header && (fallback != TAB || delimiter == TAB || chosen.is_some())
    };
    let layout = layout::detect(text, candidates, syntax, finds_title);
    let delimiter = layout.map(|layout| layout.delimiter).or(chosen).unwrap_or(fallback);
    sheet.delimiter = Some(delimiter);
    sheet.report.dialect(format!("delimiter {:?}", char::from(delimiter)));
    if let Some(rival) = layout.and_then(|layout| layout.rival) {
        let (used, rival) = (char::from(delimiter), char::from(rival));
        let message = format!("fields are split at {used:?}, but {rival:?} would also fit; choose with --delimiter");
        sheet.report.warn(first_line, message);
    } else if let Some((unused, line)) =
        (layout.is_none() && chosen.is_none()).then(|| layout::unused_delimiter(text, syntax)).flatten()
    {
        let (unused, remedy) = (char::from(unused), "check --delimiter and --skip-lines");
        let message = format!("the rows contain {unused:?}, but are read as one column; {remedy}");
        sheet.report.warn(line + first_line - 1, message);
    }
    if layout.is_none()
        && chosen.is_some()
        && let Some((unused, 1)) = layout::unused_delimiter(text, syntax)
        && unused != delimiter
        && !options.no_header
    {
        let (used, unused) = (char::from(delimiter), char::from(unused));
        let message = format!("the header contains {unused:?}, but is split at {used:?}; correct or omit --delimiter");
        sheet.report.warn(first_line, message);
    }
    let mut records =
        Records { rest: text, line: first_line, delimiter, has_quotes: options.quotes.unwrap_or(true), syntax };
    if let Some((header_line, start)) = layout.and_then(|layout| layout.header) {
        let header_line = header_line + first_line - 1;
        let title = quoted(text.trim_start().lines().next().unwrap_or_default());
        let skipped = header_line - 1;
        sheet.report.warn(
            header_line,
            format_args!(
                "using this line as the header and skipping the title above it ({title}); pass --skip-lines {skipped} to \
                 confirm, or --skip-lines 0 to skip nothing"
            ),
        );
        (records.rest, records.line) = (&text[start..], header_line);
    }
    let mut stray_quote_line = None;
    if delimiter == TAB && options.quotes.is_none() {
        stray_quote_line = first_stray_quote(records, sheet);
        records.has_quotes = stray_quote_line.is_none();
    }
    if !records.has_quotes {
        sheet.report.dialect("no quoting");
    }
    let escapes = match options.escapes {
        Some(true) => Escapes::All,
        Some(false) => Escapes::None,
        None if !records.rest.contains('\\') => Escapes::None,
        None if delimiter != TAB => Escapes::Control,
        None if escapes::are_consistent(records.rest) => Escapes::All,
        None => Escapes::None,
    };
    Reader { sheet, options, delimiter, escapes, stray_quote_line }.read(records, schema)
}

/// Returns the first line of TSV whose quotes are text, not quoting.
fn first_stray_quote(mut records: Records<'_>, sheet: &mut Sheet) -> Option<u64> {
    if !records.rest.contains('"') {
        return None;
    }
    let (mut record, mut width) = (Record::default(), None);
    let mut rows = 0;
    // Rows beyond the limit are rejected anyway.
    while rows <= sheet.rows_max() {
        match records.read(&mut record) {
            Ok(true) if record.is_blank_line() => continue,
            Ok(true) => rows += 1,
            Ok(false) => break,
            Err(_) => return Some(record.line),
        }
        let width = *width.get_or_insert(record.fields.len());
        if record.may_merge_rows(TAB, width) {
            let remedy = "pass --quotes true if it starts a field of several lines, or --quotes false to confirm";
            sheet.report.warn_once("quotes", record.line, format_args!("a quote is read as text; {remedy}"));
            return Some(record.line);
        }
        if record.fields.len() < width && record.raw.split('\t').count() == width {
            return Some(record.line);
        }
    }
    None
}

/// Moves records into a sheet.
struct Reader<'a> {
    sheet: &'a mut Sheet,
    options: &'a Options,
    delimiter: u8,
    escapes: Escapes,
    /// The line that turned quoting off.
    stray_quote_line: Option<u64>,
}

impl Reader<'_> {
    fn read(mut self, mut records: Records<'_>, schema: Option<&Columns>) -> Result<(), Invalid> {
        let header = self.header(&mut records, schema)?;
        self.check_continuation(&header, records.rest);
        let width = header.fields.len();
        let has_header = !self.options.no_header;
        let has_quoted_header = has_header && header.fields.iter().any(|field| field.is_quoted);
        // A writer that quotes every field also writes NULL as "".
        let mut quotes_all = has_quoted_header && header.fields.iter().any(|field| is_needlessly_quoted(field, width));
        quotes_all &= header.fields.iter().all(|field| field.is_quoted);
        let (mut record, mut row_width) = (Record::default(), None);
        // The starting line and the length of the current run of empty rows.
        let mut empty: Option<(u64, usize)> = None;
        let mut comments = Comments::default();
        while records.read(&mut record)? {
            let is_empty = record.fields.iter().all(|field| field.text.is_empty() && (quotes_all || !field.is_quoted));
            if is_empty && !(width == 1 && record.fields[0].is_quoted) {
                if width == 1 || !record.is_blank_line() {
                    empty.get_or_insert((record.line, 0)).1 += 1;
                }
                continue;
            }
            self.add_empty_rows(empty.take(), width, false)?;
            // The rows may differ from the header by trailing delimiters, but only if they all do.
            let fields = record.fields.len();
            let is_compatible = fields == width || (fields >= header.used() && record.used() <= width && width > 1);
            if !is_compatible || *row_width.get_or_insert(fields) != fields {
                return Err(self.wrong_width(&record, width, row_width));
            }
            quotes_all = quotes_all && record.fields.iter().all(|field| field.is_quoted);
            if has_header && width > 1 && record.raw == header.raw {
                self.sheet.report.warn_once(
                    "header",
                    record.line,
                    "the header is repeated and read as a row; remove it",
                );
            }
            self.check_quotes(&record, width, has_quoted_header);
            comments.add_row(record.line, record.raw);
            self.check_last_field(&record);
            self.check_continuation(&record, records.rest);
            self.add(&record, width)?;
            if records.rest.trim_start_matches([char::from(self.delimiter), '\r', '\n', ' ']).is_empty() {
                self.check_total(&record);
            }
        }
        self.add_empty_rows(empty, width, true)?;
        if quotes_all {
            self.sheet.drop_empty_strings();
        }
        if self.options.comment.is_none() {
            comments.report(COMMENT_REMEDY, &mut self.sheet.report);
        }
        if !self.options.verbatim {
            self.sheet.drop_blank_columns();
        }
        Ok(())
    }

    /// Adds the columns. Returns the header or, with `--no-header`, the first row, which stays unread.
    fn header<'t>(&mut self, records: &mut Records<'t>, schema: Option<&Columns>) -> Result<Record<'t>, Invalid> {
        let (mut header, mut ahead) = (Record::default(), *records);
        while header.filled() == 0 {
            if !ahead.read(&mut header)? {
                return Err(Invalid::new("the CSV input is empty", "start with a header line of column names"));
            }
        }
        if self.options.no_header {
            self.sheet.report.dialect("no header");
            for position in 0..header.fields.len() {
                let declared = schema.and_then(|declared| declared.columns.get(position));
                let name =
                    declared.map_or_else(|| format!("column_{}", position + 1), |column| column.name.to_string());
                self.sheet.add_column(header.line, &name)?;
            }
            return Ok(header);
        }
        *records = ahead;
        self.sheet.report.dialect(format!("header on line {}", header.line));
        for field in &header.fields {
            self.sheet.add_column(header.line, &self.escapes.decode(&field.text))?;
        }
        let is_value = |text: &str| layout::is_data(text) || text.starts_with('/') || text.starts_with("./");
        if let Some(field) = header.fields.iter().find(|field| is_value(&field.text)) {
            let message =
                format!("{} is read as a column name; pass --no-header if it is a value", quoted(&field.text));
            self.sheet.report.warn(header.line, message);
        }
        // A single `#` is a common name for the row number.
        if self.options.comment.is_none() && header.raw.starts_with('#') && header.fields[0].text != "#" {
            let shown = quoted(header.raw);
            let message = format_args!("{shown} is read as the header, but looks like a comment; {COMMENT_REMEDY}");
            self.sheet.report.warn(header.line, message);
        }
        Ok(header)
    }

    fn add(&mut self, record: &Record<'_>, width: usize) -> Result<(), Invalid> {
        let (escapes, has_null_words) = (self.escapes, self.delimiter == TAB && self.options.escapes != Some(false));
        let mut has_escapes = false;
        let cells = record.fields.iter().take(width).map(|Field { text, is_quoted }| {
            if !is_quoted && (text.is_empty() || (has_null_words && matches!(text.as_ref(), "NULL" | "\\N"))) {
                return None;
            }
            let decoded = escapes.decode(text);
            has_escapes |= matches!(&decoded, Cow::Owned(decoded) if decoded != text);
            Some(Cell::new(Kind::Untyped, decoded))
        });
        self.sheet.add_row(record.line, cells)?;
        if has_escapes && self.sheet.report.is_first("escapes") {
            self.sheet.report.dialect("backslash escapes");
            if self.options.escapes.is_none() {
                let message = "backslash escapes are decoded; pass --escapes false if the backslashes are text";
                self.sheet.report.warn(record.line, message);
            }
        }
        Ok(())
    }

    /// Empty rows are either a spreadsheet's blank lines or a query's rows of NULLs, so the default is a reported guess.
    fn add_empty_rows(&mut self, rows: Option<(u64, usize)>, width: usize, is_end: bool) -> Result<(), Invalid> {
        let Some((line, count)) = rows else { return Ok(()) };
        let keeps = self.options.empty_rows.map_or(width > 1 && !is_end, |action| action == EmptyRows::Keep);
        if self.options.empty_rows.is_none() && (width > 1 || !is_end) {
            let (topic, message) = match keeps {
                true => ("kept", "a row without values is read as NULLs; pass --empty-rows skip to ignore it"),
                false => ("skipped", "a row without values is skipped; pass --empty-rows keep to read it as NULLs"),
            };
            self.sheet.report.warn_once(topic, line, message);
        }
        (0..if keeps { count } else { 0 }).try_for_each(|_| self.sheet.add_row(line, []))
    }

    /// Warns about quotes that may have been meant differently.
    fn check_quotes(&mut self, record: &Record<'_>, width: usize, has_quoted_header: bool) {
        if self.options.quotes.is_some() || !record.raw.contains('"') {
            return;
        }
        let (report, line, mut fields) = (&mut self.sheet.report, record.line, record.fields.iter());
        if let Some(stray) = self.stray_quote_line {
            if fields.any(|field| field.text.len() > 1 && field.text.starts_with('"') && field.text.ends_with('"')) {
                let remedy = "fix that line, or pass --quotes false to confirm";
                let message =
                    format_args!("a field keeps its quotes because line {stray} is not validly quoted; {remedy}");
                report.warn_once("quotes", line, message);
            }
        } else if record.may_merge_rows(self.delimiter, width) {
            let (last, remedy) = (record.last_line, "check for a stray quote, or pass --quotes true to confirm");
            let message =
                format_args!("a quoted field continues to line {last}, although the lines look like rows; {remedy}");
            report.warn_once("quotes", line, message);
        } else if self.delimiter == TAB {
            if !has_quoted_header && fields.any(|field| is_needlessly_quoted(field, width)) {
                report.warn_once(
                    "quotes",
                    line,
                    "the quotes around a field are removed; pass --quotes false to keep them",
                );
            }
        } else if width == 1 && record.raw == "\"\"" && !self.sheet.is_null("") {
            let message = "\"\" is read as an empty string if the column is text; pass --null '' if it means NULL";
            self.sheet.report.warn_once("empty", line, message);
        }
    }

    /// Warns about a comment at the end of a row.
    fn check_last_field(&mut self, record: &Record<'_>) {
        if self.options.comment.is_none()
            && let Some(Field { text, is_quoted: false }) = record.fields.last()
            && text.contains('#')
            && (text.contains(" # ") || (text.starts_with("# ") && record.fields.len() > 1))
        {
            let remedy = "remove it, or pass --comment '' to confirm";
            let message =
                format_args!("{} is read as a value, but seems to end with a comment; {remedy}", quoted(text));
            self.sheet.report.warn_once("comment", record.line, message);
        }
    }

    /// Warns about the continuation lines in the output of `psql --tuples-only`, which has no rule to recognize it by.
    fn check_continuation(&mut self, record: &Record<'_>, rest: &str) {
        let raw = record.raw;
        if self.delimiter == b'|'
            && raw.starts_with(' ')
            && (raw.contains("+| ") || (raw.ends_with('+') && rest.trim_start_matches(' ').starts_with('|')))
        {
            let message = "a value seems to continue on the next line, which is read as a row; export with psql --csv";
            self.sheet.report.warn_once("mark", record.line, message);
        }
    }

    fn check_total(&mut self, last: &Record<'_>) {
        let label = last.fields[0].text.trim_end_matches(':');
        let is_total = ["total", "totals", "grand total", "sum"].iter().any(|word| word.eq_ignore_ascii_case(label));
        if is_total && last.fields.len() > 1 && self.sheet.rows() > 1 {
            self.sheet.report.warn(last.line, "a totals row is read as data; remove it, or sums will count it twice");
        }
    }

    fn wrong_width(&self, record: &Record<'_>, width: usize, row_width: Option<usize>) -> Invalid {
        let fields = record.fields.len();
        let expected = match row_width.filter(|_| self.options.no_header || row_width != Some(width)) {
            Some(first) => format!("the first row has {first}"),
            None => format!("the header has {width}"),
        };
        let or_options = if self.sheet.rows() == 0 { ", or check --delimiter and --skip-lines" } else { "" };
        let remedy = match record.raw.trim_start().starts_with('#') {
            true => "pass --comment '#' if the line is a comment".to_owned(),
            false => {
                format!("provide one field per column, and double-quote fields that contain the delimiter{or_options}")
            }
        };
        at(record.line, format!("the record has {fields} fields, but {expected}"), remedy)
    }
}

/// Whether a field is quoted although a writer that quotes only where necessary would not quote it.
fn is_needlessly_quoted(field: &Field<'_>, width: usize) -> bool {
    let text: &str = &field.text;
    let is_special =
        |c: char| matches!(c, ',' | ';' | '|' | '\t' | '"' | '\r' | '\n' | '\\') || (width == 1 && c == ' ');
    field.is_quoted && !matches!(text, "" | "NULL") && text.trim() == text && !text.contains(is_special)
}
