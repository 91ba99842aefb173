//! One column of one node's table: an immutable Arrow array with its content hash.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, ArrowPrimitiveType, BooleanArray, NullBufferBuilder, PrimitiveArray, StringArray};
use arrow::buffer::{BooleanBuffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use arrow::datatypes::{Float64Type, Int64Type, TimestampMicrosecondType, ToByteSlice, UInt64Type};
use unum_proto::model::{DataType, ValueRef};
use xxhash_rust::xxh3::xxh3_64;

const _: () = assert!(cfg!(target_endian = "little"), "the state hash covers buffers of little-endian numbers");

/// Values of one type, of which at least one is not NULL. A NULL's slot holds zero, false or an empty string.
#[derive(Debug, PartialEq)]
pub(super) struct Column {
    /// The hash of the column, which contributes to the state hash.
    pub(super) hash: u64,
    pub(super) data_type: DataType,
    /// The length of the longest string.
    pub(super) longest: usize,
    values: Values,
    nulls: Option<NullBuffer>,
}

#[derive(Debug, PartialEq)]
enum Values {
    Bool(BooleanBuffer),
    /// The bits of integers, floats or timestamps.
    Words(ScalarBuffer<u64>),
    Text(StringArray),
}

impl Column {
    #[inline]
    pub(super) fn value(&self, row: usize) -> ValueRef<'_> {
        if self.nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            return ValueRef::Null;
        }
        match (&self.values, self.data_type) {
            (Values::Bool(bits), _) => ValueRef::Bool(bits.value(row)),
            (Values::Text(strings), _) => ValueRef::Text(strings.value(row)),
            (Values::Words(words), data_type) => from_word(data_type, words[row]),
        }
    }

    /// An array that shares this column's buffers.
    pub(super) fn array(&self) -> ArrayRef {
        match (&self.values, self.data_type) {
            (Values::Bool(bits), _) => Arc::new(BooleanArray::new(bits.clone(), self.nulls.clone())),
            (Values::Text(strings), _) => Arc::new(strings.clone()),
            (Values::Words(words), DataType::Int64) => self.primitive::<Int64Type>(words),
            (Values::Words(words), DataType::Float64) => self.primitive::<Float64Type>(words),
            (Values::Words(words), DataType::Timestamp) => self.primitive::<TimestampMicrosecondType>(words),
            (Values::Words(words), _) => self.primitive::<UInt64Type>(words),
        }
    }

    fn primitive<T: ArrowPrimitiveType>(&self, words: &ScalarBuffer<u64>) -> ArrayRef {
        Arc::new(PrimitiveArray::<T>::new(words.inner().clone().into(), self.nulls.clone()))
    }

    pub(super) fn null_count(&self) -> usize {
        self.nulls.as_ref().map_or(0, NullBuffer::null_count)
    }

    /// The total length of the strings.
    pub(super) fn text_bytes(&self) -> usize {
        if let Values::Text(strings) = &self.values { strings.values().len() } else { 0 }
    }
}

/// A value of any type but text, from its bits.
#[inline]
fn from_word(data_type: DataType, word: u64) -> ValueRef<'static> {
    match data_type {
        DataType::Bool => ValueRef::Bool(word != 0),
        DataType::Int64 => ValueRef::Int64(word as i64),
        DataType::Float64 => ValueRef::Float64(f64::from_bits(word)),
        DataType::Timestamp => ValueRef::Timestamp(word as i64),
        _ => ValueRef::UInt64(word),
    }
}

#[inline]
fn to_word(value: ValueRef<'_>) -> Option<u64> {
    match value {
        ValueRef::Null | ValueRef::Bytes(_) | ValueRef::Text(_) => None,
        ValueRef::Bool(value) => Some(value.into()),
        ValueRef::Int64(value) | ValueRef::Timestamp(value) => Some(value as u64),
        ValueRef::UInt64(value) => Some(value),
        ValueRef::Float64(value) => Some(value.to_bits()),
    }
}

/// Builds a [`Column`]. Its first value that is not NULL sets the type.
pub(super) struct ColumnBuilder {
    rows: usize,
    data_type: Option<DataType>,
    nulls: NullBufferBuilder,
    /// The values of any type but text.
    words: Vec<u64>,
    offsets: Vec<i32>,
    text: Vec<u8>,
}

impl ColumnBuilder {
    /// A builder for this many values, of the type of `base` if there is one.
    pub(super) fn new(rows: usize, base: Option<&Column>) -> Self {
        let (words, offsets, text) = Default::default();
        let mut builder = Self { rows, data_type: None, nulls: NullBufferBuilder::new(rows), words, offsets, text };
        if let Some(base) = base {
            builder.set_type(base.data_type);
            builder.text.reserve_exact(base.text_bytes() + base.text_bytes() / 32);
        }
        builder
    }

    fn set_type(&mut self, data_type: DataType) {
        self.data_type = Some(data_type);
        if data_type == DataType::Text {
            self.offsets.reserve_exact(self.rows + 1);
            self.offsets.resize(self.nulls.len() + 1, 0);
        } else {
            self.words.reserve_exact(self.rows);
            self.words.resize(self.nulls.len(), 0);
        }
    }

