//! MySQL result set encoding: column definitions, text or binary rows, and terminating packets.

use std::ops::Range;

use arrow::array::RecordBatch;
use arrow::datatypes::{Field, Schema};
use bytes::BufMut;
use chrono::{Datelike, NaiveDateTime, Timelike};
use mysql_common::constants::{ColumnFlags, ColumnType, StatusFlags};
use mysql_common::io::BufMutExt;
use mysql_common::proto::MySerialize;
use mysql_common::value::Value as Binary;
use unum_common::text::{put_datetime, put_double, put_signed, put_unsigned};
use unum_sql::Origin;
use unum_sql::values::{Type, Value};

use super::wire::Wire;
use crate::frontend::cells::{BatchCells, Cell, CellReader, TIMESTAMP_DIGITS};

/// `utf8mb4_bin`: strings are compared bytewise.
const TEXT: u16 = 46;
/// The `binary` collation, for non-text columns.
const BINARY: u16 = 63;

/// The `decimals` value for a column without a fixed scale.
const NOT_FIXED: u8 = 31;

/// The length reported for text columns, in characters.
const TEXT_CHARS: u32 = 65_535;

/// NULL in a text row. Smaller bytes are the lengths of short strings.
const NULL: u8 = 0xfb;

/// The initial capacity of a packet buffer, enough for most column definitions and rows.
const PACKET_BYTES: usize = 512;

/// How values are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// The text protocol, for unprepared statements.
    Text,
    /// The binary protocol, for prepared statements.
    Binary,
}

/// The contents of an OK or EOF packet.
#[derive(Debug, Clone, Copy)]
pub(super) struct End {
    /// The session's status flags.
    pub status: StatusFlags,
    /// The number of warnings that the statement raised. Unless it is zero, drivers may run `SHOW WARNINGS`.
    pub warnings: usize,
}

impl End {
    fn warnings(self) -> u16 {
        self.warnings.try_into().unwrap_or(u16::MAX)
    }

    fn ok(self, head: u8) -> Vec<u8> {
        // Zero affected rows and no last insert ID.
        let mut packet = vec![head, 0, 0];
        packet.put_u16_le(self.status.bits());
        packet.put_u16_le(self.warnings());
        packet
    }

    /// The OK packet for a statement without rows.
    pub(super) fn done(self) -> Vec<u8> {
        self.ok(0x00)
    }

    /// The legacy EOF packet that ends columns or rows.
    pub(super) fn old(self) -> Vec<u8> {
        let mut packet = vec![0xfe];
        packet.put_u16_le(self.warnings());
        packet.put_u16_le(self.status.bits());
        packet
    }

    /// The packet that ends a result's rows.
    pub(super) fn of_rows(self, is_old: bool) -> Vec<u8> {
        if is_old { self.old() } else { self.ok(0xfe) }
    }
}

/// Encodes the column definition packets.
pub(super) fn definitions(schema: &Schema, origins: &[Origin]) -> impl Iterator<Item = Vec<u8>> {
    schema.fields().iter().enumerate().map(|(at, field)| definition(field, origins.get(at)))
}

fn definition(field: &Field, origin: Option<&Origin>) -> Vec<u8> {
    let (column_type, characters, chars, digits, flags) = of_type(Type::from(field.data_type()).plain());
    // Table columns are TIMESTAMP, while computed values are DATETIME.
    let column_type = match (column_type, origin) {
        (ColumnType::MYSQL_TYPE_DATETIME, Some(of)) if !of.own_name.is_empty() => ColumnType::MYSQL_TYPE_TIMESTAMP,
        _ => column_type,
    };
    let flags = if field.is_nullable() { flags } else { flags | ColumnFlags::NOT_NULL_FLAG };
    described(field.name(), origin, (column_type, characters, chars, digits, flags))
}

/// The column definition of a parameter placeholder.
pub(super) fn parameter() -> Vec<u8> {
    described("?", None, (ColumnType::MYSQL_TYPE_VAR_STRING, BINARY, 0, 0, ColumnFlags::empty()))
}

type ColumnDefinition = (ColumnType, u16, u32, u8, ColumnFlags);

