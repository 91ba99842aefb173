//! Rows in one buffer, in the encoding that Raft snapshots and the state hash use.
//!
//! A row is its number of values, then each value as a type tag and a payload; this equals postcard's encoding of a
//! [`Row`]. Packed rows take a fraction of the memory of `Vec<Row>`, and hashing, saving and comparing them is a pass
//! over bytes. In exchange, reading a value skips the ones before it.

use std::fmt;
use std::ops::{Deref, Range};
use std::sync::OnceLock;

use serde::de::{SeqAccess, Visitor};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::value_codec::{
    NULL, WELL_FORMED, null_run, read_value, read_varint, value_length, write_value, write_varint,
};
use super::{Row, Value, ValueRef};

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
        rows.iter().for_each(|row| builder.push_trimmed(row));
        builder.finish()
    }

    /// The number of rows.
    #[inline]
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
    #[inline]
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
    #[inline]
    pub fn values(self) -> Values<'a> {
        let mut rest = self.0;
        let left = read_varint(&mut rest).expect(WELL_FORMED) as usize;
        Values { rest, left }
    }

    /// The value of a column. A row may end before its table's last column; the rest is NULL.
    #[inline]
    pub fn value(self, position: usize) -> ValueRef<'a> {
        self.values().nth(position).unwrap_or(ValueRef::Null)
    }

    /// The position and the value of each column that is not NULL.
    #[inline]
    pub fn non_null(self) -> impl Iterator<Item = (usize, ValueRef<'a>)> {
        let mut values = self.values();
        let count = values.left;
        std::iter::from_fn(move || {
            while values.rest.first() == Some(&NULL) {
                let nulls = null_run(values.rest);
                (values.rest, values.left) = (&values.rest[nulls..], values.left - nulls);
            }
            Some((count - values.left, values.next()?))
        })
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
    #[inline]
    pub(super) fn take_encoded(&mut self, count: usize) -> &'a [u8] {
        let bytes = self.rest;
        if count >= self.left {
            (self.rest, self.left) = (&[], 0);
            return bytes;
        }
        let (mut rest, mut todo) = (bytes, count);
        while todo > 0 {
            let (values, length) = match rest[0] {
                NULL => (null_run(rest).min(todo), null_run(rest).min(todo)),
                _ => (1, value_length(rest)),
            };
            (rest, todo) = (&rest[length..], todo - values);
        }
        (self.rest, self.left) = (rest, self.left - count);
        &bytes[..bytes.len() - rest.len()]
    }

    /// Consumes the leading values that both rows have in common, and returns their number.
    pub(super) fn skip_equal(&mut self, other: &mut Self) -> usize {
        let common = common_prefix(self.rest, other.rest);
        let (mut at, mut count) = (0, 0);
        while at < common {
            let (values, length) = match self.rest[at] {
                NULL => (null_run(&self.rest[at..common]), null_run(&self.rest[at..common])),
                _ => (1, value_length(&self.rest[at..])),
            };
            if at + length > common {
                break;
            }
            (at, count) = (at + length, count + values);
        }
        for row in [self, other] {
            (row.rest, row.left) = (&row.rest[at..], row.left - count);
        }
        count
    }

    /// Whether the remaining values of both rows are equal.
    pub(super) fn has_same_rest(&self, other: &Self) -> bool {
        self.rest == other.rest
    }
}

fn common_prefix(one: &[u8], other: &[u8]) -> usize {
    let words = one.as_chunks::<8>().0.iter().zip(other.as_chunks::<8>().0);
    let at = 8 * words.take_while(|(one, other)| one == other).count();
    at + one[at..].iter().zip(&other[at..]).take_while(|(one, other)| one == other).count()
}

impl<'a> Iterator for Values<'a> {
    type Item = ValueRef<'a>;

    #[inline]
    fn next(&mut self) -> Option<ValueRef<'a>> {
        self.left = self.left.checked_sub(1)?;
        Some(read_value(&mut self.rest).expect(WELL_FORMED))
    }

    #[inline]
    fn nth(&mut self, skipped: usize) -> Option<ValueRef<'a>> {
        self.take_encoded(skipped);
        self.next()
    }

    #[inline]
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

    /// Appends a row without its trailing NULLs.
    pub fn push_trimmed(&mut self, row: &[Value]) {
        let end = row.iter().rposition(|value| !matches!(value, Value::Null)).map_or(0, |last| last + 1);
        self.push(row[..end].iter().map(ValueRef::from));
    }

    /// Appends copies of consecutive rows.
    pub fn push_rows(&mut self, rows: &PackedRows, range: Range<usize>) {
        let start = range.start.checked_sub(1).map_or(0, |before| rows.ends[before]);
        let (ends, offset) = (&rows.ends[range], self.end());
        self.bytes.extend_from_slice(&rows.bytes[start as usize..*ends.last().unwrap_or(&start) as usize]);
        self.ends.extend(ends.iter().map(|end| end - start + offset));
    }

    /// Appends a copy of a packed row.
    #[inline]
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

    #[inline]
    fn end_row(&mut self) {
        self.ends.push(self.end());
    }

    #[inline]
    fn end(&self) -> u32 {
        u32::try_from(self.bytes.len()).expect("tables are limited to 1 GiB")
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

    pub(crate) fn config() -> ProptestConfig {
        ProptestConfig { rng_seed: RngSeed::Fixed(58), failure_persistence: None, ..ProptestConfig::default() }
    }

    pub(crate) fn value() -> impl Strategy<Value = Value> {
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
        fn packed_rows_are_encoded_exactly_as_postcard_encodes_them(rows in prop::collection::vec(row(), 0..4)) {
            let packed = PackedRows::from(&rows[..]);
            let expected = postcard::to_stdvec(&rows).unwrap();
            prop_assert_eq!(packed.as_bytes(), &expected[1..]);
            prop_assert_eq!(&postcard::to_stdvec(&packed).unwrap(), &expected);
            prop_assert_eq!(&postcard::from_bytes::<PackedRows>(&expected).unwrap(), &packed);
            prop_assert_eq!(&packed.to_rows(), &rows);
            for (row, packed) in rows.iter().zip(packed.refs()) {
                let non_null = row.iter().map(ValueRef::from).enumerate().filter(|(_, value)| *value != ValueRef::Null);
                prop_assert_eq!(packed.non_null().collect::<Vec<_>>(), non_null.collect::<Vec<_>>());
                for position in 0..row.len() + 2 {
                    prop_assert_eq!(packed.value(position), row.get(position).map_or(ValueRef::Null, ValueRef::from));
                }
            }
        }
    }
}
