//! Deltas in the Raft log, as a `TableDeltas` message.
//!
//! Every replica decodes every delta. The generated message would copy each column's name and values once more, so this
//! module reads and writes the fields directly. A property test compares it with the generated code.

use prost::encoding::{
    DecodeContext, WireType, check_wire_type, decode_key, decode_varint, encode_key, encode_varint, encoded_len_varint,
    skip_field,
};

use super::recent_columns::column_name;
use crate::model::{ColumnName, Invalid, TableDelta};

// The fields of `TableDeltas`, `TableDelta` and `ColumnDelta`. Each key takes one byte.
const DELTAS: u32 = 1;
const TABLE: u32 = 1;
const BASE_REVISION: u32 = 2;
const BASE_ROWS: u32 = 3;
const COLLECTED_AT_US: u32 = 4;
const OPERATIONS: u32 = 5;
const COLUMNS: u32 = 6;
const NAME: u32 = 1;
const VALUES: u32 = 2;

/// Enough for the changed columns of a typical table.
const COLUMNS_RESERVED: usize = 16;

/// The size of a column with a name of one letter and a value of one byte.
const COLUMN_BYTES_MIN: usize = 8;

impl TableDelta {
    /// Encodes deltas as a `TableDeltas` message, which is how the Raft log stores them.
    pub fn encode_all(deltas: &[Self]) -> Vec<u8> {
        let mut out = Vec::with_capacity(deltas.iter().map(Self::bytes_at_most).sum());
        for delta in deltas {
            write_delta(delta, &mut out);
        }
        out
    }

    /// Reads what [`TableDelta::encode_all`] wrote.
    ///
    /// # Errors
    /// If the bytes are not such a message, or have an invalid name.
    pub fn decode_all(bytes: &[u8]) -> Result<Vec<Self>, Invalid> {
        let (mut fields, mut deltas) = (Fields(bytes), Vec::new());
        while let Some(key) = fields.next_key()? {
            match key {
                (DELTAS, kind) => deltas.push(read_delta(fields.bytes(kind)?)?),
                unknown => fields.skip(unknown)?,
            }
        }
        Ok(deltas)
    }
}

fn write_delta(delta: &TableDelta, out: &mut Vec<u8>) {
    let table = delta.table.as_str().as_bytes();
    let numbers = [
        (BASE_REVISION, delta.base_revision),
        (BASE_ROWS, delta.base_rows.into()),
        (COLLECTED_AT_US, delta.collected_at_us.cast_unsigned()),
    ];
    let numbers = numbers.into_iter().filter(|(_, number)| *number != 0);
    let column_length = |(name, values): &(ColumnName, Vec<u8>)| framed(name.as_str().len()) + framed(values.len());
    let length = framed(table.len())
        + numbers.clone().map(|(_, number)| 1 + encoded_len_varint(number)).sum::<usize>()
        + framed(delta.operations.len())
        + delta.columns.iter().map(|column| framed(column_length(column))).sum::<usize>();

    write_head(DELTAS, length, out);
    write_bytes(TABLE, table, out);
    for (field, number) in numbers {
        encode_key(field, WireType::Varint, out);
        encode_varint(number, out);
    }
    write_bytes(OPERATIONS, &delta.operations, out);
    for column @ (name, values) in &delta.columns {
        write_head(COLUMNS, column_length(column), out);
        write_bytes(NAME, name.as_str().as_bytes(), out);
        write_bytes(VALUES, values, out);
    }
}

/// The size of a field with this many bytes. An empty one is omitted.
fn framed(length: usize) -> usize {
    if length == 0 { 0 } else { 1 + encoded_len_varint(length as u64) + length }
}

fn write_head(field: u32, length: usize, out: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, out);
    encode_varint(length as u64, out);
}

fn write_bytes(field: u32, bytes: &[u8], out: &mut Vec<u8>) {
    if !bytes.is_empty() {
        write_head(field, bytes.len(), out);
        out.extend_from_slice(bytes);
    }
}

