//! Incremental encoding of query results as text or Arrow.

use std::ops::Range;

use arrow::array::RecordBatch;
use arrow::ipc::writer::StreamWriter;
use serde::Deserialize;
use serde_json::{Value as Json, json};
use unum_common::text::hex;
use unum_proto::model::ResultFooter;
use unum_repl::output::{Destination, Field, RowWriter, Syntax, unique_names};
use unum_sql::values::{BatchValues, Type, Value};

use super::problem::Problem;
use crate::frontend::utc::in_utc;
use crate::service::query::Head;

/// Size of each chunk of a streamed response.
pub(super) const PIECE_BYTES: usize = 64 * 1024;

/// The response format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Format {
    /// One object with the result's metadata, its rows as objects, and its outcome.
    #[default]
    Json,
    /// One JSON object per row, each on its own line.
    Ndjson,
    /// RFC 4180 with a header row. NULL is an empty field, and an empty string is quoted.
    Csv,
    /// CSV in which spreadsheet formulas and control characters are escaped.
    #[serde(rename = "csv-safe")]
    CsvSafe,
    /// A stream of Arrow IPC.
    Arrow,
}

const MEDIA: [(Format, &str); 4] = [
    (Format::Json, "application/json"),
    (Format::Ndjson, "application/x-ndjson"),
    (Format::Csv, "text/csv"),
    (Format::Arrow, "application/vnd.apache.arrow.stream"),
];

impl Format {
    /// Chooses a format for the media ranges of `Accept` headers (RFC 9110, section 12.5.1). Returns `None` if they
    /// exclude JSON and accept no other format. If they name only unknown types, the result is JSON.
    pub(super) fn accepted<'a>(ranges: impl Iterator<Item = &'a str>) -> Option<Self> {
        // For each format, the specificity, weight and position of the most specific range that matches it.
        let mut matches: [Option<(u8, f32, usize)>; MEDIA.len()] = [None; MEDIA.len()];
        for (position, range) in ranges.enumerate() {
            let mut parts = range.split(';').map(str::trim);
            let name = parts.next().unwrap_or_default();
            let weight = parts.find_map(|part| part.strip_prefix(['q', 'Q'])?.strip_prefix('=')?.parse().ok());
            for ((_, media), best) in MEDIA.iter().zip(&mut matches) {
                let specificity = match name.strip_suffix("/*") {
                    Some("*") => 0,
                    Some(kind) if media.split('/').next().is_some_and(|own| own.eq_ignore_ascii_case(kind)) => 1,
                    None if media.eq_ignore_ascii_case(name) => 2,
                    _ => continue,
                };
                if best.is_none_or(|(known, ..)| specificity > known) {
                    *best = Some((specificity, weight.unwrap_or(1.0), position));
                }
            }
        }
        let acceptable = MEDIA.iter().zip(matches).filter_map(|((format, _), found)| {
            found.filter(|(_, weight, _)| *weight > 0.0).map(|(_, weight, position)| (*format, weight, position))
        });
        let best = acceptable.min_by(|a, b| b.1.total_cmp(&a.1).then(a.2.cmp(&b.2)));
        best.map(|(format, ..)| format).or(matches[0].is_none().then_some(Self::Json))
    }

    /// The media type. CSV includes the charset, because some clients otherwise assume Latin-1.
    pub(super) fn media(self) -> &'static str {
        if matches!(self, Self::Csv | Self::CsvSafe) {
            return "text/csv; charset=utf-8";
        }
        MEDIA.iter().find(|(format, _)| *format == self).map_or("", |(_, media)| media)
    }
}

/// How numbers of more than 53 bits are written, which some languages cannot read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum BigInt {
    /// As numbers.
    #[default]
    Number,
    /// All BIGINT and DECIMAL values as strings.
    String,
}

/// Encodes a result into a buffer.
pub(super) struct Written {
    format: Format,
    bigint: BigInt,
    rows: RowWriter,
    is_first: bool,
    out: Vec<u8>,
    arrow: Option<StreamWriter<Vec<u8>>>,
}

fn of_arrow(error: arrow::error::ArrowError) -> unum_sql::Error {
    unum_sql::Error::Internal(format!("cannot encode the rows: {error}"))
}

/// A batch with the range of rows that remain to be encoded.
pub(super) struct Rows {
    batch: RecordBatch,
    values: BatchValues,
    left: Range<usize>,
}

impl Rows {
    /// Prepares a batch for encoding.
    ///
    /// # Errors
    /// If a column has an unsupported type.
    pub(super) fn of(batch: RecordBatch) -> Result<Self, unum_sql::Error> {
        Ok(Self { values: BatchValues::of(&batch)?, left: 0..batch.num_rows(), batch })
    }
}

