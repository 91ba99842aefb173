use proptest::prelude::*;

use super::*;
use crate::model::packed::tests::{config, value};
use crate::model::{DataType, PackedRows, Row, TableSchema, Value, ValueRef};

const COLUMNS: [&str; 4] = ["a", "b", "c", "d"];

/// Stores the columns at these positions, and accepts any value.
struct At([usize; 4]);

const SAME: At = At([0, 1, 2, 3]);

impl PatchTarget for At {
    fn position(&self, column: &ColumnName) -> Option<usize> {
        Some(self.0[COLUMNS.iter().position(|name| *name == column.as_str())?])
    }

    fn accepts(&self, _: usize, _: ValueRef<'_>) -> bool {
        true
    }
}

impl At {
    fn stored(&self, rows: &[Row]) -> PackedRows {
        let stored = |row: &Row| {
            let mut stored = vec![Value::Null; 200];
            row.iter().zip(self.0).for_each(|(value, position)| stored[position] = value.clone());
            stored
        };
        PackedRows::trimmed(&rows.iter().map(stored).collect::<Vec<_>>())
    }
}

fn between(base: &[Row], rows: &[Row]) -> TableDelta {
    let schema = TableSchema::of("t", &COLUMNS.map(|name| (name, DataType::Text, ""))).unwrap();
    TableDelta::between(&schema, (&PackedRows::trimmed(base), 7), &PackedRows::trimmed(rows), 1)
}

fn counters(rows: &[(&str, u64)]) -> Vec<Row> {
    rows.iter().map(|(name, count)| vec![(*name).into(), (*count).into()]).collect()
}

/// A table, and one that is made of some of its rows, changed rows and new rows.
fn tables() -> impl Strategy<Value = (Vec<Row>, Vec<Row>)> {
    let row = || prop::collection::vec(value(), 4);
    let edits = prop::collection::vec((0..14usize, 0..8usize, value(), row()), 0..12);
    (prop::collection::vec(row(), 0..12), edits).prop_map(|(base, edits)| {
        let edited = |(source, column, value, new): (usize, usize, Value, Row)| {
            let mut row = base.get(source).cloned().unwrap_or(new);
            row.get_mut(column).into_iter().for_each(|cell| *cell = value.clone());
            row
        };
        let rows = edits.into_iter().map(edited).collect();
        (base, rows)
    })
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn a_delta_yields_the_rows_of_the_full_snapshot((base, rows) in tables()) {
        let delta = between(&base, &rows);
        for target in [SAME, At([150, 2, 30, 0])] {
            let (before, expected) = (target.stored(&base), target.stored(&rows));
            let patched = delta.apply(&before, &target).unwrap();
            prop_assert_eq!(&patched.rows, &expected);
            let Some(changed) = patched.changed_in_place else { continue };
            for position in target.0.into_iter().filter(|position| !changed.contains(position)) {
                let column = |rows: &PackedRows| rows.refs().map(|row| Value::from(row.value(position))).collect::<Row>();
                prop_assert_eq!(column(&before), column(&expected));
            }
        }
    }

    #[test]
    fn a_damaged_delta_is_rejected_or_yields_readable_rows((base, rows) in tables(), at: usize, byte: u8) {
        let mut delta = between(&base, &rows);
        let values = delta.columns.iter_mut().flat_map(|(_, values)| values);
        let mut bytes: Vec<_> = delta.operations.iter_mut().chain(values).collect();
        let at = at % bytes.len().max(1);
        bytes.get_mut(at).into_iter().for_each(|damaged| **damaged = byte);
        if let Ok(patched) = delta.apply(&SAME.stored(&base), &SAME) {
            prop_assert_eq!(PackedRows::from(patched.rows.to_rows()), patched.rows);
        }
    }
}

/// The example of `ingest.proto`. The log stores these bytes, so they must keep their meaning.
#[test]
fn delta_encoding_matches_the_specification() {
    let base = counters(&[("a", 10), ("b", 20), ("c", 30)]);
    let delta = between(&base, &counters(&[("a", 10), ("c", 33), ("d", 1)]));
    assert_eq!(delta.operations, [0, 1, 9, 1, 0, 2, 2, 1, 0]);
    let columns: Vec<_> = delta.columns.iter().map(|(name, values)| (name.as_str(), &values[..])).collect();
    assert_eq!(columns, [("b", &[9, 6, 3, 1][..]), ("a", &[5, 1, b'd'][..])]);
}

#[test]
fn delta_size_depends_on_the_change_and_not_on_the_table_size() {
    let names: Vec<_> = (0..1000).map(|number| format!("{number:0100}")).collect();
    let base = counters(&names.iter().map(|name| (name.as_str(), 1 << 60)).collect::<Vec<_>>());
    let mut rows = base[1..].to_vec();
    rows[500][1] = Value::UInt64((1 << 60) + 5);
    rows.swap(500, 900);
    let delta = between(&base, &rows);
    assert!(delta.operations.len() < 30, "{delta:?}");
    assert_eq!(delta.columns, [("b".parse().unwrap(), vec![ADD_UINT64, 10])]);
}

#[test]
fn malformed_and_mismatched_deltas_are_distinguished() {
    use PatchError::{Malformed, Mismatch};
    let base = counters(&[("a", 1), ("b", 2)]);
    let apply = |operations: &[u8], column: &str, values: &[u8]| {
        let columns = vec![(column.parse().unwrap(), values.to_vec())];
        let delta = TableDelta { operations: operations.to_vec(), columns, ..between(&base, &base) };
        delta.apply(&SAME.stored(&base), &SAME).map(|patched| patched.rows.to_rows())
    };
    assert_eq!(apply(&[1, 1, 0], "b", &[ADD_UINT64, 2]), Ok(counters(&[("a", 2)])));
    assert_eq!(apply(&[1, 1, 0], "b", &[ADD_INT64, 2]), Err(Mismatch));
    assert_eq!(apply(&[1, 1, 0], "z", &[ADD_UINT64, 2]), Err(Mismatch));
    assert_eq!(apply(&[0, 1, 4, 1], "b", &[]), Err(Malformed("a base row is used twice")));
    assert_eq!(apply(&[0, 3], "b", &[]), Err(Malformed("a base row does not exist")));
    assert_eq!(apply(&[4, 1], "b", &[]), Err(Malformed("a base row does not exist")));
    assert_eq!(apply(&[3], "b", &[]), Err(Malformed("unknown operation")));
    assert_eq!(apply(&[1, 1], "b", &[]), Err(Malformed("an operation is truncated")));
    assert_eq!(apply(&[1, 1, 0], "b", &[5, 1, 0xff]), Err(Malformed("a value is missing or invalid")));
    assert_eq!(apply(&[0, 2], "b", &[0]), Err(Malformed("a column has unused values")));
    assert_eq!(apply(&[2, 0].repeat(DELTA_ROWS_MAX + 1), "b", &[]), Err(Mismatch));
    assert_eq!(between(&base, &base).apply(&SAME.stored(&base[1..]), &SAME).unwrap_err(), Mismatch);
}