fn read_delta(message: &[u8]) -> Result<TableDelta, Invalid> {
    let (mut table, mut operations): (&[u8], &[u8]) = (&[], &[]);
    let (mut base_revision, mut base_rows, mut collected_at_us) = (0, 0, 0);
    let mut columns = Vec::with_capacity(COLUMNS_RESERVED.min(message.len() / COLUMN_BYTES_MIN));
    let mut fields = Fields(message);
    while let Some(key) = fields.next_key()? {
        match key {
            (TABLE, kind) => table = fields.bytes(kind)?,
            (BASE_REVISION, kind) => base_revision = fields.number(kind)?,
            (BASE_ROWS, kind) => base_rows = fields.number(kind)? as u32,
            (COLLECTED_AT_US, kind) => collected_at_us = fields.number(kind)?.cast_signed(),
            (OPERATIONS, kind) => operations = fields.bytes(kind)?,
            (COLUMNS, kind) => columns.push(read_column(fields.bytes(kind)?)?),
            unknown => fields.skip(unknown)?,
        }
    }
    let table = str::from_utf8(table).map_err(malformed)?.parse()?;
    Ok(TableDelta { table, base_revision, base_rows, collected_at_us, operations: operations.to_vec(), columns })
}

fn read_column(message: &[u8]) -> Result<(ColumnName, Vec<u8>), Invalid> {
    let (mut name, mut values): (&[u8], &[u8]) = (&[], &[]);
    let mut fields = Fields(message);
    while let Some(key) = fields.next_key()? {
        match key {
            (NAME, kind) => name = fields.bytes(kind)?,
            (VALUES, kind) => values = fields.bytes(kind)?,
            unknown => fields.skip(unknown)?,
        }
    }
    Ok((column_name(name)?, values.to_vec()))
}

/// The unread part of a message.
struct Fields<'a>(&'a [u8]);

impl<'a> Fields<'a> {
    fn next_key(&mut self) -> Result<Option<(u32, WireType)>, Invalid> {
        (!self.0.is_empty()).then(|| decode_key(&mut self.0).map_err(malformed)).transpose()
    }

    fn number(&mut self, kind: WireType) -> Result<u64, Invalid> {
        check_wire_type(WireType::Varint, kind).and_then(|()| decode_varint(&mut self.0)).map_err(malformed)
    }

    fn bytes(&mut self, kind: WireType) -> Result<&'a [u8], Invalid> {
        check_wire_type(WireType::LengthDelimited, kind).map_err(malformed)?;
        let length = usize::try_from(decode_varint(&mut self.0).map_err(malformed)?).map_err(malformed)?;
        self.0.split_off(..length).ok_or_else(|| malformed("a field is truncated"))
    }

    fn skip(&mut self, (field, kind): (u32, WireType)) -> Result<(), Invalid> {
        skip_field(kind, field, &mut self.0, DecodeContext::default()).map_err(malformed)
    }
}

fn malformed(why: impl ToString) -> Invalid {
    Invalid::new(why.to_string(), "expected a TableDeltas message")
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use prost::Message;

    use super::*;
    use crate::wire;

    fn number() -> impl Strategy<Value = u64> {
        prop_oneof![0..2_u64, any::<u64>()]
    }

    fn delta() -> impl Strategy<Value = wire::TableDelta> {
        let bytes = || prop_oneof![vec(any::<u8>(), 0..3), vec(any::<u8>(), 100..200)];
        let column = ("[a-z]{1,64}", bytes()).prop_map(|(name, values)| wire::ColumnDelta { name, values });
        ("t[a-z]{0,3}_", number(), number(), number(), bytes(), vec(column, 0..4)).prop_map(
            |(table, base_revision, rows, at_us, operations, columns)| wire::TableDelta {
                table,
                base_revision,
                base_rows: rows as u32,
                collected_at_us: at_us.cast_signed(),
                operations,
                columns,
            },
        )
    }

    fn generated(bytes: &[u8]) -> Option<Vec<TableDelta>> {
        wire::TableDeltas::decode(bytes).ok()?.deltas.into_iter().map(|delta| delta.try_into().ok()).collect()
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn codec_agrees_with_the_generated_message(deltas in vec(delta(), 0..3), damage in vec(any::<(usize, u8)>(), 8)) {
            let bytes = wire::TableDeltas { deltas }.encode_to_vec();
            let decoded = TableDelta::decode_all(&bytes).unwrap();
            prop_assert_eq!(&TableDelta::encode_all(&decoded), &bytes);
            prop_assert_eq!(Some(decoded), generated(&bytes));
            for (at, byte) in damage.into_iter().filter(|_| !bytes.is_empty()) {
                let (at, mut damaged) = (at % bytes.len(), bytes.clone());
                damaged[at] = byte;
                prop_assert_eq!(TableDelta::decode_all(&damaged).ok(), generated(&damaged));
                prop_assert_eq!(TableDelta::decode_all(&bytes[..at]).ok(), generated(&bytes[..at]));
            }
        }
    }
}