impl Written {
    /// Starts a response by writing the result's metadata.
    ///
    /// # Errors
    /// When a column is of a type that the format does not have.
    pub(super) fn begin(format: Format, bigint: BigInt, head: &Head) -> Result<Self, unum_sql::Error> {
        let names: Vec<&str> = head.schema.fields().iter().map(|field| field.name().as_str()).collect();
        let syntax = match format {
            Format::Csv => Syntax::Csv,
            Format::CsvSafe => Syntax::CsvSafe,
            // Arrow does not use the row writer.
            Format::Json | Format::Ndjson | Format::Arrow => Syntax::Json,
        };
        let mut out = Vec::new();
        let rows = RowWriter::begin(syntax, Destination::Http, &names, &mut out);
        let mut this = Self { format, bigint, rows, is_first: true, out, arrow: None };
        if format == Format::Arrow {
            this.arrow = Some(StreamWriter::try_new(Vec::new(), &in_utc(&head.schema)).map_err(of_arrow)?);
        }
        if format == Format::Json {
            let types = head.schema.fields().iter().map(|field| Type::from(field.data_type()).plain().name());
            let names = unique_names(&names);
            let columns: Vec<_> = names.iter().zip(types).map(|(name, of)| json!({"name": name, "type": of})).collect();
            let begin = format!(
                "{{\"columns\":{},\"revision\":{},\"replica\":{},\"nodes_up\":{},\"nodes_total\":{},\"rows\":[",
                Json::Array(columns),
                head.header.revision,
                head.header.replica,
                head.header.nodes_up,
                head.header.nodes_total
            );
            this.out.extend_from_slice(begin.as_bytes());
        }
        Ok(this)
    }

    /// Encodes up to one chunk of rows and returns whether more remain. On a shared thread, yield between calls.
    ///
    /// # Errors
    /// If a column has an unsupported type.
    pub(super) fn some(&mut self, rows: &mut Rows) -> Result<bool, unum_sql::Error> {
        if let Some(arrow) = &mut self.arrow {
            // Arrow only copies buffers, so write the whole batch.
            rows.left = 0..0;
            return arrow.write(&rows.batch).map_err(of_arrow).map(|()| false);
        }
        let (columns, types) = (rows.values.columns()?, rows.values.types().collect::<Vec<_>>());
        let enough = self.out.len() + PIECE_BYTES;
        while self.out.len() < enough
            && let Some(row) = rows.left.next()
        {
            self.row(columns.iter().map(|column| column.get(row)).zip(&types));
        }
        Ok(!rows.left.is_empty())
    }

    /// Writes the footer.
    ///
    /// # Errors
    /// If the Arrow stream cannot be finished.
    pub(super) fn end(&mut self, footer: &ResultFooter) -> Result<(), unum_sql::Error> {
        if let Some(arrow) = &mut self.arrow {
            return arrow.finish().map_err(of_arrow);
        }
        if self.format == Format::Json {
            let end = format!(
                "\n],\"row_count\":{},\"elapsed_us\":{},\"warnings\":{}}}\n",
                footer.rows,
                footer.elapsed.as_micros(),
                json!(footer.warnings),
            );
            self.out.extend_from_slice(end.as_bytes());
        }
        Ok(())
    }

    /// Appends an error, so that a partial result is not mistaken for a complete one.
    pub(super) fn break_off(&mut self, why: &Problem) {
        match self.format {
            Format::Json => {
                self.out.extend_from_slice(b"\n],\"error\":");
                self.out.extend_from_slice(&why.to_json());
            }
            Format::Ndjson | Format::Csv | Format::CsvSafe | Format::Arrow => {}
        }
    }

    /// Takes the buffered output.
    pub(super) fn take(&mut self) -> Vec<u8> {
        match &mut self.arrow {
            Some(arrow) => std::mem::take(arrow.get_mut()),
            None => std::mem::take(&mut self.out),
        }
    }

    /// The number of buffered bytes.
    pub(super) fn len(&self) -> usize {
        self.arrow.as_ref().map_or(self.out.len(), |arrow| arrow.get_ref().len())
    }

    fn row<'a>(&mut self, values: impl Iterator<Item = (Value<'a>, &'a Type)>) {
        if self.format == Format::Json {
            self.out.extend_from_slice(if self.is_first { b"\n" } else { b",\n" });
        }
        self.is_first = false;
        for (column, (value, of)) in values.enumerate() {
            let text = match &value {
                Value::Int(truth) if *of == Type::Bool => Some(if *truth != 0 { "true" } else { "false" }.into()),
                Value::Bytes(bytes) => Some(hex(bytes).into()),
                value => value.to_text(),
            };
            let field = match (&value, text.as_deref()) {
                (_, None) => Field::Null,
                // JSON has no NaN or infinity.
                (Value::Double(number), _) if !number.is_finite() => Field::Null,
                (Value::Double(_), Some(text)) => Field::Literal(text),
                (Value::Int(_) | Value::UInt(_) | Value::Decimal(_), Some(text))
                    if *of == Type::Bool || self.bigint == BigInt::Number =>
                {
                    Field::Literal(text)
                }
                (Value::Text(_) | Value::Json(_), Some(text)) => Field::Text(text),
                (_, Some(text)) => Field::Formatted(text),
            };
            self.rows.field(&mut self.out, column, field);
        }
        self.rows.end_row(&mut self.out);
        if self.format == Format::Ndjson {
            self.out.push(b'\n');
        }
    }
}
