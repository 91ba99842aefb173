//! Incremental encoding of query results as text or Arrow.

use arrow::array::RecordBatch;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::json;
use unum_proto::model::WrittenRows;
use unum_proto::model::{Diagnostic, ResultFooter};
use unum_repl::output::{Destination, RowWriter, Syntax, unique_names};
use unum_service::query::Head;
use unum_sql::values::Type;

use super::fields::Fields;
use super::problem::Problem;
use crate::cells::{EncodedRows, FIELD_BYTES};
use crate::reply_buffers::REPLY_BUFFERS;
use crate::utc::in_utc;

/// Size of each chunk of a streamed response.
pub(super) const PIECE_BYTES: usize = 64 * 1024;

/// Approximate size limit of a response that is buffered instead of streamed.
pub(super) const WHOLE_BYTES_MAX: usize = 1024 * 1024;

/// The response format.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Format {
    /// One object with the result's metadata, its rows as objects, and its outcome.
    #[default]
    Json,
    /// One JSON object per row, each on its own line.
    Ndjson,
    /// RFC 4180 with a header row. NULL is an empty field, and an empty string is quoted. Formulas are escaped.
    Csv,
    /// CSV in which control characters are escaped too, and every string that starts like a formula.
    #[serde(rename = "csv-safe")]
    CsvSafe,
    /// CSV in which nothing is escaped.
    #[serde(rename = "csv-raw")]
    CsvRaw,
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
        if matches!(self, Self::Csv | Self::CsvSafe | Self::CsvRaw) {
            return "text/csv; charset=utf-8";
        }
        MEDIA.iter().find(|(format, _)| *format == self).map_or("", |(_, media)| media)
    }
}

/// How numbers of more than 53 bits are written, which some languages cannot read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum BigInt {
    /// Write them as JSON numbers.
    #[default]
    Number,
    /// All BIGINT and DECIMAL values as strings.
    String,
}

/// Encodes a result into a buffer.
pub(super) struct ResultEncoder {
    format: Format,
    fields: Fields,
    is_first: bool,
    out: Vec<u8>,
    arrow: Option<StreamWriter<Vec<u8>>>,
}

#[derive(Serialize)]
struct JsonColumn {
    name: String,
    r#type: String,
}

fn of_arrow(error: arrow::error::ArrowError) -> unum_sql::Error {
    unum_sql::Error::Internal(format!("cannot encode the rows: {error}"))
}

/// A batch, and its rows that remain to be written as text.
pub(super) struct Rows {
    batch: RecordBatch,
    encoded: EncodedRows,
}

impl Rows {
    /// Prepares a batch for encoding.
    ///
    /// # Errors
    /// If a column has an unsupported type.
    pub(super) fn of(batch: RecordBatch) -> Result<Self, unum_sql::Error> {
        Ok(Self { encoded: EncodedRows::new(&batch)?, batch })
    }
}