fn described(
    name: &str,
    origin: Option<&Origin>,
    (column_type, characters, chars, digits, flags): ColumnDefinition,
) -> Vec<u8> {
    const FIXED_BYTES: u8 = 12;
    let mut packet = Vec::with_capacity(PACKET_BYTES);
    let [schema, table, own_table, own_name] =
        origin.map_or([""; 4], |of| [&of.schema, &of.table, &of.own_table, &of.own_name].map(String::as_str));
    for text in ["def", schema, table, own_table, name, own_name] {
        put_string(&mut packet, text.as_bytes());
    }
    packet.put_u8(FIXED_BYTES);
    packet.put_u16_le(characters);
    packet.put_u32_le(chars);
    packet.put_u8(column_type as u8);
    packet.put_u16_le(flags.bits());
    packet.put_u8(digits);
    packet.put_u16_le(0);
    packet
}

/// Returns the MySQL type, collation, display length, scale and flags.
fn of_type(of: Type) -> ColumnDefinition {
    // Omit BINARY_FLAG, with which the Java driver would read a BOOLEAN as bytes.
    let number = ColumnFlags::NUM_FLAG;
    let with_digits = |chars: u32, digits: u8| if digits == 0 { chars } else { chars + 1 + u32::from(digits) };
    match of {
        Type::Null => (ColumnType::MYSQL_TYPE_NULL, BINARY, 0, 0, ColumnFlags::BINARY_FLAG),
        Type::Bool => (ColumnType::MYSQL_TYPE_TINY, BINARY, 1, 0, number),
        Type::Int => (ColumnType::MYSQL_TYPE_LONGLONG, BINARY, 20, 0, number),
        Type::UInt => (ColumnType::MYSQL_TYPE_LONGLONG, BINARY, 20, 0, number | ColumnFlags::UNSIGNED_FLAG),
        Type::Decimal(..) => {
            let (whole, digits) = of.digits();
            let chars = 1 + with_digits(u32::from(whole), digits);
            (ColumnType::MYSQL_TYPE_NEWDECIMAL, BINARY, chars, digits, number)
        }
        Type::Double => (ColumnType::MYSQL_TYPE_DOUBLE, BINARY, 23, NOT_FIXED, number),
        Type::Text => (ColumnType::MYSQL_TYPE_VAR_STRING, TEXT, 4 * TEXT_CHARS, NOT_FIXED, ColumnFlags::empty()),
        Type::Json => (ColumnType::MYSQL_TYPE_JSON, TEXT, u32::MAX, NOT_FIXED, ColumnFlags::BLOB_FLAG),
        Type::Bytes => (ColumnType::MYSQL_TYPE_VAR_STRING, BINARY, TEXT_CHARS, NOT_FIXED, ColumnFlags::BINARY_FLAG),
        Type::Date => (ColumnType::MYSQL_TYPE_DATE, BINARY, 10, 0, ColumnFlags::BINARY_FLAG),
        Type::DateTime(digits) => {
            (ColumnType::MYSQL_TYPE_DATETIME, BINARY, with_digits(19, digits), digits, ColumnFlags::BINARY_FLAG)
        }
        Type::Time(digits) => {
            (ColumnType::MYSQL_TYPE_TIME, BINARY, with_digits(10, digits), digits, ColumnFlags::BINARY_FLAG)
        }
    }
}

/// Writes a result's column count and definitions.
pub(super) fn put_columns(wire: &mut Wire, (schema, origins): (&Schema, &[Origin]), end: Option<End>) {
    let mut count = Vec::new();
    count.put_lenenc_int(schema.fields().len() as u64);
    wire.put(&count);
    definitions(schema, origins).for_each(|definition| wire.put(&definition));
    if let Some(end) = end {
        wire.put(&end.old());
    }
}

/// Writes the `COM_STMT_PREPARE` response: statement ID, parameter definitions and column definitions.
pub(super) fn put_prepared(wire: &mut Wire, id: u32, described: [Vec<Vec<u8>>; 2], end: Option<End>) {
    let [values, columns] = described.each_ref().map(|all| u16::try_from(all.len()).unwrap_or(u16::MAX));
    let mut packet = vec![0];
    packet.put_u32_le(id);
    packet.put_u16_le(columns);
    packet.put_u16_le(values);
    // A reserved byte and a warning count of zero.
    packet.put_slice(&[0, 0, 0]);
    wire.put(&packet);
    for all in described.iter().filter(|all| !all.is_empty()) {
        all.iter().for_each(|one| wire.put(one));
        if let Some(end) = end {
            wire.put(&end.old());
        }
    }
}

