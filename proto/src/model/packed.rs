//! Rows in one buffer, in the encoding that Raft snapshots and the state hash use.
//!
//! A row is its number of values, then each value as a type tag and a payload; this equals postcard's encoding of a
//! [`Row`]. Packed rows take a fraction of the memory of `Vec<Row>`, and hashing, saving and comparing them is a pass
//! over bytes. In exchange, reading a value skips the ones before it.

use std::fmt;
use std::ops::Deref;
use std::sync::OnceLock;

use serde::de::{SeqAccess, Visitor};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Row, Value, ValueRef};

// The variant indexes of `Value`.
pub(super) const NULL: u8 = 0;
const BOOL: u8 = 1;
const INT64: u8 = 2;
const UINT64: u8 = 3;
const FLOAT64: u8 = 4;
const TEXT: u8 = 5;
const BYTES: u8 = 6;
const TIMESTAMP: u8 = 7;

const WELL_FORMED: &str = "only `PackedRowsBuilder` creates packed rows";

/// A sequence of rows.
///
/// Read it with [`PackedRows::refs`]. Dereferencing to `[Row]` is for callers that predate this type: it decodes all
/// rows and keeps the copy.
#[derive(Default)]
pub struct PackedRows {
    bytes: Box<[u8]>,
    /// The offset after each row.
    ends: Box<[u32]>,
    decoded: OnceLock<Box<[Row]>>,
}

/// One row of [`PackedRows`]. Rows are equal if their encodings are.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct RowRef<'a>(&'a [u8]);

/// The remaining values of a row.
#[derive(Debug, Clone)]
pub struct Values<'a> {
    rest: &'a [u8],
    left: usize,
}

/// Builds [`PackedRows`] of less than 4 GiB.
#[derive(Debug, Default)]
pub struct PackedRowsBuilder {
    bytes: Vec<u8>,
    ends: Vec<u32>,
}

impl PackedRows {
    /// Packs rows without their trailing NULLs, as the catalog stores them.
    pub fn trimmed(rows: &[Row]) -> Self {
        let mut builder = PackedRowsBuilder::default();
        for row in rows {
            let end = row.iter().rposition(|value| !matches!(value, Value::Null)).map_or(0, |last| last + 1);
            builder.push(row[..end].iter().map(ValueRef::from));
        }
        builder.finish()
    }

    /// The number of rows.
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    /// Whether there are no rows.
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// The encoded rows, without their count.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The row at `index`.
    ///
    /// # Panics
    /// If there is no such row.
    pub fn row(&self, index: usize) -> RowRef<'_> {
        let start = index.checked_sub(1).map_or(0, |before| self.ends[before]);
        RowRef(&self.bytes[start as usize..self.ends[index] as usize])
    }

    /// All rows, in order.
    pub fn refs(&self) -> impl ExactSizeIterator<Item = RowRef<'_>> + DoubleEndedIterator + Clone {
        (0..self.len()).map(|index| self.row(index))
    }

    /// The sum of [`Value::bytes`] over all values.
    pub fn value_bytes(&self) -> u64 {
        self.refs().flat_map(RowRef::values).map(|value| value.bytes() as u64).sum()
    }

    /// Decodes all rows.
    pub fn to_rows(&self) -> Vec<Row> {
        self.refs().map(RowRef::to_row).collect()
    }
}

impl<'a> RowRef<'a> {
    /// A row without values.
    pub(super) const EMPTY: Self = Self(&[0]);

    /// The values, in column order.
    pub fn values(self) -> Values<'a> {
        let mut rest = self.0;
        let left = read_varint(&mut rest).expect(WELL_FORMED) as usize;
        Values { rest, left }
    }

    /// The value of a column. A row may end before its table's last column; the rest is NULL.
    pub fn value(self, position: usize) -> ValueRef<'a> {
        self.values().nth(position).unwrap_or(ValueRef::Null)
    }

    /// Decodes the row.
    pub fn to_row(self) -> Row {
        self.values().map(Value::from).collect()
    }

    /// The encoded row.
    pub fn as_bytes(self) -> &'a [u8] {
        self.0
    }
}

impl<'a> Values<'a> {
    /// Consumes up to `count` values and returns their encoding.
    pub(super) fn take_encoded(&mut self, count: usize) -> &'a [u8] {
        let bytes = self.rest;
        let mut todo = count.min(self.left);
        self.left -= todo;
        let mut at = if self.left == 0 { bytes.len() } else { 0 };
        while todo > 0 && self.left > 0 {
            // Built-in tables have long runs of columns that only one kind of database fills.
            if todo >= 8 && bytes[at..at + 8] == [NULL; 8] {
                (at, todo) = (at + 8, todo - 8);
                continue;
            }
            at += 1;
            match bytes[at - 1] {
                NULL => {}
                BOOL => at += 1,
                FLOAT64 => at += 8,
                TEXT | BYTES => {
                    let mut payload = &bytes[at..];
                    let length = read_varint(&mut payload).expect(WELL_FORMED) as usize;
                    at = bytes.len() - payload.len() + length;
                }
                _ => {
                    while bytes[at] >= 0x80 {
                        at += 1;
                    }
                    at += 1;
                }
            }
            todo -= 1;
        }
        let (taken, rest) = bytes.split_at(at);
        self.rest = rest;
        taken
    }
}