impl ResultEncoder {
    /// Starts a response by writing the result's metadata.
    ///
    /// # Errors
    /// When a column is of a type that the format does not have.
    pub(super) fn begin(format: Format, bigint: BigInt, head: &Head) -> Result<Self, unum_sql::Error> {
        let names: Vec<&str> = head.schema.fields().iter().map(|field| field.name().as_str()).collect();
        let syntax = match format {
            Format::Csv => Syntax::Csv,
            Format::CsvSafe => Syntax::CsvSafe,
            Format::CsvRaw => Syntax::CsvRaw,
            // Arrow does not use the row writer.
            Format::Json | Format::Ndjson | Format::Arrow => Syntax::Json,
        };
        let mut out = Vec::new();
        let fields = Fields {
            writer: RowWriter::begin(syntax, Destination::Http, &names, &mut out),
            quotes_exact_numbers: bigint == BigInt::String,
            name_bytes: if syntax == Syntax::Json { names.iter().map(|name| name.len()).sum() } else { 0 },
        };
        let mut this = Self { format, fields, is_first: true, out, arrow: None };
        if format == Format::Arrow {
            this.arrow = Some(StreamWriter::try_new(Vec::new(), &in_utc(&head.schema)).map_err(of_arrow)?);
        }
        if format == Format::Json {
            let types = head.schema.fields().iter().map(|field| Type::from(field.data_type()).plain().name());
            let columns: Vec<_> =
                unique_names(&names).into_iter().zip(types).map(|(name, r#type)| JsonColumn { name, r#type }).collect();
            this.out.extend_from_slice(b"{\"columns\":");
            serde_json::to_writer(&mut this.out, &columns)
                .map_err(|error| unum_sql::Error::Internal(format!("cannot encode the columns: {error}")))?;
            let begin = format!(
                ",\"revision\":{},\"replica\":{},\"nodes_up\":{},\"nodes_total\":{},\"rows\":[",
                head.header.revision, head.header.replica, head.header.nodes_up, head.header.nodes_total
            );
            this.out.extend_from_slice(begin.as_bytes());
        }
        Ok(this)
    }

    /// Allocates for the remaining rows, because growing step by step would copy the output. A buffer of a chunk or
    /// more gets the size `bytes_max`, so that later responses can reuse it.
    pub(super) fn reserve(&mut self, rows: &Rows, bytes_max: usize) {
        let out = self.arrow.as_mut().map_or(&mut self.out, StreamWriter::get_mut);
        let estimate = rows.encoded.remaining() * rows.batch.num_columns() * FIELD_BYTES;
        let additional =
            if out.len() + estimate < PIECE_BYTES { estimate } else { bytes_max.saturating_sub(out.len()) };
        REPLY_BUFFERS.reserve(out, additional);
    }

    /// Encodes up to one chunk of rows and returns whether more remain. On a shared thread, yield between calls.
    ///
    /// # Errors
    /// If a column has an unsupported type.
    pub(super) fn some(&mut self, rows: &mut Rows) -> Result<bool, unum_sql::Error> {
        // The last row of a chunk runs past `PIECE_BYTES`. Arrow only copies buffers, so it writes the whole batch.
        self.reserve(rows, if self.arrow.is_some() { WHOLE_BYTES_MAX } else { PIECE_BYTES + PIECE_BYTES / 4 });
        if let Some(arrow) = &mut self.arrow {
            return arrow.write(&rows.batch).map_err(of_arrow).map(|()| false);
        }
        let enough = self.out.len() + PIECE_BYTES;
        while self.out.len() < enough
            && let Some(fields) = rows.encoded.next_row(&self.fields)?
        {
            self.put_row(fields);
        }
        Ok(rows.encoded.remaining() > 0)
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
            let written = footer.written.map_or_else(String::new, |WrittenRows { affected, matched }| {
                format!("\"affected_rows\":{affected},\"matched_rows\":{matched},")
            });
            let end = format!(
                "\n],\"row_count\":{},{written}\"elapsed_us\":{},{}}}\n",
                footer.rows,
                footer.elapsed.as_micros(),
                warning_fields(footer),
            );
            self.out.extend_from_slice(end.as_bytes());
        }
        Ok(())
    }

    /// Appends an error, so that a partial result is not mistaken for a complete one.
    pub(super) fn append_error(&mut self, why: &Problem) {
        match self.format {
            Format::Json => {
                self.out.extend_from_slice(b"\n],\"error\":");
                self.out.extend_from_slice(&why.to_json());
            }
            Format::Ndjson | Format::Csv | Format::CsvSafe | Format::CsvRaw | Format::Arrow => {}
        }
    }

    /// Takes the buffered output.
    pub(super) fn take(&mut self) -> Bytes {
        let out = self.arrow.as_mut().map_or(&mut self.out, StreamWriter::get_mut);
        REPLY_BUFFERS.freeze(std::mem::take(out))
    }

    /// The number of buffered bytes.
    pub(super) fn len(&self) -> usize {
        self.arrow.as_ref().map_or(self.out.len(), |arrow| arrow.get_ref().len())
    }

    fn put_row(&mut self, fields: &[u8]) {
        if self.format == Format::Json {
            self.out.extend_from_slice(if self.is_first { b"\n" } else { b",\n" });
        }
        self.is_first = false;
        self.out.extend_from_slice(fields);
        self.fields.writer.end_row(&mut self.out);
        if self.format == Format::Ndjson {
            self.out.push(b'\n');
        }
    }
}

/// The members of a JSON result that describe its warnings. `diagnostics` is omitted if there are none.
pub(super) fn warning_fields(footer: &ResultFooter) -> String {
    if footer.warnings.is_empty() {
        return "\"warnings\":[]".to_owned();
    }
    let texts: Vec<_> = footer.warnings.iter().map(Diagnostic::to_string).collect();
    format!("\"warnings\":{},\"diagnostics\":{}", json!(texts), json!(footer.warnings))
}
