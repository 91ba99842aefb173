//! Result formatting.
//!
//! `table` and `vertical` are human-readable and end with a footer. The other formats are machine-readable and contain
//! only rows.

use std::borrow::Cow;
use std::io::Write;
use std::time::Duration;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use comfy_table::{CellAlignment, Table, presets};
use unum_host::terminal::shown as shown_there;
use unum_sdk::QueryResult;
use unum_sdk::result::shown;

use crate::output::{Destination, Field, RowWriter, Syntax};

/// How a result is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, clap::ValueEnum)]
#[non_exhaustive]
pub enum Format {
    /// Aligned columns.
    #[default]
    Table,
    /// One line per column.
    Vertical,
    /// Comma-separated, with a header. Spreadsheet formulas are escaped.
    Csv,
    /// CSV in which every string that starts like a formula is escaped.
    CsvSafe,
    /// CSV in which formulas are not escaped.
    CsvRaw,
    /// Tab-separated, with a header.
    Tsv,
    /// TSV without quotes, like mysql --batch.
    TsvRaw,
    /// A JSON array of objects.
    Json,
    /// One JSON object per line.
    Ndjson,
    /// A Markdown table.
    Markdown,
}

/// NULL in the human-readable formats.
const NULL: &str = "NULL";

/// Writes a result. Human-readable formats also show `took`, if given.
pub(crate) fn write(
    result: &QueryResult,
    took: Option<Duration>,
    format: Format,
    out: &mut dyn Write,
) -> Result<(), ArrowError> {
    // USE, SET and KILL have no rows to show.
    if result.schema.fields().is_empty() {
        if matches!(format, Format::Table | Format::Vertical) {
            let done = result.affected_rows().map_or("ok".to_owned(), |rows| format!("{} affected", row_count(rows)));
            writeln!(out, "{done}{}", footer(result, took))?;
        }
        return Ok(out.flush()?);
    }
    write_rows(result, format, true, out)?;
    if matches!(format, Format::Table | Format::Vertical) {
        writeln!(out, "{}{}", row_count(result.row_count() as u64), footer(result, took))?;
    }
    Ok(out.flush()?)
}

/// Writes rows without a footer. CSV and TSV omit their header line unless `is_first` is set.
pub(crate) fn write_rows(
    result: &QueryResult,
    format: Format,
    is_first: bool,
    out: &mut dyn Write,
) -> Result<(), ArrowError> {
    match format {
        Format::Table => writeln!(out, "{}", aligned(result, presets::UTF8_FULL_CONDENSED, shown_there)?)?,
        Format::Vertical => vertical(result, out)?,
        Format::Markdown => writeln!(out, "{}", aligned(result, presets::ASCII_MARKDOWN, for_markdown)?)?,
        Format::Csv
        | Format::CsvSafe
        | Format::CsvRaw
        | Format::Tsv
        | Format::TsvRaw
        | Format::Json
        | Format::Ndjson => {
            out.write_all(&machine_readable(result, format, is_first))?;
        }
    }
    Ok(())
}

/// `1 row` or `2 rows`.
pub(crate) fn row_count(rows: u64) -> String {
    format!("{rows} row{}", if rows == 1 { "" } else { "s" })
}

/// ` in 2.1 ms · replica 2 · revision 118 · 3 of 3 nodes up`, and how many warnings there are, if any
pub(crate) fn footer(result: &QueryResult, took: Option<Duration>) -> String {
    let mut footer = took.map_or_else(String::new, |took| format!(" in {:.1} ms", took.as_secs_f64() * 1000.0));
    footer.push_str(&format!(" · replica {} · revision {}", result.replica, result.revision));
    if result.nodes_total > 0 {
        footer.push_str(&format!(" · {} of {} nodes up", result.nodes_up, result.nodes_total));
    }
    match result.warnings.len() {
        0 => {}
        1 => footer.push_str(" · 1 warning"),
        many => footer.push_str(&format!(" · {many} warnings")),
    }
    footer
}

/// Escapes a cell so that it is rendered literally.
fn for_markdown(text: &str) -> String {
    let text = shown_there(text);
    let mut escaped = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        let is_in_word =
            || text[..at].ends_with(char::is_alphanumeric) && text[at + 1..].starts_with(char::is_alphanumeric);
        match c {
            '\n' => escaped.push_str("<br>"),
            // Between letters or digits, an underscore cannot start emphasis.
            '_' if is_in_word() => escaped.push(c),
            '\\' | '`' | '*' | '_' | '[' | ']' | '<' | '>' | '&' | '|' | '~' | '$' => escaped.extend(['\\', c]),
            c => escaped.push(c),
        }
    }
    escaped
}

