//! Applies the patches of one column of one node, in storage order.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BinaryBuilder, BooleanArray, PrimitiveArray, StringArray, UInt64Array,
    UInt64Builder, new_null_array,
};
use arrow::datatypes::{
    ArrowPrimitiveType, DataType as ArrowType, Float64Type, Int64Type, TimestampMicrosecondType, UInt64Type,
};
use unum_catalog::tables::columnar;
use unum_proto::model::DataType;

use super::add_difference;
use super::replay::Lifetime;
use crate::{Error, Result};

/// The values that later patches build on, by slot. A column takes no memory until it has a value.
pub(super) struct Values {
    data_type: DataType,
    arrow_type: ArrowType,
    slots: usize,
    words: Vec<Option<u64>>,
    strings: Vec<Option<Box<[u8]>>>,
    string_bytes: usize,
    /// The length of the longest string passed to [`Self::measure`].
    longest: usize,
}

/// The patches of a string column, unless all are NULL.
fn strings(patches: &ArrayRef) -> Option<BinaryArray> {
    let text = patches.as_string_opt::<i32>().map(|text| text.clone().into());
    text.or_else(|| patches.as_binary_opt::<i32>().cloned())
}

impl Values {
    pub(super) fn new(data_type: DataType, slots: usize) -> Self {
        let arrow_type = columnar::field("", data_type, "").data_type().clone();
        Self { data_type, arrow_type, slots, words: Vec::new(), strings: Vec::new(), string_bytes: 0, longest: 0 }
    }

    pub(super) fn bytes(&self) -> usize {
        size_of_val(self.words.as_slice()) + size_of_val(self.strings.as_slice()) + self.string_bytes
    }

    /// The length of the longest string that these patches or earlier ones can put in a row.
    pub(super) fn measure(&mut self, patches: &ArrayRef) -> usize {
        if let Some(strings) = strings(patches) {
            self.longest = strings.offsets().lengths().fold(self.longest, usize::max);
        }
        self.longest
    }

    /// Applies one patch per version, and returns the values of the `selected` versions for which `is_selected` is set.
    pub(super) fn apply(
        &mut self,
        patches: &ArrayRef,
        versions: &[Lifetime],
        (is_selected, selected): (&[bool], usize),
    ) -> Result<ArrayRef> {
        if self.bytes() == 0 && patches.logical_null_count() == patches.len() {
            return Ok(new_null_array(&self.arrow_type, selected));
        }
        let versions = versions.iter().zip(is_selected.iter().copied()).enumerate();
        Ok(match self.data_type {
            DataType::Text => {
                let bytes = self.apply_strings(patches, versions, selected);
                Arc::new(StringArray::try_from_binary(bytes).map_err(Error::encoding)?)
            }
            DataType::Bytes => Arc::new(self.apply_strings(patches, versions, selected)),
            DataType::Bool => {
                Arc::new(BooleanArray::from_unary(&self.apply_words(patches, versions, selected), |word| word != 0))
            }
            DataType::UInt64 => Arc::new(self.apply_words(patches, versions, selected)),
            DataType::Int64 => typed::<Int64Type>(self.apply_words(patches, versions, selected)),
            DataType::Float64 => typed::<Float64Type>(self.apply_words(patches, versions, selected)),
            DataType::Timestamp => typed::<TimestampMicrosecondType>(self.apply_words(patches, versions, selected)),
        })
    }

    fn apply_words<'a>(
        &mut self,
        patches: &ArrayRef,
        versions: impl Iterator<Item = (usize, (&'a Lifetime, bool))>,
        selected: usize,
    ) -> UInt64Array {
        self.words.resize(self.slots, None);
        let (patches, mut result) = (patches.as_primitive_opt::<UInt64Type>(), UInt64Builder::with_capacity(selected));
        for (row, (version, is_selected)) in versions {
            let slot = &mut self.words[version.slot as usize];
            let word = match patches.filter(|patches| patches.is_valid(row)) {
                Some(patches) => Some(add_difference(slot.unwrap_or(0), patches.value(row))),
                None => *slot,
            };
            *slot = word.filter(|_| version.has_successor);
            if is_selected {
                result.append_option(word);
            }
        }
        result.finish()
    }

    fn apply_strings<'a>(
        &mut self,
        patches: &ArrayRef,
        versions: impl Iterator<Item = (usize, (&'a Lifetime, bool))>,
        selected: usize,
    ) -> BinaryArray {
        self.strings.resize(self.slots, None);
        let (patches, mut result) = (strings(patches), BinaryBuilder::with_capacity(selected, 0));
        let length = |slot: &Option<Box<[u8]>>| slot.as_ref().map_or(0, |string| string.len());
        for (row, (version, is_selected)) in versions {
            let slot = &mut self.strings[version.slot as usize];
            let patch = patches.as_ref().filter(|patches| patches.is_valid(row)).map(|patches| patches.value(row));
            if is_selected {
                result.append_option(patch.or(slot.as_deref()));
            }
            if patch.is_some() || !version.has_successor {
                self.string_bytes -= length(slot);
                *slot = patch.filter(|_| version.has_successor).map(Box::from);
                self.string_bytes += length(slot);
            }
        }
        result.finish()
    }
}

/// Reads the bits of words as another type.
fn typed<T: ArrowPrimitiveType>(words: UInt64Array) -> ArrayRef {
    let (_, values, nulls) = words.into_parts();
    Arc::new(PrimitiveArray::<T>::new(values.into_inner().into(), nulls))
}