    /// Appends NULLs until there are `rows` values.
    #[inline]
    pub(super) fn pad_to(&mut self, rows: usize) {
        if rows > self.nulls.len() {
            self.nulls.append_n_nulls(rows - self.nulls.len());
            match self.data_type {
                Some(DataType::Text) => self.offsets.resize(rows + 1, self.text.len() as i32),
                Some(_) => self.words.resize(rows, 0),
                None => {}
            }
        }
    }

    /// Appends a value. Returns `None` if it is binary or has another type than the column.
    #[inline]
    pub(super) fn push(&mut self, value: ValueRef<'_>) -> Option<()> {
        match (value.data_type(), self.data_type) {
            (None, _) => {
                self.pad_to(self.nulls.len() + 1);
                return Some(());
            }
            (Some(first), None) => self.set_type(first),
            (own, known) if own != known => return None,
            _ => {}
        }
        match value {
            ValueRef::Text(text) => {
                self.text.extend_from_slice(text.as_bytes());
                self.offsets.push(i32::try_from(self.text.len()).ok()?);
            }
            value => self.words.push(to_word(value)?),
        }
        self.nulls.append_non_null();
        Some(())
    }

    /// Replaces a value in a column of any type but text. Returns `None` if `change` does, or returns another type.
    #[inline]
    pub(super) fn replace<'a>(
        &mut self,
        row: usize,
        change: impl FnOnce(ValueRef<'_>) -> Option<ValueRef<'a>>,
    ) -> Option<()> {
        let (data_type, word) = (self.data_type?, self.words.get_mut(row)?);
        let was_valid = self.nulls.is_valid(row);
        let value = change(if was_valid { from_word(data_type, *word) } else { ValueRef::Null })?;
        let is_valid = !matches!(value, ValueRef::Null);
        *word = if is_valid { to_word(value).filter(|_| value.data_type() == Some(data_type))? } else { 0 };
        if is_valid != was_valid {
            self.nulls.set_bit(row, is_valid);
        }
        Some(())
    }

    /// Appends rows of the column that was passed to [`Self::new`].
    #[inline]
    pub(super) fn extend(&mut self, base: Option<&Column>, rows: Range<usize>) {
        let Some(base) = base.filter(|_| !rows.is_empty()) else { return self.pad_to(self.nulls.len() + rows.len()) };
        match &base.nulls {
            Some(nulls) if rows.len() >= u64::BITS as usize => {
                self.nulls.append_buffer(&nulls.slice(rows.start, rows.len()))
            }
            Some(nulls) => rows.clone().for_each(|row| self.nulls.append(nulls.is_valid(row))),
            None => self.nulls.append_n_non_nulls(rows.len()),
        }
        match &base.values {
            Values::Bool(bits) => self.words.extend(rows.map(|row| u64::from(bits.value(row)))),
            Values::Words(words) => self.words.extend_from_slice(&words[rows]),
            Values::Text(strings) => {
                let offsets = &strings.value_offsets()[rows.start..=rows.end];
                let shift = self.text.len() as i32 - offsets[0];
                self.text.extend_from_slice(&strings.value_data()[offsets[0] as usize..offsets[rows.len()] as usize]);
                self.offsets.extend(offsets[1..].iter().map(|offset| offset + shift));
            }
        }
    }

    /// Pads the column with NULLs and hashes it. Returns `None` if all values are NULL.
    pub(super) fn finish(mut self) -> Option<Column> {
        let data_type = self.data_type?;
        self.pad_to(self.rows);
        let nulls = self.nulls.finish().filter(|nulls| nulls.null_count() > 0);
        if nulls.as_ref().map_or(0, NullBuffer::null_count) == self.rows {
            return None;
        }
        let validity: Vec<u64> =
            nulls.as_ref().map_or_else(Vec::new, |nulls| nulls.inner().bit_chunks().iter_padded().collect());
        let validity = &validity[..validity.len().min(self.rows.div_ceil(64))];
        let parts = [
            &[data_type as u8][..],
            validity.to_byte_slice(),
            self.words.to_byte_slice(),
            self.offsets.to_byte_slice(),
            &self.text,
        ];
        let hash = xxh3_64(parts.map(xxh3_64).to_byte_slice());
        let longest = self.offsets.windows(2).map(|ends| ends[1] - ends[0]).max().unwrap_or(0) as usize;
        let values = match data_type {
            DataType::Bool => Values::Bool(BooleanBuffer::collect_bool(self.rows, |row| self.words[row] != 0)),
            DataType::Text => {
                // Copy an oversized buffer instead of shrinking it in place, which could leave up to twice the needed
                // size allocated.
                let is_oversized = self.text.capacity() > self.text.len() + self.text.len() / 8;
                let text = if is_oversized { self.text.clone() } else { self.text };
                Values::Text(StringArray::new(OffsetBuffer::new(self.offsets.into()), text.into(), nulls.clone()))
            }
            _ => Values::Words(self.words.into()),
        };
        Some(Column { hash, data_type, longest, values, nulls })
    }
}