impl<'a> Iterator for Values<'a> {
    type Item = ValueRef<'a>;

    fn next(&mut self) -> Option<ValueRef<'a>> {
        self.left = self.left.checked_sub(1)?;
        Some(read_value(&mut self.rest).expect(WELL_FORMED))
    }

    fn nth(&mut self, skipped: usize) -> Option<ValueRef<'a>> {
        self.take_encoded(skipped);
        self.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Values<'_> {}

impl PackedRowsBuilder {
    /// Creates a builder with room for a copy of `rows` that grows slightly.
    pub fn sized_like(rows: &PackedRows) -> Self {
        let bytes = rows.bytes.len();
        Self { bytes: Vec::with_capacity(bytes + bytes / 32), ends: Vec::with_capacity(rows.len()) }
    }

    /// Appends a row.
    pub fn push<'a>(&mut self, values: impl ExactSizeIterator<Item = ValueRef<'a>>) {
        write_varint(&mut self.bytes, values.len() as u64);
        values.for_each(|value| write_value(&mut self.bytes, value));
        self.end_row();
    }

    /// Appends a copy of a packed row.
    pub fn push_row(&mut self, row: RowRef<'_>) {
        self.bytes.extend_from_slice(row.0);
        self.end_row();
    }

    /// Appends a row of `count` encoded values.
    pub(super) fn push_encoded(&mut self, count: usize, values: &[u8]) {
        write_varint(&mut self.bytes, count as u64);
        self.bytes.extend_from_slice(values);
        self.end_row();
    }

    fn end_row(&mut self) {
        self.ends.push(u32::try_from(self.bytes.len()).expect("tables are limited to 1 GiB"));
    }

    /// The number of rows and their size in bytes.
    pub fn size(&self) -> (usize, usize) {
        (self.ends.len(), self.bytes.len())
    }

    /// Returns the rows.
    pub fn finish(self) -> PackedRows {
        PackedRows { bytes: self.bytes.into(), ends: self.ends.into(), decoded: OnceLock::new() }
    }
}

pub(super) fn write_varint(to: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        to.push(number as u8 | 0x80);
        number >>= 7;
    }
    to.push(number as u8);
}

/// Returns `None` if the number is truncated or has more than 64 bits.
pub(super) fn read_varint(from: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *from.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return (shift < 63 || byte <= 1).then_some(number);
        }
    }
    None
}

pub(super) fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}

pub(super) fn unzigzag(number: u64) -> i64 {
    (number >> 1) as i64 ^ -((number & 1) as i64)
}

pub(super) fn write_value(to: &mut Vec<u8>, value: ValueRef<'_>) {
    let (tag, number, bytes) = match value {
        ValueRef::Null => return to.push(NULL),
        ValueRef::Float64(value) => {
            to.push(FLOAT64);
            return to.extend_from_slice(&value.to_le_bytes());
        }
        ValueRef::Bool(value) => (BOOL, value.into(), &[][..]),
        ValueRef::Int64(value) => (INT64, zigzag(value), &[][..]),
        ValueRef::UInt64(value) => (UINT64, value, &[][..]),
        ValueRef::Timestamp(value) => (TIMESTAMP, zigzag(value), &[][..]),
        ValueRef::Text(value) => (TEXT, value.len() as u64, value.as_bytes()),
        ValueRef::Bytes(value) => (BYTES, value.len() as u64, value),
    };
    to.push(tag);
    write_varint(to, number);
    to.extend_from_slice(bytes);
}

/// Returns `None` if the bytes do not start with a value.
pub(super) fn read_value<'a>(from: &mut &'a [u8]) -> Option<ValueRef<'a>> {
    let bytes = |from: &mut &'a [u8]| {
        let length = usize::try_from(read_varint(from)?).ok()?;
        from.split_off(..length)
    };
    Some(match *from.split_off_first()? {
        NULL => ValueRef::Null,
        BOOL => ValueRef::Bool(*from.split_off_first().filter(|byte| **byte <= 1)? == 1),
        INT64 => ValueRef::Int64(unzigzag(read_varint(from)?)),
        UINT64 => ValueRef::UInt64(read_varint(from)?),
        FLOAT64 => ValueRef::Float64(f64::from_le_bytes(from.split_off(..8)?.try_into().ok()?)),
        TEXT => ValueRef::Text(std::str::from_utf8(bytes(from)?).ok()?),
        BYTES => ValueRef::Bytes(bytes(from)?),
        TIMESTAMP => ValueRef::Timestamp(unzigzag(read_varint(from)?)),
        _ => return None,
    })
}

