//! MySQL result set encoding: column definitions and terminating packets.

use arrow::array::RecordBatch;
use arrow::datatypes::{Field, Schema};
use bytes::BufMut;
use mysql_common::constants::{ColumnFlags, ColumnType, StatusFlags};
use mysql_common::io::BufMutExt;
use unum_sql::Origin;
use unum_sql::values::{BatchValues, Column, Type};

use super::rows::put_string;
use super::wire::Wire;

/// `utf8mb4_bin`: strings are compared bytewise.
const TEXT: u16 = 46;
/// The `binary` collation, for non-text columns.
const BINARY: u16 = 63;

/// The `decimals` value for a column without a fixed scale.
const NOT_FIXED: u8 = 31;

/// The length reported for text columns, in characters.
const TEXT_CHARS: u32 = 65_535;

/// The initial capacity of a packet buffer, enough for most column definitions.
const PACKET_BYTES: usize = 512;

/// The contents of an OK or EOF packet.
#[derive(Debug, Clone, Copy)]
pub(super) struct End {
    /// The session's status flags.
    pub status: StatusFlags,
    /// The number of warnings that the statement raised. Unless it is zero, drivers may run `SHOW WARNINGS`.
    pub warnings: usize,
    /// The number of rows that the statement wrote.
    pub affected_rows: u64,
}

impl End {
    fn warnings(self) -> u16 {
        self.warnings.try_into().unwrap_or(u16::MAX)
    }

    fn ok(self, head: u8) -> Vec<u8> {
        let mut packet = vec![head];
        packet.put_lenenc_int(self.affected_rows);
        // There is no last insert ID.
        packet.put_u8(0);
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

/// Converts a two-column batch to pairs of strings. Returns no pairs for any other column count.
pub(super) fn pairs(batch: &RecordBatch) -> Result<Vec<(String, String)>, unum_sql::Error> {
    let values = BatchValues::of(batch)?;
    let columns = values.columns()?;
    let [first, second] = columns.as_slice() else { return Ok(Vec::new()) };
    let text = |column: &Column<'_>, row| column.get(row).to_text().unwrap_or_default().into_owned();
    Ok((0..batch.num_rows()).map(|row| (text(first, row), text(second, row))).collect())
}

#[cfg(test)]
mod tests {
    use arrow::datatypes::DataType;
    use mysql_common::io::ParseBuf;
    use mysql_common::packets::Column as Definition;

    use super::*;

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
