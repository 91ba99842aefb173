//! Packed rows, whose encoding and deltas are released, are the oracle for rows that are stored by column.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::sample::Index;
use proptest::test_runner::RngSeed;
use unum_proto::model::{ColumnName, TableSchema, Value, ValueRef};

use super::*;

const TYPES: [(&str, DataType, &str); 7] = [
    ("name", DataType::Text, ""),
    ("rare", DataType::Text, ""),
    ("signed", DataType::Int64, ""),
    ("unsigned", DataType::UInt64, ""),
    ("ratio", DataType::Float64, ""),
    ("flag", DataType::Bool, ""),
    ("at", DataType::Timestamp, ""),
];

/// A patch target that accepts every value except `UInt64(1013)`.
struct Target;

impl PatchTarget for Target {
    fn position(&self, column: &ColumnName) -> Option<usize> {
        TYPES.iter().position(|(name, ..)| *name == column.as_str())
    }

    fn accepts(&self, _: usize, value: ValueRef<'_>) -> bool {
        value != ValueRef::UInt64(1013)
    }
}

fn row(n: u64) -> Row {
    let rare = if n >= 1000 && n.is_multiple_of(4) { "é".repeat(n as usize % 3).into() } else { Value::Null };
    let at = if n.is_multiple_of(3) { Value::Null } else { Value::Timestamp(n as i64) };
    vec![
        format!("ü{n}").into(),
        rare,
        (5 - n as i64).into(),
        n.into(),
        (n as f64 / 4.0).into(),
        (n % 2 == 1).into(),
        at,
    ]
}

fn rows(count: u64) -> Vec<Row> {
    (0..count).map(row).collect()
}

fn arranged(rows: &[Row]) -> StoredRows {
    StoredRows::arranged(PackedRows::trimmed(rows), FeatureLevel::V3)
}

fn delta(base: &[Row], rows: &[Row]) -> TableDelta {
    let schema = TableSchema::of("t", &TYPES).unwrap();
    TableDelta::between(&schema, (&PackedRows::trimmed(base), 1), &PackedRows::trimmed(rows), 1)
}

fn edited(mut rows: Vec<Row>, edits: &[(u8, Index, Index, u64)]) -> Vec<Row> {
    for (kind, one, other, n) in edits {
        let (at, to, column) = (one.index(rows.len()), other.index(rows.len()), other.index(TYPES.len()));
        match kind {
            0 => rows.insert(at, row(*n)),
            1 => drop(rows.remove(at)),
            2 => rows.swap(at, to),
            3 => rows[at][column] = Value::Null,
            4 if n % 5 == 0 => rows.iter_mut().for_each(|row| row[column] = Value::Null),
            5 if n % 9 == 0 => rows[at][column] = Value::Bool(true),
            _ => rows[at][column] = row(*n).swap_remove(column),
        }
    }
    rows
}

fn edits() -> impl Strategy<Value = Vec<(u8, Index, Index, u64)>> {
    prop::collection::vec((0..10u8, any::<Index>(), any::<Index>(), 1000..1030u64), 0..10)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 300, rng_seed: RngSeed::Fixed(74), failure_persistence: None, ..Default::default() })]

    #[test]
    fn row_and_columnar_layouts_return_the_same_rows(count in 98..135u64, edits in edits()) {
        let rows = edited(rows(count), &edits);
        let (stored, packed) = (arranged(&rows), PackedRows::trimmed(&rows));
        prop_assert_eq!(&*stored.packed(), &packed);
        prop_assert_eq!(stored.value_bytes(), packed.value_bytes());
        for (position, (_, own, _)) in TYPES.into_iter().enumerate() {
            for data_type in [own, DataType::Text] {
                let expected = columnar::build(data_type, packed.refs().map(|row| row.value(position)));
                let nulls = || arrow::array::new_null_array(expected.data_type(), rows.len());
                prop_assert_eq!(&stored.array(position, data_type).unwrap_or_else(nulls), &expected);
            }
        }
        if let Some(encoded) = stored.transposed() {
            prop_assert_eq!(StoredRows::from_transposed(&encoded), Some(stored));
        }
    }

    #[test]
    fn valid_and_damaged_deltas_have_the_same_result_in_row_and_columnar_layouts(
        count in 100..135u64,
        (first, second) in (edits(), edits()),
        damage in prop::option::weighted(0.4, (any::<Index>(), any::<Index>(), 0..12u8)),
    ) {
        let base = edited(rows(count), &first);
        let mut delta = delta(&base, &edited(base.clone(), &second));
        if let Some((part, at, byte)) = damage {
            let part = part.index(2 * delta.columns.len() + 1);
            let bytes = delta.columns.get_mut(part).map_or(&mut delta.operations, |(_, values)| values);
            *at.get_mut(bytes) = byte;
        }
        let expected = delta.apply(&PackedRows::trimmed(&base), &Target);
        let expected = expected.map(|patched| StoredRows::arranged(patched.rows, FeatureLevel::V3));
        prop_assert_eq!(arranged(&base).patched(&delta, &Target, FeatureLevel::V3).map(|(rows, _)| rows), expected);
    }
}