impl From<&[Row]> for PackedRows {
    fn from(rows: &[Row]) -> Self {
        let mut builder = PackedRowsBuilder::default();
        rows.iter().for_each(|row| builder.push(row.iter().map(ValueRef::from)));
        builder.finish()
    }
}

impl From<Vec<Row>> for PackedRows {
    fn from(rows: Vec<Row>) -> Self {
        rows.as_slice().into()
    }
}

impl<'a> FromIterator<RowRef<'a>> for PackedRows {
    fn from_iter<I: IntoIterator<Item = RowRef<'a>>>(rows: I) -> Self {
        let mut builder = PackedRowsBuilder::default();
        rows.into_iter().for_each(|row| builder.push_row(row));
        builder.finish()
    }
}

impl Deref for PackedRows {
    type Target = [Row];

    fn deref(&self) -> &[Row] {
        self.decoded.get_or_init(|| self.to_rows().into())
    }
}

impl Clone for PackedRows {
    fn clone(&self) -> Self {
        Self { bytes: self.bytes.clone(), ends: self.ends.clone(), decoded: OnceLock::new() }
    }
}

/// Compares encodings, so a NaN equals itself.
impl PartialEq for PackedRows {
    fn eq(&self, other: &Self) -> bool {
        self.bytes == other.bytes
    }
}

impl fmt::Debug for PackedRows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.refs()).finish()
    }
}

impl fmt::Debug for RowRef<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.values()).finish()
    }
}

impl Serialize for PackedRows {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut rows = serializer.serialize_seq(Some(self.len()))?;
        self.refs().try_for_each(|row| rows.serialize_element(&row.values().collect::<Vec<_>>()))?;
        rows.end()
    }
}

impl<'de> Deserialize<'de> for PackedRows {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Rows;

        impl<'de> Visitor<'de> for Rows {
            type Value = PackedRows;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a sequence of rows")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut rows: A) -> Result<PackedRows, A::Error> {
                let mut builder = PackedRowsBuilder::default();
                while let Some(row) = rows.next_element::<Vec<ValueRef<'de>>>()? {
                    builder.push(row.into_iter());
                }
                Ok(builder.finish())
            }
        }

        deserializer.deserialize_seq(Rows)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    pub fn config() -> ProptestConfig {
        ProptestConfig { rng_seed: RngSeed::Fixed(58), failure_persistence: None, ..ProptestConfig::default() }
    }

    pub fn value() -> impl Strategy<Value = Value> {
        prop_oneof![
            8 => Just(Value::Null),
            1 => any::<bool>().prop_map(Value::Bool),
            1 => prop_oneof![any::<i64>(), -2..2i64, Just(i64::MIN)].prop_map(Value::Int64),
            1 => prop_oneof![any::<u64>(), 0..3u64, Just(u64::MAX)].prop_map(Value::UInt64),
            1 => any::<f64>().prop_map(|value| Value::Float64(value + 0.0)),
            1 => "[ab]|[\0é]{0,90}".prop_map(Value::Text),
            1 => prop::collection::vec(0..2u8, 0..20).prop_map(Value::Bytes),
            1 => any::<i64>().prop_map(Value::Timestamp),
        ]
    }

    fn row() -> impl Strategy<Value = Row> {
        let values = || prop::collection::vec(value(), 0..6);
        (values(), 0..140usize, values()).prop_map(|(head, gap, tail)| [head, vec![Value::Null; gap], tail].concat())
    }

    proptest! {
        #![proptest_config(config())]

        #[test]
        fn the_encoding_is_that_of_postcard(rows in prop::collection::vec(row(), 0..4)) {
            let packed = PackedRows::from(&rows[..]);
            let expected = postcard::to_stdvec(&rows).unwrap();
            prop_assert_eq!(packed.as_bytes(), &expected[1..]);
            prop_assert_eq!(&postcard::to_stdvec(&packed).unwrap(), &expected);
            prop_assert_eq!(&postcard::from_bytes::<PackedRows>(&expected).unwrap(), &packed);
            prop_assert_eq!(&packed.to_rows(), &rows);
            for (row, packed) in rows.iter().zip(packed.refs()) {
                for position in 0..row.len() + 2 {
                    prop_assert_eq!(packed.value(position), row.get(position).map_or(ValueRef::Null, ValueRef::from));
                }
            }
        }
    }
}
