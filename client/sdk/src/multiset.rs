//! Multisets of rows with signed counts, in which replicas and clients hold watched results and their changes.
//!
//! Rows are equal if their bits are: NULL equals NULL, `'a'` differs from `'A'`, and `0.0` from `-0.0`.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{RecordBatch, UInt64Array};
use arrow::compute::{concat_batches, take_record_batch};
use arrow::datatypes::{Field, Schema, SchemaRef};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, Rows, SortField};

/// Distinct rows in order of first appearance, each with a nonzero count.
#[derive(Debug, Clone)]
pub struct Multiset {
    rows: RecordBatch,
    counts: Vec<i64>,
}

impl Multiset {
    /// Sums the counts of equal rows. The result shares no buffers with `batches`.
    ///
    /// # Errors
    /// If the batches do not match the schema, or the number of counts differs from the number of rows.
    pub fn new(schema: &Schema, batches: &[RecordBatch], counts: &[i64]) -> Result<Self, ArrowError> {
        let rows = concat_batches(&nullable(schema), batches)?;
        let keys = keys(&rows)?;
        if keys.num_rows() != counts.len() {
            let why = format!("{} rows have {} counts", keys.num_rows(), counts.len());
            return Err(ArrowError::InvalidArgumentError(why));
        }
        let mut first_positions = HashMap::with_capacity(counts.len());
        let mut sums = vec![0_i64; counts.len()];
        for (position, (key, count)) in keys.iter().zip(counts).enumerate() {
            let sum = &mut sums[*first_positions.entry(key).or_insert(position)];
            *sum = sum.saturating_add(*count);
        }
        let (positions, counts): (Vec<u64>, Vec<i64>) = (0_u64..).zip(sums).filter(|(_, sum)| *sum != 0).unzip();
        Ok(Self { rows: take_record_batch(&rows, &UInt64Array::from(positions))?, counts })
    }

    /// A multiset with the same columns and no rows.
    #[must_use]
    pub fn cleared(&self) -> Self {
        Self { rows: RecordBatch::new_empty(self.rows.schema()), counts: Vec::new() }
    }

    /// The distinct rows.
    pub fn rows(&self) -> &RecordBatch {
        &self.rows
    }

    /// The count of each row.
    pub fn counts(&self) -> &[i64] {
        &self.counts
    }

    /// The sum of the counts.
    pub fn total(&self) -> i64 {
        self.counts.iter().fold(0, |sum, count| sum.saturating_add(*count))
    }

    /// Whether the column names and types are equal.
    pub fn has_columns_of(&self, other: &Self) -> bool {
        self.rows.schema_ref() == other.rows.schema_ref()
    }

    /// Applies changes.
    ///
    /// # Errors
    /// If the column types differ.
    pub fn plus(&self, changes: &Self) -> Result<Self, ArrowError> {
        let counts = [self.counts(), changes.counts()].concat();
        Self::new(self.rows.schema_ref(), &[self.rows.clone(), changes.rows.clone()], &counts)
    }

    /// The changes that turn this multiset into `newer`.
    ///
    /// # Errors
    /// If the column types differ.
    pub fn changes_to(&self, newer: &Self) -> Result<Self, ArrowError> {
        let counts = self.counts.iter().map(|count| count.saturating_neg()).collect();
        Self { rows: self.rows.clone(), counts }.plus(newer)
    }

    /// Every row, repeated as often as its count says.
    ///
    /// # Errors
    /// If a column exceeds Arrow's size limit.
    pub fn expanded(&self) -> Result<RecordBatch, ArrowError> {
        let positions = (0_u64..).zip(&self.counts).flat_map(|(position, count)| (0..*count).map(move |_| position));
        take_record_batch(&self.rows, &UInt64Array::from_iter_values(positions))
    }

    /// Each row as bytes that are equal only for equal rows.
    ///
    /// # Errors
    /// If a column type cannot be compared.
    pub fn keys(&self) -> Result<Rows, ArrowError> {
        keys(&self.rows)
    }
}

/// Keeps only names and types, because nullability can differ between two plans of one query.
pub fn nullable(schema: &Schema) -> SchemaRef {
    let fields = schema.fields().iter().map(|field| Field::new(field.name(), field.data_type().clone(), true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// See [`Multiset::keys`].
///
/// # Errors
/// If a column type cannot be compared.
pub fn keys(rows: &RecordBatch) -> Result<Rows, ArrowError> {
    let fields = rows.columns().iter().map(|column| SortField::new(column.data_type().clone()));
    RowConverter::new(fields.collect())?.convert_columns(rows.columns())
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, AsArray, Float64Array, NullArray, StringArray};
    use arrow::datatypes::Float64Type;
    use rand::rngs::SmallRng;
    use rand::seq::IndexedRandom;
    use rand::{Rng, SeedableRng};

    use super::*;

    /// A string and the bits of a double.
    type Plain = (Option<String>, Option<u64>);

    fn random_rows(random: &mut SmallRng) -> Vec<Plain> {
        let texts = [None, Some(""), Some("a"), Some("A"), Some("a ")];
        let numbers = [None, Some(0.0), Some(-0.0), Some(f64::NAN)];
        let count = random.random_range(0..30);
        let row =
            |_| (texts.choose(random).unwrap().map(str::to_owned), numbers.choose(random).unwrap().map(f64::to_bits));
        (0..count).map(row).collect()
    }

    fn multiset(rows: &[Plain]) -> Multiset {
        let texts: StringArray = rows.iter().map(|row| row.0.as_deref()).collect();
        let numbers: Float64Array = rows.iter().map(|row| row.1.map(f64::from_bits)).collect();
        let columns: [(&str, ArrayRef); 3] =
            [("text", Arc::new(texts)), ("number", Arc::new(numbers)), ("null", Arc::new(NullArray::new(rows.len())))];
        let batch = RecordBatch::try_from_iter_with_nullable(columns.map(|(name, array)| (name, array, true))).unwrap();
        Multiset::new(&batch.schema(), &[batch], &vec![1; rows.len()]).unwrap()
    }

    fn plain(batch: &RecordBatch) -> Vec<Plain> {
        let texts = batch.column(0).as_string::<i32>().iter().map(|text| text.map(str::to_owned));
        let numbers = batch.column(1).as_primitive::<Float64Type>().iter().map(|number| number.map(f64::to_bits));
        texts.zip(numbers).collect()
    }

    #[test]
    fn changes_are_minimal_and_turn_one_result_into_the_other() {
        for seed in 0..500 {
            let mut random = SmallRng::seed_from_u64(seed);
            let (old, mut new) = (random_rows(&mut random), random_rows(&mut random));
            let changes = multiset(&old).changes_to(&multiset(&new)).unwrap();
            for (row, count) in plain(changes.rows()).iter().zip(changes.counts()) {
                let copies = |rows: &[Plain]| rows.iter().filter(|other| *other == row).count() as i64;
                assert!(*count != 0 && *count == copies(&new) - copies(&old), "seed {seed}: {row:?} has {count}");
            }
            let mut applied = plain(&multiset(&old).plus(&changes).unwrap().expanded().unwrap());
            applied.sort();
            new.sort();
            assert_eq!(applied, new, "seed {seed}");
        }
    }

    #[test]
    fn mismatched_row_and_count_lengths_are_rejected() {
        let one = multiset(&[(None, None)]);
        for counts in [&[][..], &[1, 1]] {
            Multiset::new(one.rows().schema_ref(), std::slice::from_ref(one.rows()), counts).unwrap_err();
        }
    }
}