/// A batch with the range of rows that remain to be encoded.
#[derive(Debug)]
pub(super) struct Rows {
    cells: BatchCells,
    left: Range<usize>,
}

impl Rows {
    /// Prepares a batch for encoding.
    ///
    /// # Errors
    /// If a column has an unsupported type.
    pub(super) fn new(batch: RecordBatch) -> Result<Self, unum_sql::Error> {
        Ok(Self { left: 0..batch.num_rows(), cells: BatchCells::new(batch)? })
    }

    /// Whether any rows remain to be encoded.
    pub(super) fn has_remaining(&self) -> bool {
        !self.left.is_empty()
    }

    /// Passes the packets of the next rows to `sink`, until it returns `false`.
    ///
    /// # Errors
    /// See [`Rows::new`].
    pub(super) fn encode(&mut self, form: Form, mut sink: impl FnMut(&[u8]) -> bool) -> Result<(), unum_sql::Error> {
        let (columns, mut packet) = (self.cells.columns()?, Vec::with_capacity(PACKET_BYTES));
        for row in self.left.by_ref() {
            packet.clear();
            match form {
                Form::Text => put_text_row(&mut packet, &columns, row),
                Form::Binary => put_binary_row(&mut packet, &columns, row),
            }
            if !sink(&packet) {
                break;
            }
        }
        Ok(())
    }
}

