//! Batches for the tests of the result encoders.

use std::iter::repeat_n;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, BinaryArray, BooleanArray, Date32Array, Decimal128Array, Decimal256Array,
    DurationMicrosecondArray, DurationSecondArray, Float64Array, Int32Array, Int64Array, LargeStringArray, NullArray,
    RecordBatch, StringArray, StringViewArray, TimestampMicrosecondArray, TimestampMillisecondArray,
    TimestampNanosecondArray, TimestampSecondArray, UInt32Array, UInt64Array,
};
use arrow::compute::take;
use arrow::datatypes::i256;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};

/// Batches with the boundary values of each kind of cell, including slices and single columns.
pub(crate) fn test_batches() -> Vec<RecordBatch> {
    const ROWS: usize = 14;
    fn column<A: Array + FromIterator<Option<T>> + 'static, T: Copy>(values: &[T]) -> ArrayRef {
        Arc::new(
            values
                .iter()
                .copied()
                .map(Some)
                .chain([None])
                .cycle()
                .take(ROWS)
                .collect::<Vec<_>>()
                .into_iter()
                .collect::<A>(),
        )
    }
    let long = "x".repeat(1 << 16);
    let doubles = [0.0, -0.0, -1.5, 0.1 + 0.2, 1e15, 1e-16, f64::MIN, f64::NAN, f64::INFINITY];
    let micros = [0, -1, 1_000_000, 1_709_294_400_123_450, i64::MAX, i64::MAX / 7, i64::MIN / 7];
    let columns = [
        ("int", column::<Int64Array, _>(&[0, -7, i64::MIN, i64::MAX])),
        ("uint", column::<UInt64Array, _>(&[0, 100_000_000, u64::MAX])),
        ("double", column::<Float64Array, _>(&doubles)),
        ("plain", column::<StringArray, _>(&["", "=ä,\u{7f}\u{85}", &long[..250], &long[..251], &long])),
        ("a \"quoted\" name", column::<StringArray, _>(&["a", "\"", "\\", "\n", "\u{1f}"])),
        ("a column name of more than 32 bytes", column::<TimestampMicrosecondArray, _>(&micros)),
        ("seconds", column::<TimestampSecondArray, _>(&[1_709_294_400_i64])),
        ("int", column::<Int32Array, _>(&[-1_i32])),
        ("bool", column::<BooleanArray, _>(&[true, false])),
        ("bytes", column::<BinaryArray, &[u8]>(&[b"", b"\xff"])),
        ("date", column::<Date32Array, _>(&[19_782_i32])),
        ("null", Arc::new(NullArray::new(ROWS))),
    ];
    let all = RecordBatch::try_from_iter(columns).unwrap();
    let rows = (0..ROWS).map(|row| all.slice(row, 1));
    rows.chain((0..all.num_columns()).map(|column| all.project(&[column]).unwrap())).chain([all.clone()]).collect()
}

/// Seeded batches of every type. Their columns have runs of equal values and NULLs that end inside and between blocks.
pub(crate) fn random_batches() -> impl Iterator<Item = RecordBatch> {
    const NAMES: [&str; 4] = ["a", "b", "\"ä\",\n", "a column name of more than 32 bytes"];
    (0..48_u64).map(|seed| {
        let random = &mut StdRng::seed_from_u64(seed);
        let (pools, rows) = (value_pools(random), random.random_range(8..200_usize));
        let mut columns = Vec::new();
        for _ in 0..=seed % 16 {
            let pool = pools.choose(random).unwrap();
            columns.push((*NAMES.choose(random).unwrap(), runs(random, pool, rows)));
        }
        let skipped = random.random_range(0..=8_usize);
        RecordBatch::try_from_iter(columns).unwrap().slice(skipped, rows - skipped)
    })
}