/// The display text of a value, shared by all formats. `None` for NULL.
fn text(column: &ArrayRef, row: usize) -> Option<Cow<'_, str>> {
    if column.is_null(row) || *column.data_type() == DataType::Null {
        return None;
    }
    Some(match column.as_string_opt::<i32>() {
        Some(strings) => strings.value(row).into(),
        // The server never sends a type that cannot be displayed.
        None => shown(column.as_ref(), row).unwrap_or_default().into(),
    })
}

fn texts(batch: &RecordBatch) -> Vec<Vec<String>> {
    let of_row = |row: usize| {
        let value = |column: &ArrayRef| text(column, row).map_or_else(|| NULL.to_owned(), Cow::into_owned);
        batch.columns().iter().map(value).collect()
    };
    (0..batch.num_rows()).map(of_row).collect()
}

/// Row limit for aligned tables, which must measure every row before printing the first.
const ALIGNED_ROWS_MAX: usize = 1_000_000;

fn aligned(
    result: &QueryResult,
    preset: comfy_table::TableStyle,
    shown: fn(&str) -> String,
) -> Result<Table, ArrowError> {
    if result.row_count() > ALIGNED_ROWS_MAX {
        let what = format!(
            "cannot format {} rows as a table (the limit is {ALIGNED_ROWS_MAX}); use --format csv",
            result.row_count()
        );
        return Err(ArrowError::InvalidArgumentError(what));
    }
    let mut table = Table::new();
    table.load_style(preset);
    table.set_header(result.schema.fields().iter().map(|field| shown(field.name())));
    for batch in result.batches() {
        for row in texts(batch) {
            table.add_row(row.iter().map(|value| shown(value)));
        }
    }
    for (position, field) in result.schema.fields().iter().enumerate() {
        let numeric = field.data_type().is_numeric()
            || matches!(field.data_type(), DataType::Decimal128(..) | DataType::Decimal256(..));
        if let Some(column) = table.column_mut(position).filter(|_| numeric) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    Ok(table)
}

fn vertical(result: &QueryResult, out: &mut dyn Write) -> Result<(), ArrowError> {
    let width = result.schema.fields().iter().map(|field| field.name().chars().count()).max().unwrap_or(0);
    let mut number = 0;
    for batch in result.batches() {
        for row in texts(batch) {
            number += 1;
            writeln!(out, "*************************** {number}. row ***************************")?;
            for (field, value) in result.schema.fields().iter().zip(row) {
                // Indent continuation lines, so that they cannot be mistaken for another `name: value` line.
                let value = shown_there(&value).replace('\n', &format!("\n{:width$}  ", ""));
                writeln!(out, "{:>width$}: {value}", shown_there(field.name()).replace('\n', " "))?;
            }
        }
    }
    Ok(())
}

fn machine_readable(result: &QueryResult, format: Format, has_header: bool) -> Vec<u8> {
    let syntax = match format {
        Format::Csv => Syntax::Csv,
        Format::CsvSafe => Syntax::CsvSafe,
        Format::CsvRaw => Syntax::CsvRaw,
        Format::Tsv => Syntax::Tsv,
        Format::TsvRaw => Syntax::TsvRaw,
        _ => Syntax::Json,
    };
    let names: Vec<&str> = result.schema.fields().iter().map(|field| field.name().as_str()).collect();
    let mut out = Vec::new();
    let writer = RowWriter::begin(syntax, Destination::Console, &names, &mut out);
    if !has_header {
        out.clear();
    }
    if format == Format::Json {
        out.push(b'[');
    }
    let rows = result.batches().iter().flat_map(|batch| (0..batch.num_rows()).map(move |row| (batch, row)));
    for (number, (batch, row)) in rows.enumerate() {
        if format == Format::Json && number > 0 {
            out.push(b',');
        }
        for (position, column) in batch.columns().iter().enumerate() {
            let (mut text, data_type) = (text(column, row), column.data_type());
            if syntax == Syntax::Json && data_type.is_floating() {
                text = text.and_then(json_double);
            }
            let field = match (text.as_deref(), data_type) {
                (None, _) => Field::Null,
                (Some(text), _) if data_type.is_numeric() || *data_type == DataType::Boolean => Field::Literal(text),
                (Some(text), _) if data_type.is_temporal() => Field::Formatted(text),
                (Some(text), _) => Field::Text(text),
            };
            writer.field(&mut out, position, field);
        }
        writer.end_row(&mut out);
        if format == Format::Ndjson {
            out.push(b'\n');
        }
    }
    if format == Format::Json {
        out.extend_from_slice(b"]\n");
    }
    out
}

/// Writes a whole double as `2.0`, so that readers keep its type. JSON has no NaN or infinity.
fn json_double(text: Cow<'_, str>) -> Option<Cow<'_, str>> {
    let is_finite = text.ends_with(|c: char| c.is_ascii_digit());
    is_finite.then(|| if text.contains(['.', 'e']) { text } else { text + ".0" })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{BinaryArray, Float64Array, StringArray};
    use arrow::datatypes::{Field, Schema};
    use unum_proto::model::{ResultFooter, ResultHeader};

    use super::*;

    fn result() -> QueryResult {
        let schema = Arc::new(Schema::new(vec![
            Field::new("id", DataType::Utf8, true),
            Field::new("cpu", DataType::Float64, true),
        ]));
        let ids = StringArray::from(vec![Some("tikv_1"), Some("a,b\"c"), Some("tab\tline\nend|\u{1b}[31m")]);
        let cpu = Float64Array::from(vec![Some(12.5), None, Some(0.0)]);
        result_of(RecordBatch::try_new(schema, vec![Arc::new(ids), Arc::new(cpu)]).unwrap())
    }

    fn result_of(batch: RecordBatch) -> QueryResult {
        let rows = batch.num_rows() as u64;
        let header = ResultHeader { revision: 118, replica: 2.into(), nodes_up: 2, nodes_total: 2 };
        let footer = ResultFooter { rows, ..ResultFooter::default() };
        QueryResult::from_batch(header, footer, batch)
    }

    #[test]
    fn every_format_shows_the_same_rows() {
        use Format::{Csv, Json, Markdown, Ndjson, Table, Tsv, Vertical};
        let show = |format| {
            let mut out = Vec::new();
            write(&result(), Some(Duration::from_micros(2100)), format, &mut out).unwrap();
            format!("{format:?}\n{}", String::from_utf8(out).unwrap())
        };
        insta::assert_snapshot!([Table, Vertical, Csv, Tsv, Json, Ndjson, Markdown].map(show).join("\n"));
    }

    /// The TSV escaping of release 99fde63, from its `tab_separated` and `for_file`.
    fn escaped_by_99fde63(text: &str) -> String {
        let text = text
            .replace('\\', "\\\\")
            .replace('\t', "\\t")
            .replace('\n', "\\n")
            .replace('\0', "\\0")
            .replace('\r', "\\r");
        let shown = |c: char| match unum_host::terminal::is_command(c) {
            true => c.escape_default().collect(),
            false => vec![c],
        };
        text.chars().flat_map(shown).collect()
    }

    #[test]
    fn raw_tsv_output_matches_release_99fde63() {
        const PIECES: [&str; 21] = [
            "", " ", "\u{a0}", "\t", "\n", "\r", "\0", "\u{1b}", "\u{7f}", "\u{9b}", "\u{202e}", "\\", "u{", "\"", ",",
            "|", "NULL", "C:", "(1", " row)", "é",
        ];
        let triples = PIECES.iter().flat_map(|a| PIECES.iter().flat_map(move |b| PIECES.map(|c| [*a, *b, c].concat())));
        for (text, width) in triples.flat_map(|text| [(text.clone(), 1), (text, 2)]) {
            let column: ArrayRef = Arc::new(StringArray::from(vec![Some(text.as_str()), None]));
            let batch = RecordBatch::try_from_iter(vec![(&text, column); width]).unwrap();
            let mut out = Vec::new();
            write(&result_of(batch), None, Format::TsvRaw, &mut out).unwrap();
            let line = |field: &str| vec![field; width].join("\t") + "\n";
            let expected = line(&escaped_by_99fde63(&text)).repeat(2) + &line("NULL");
            assert_eq!(String::from_utf8(out).unwrap(), expected, "{text:?}");
        }
    }

    #[test]
    fn raw_tsv_prints_nothing_for_an_empty_blob() {
        let column: ArrayRef = Arc::new(BinaryArray::from(vec![&b""[..], &b"\0\xff"[..]]));
        let mut out = Vec::new();
        let result = result_of(RecordBatch::try_from_iter([("b", column)]).unwrap());
        write(&result, None, Format::TsvRaw, &mut out).unwrap();
        assert_eq!(out, b"b\n\n00ff\n");
    }
}
