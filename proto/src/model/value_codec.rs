//! The encoding of one value in packed rows and deltas: a type tag and a payload, as postcard writes them.

use super::ValueRef;

// The variant indexes of `Value`.
pub(super) const NULL: u8 = 0;
const BOOL: u8 = 1;
const INT64: u8 = 2;
const UINT64: u8 = 3;
const FLOAT64: u8 = 4;
const TEXT: u8 = 5;
const BYTES: u8 = 6;
const TIMESTAMP: u8 = 7;

pub(super) const WELL_FORMED: &str = "only `PackedRowsBuilder` creates packed rows";

#[inline]
pub(super) fn write_varint(to: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        to.push(number as u8 | 0x80);
        number >>= 7;
    }
    to.push(number as u8);
}

/// Returns `None` if the number is truncated or has more than 64 bits.
#[inline]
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

#[inline]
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
#[inline]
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

/// The size in bytes of the first value, which is well formed.
#[inline]
pub(super) fn value_length(bytes: &[u8]) -> usize {
    match bytes[0] {
        NULL => 1,
        FLOAT64 => 9,
        TEXT | BYTES => {
            let mut payload = &bytes[1..];
            let length = read_varint(&mut payload).expect(WELL_FORMED) as usize;
            bytes.len() - payload.len() + length
        }
        _ => 2 + bytes[1..].iter().take_while(|byte| **byte >= 0x80).count(),
    }
}

/// The number of leading NULLs, up to eight. Built-in tables have long runs of columns that only one kind of database
/// fills.
#[inline]
pub(super) fn null_run(bytes: &[u8]) -> usize {
    match bytes.first_chunk() {
        Some(word) => u64::from_le_bytes(*word).trailing_zeros() as usize / 8,
        None => bytes.iter().take_while(|byte| **byte == NULL).count(),
    }
}
