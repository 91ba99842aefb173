//! The row packets of the text and binary protocols.

use arrow::array::RecordBatch;
use chrono::{Datelike, NaiveDateTime, NaiveTime, Timelike};
use mysql_common::io::BufMutExt;
use mysql_common::proto::MySerialize;
use mysql_common::value::Value as Binary;
use unum_common::text::{put_date, put_datetime, put_decimal, put_double, put_signed, put_unsigned};
use unum_sql::values::Value;

use crate::cells::{Cell, EncodedRows, RowFormat};

/// NULL in a text row. Smaller bytes are the lengths of short strings.
const NULL: u8 = 0xfb;

/// The bits before a binary row's first NULL flag: a header byte and two reserved bits.
const FIRST_NULL_BIT: usize = 8 + 2;

/// How values are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// The text protocol, for unprepared statements.
    Text,
    /// The binary protocol, for prepared statements.
    Binary,
}

/// The rows of a batch that remain to be sent.
#[derive(Debug)]
pub(super) struct Rows(EncodedRows);

impl Rows {
    /// Prepares a batch for encoding.
    ///
    /// # Errors
    /// If a column has an unsupported type.
    pub(super) fn new(batch: RecordBatch) -> Result<Self, unum_sql::Error> {
        EncodedRows::new(&batch).map(Self)
    }

    /// Whether any rows remain.
    pub(super) fn has_remaining(&self) -> bool {
        self.0.remaining() > 0
    }

    /// Passes the packets of the next rows to `sink`, until it returns `false`. Use the same form in every call.
    ///
    /// # Errors
    /// See [`Rows::new`].
    pub(super) fn encode(&mut self, form: Form, mut sink: impl FnMut(&[u8]) -> bool) -> Result<(), unum_sql::Error> {
        loop {
            let packet = match form {
                Form::Text => self.0.next_row(&TextRow)?,
                Form::Binary => self.0.next_row(&BinaryRow)?,
            };
            if !packet.is_some_and(&mut sink) {
                return Ok(());
            }
        }
    }
}

struct TextRow;

impl RowFormat for TextRow {
    #[inline(always)]
    fn put(&self, row: &mut Vec<u8>, _column: usize, cell: Cell<'_>) {
        match cell {
            Cell::Null => row.push(NULL),
            Cell::Bool(truth) => row.extend_from_slice(&[1, b'0' + u8::from(truth)]),
            Cell::Int(number) => put_short(row, |out| put_signed(out, number)),
            Cell::UInt(number) => put_short(row, |out| put_unsigned(out, number)),
            Cell::Double(number) => put_short(row, |out| put_double(out, number)),
            Cell::Decimal(unscaled, scale) => put_short(row, |out| put_decimal(out, unscaled, scale)),
            Cell::Text(text, _) => put_string(row, text.as_bytes()),
            Cell::Bytes(bytes) => put_string(row, bytes),
            Cell::Date(date) => put_short(row, |out| put_date(out, date)),
            Cell::DateTime(time, digits) => put_short(row, |out| put_datetime(out, time, digits)),
            Cell::Other(value) => put_string(row, &value.to_bytes().unwrap_or_default()),
        }
    }
}

struct BinaryRow;

impl RowFormat for BinaryRow {
    fn head_bytes(&self, columns: usize) -> usize {
        (FIRST_NULL_BIT + columns).div_ceil(8)
    }

    #[inline(always)]
    fn put(&self, row: &mut Vec<u8>, column: usize, cell: Cell<'_>) {
        match cell {
            Cell::Null => {
                let bit = FIRST_NULL_BIT + column;
                row[bit / 8] |= 1 << (bit % 8);
            }
            // A TINYINT has one byte.
            Cell::Bool(truth) => row.push(u8::from(truth)),
            Cell::Int(number) => row.extend_from_slice(&number.to_le_bytes()),
            Cell::UInt(number) => row.extend_from_slice(&number.to_le_bytes()),
            Cell::Double(number) => row.extend_from_slice(&number.to_le_bytes()),
            Cell::Date(date) => put_binary_datetime(row, date.and_time(NaiveTime::MIN)),
            Cell::DateTime(time, _) => put_binary_datetime(row, time),
            Cell::Other(Value::Time(clock, _)) => {
                let (hours, minutes, seconds, micros) = clock.parts();
                // No TIME has more than 838 hours.
                let (days, hours) = ((hours / 24) as u32, (hours % 24) as u8);
                Binary::Time(clock.micros() < 0, days, hours, minutes as u8, seconds as u8, micros as u32)
                    .serialize(row);
            }
            Cell::Decimal(..) | Cell::Text(..) | Cell::Bytes(_) | Cell::Other(_) => TextRow.put(row, column, cell),
        }
    }
}

/// Appends a length-encoded string.
#[inline]
pub(super) fn put_string(packet: &mut Vec<u8>, bytes: &[u8]) {
    match u8::try_from(bytes.len()) {
        Ok(length @ ..NULL) => packet.push(length),
        _ => packet.put_lenenc_int(bytes.len() as u64),
    }
    packet.extend_from_slice(bytes);
}