/// A column of runs of the pool's values.
fn runs(random: &mut StdRng, pool: &ArrayRef, rows: usize) -> ArrayRef {
    let run_max = *[1_usize, 10, 200].choose(random).unwrap();
    let null_share = *[0.0_f64, 0.0, 0.2, 0.9].choose(random).unwrap();
    let mut indices: Vec<Option<u32>> = Vec::new();
    while indices.len() < rows {
        let index = random.random_range(0..pool.len()) as u32;
        let is_valid = !random.random_bool(null_share);
        indices.extend(repeat_n(is_valid.then_some(index), random.random_range(1..=run_max)));
    }
    indices.truncate(rows);
    take(pool.as_ref(), &UInt32Array::from(indices), None).unwrap()
}

/// Some values of each type.
fn value_pools(random: &mut StdRng) -> Vec<ArrayRef> {
    const PIECES: [&str; 18] = [
        "x",
        "seventeen letters",
        " ",
        ",",
        ";",
        "=",
        "\"",
        "\\",
        "\\b",
        "\n",
        "\r",
        "\t",
        "\0",
        "\u{8}\u{c}",
        "\u{7f}\u{85}",
        "\u{a0}",
        "\u{202e}",
        "語🦀",
    ];
    let mut numbers: Vec<i64> = vec![0, -1, 1_000_000, 86_400_000_000, i64::MIN, i64::MAX];
    let mut texts = vec!["x".repeat(5_000)];
    for _ in 0..24 {
        let shift = random.random_range(0..64_u32);
        numbers.push(random.random::<i64>() >> shift);
        let count = random.random_range(0..5_usize);
        texts.push((0..count).map(|_| *PIECES.choose(random).unwrap()).collect::<String>());
    }
    let scale = random.random_range(0..=30_i8);
    let numbers = || numbers.iter().copied();
    let unscaled = || numbers().map(i128::from).chain([10_i128.pow(37), i128::from(i64::MIN) - 1]);
    let wide_decimals = Decimal256Array::from_iter_values(unscaled().map(i256::from_i128));
    vec![
        Arc::new(NullArray::new(1)),
        Arc::new(BooleanArray::from(vec![true, false])),
        Arc::new(Int64Array::from_iter_values(numbers())),
        Arc::new(Int32Array::from_iter_values(numbers().map(|number| number as i32))),
        Arc::new(UInt64Array::from_iter_values(numbers().map(i64::cast_unsigned))),
        Arc::new(Float64Array::from_iter_values(numbers().map(|number| number as f64 / 100.0))),
        Arc::new(Float64Array::from_iter_values(numbers().map(|number| number as f64 / 7.0))),
        Arc::new(Float64Array::from(vec![f64::NAN, f64::NEG_INFINITY, f64::MAX, 5e-324])),
        // Equal numbers whose binary encodings differ.
        Arc::new(Float64Array::from(vec![0.0, -0.0])),
        Arc::new(Decimal128Array::from_iter_values(unscaled()).with_precision_and_scale(38, scale).unwrap()),
        Arc::new(wide_decimals.with_precision_and_scale(65, scale).unwrap()),
        Arc::new(StringArray::from_iter_values(&texts)),
        // Different strings whose concatenation looks like that of equal ones.
        Arc::new(StringArray::from(vec!["", "a", "aa"])),
        Arc::new(LargeStringArray::from_iter_values(&texts)),
        Arc::new(StringViewArray::from_iter_values(&texts)),
        Arc::new(BinaryArray::from_iter_values(&texts)),
        Arc::new(Date32Array::from_iter_values(numbers().map(|number| (number % 100_000_000) as i32))),
        Arc::new(TimestampSecondArray::from_iter_values(numbers())),
        Arc::new(TimestampMillisecondArray::from_iter_values(numbers())),
        Arc::new(TimestampMicrosecondArray::from_iter_values(numbers())),
        Arc::new(TimestampNanosecondArray::from_iter_values(numbers()).with_timezone("+02:00")),
        Arc::new(DurationSecondArray::from_iter_values(numbers())),
        Arc::new(DurationMicrosecondArray::from_iter_values(numbers())),
    ]
}