#[inline]
fn put_string(packet: &mut Vec<u8>, bytes: &[u8]) {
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

fn put_text_row(packet: &mut Vec<u8>, columns: &[CellReader<'_>], row: usize) {
    for column in columns {
        match column.cell(row) {
            Cell::Null => packet.push(NULL),
            Cell::Int(number) => put_short(packet, |out| put_signed(out, number)),
            Cell::UInt(number) => put_short(packet, |out| put_unsigned(out, number)),
            Cell::Double(number) => put_short(packet, |out| put_double(out, number)),
            Cell::Text(text) => put_string(packet, text.as_bytes()),
            Cell::Timestamp(time) => put_short(packet, |out| put_datetime(out, time, TIMESTAMP_DIGITS)),
            Cell::Other => match column.value(row).to_bytes() {
                None => packet.push(NULL),
                Some(text) => put_string(packet, &text),
            },
        }
    }
}

fn put_binary_row(packet: &mut Vec<u8>, columns: &[CellReader<'_>], row: usize) {
    /// Reserved bits at the start of the NULL bitmap.
    const UNUSED: usize = 2;
    packet.push(0);
    let nulls = packet.len();
    packet.resize(nulls + (columns.len() + UNUSED).div_ceil(8), 0);
    for (column, bit) in columns.iter().zip(UNUSED..) {
        let set_null = |packet: &mut Vec<u8>| packet[nulls + bit / 8] |= 1 << (bit % 8);
        match column.cell(row) {
            Cell::Null => set_null(packet),
            Cell::Int(number) => packet.extend_from_slice(&number.to_le_bytes()),
            Cell::UInt(number) => packet.extend_from_slice(&number.to_le_bytes()),
            Cell::Double(number) => packet.extend_from_slice(&number.to_le_bytes()),
            Cell::Text(text) => put_string(packet, text.as_bytes()),
            Cell::Timestamp(time) => moment(time).serialize(packet),
            Cell::Other => match column.value(row) {
                Value::Null => set_null(packet),
                // A TINYINT has one byte.
                Value::Int(truth) if column.sql_type == Type::Bool => packet.push(u8::from(truth != 0)),
                value => binary(&value).serialize(packet),
            },
        }
    }
}

fn binary(value: &Value<'_>) -> Binary {
    match value {
        Value::Null => Binary::NULL,
        Value::Int(value) => Binary::Int(*value),
        Value::UInt(value) => Binary::UInt(*value),
        Value::Double(value) => Binary::Double(*value),
        Value::Date(date) => date.and_hms_opt(0, 0, 0).map_or(Binary::NULL, moment),
        Value::DateTime(time, _) => moment(*time),
        Value::Time(clock, _) => {
            let (hours, minutes, seconds, micros) = clock.parts();
            // No TIME has more than 838 hours.
            let part = |part: i64| u8::try_from(part).unwrap_or(u8::MAX);
            let (days, micros) = (u32::from(part(hours / 24)), u32::try_from(micros).unwrap_or(0));
            Binary::Time(clock.micros() < 0, days, part(hours % 24), part(minutes), part(seconds), micros)
        }
        Value::Decimal(_) | Value::Text(_) | Value::Bytes(_) | Value::Json(_) => {
            value.to_bytes().map_or(Binary::NULL, |bytes| Binary::Bytes(bytes.into_owned()))
        }
    }
}

fn moment(time: NaiveDateTime) -> Binary {
    let part = |part: u32| u8::try_from(part).unwrap_or(0);
    Binary::Date(
        u16::try_from(time.year()).unwrap_or(0),
        part(time.month()),
        part(time.day()),
        part(time.hour()),
        part(time.minute()),
        part(time.second()),
        time.nanosecond() / 1_000 % 1_000_000,
    )
}

/// Converts a two-column batch to pairs of strings. Returns no pairs for any other column count.
pub(super) fn pairs(batch: &RecordBatch) -> Result<Vec<(String, String)>, unum_sql::Error> {
    let cells = BatchCells::new(batch.clone())?;
    let columns = cells.columns()?;
    let [first, second] = columns.as_slice() else { return Ok(Vec::new()) };
    let text = |column: &CellReader<'_>, row| column.value(row).to_text().unwrap_or_default().into_owned();
    Ok((0..batch.num_rows()).map(|row| (text(first, row), text(second, row))).collect())
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use mysql_common::io::ParseBuf;
    use mysql_common::packets::Column as Definition;

    use super::*;
    use crate::frontend::cells::test_batches;

    /// A row with each value serialized by a MySQL client library.
    fn reference_row(columns: &[CellReader<'_>], row: usize, form: Form) -> Vec<u8> {
        let mut packet = vec![0; if form == Form::Binary { 1 + (columns.len() + 9) / 8 } else { 0 }];
        for (at, column) in columns.iter().enumerate() {
            match (form, column.value(row)) {
                (Form::Text, Value::Null) => packet.push(0xfb),
                (Form::Text, value) => packet.put_lenenc_str(&value.to_bytes().unwrap()),
                (Form::Binary, Value::Null) => packet[1 + (at + 2) / 8] |= 1 << ((at + 2) % 8),
                (Form::Binary, Value::Int(truth)) if column.sql_type == Type::Bool => packet.push(truth as u8),
                (Form::Binary, value) => binary(&value).serialize(&mut packet),
            }
        }
        packet
    }

    #[test]
    fn rows_match_the_encoding_of_the_mysql_client_library() {
        for batch in test_batches() {
            for form in [Form::Text, Form::Binary] {
                let (mut rows, mut packets) = (Rows::new(batch.clone()).unwrap(), Vec::new());
                while rows.has_remaining() {
                    let sink = |packet: &[u8]| {
                        packets.push(packet.to_vec());
                        packets.len() % 3 > 0
                    };
                    rows.encode(form, sink).unwrap();
                }
                let columns = rows.cells.columns().unwrap();
                let expected: Vec<_> = (0..batch.num_rows()).map(|row| reference_row(&columns, row, form)).collect();
                assert_eq!(packets, expected, "{form:?}");
            }
        }
    }

    /// Decodes the definitions with a MySQL client library.
    #[test]
    fn column_definition_has_the_expected_type_and_charset() {
        for (data_type, characters, column_type) in [
            (DataType::Utf8, TEXT, ColumnType::MYSQL_TYPE_VAR_STRING),
            (DataType::Binary, BINARY, ColumnType::MYSQL_TYPE_VAR_STRING),
            (DataType::Decimal128(10, 2), BINARY, ColumnType::MYSQL_TYPE_NEWDECIMAL),
        ] {
            let origin = Origin { table: "t".into(), own_name: "Ä".into(), ..Origin::default() };
            let packet = definition(&Field::new("ä", data_type, false), Some(&origin));
            let read: Definition = ParseBuf(&packet).parse(()).unwrap();
            assert_eq!((read.name_str().as_ref(), read.character_set()), ("ä", characters));
            assert_eq!((read.table_str().as_ref(), read.org_name_str().as_ref()), ("t", "Ä"));
            assert_eq!((read.column_type(), read.column_length() > 0), (column_type, true));
            assert!(read.flags().contains(ColumnFlags::NOT_NULL_FLAG));
        }
    }
}
