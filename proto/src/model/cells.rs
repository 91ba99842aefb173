//! A row encoding for small results, whose values are read in place from a single buffer.

use bytes::{Buf, Bytes};

use super::{DataType, Invalid, ValueRef};

/// Encodes values in row order. Each is its length plus one (LEB128), then its bytes; a single 0 is NULL.
#[derive(Debug, Default)]
pub struct CellsWriter(Vec<u8>);

impl CellsWriter {
    /// Creates a writer with space for `bytes`.
    #[doc(hidden)]
    pub fn with_capacity(bytes: usize) -> Self {
        Self(Vec::with_capacity(bytes))
    }

    /// Appends a value.
    #[inline]
    pub fn push(&mut self, value: ValueRef<'_>) {
        match value {
            ValueRef::Null => self.0.push(0),
            ValueRef::Bool(value) => self.0.extend([2, u8::from(value)]),
            ValueRef::Int64(value) | ValueRef::Timestamp(value) => self.of_bytes(&value.to_le_bytes()),
            ValueRef::UInt64(value) => self.of_bytes(&value.to_le_bytes()),
            ValueRef::Float64(value) => self.of_bytes(&value.to_le_bytes()),
            ValueRef::Text(value) => self.of_bytes(value.as_bytes()),
            ValueRef::Bytes(value) => self.of_bytes(value),
        }
    }

    #[inline]
    fn of_bytes(&mut self, bytes: &[u8]) {
        let mut length = bytes.len() + 1;
        while length >= 0x80 {
            self.0.push(length as u8 | 0x80);
            length >>= 7;
        }
        self.0.push(length as u8);
        self.0.extend_from_slice(bytes);
    }

    /// Returns the number of bytes written.
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// Returns the encoded rows.
    pub fn finish(self) -> Bytes {
        self.0.into()
    }
}

/// Validated rows in the encoding of [`CellsWriter`]. Each value has its column's type or is NULL.
#[derive(Debug, Clone)]
pub struct Cells {
    bytes: Bytes,
    /// The start and end offset of each value. A start of 0 means NULL, because any other value follows a length
    /// prefix.
    places: Vec<(u32, u32)>,
    columns: usize,
}

impl Cells {
    /// Validates and indexes `rows` rows whose columns have the given types.
    ///
    /// # Errors
    /// If the bytes are truncated, contain an invalid value or hold a different number of rows.
    pub fn parse(bytes: Bytes, types: &[DataType], rows: u64) -> Result<Self, Invalid> {
        let invalid = |what: &str| {
            Invalid::new(format!("malformed result: the rows {what}"), "use compatible client and server versions")
        };
        let values = usize::try_from(rows).ok().and_then(|rows| rows.checked_mul(types.len()));
        // Bound the declared row count before allocating: a value takes at least one byte, and a row at least one
        // value.
        let values = values.filter(|values| *values <= bytes.len() && (rows == 0 || *values > 0));
        let values = values.ok_or_else(|| invalid("are fewer than declared"))?;
        let mut rest = &bytes[..];
        let mut places = Vec::with_capacity(values);
        for data_type in types.iter().cycle().take(values) {
            let length = length(&mut rest).ok_or_else(|| invalid("are truncated"))?;
            let Some(length) = length.checked_sub(1) else {
                places.push((0, 0));
                continue;
            };
            let value = rest.get(..length).ok_or_else(|| invalid("are truncated"))?;
            if !is_value(value, *data_type) {
                return Err(invalid(&format!("contain an invalid {data_type} value")));
            }
            let from = bytes.len() - rest.len();
            let (Ok(from), Ok(to)) = (u32::try_from(from), u32::try_from(from + length)) else {
                return Err(invalid("are too long"));
            };
            places.push((from, to));
            rest.advance(length);
        }
        match rest.is_empty() {
            true => Ok(Self { bytes, places, columns: types.len() }),
            false => Err(invalid("are more than declared")),
        }
    }

    /// Returns the number of rows.
    pub fn rows(&self) -> usize {
        self.places.len().checked_div(self.columns).unwrap_or(0)
    }

    /// Returns one value. `data_type` must be the column's type.
    ///
    /// # Panics
    /// May panic if the position is out of range or `data_type` differs from the type passed to [`Cells::parse`].
    pub fn get(&self, row: usize, column: usize, data_type: DataType) -> ValueRef<'_> {
        let (from, to) = self.places[row * self.columns + column];
        if from == 0 {
            return ValueRef::Null;
        }
        let value = &self.bytes[from as usize..to as usize];
        let number = || <[u8; 8]>::try_from(value).expect("eight bytes: they were looked at");
        match data_type {
            DataType::Bool => ValueRef::Bool(value == [1]),
            DataType::Int64 => ValueRef::Int64(i64::from_le_bytes(number())),
            DataType::UInt64 => ValueRef::UInt64(u64::from_le_bytes(number())),
            DataType::Float64 => ValueRef::Float64(f64::from_le_bytes(number())),
            DataType::Text => ValueRef::Text(std::str::from_utf8(value).expect("UTF-8: it was looked at")),
            DataType::Bytes => ValueRef::Bytes(value),
            DataType::Timestamp => ValueRef::Timestamp(i64::from_le_bytes(number())),
        }
    }
}

