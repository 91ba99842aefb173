//! The fields of JSON and CSV rows.

use unum_common::text::{put_date, put_datetime, put_decimal, put_double, put_hex, put_signed, put_unsigned};
use unum_repl::output::{Field, RowWriter};
use unum_sql::values::Value;

use crate::cells::{Cell, RowFormat};

/// Encodes the fields of a row, but not its end.
pub(super) struct Fields {
    pub writer: RowWriter,
    /// Whether BIGINT and DECIMAL values are strings in JSON.
    pub quotes_exact_numbers: bool,
    /// See [`RowFormat::name_bytes`].
    pub name_bytes: usize,
}

impl RowFormat for Fields {
    fn name_bytes(&self) -> usize {
        self.name_bytes
    }

    fn is_plain(&self, texts: &[u8]) -> bool {
        self.writer.is_plain(texts)
    }

    #[inline(always)]
    fn put(&self, row: &mut Vec<u8>, at: usize, cell: Cell<'_>) {
        let (writer, quotes) = (&self.writer, self.quotes_exact_numbers);
        match cell {
            Cell::Bool(truth) => writer.field(row, at, Field::Literal(if truth { "true" } else { "false" })),
            Cell::Int(number) => writer.plain_field(row, at, quotes, |out| put_signed(out, number)),
            Cell::UInt(number) => writer.plain_field(row, at, quotes, |out| put_unsigned(out, number)),
            Cell::Double(number) if number.is_finite() => {
                writer.plain_field(row, at, false, |out| put_double(out, number))
            }
            // JSON has no NaN or infinity.
            Cell::Null | Cell::Double(_) => writer.field(row, at, Field::Null),
            Cell::Decimal(unscaled, scale) => {
                writer.plain_field(row, at, quotes, |out| put_decimal(out, unscaled, scale))
            }
            Cell::Text(text, true) => writer.plain_field(row, at, true, |out| out.extend_from_slice(text.as_bytes())),
            Cell::Text(text, false) => writer.field(row, at, Field::Text(text)),
            // CSV quotes an empty string, to tell it from NULL.
            Cell::Bytes([]) => writer.field(row, at, Field::Formatted("")),
            Cell::Bytes(bytes) => writer.plain_field(row, at, true, |out| put_hex(out, bytes)),
            Cell::Date(date) => writer.plain_field(row, at, true, |out| put_date(out, date)),
            Cell::DateTime(time, digits) => writer.plain_field(row, at, true, |out| put_datetime(out, time, digits)),
            Cell::Other(value) => {
                let is_string = quotes || !matches!(value, Value::Decimal(_));
                let text = value.to_bytes().unwrap_or_default();
                writer.plain_field(row, at, is_string, |out| out.extend_from_slice(&text));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::RecordBatch;
    use unum_proto::model::ResultHeader;
    use unum_repl::output::{Destination, Syntax, unique_names};
    use unum_service::query::Head;
    use unum_sql::values::{BatchValues, Type};

    use super::*;
    use crate::cells::{random_batches, test_batches};
    use crate::http::response::{BigInt, Format, ResultEncoder, Rows};

    /// The encoded rows, without the metadata or header line before them.
    fn encoded_rows(format: Format, bigint: BigInt, batch: &RecordBatch) -> String {
        let header = ResultHeader { revision: 1, replica: 1.into(), nodes_up: 1, nodes_total: 1 };
        let head = Head { header, schema: batch.schema(), origins: Default::default() };
        let mut encoder = ResultEncoder::begin(format, bigint, &head).unwrap();
        let (mut rows, mut out, mut has_more) = (Rows::of(batch.clone()).unwrap(), Vec::new(), true);
        encoder.take();
        while has_more {
            has_more = encoder.some(&mut rows).unwrap();
            out.extend_from_slice(&encoder.take());
        }
        String::from_utf8(out).unwrap()
    }

    /// Passes each field to `visit` with its column, formatted as SQL converts a value to text.
    fn visit_fields(batch: &RecordBatch, bigint: BigInt, mut visit: impl FnMut(usize, Field<'_>)) {
        let values = BatchValues::of(batch).unwrap();
        let columns = values.columns().unwrap();
        for row in 0..batch.num_rows() {
            for (at, (column, of)) in columns.iter().zip(values.types()).enumerate() {
                let value = column.get(row);
                let text: String = match &value {
                    Value::Int(truth) if of == Type::Bool => (*truth != 0).to_string(),
                    Value::Bytes(bytes) => bytes.iter().map(|byte| format!("{byte:02x}")).collect(),
                    other => other.to_text().unwrap_or_default().into_owned(),
                };
                let is_number = of == Type::Bool || bigint == BigInt::Number;
                let field = match value {
                    Value::Double(number) if number.is_finite() => Field::Literal(&text),
                    Value::Null | Value::Double(_) => Field::Null,
                    Value::Int(_) | Value::UInt(_) | Value::Decimal(_) if is_number => Field::Literal(&text),
                    Value::Text(_) | Value::Json(_) => Field::Text(&text),
                    _ => Field::Formatted(&text),
                };
                visit(at, field);
            }
        }
    }

    fn names(batch: &RecordBatch) -> Vec<&str> {
        batch.schema_ref().fields().iter().map(|field| field.name().as_str()).collect()
    }

    /// serde_json's encoding, except that Unum has no short escapes for backspace and form feed.
    fn json_string(text: &str) -> String {
        let encoded = serde_json::to_string(text).unwrap();
        let lengthen = |part: &str| part.replace(r"\b", r"\u0008").replace(r"\f", r"\u000c");
        encoded.split(r"\\").map(lengthen).collect::<Vec<_>>().join(r"\\")
    }

    #[test]
    fn json_rows_match_serde_json() {
        for (number, batch) in random_batches().chain(test_batches()).enumerate() {
            let keys: Vec<String> = unique_names(&names(&batch)).iter().map(|name| json_string(name)).collect();
            for (format, bigint) in [(Format::Json, BigInt::Number), (Format::Ndjson, BigInt::String)] {
                let mut members = Vec::new();
                visit_fields(&batch, bigint, |at, field| {
                    let value = match field {
                        Field::Literal(text) => text.to_owned(),
                        Field::Text(text) | Field::Formatted(text) => json_string(text),
                        _ => "null".to_owned(),
                    };
                    members.push(format!("{}:{value}", keys[at]));
                });
                let objects = members.chunks(keys.len()).map(|row| format!("{{{}}}", row.join(",")));
                let expected: String = match format {
                    Format::Json => objects.map(|object| format!("\n{object}")).collect::<Vec<_>>().join(","),
                    _ => objects.map(|object| object + "\n").collect(),
                };
                assert_eq!(encoded_rows(format, bigint, &batch), expected, "batch {number}, {format:?}");
            }
        }
    }

    #[test]
    fn csv_rows_match_those_written_value_by_value() {
        for (number, batch) in random_batches().chain(test_batches()).enumerate() {
            for (format, syntax, bigint) in
                [(Format::Csv, Syntax::Csv, BigInt::Number), (Format::CsvSafe, Syntax::CsvSafe, BigInt::String)]
            {
                let writer = RowWriter::begin(syntax, Destination::Http, &names(&batch), &mut Vec::new());
                let mut expected = Vec::new();
                visit_fields(&batch, bigint, |at, field| {
                    writer.field(&mut expected, at, field);
                    if at + 1 == batch.num_columns() {
                        writer.end_row(&mut expected);
                    }
                });
                let expected = String::from_utf8(expected).unwrap();
                assert_eq!(encoded_rows(format, bigint, &batch), expected, "batch {number}, {format:?}");
            }
        }
    }
}