#[test]
fn unchanged_and_equal_columns_are_shared() {
    let shared = |a: &Columns, b: &Columns| {
        Vec::from_iter(a.list.iter().zip(&b.list).filter(|(a, b)| Arc::ptr_eq(&a.1, &b.1)).map(|(a, _)| a.0))
    };
    let (base, mut changed) = (rows(200), rows(200));
    let columns = arranged(&base).columns().unwrap().clone();
    changed[7][3] = Value::UInt64(0);
    assert_eq!(shared(&columns, &columns.patched(&delta(&base, &changed), &Target).unwrap()), [0, 2, 4, 5, 6]);
    changed.insert(3, row(500));
    let moved = columns.patched(&delta(&base, &changed), &Target).unwrap();
    assert_eq!(shared(&moved, arranged(&changed).columns().unwrap()), [0]);
}

#[test]
fn row_layout_is_kept_for_unsuitable_tables_and_at_older_feature_levels() {
    assert!(arranged(&rows(100)).is_columnar());
    assert!(!StoredRows::arranged(rows(100).into(), FeatureLevel::V2).is_columnar());
    let with = |extra: &[Row]| [&rows(100)[..], extra].concat();
    let long = || Value::from("x".repeat(40_000));
    for (case, rows) in [
        ("few rows", rows(99)),
        ("no values", vec![Vec::new(); 100]),
        ("mixed types", with(&[vec![1i64.into()]])),
        ("binary", with(&[vec![Value::Null, Value::Bytes(vec![1])]])),
        ("sparse", with(&[[row(1), vec![Value::Bool(true); 30]].concat()])),
        ("long values", with(&[vec![long()], vec![Value::Null, long()]])),
        ("much text", vec![vec![long()]; 140]),
        ("many cells", vec![vec![Value::Bool(true); 401]; 1000]),
    ] {
        assert!(!arranged(&rows).is_columnar(), "{case}");
    }
}

#[test]
fn invalid_column_encodings_are_rejected() {
    let ones = |count| vec![Value::Int64(1); count];
    assert!(StoredRows::from_transposed(&vec![Vec::new(), ones(100)].into()).is_some());
    for columns in [
        Vec::new(),
        vec![ones(99)],
        vec![ones(101), ones(100)],
        vec![ones(100), Vec::new()],
        vec![vec![Value::Null; 100], ones(100)],
        vec![[ones(100), vec!["x".into()]].concat()],
    ] {
        assert_eq!(StoredRows::from_transposed(&columns.into()), None);
    }
}

/// The expected value is from Python's `xxhash`.
#[test]
fn the_column_hash_is_frozen() {
    assert_eq!(arranged(&rows(128)).columns().unwrap().hash(), 0x6b38_a379_a6a7_a4f0);
}

#[test]
fn both_layouts_convert_back_to_packed_rows() {
    for (rows, is_columnar) in [(rows(3), false), (rows(200), true)] {
        let stored = arranged(&rows);
        assert_eq!(stored.is_columnar(), is_columnar);
        assert_eq!(PackedRows::from(stored), PackedRows::trimmed(&rows));
    }
}