/// Consumes a value's LEB128 length prefix.
fn length(rest: &mut &[u8]) -> Option<usize> {
    let mut length = 0;
    for shift in (0..32).step_by(7) {
        let byte = *rest.first()?;
        rest.advance(1);
        length |= usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(length);
        }
    }
    None
}

fn is_value(bytes: &[u8], data_type: DataType) -> bool {
    match data_type {
        DataType::Bool => matches!(bytes, [0 | 1]),
        DataType::Int64 | DataType::UInt64 | DataType::Float64 | DataType::Timestamp => bytes.len() == 8,
        DataType::Text => bytes.is_ascii() || std::str::from_utf8(bytes).is_ok(),
        DataType::Bytes => true,
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const TYPES: [DataType; 7] = [
        DataType::Bool,
        DataType::Int64,
        DataType::UInt64,
        DataType::Float64,
        DataType::Text,
        DataType::Bytes,
        DataType::Timestamp,
    ];

    fn written(values: &[ValueRef<'_>]) -> Bytes {
        let mut writer = CellsWriter::default();
        values.iter().for_each(|value| writer.push(*value));
        assert_eq!(writer.bytes(), writer.0.len());
        writer.finish()
    }

    fn row() -> Vec<ValueRef<'static>> {
        vec![
            ValueRef::Bool(true),
            ValueRef::Int64(-2),
            ValueRef::UInt64(3),
            ValueRef::Float64(0.5),
            ValueRef::Text("ü"),
            ValueRef::Bytes(&[0xff]),
            ValueRef::Timestamp(7),
        ]
    }

    fn read(cells: &Cells, row: usize) -> Vec<ValueRef<'_>> {
        TYPES.iter().enumerate().map(|(column, of)| cells.get(row, column, *of)).collect()
    }

    /// Clients and replicas of different versions exchange this encoding.
    #[test]
    fn cell_encoding_is_stable_across_versions() {
        let bytes = written(&[&row()[..], &[ValueRef::Null, ValueRef::Text("")]].concat());
        let expected = [
            &[2, 1, 9, 0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 9, 3, 0, 0, 0, 0, 0, 0, 0][..],
            &[9, 0, 0, 0, 0, 0, 0, 0xe0, 0x3f, 3, 0xc3, 0xbc, 2, 0xff, 9, 7, 0, 0, 0, 0, 0, 0, 0, 0, 1],
        ];
        assert_eq!(bytes, expected.concat());
    }

    #[test]
    fn rows_round_trip_and_wrong_row_counts_are_rejected() {
        let long = "x".repeat(300);
        let second =
            [ValueRef::Null; 4].into_iter().chain([ValueRef::Text(&long), ValueRef::Bytes(b""), ValueRef::Null]);
        let rows = [row(), second.collect()];
        let cells = Cells::parse(written(&rows.concat()), &TYPES, 2).unwrap();
        assert_eq!(cells.rows(), 2);
        assert_eq!([read(&cells, 0), read(&cells, 1)], rows);
        assert_eq!(Cells::parse(Bytes::new(), &TYPES, 0).unwrap().rows(), 0);
        for rows in [0, 1, 3, u64::MAX] {
            Cells::parse(written(&[row(), row()].concat()), &TYPES, rows).unwrap_err();
        }
        Cells::parse(Bytes::new(), &[], u64::MAX).unwrap_err();
    }

    proptest! {
        /// A server's reply is untrusted input, so parsing it must never panic.
        #[test]
        fn arbitrary_bytes_never_panic(bytes in prop::collection::vec(any::<u8>(), 0..64), rows in 0..4_u64) {
            if let Ok(cells) = Cells::parse(bytes.into(), &TYPES, rows) {
                (0..cells.rows()).for_each(|row| drop(read(&cells, row)));
            }
        }

        #[test]
        fn single_byte_corruption_never_panics(at in any::<prop::sample::Index>(), byte in any::<u8>()) {
            let mut bytes = written(&row()).to_vec();
            *at.get_mut(&mut bytes) = byte;
            if let Ok(cells) = Cells::parse(bytes.into(), &TYPES, 1) {
                read(&cells, 0);
            }
        }
    }
}