/// Formats a number or a time in place. Its length always fits in one byte.
#[inline]
fn put_short(packet: &mut Vec<u8>, put: impl FnOnce(&mut Vec<u8>)) {
    packet.push(0);
    let start = packet.len();
    put(packet);
    packet[start - 1] = (packet.len() - start) as u8;
}

/// Omits a fraction of zero, and then also a time of midnight.
fn put_binary_datetime(packet: &mut Vec<u8>, time: NaiveDateTime) {
    let (date, clock) = (time.date(), time.time());
    let micros = clock.nanosecond() / 1_000 % 1_000_000;
    let length: u8 = match (clock.num_seconds_from_midnight(), micros) {
        (0, 0) => 4,
        (_, 0) => 7,
        _ => 11,
    };
    let [y1, y2] = u16::try_from(date.year()).unwrap_or(0).to_le_bytes();
    let [month, day, hour, minute, second] =
        [date.month(), date.day(), clock.hour(), clock.minute(), clock.second()].map(|part| part as u8);
    let [u1, u2, u3, u4] = micros.to_le_bytes();
    let end = packet.len() + 1 + usize::from(length);
    // A copy of constant size needs no function call.
    packet.extend_from_slice(&[length, y1, y2, month, day, hour, minute, second, u1, u2, u3, u4]);
    packet.truncate(end);
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, StringArray};
    use unum_sql::values::{BatchValues, Type};

    use super::*;
    use crate::cells::{random_batches, test_batches};

    /// A value as a MySQL client library represents it.
    fn binary(value: &Value<'_>) -> Binary {
        let datetime = |time: NaiveDateTime| {
            let [month, day, hour, minute, second] =
                [time.month(), time.day(), time.hour(), time.minute(), time.second()].map(|part| part as u8);
            Binary::Date(
                time.year().try_into().unwrap_or(0),
                month,
                day,
                hour,
                minute,
                second,
                time.nanosecond() / 1_000,
            )
        };
        match value {
            Value::Int(number) => Binary::Int(*number),
            Value::UInt(number) => Binary::UInt(*number),
            Value::Double(number) => Binary::Double(*number),
            Value::Date(date) => datetime(date.and_hms_opt(0, 0, 0).unwrap()),
            Value::DateTime(time, _) => datetime(*time),
            Value::Time(clock, _) => {
                let (seconds, micros) = (clock.micros().abs() / 1_000_000, clock.micros().abs() % 1_000_000);
                let [days, hours, minutes, seconds] =
                    [seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60, seconds % 60].map(|part| part as u8);
                Binary::Time(clock.micros() < 0, days.into(), hours, minutes, seconds, micros as u32)
            }
            other => Binary::Bytes(other.to_bytes().unwrap().into_owned()),
        }
    }

    /// The rows, with each SQL value serialized by the client library.
    fn reference_rows(batch: &RecordBatch, form: Form) -> Vec<Vec<u8>> {
        let values = BatchValues::of(batch).unwrap();
        let columns = values.columns().unwrap();
        let packet = |row: usize| {
            let mut packet = vec![0_u8; if form == Form::Binary { 1 + (columns.len() + 9) / 8 } else { 0 }];
            for (at, (column, of)) in columns.iter().zip(values.types()).enumerate() {
                match (form, column.get(row)) {
                    (Form::Text, Value::Null) => packet.push(0xfb),
                    (Form::Text, value) => packet.put_lenenc_str(&value.to_bytes().unwrap()),
                    (Form::Binary, Value::Null) => packet[1 + (at + 2) / 8] |= 1 << ((at + 2) % 8),
                    (Form::Binary, Value::Int(truth)) if of == Type::Bool => packet.push(truth as u8),
                    (Form::Binary, value) => binary(&value).serialize(&mut packet),
                }
            }
            packet
        };
        (0..batch.num_rows()).map(packet).collect()
    }

    /// Interrupts the encoding after every third row.
    fn encoded_rows(batch: &RecordBatch, form: Form) -> Vec<Vec<u8>> {
        let (mut rows, mut packets) = (Rows::new(batch.clone()).unwrap(), Vec::new());
        while rows.has_remaining() {
            let sink = |packet: &[u8]| {
                packets.push(packet.to_vec());
                packets.len() % 3 > 0
            };
            rows.encode(form, sink).unwrap();
        }
        packets
    }

    #[test]
    fn rows_match_the_encoding_of_the_mysql_client_library() {
        for (number, batch) in random_batches().chain(test_batches()).enumerate() {
            for form in [Form::Text, Form::Binary] {
                assert_eq!(encoded_rows(&batch, form), reference_rows(&batch, form), "batch {number}, {form:?}");
            }
        }
    }

    #[test]
    fn row_longer_than_a_packet_is_complete() {
        let long = "x".repeat(1 << 24);
        let texts: ArrayRef = Arc::new(StringArray::from(vec![Some("a"), Some(long.as_str()), None, Some("b")]));
        let batch = RecordBatch::try_from_iter([("text", texts)]).unwrap();
        for form in [Form::Text, Form::Binary] {
            // A failing `assert_eq!` would print the rows.
            assert!(encoded_rows(&batch, form) == reference_rows(&batch, form), "{form:?}");
        }
    }
}
