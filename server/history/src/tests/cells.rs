//! The cell layout: its results for tables that change a little, and its size.

use rand::Rng;
use rand::seq::SliceRandom;
use unum_proto::model::{DataType, FeatureLevel, Row, Value};

use super::workload::{Workload, node, snapshot};
use super::{Fixture, name};

const COLUMNS: [(&str, DataType); 7] = [
    ("digest", DataType::Text),
    ("digest_text", DataType::Text),
    ("exec_count", DataType::UInt64),
    ("change", DataType::Int64),
    ("share", DataType::Float64),
    ("is_new", DataType::Bool),
    ("note", DataType::Bytes),
];

fn statement(rng: &mut impl Rng) -> Row {
    let mut text = |words: usize| Value::Text((0..words).map(|_| format!("{:x}", rng.random::<u64>())).collect());
    vec![text(2), text(8), 1_000_000_u64.into(), 0_i64.into(), 0.0.into(), false.into(), Value::Null]
}

/// Changes, removes, adds, duplicates and moves a few rows.
fn disturb(rows: &mut Vec<Row>, rng: &mut impl Rng) {
    for _ in 0..rng.random_range(0..40) {
        let (row, column) = (rng.random_range(0..rows.len()), rng.random_range(1..COLUMNS.len()));
        match rng.random_range(0..20) {
            0 => drop(rows.remove(row)),
            1 => rows.insert(row, statement(rng)),
            2 => rows.push(rows[row].clone()),
            3 => rows[row..].rotate_left(1),
            4 => rows[row][column] = Value::Null,
            _ => {
                rows[row][column] = match COLUMNS[column].1 {
                    DataType::UInt64 => (rng.random::<u64>() >> rng.random_range(0..64)).into(),
                    DataType::Int64 => (rng.random::<i64>() >> rng.random_range(0..64)).into(),
                    DataType::Float64 => [0.0, -0.0, 1.5, f64::MAX][rng.random_range(0..4)].into(),
                    DataType::Bool => rng.random::<bool>().into(),
                    DataType::Text => "é".repeat(rng.random_range(0..3)).into(),
                    _ => Value::Bytes(vec![0xff; rng.random_range(0..3)]),
                }
            }
        }
    }
    if rng.random_bool(0.1) {
        rows.shuffle(rng);
    }
}

#[test]
fn tables_with_and_without_a_key_match_their_states_after_random_edits() {
    let seeds = std::env::var("UNUM_HISTORY_SEEDS").map_or(2, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        println!("seed {seed}");
        let (mut fixture, mut workload) = (Fixture::new(false), Workload::new(seed));
        let table = ["statements_summary", "other"][seed as usize % 2];
        // The catalog stores the larger table by column, which it would not with binary values.
        let mut nodes = [60, 150].map(|rows| Vec::from_iter((0..rows).map(|_| statement(&mut workload.rng))));
        for id in 1..=10 {
            for (number, rows) in nodes.iter_mut().enumerate() {
                disturb(rows, &mut workload.rng);
                rows.iter_mut().filter(|_| number == 1).for_each(|row| row[6] = Value::Null);
                workload.push(&node(&number.to_string()), snapshot(table, &COLUMNS, rows.clone()));
            }
            fixture.write(id, &workload.state);
        }
        assert!(workload.state.tables[&name(table)].snapshots[&node("1")].rows.is_columnar());
        for kept in [10, 7, 7] {
            fixture.check_all();
            let request = fixture.request(&name(table), [2, 3, 6, 7]);
            fixture.check_scan(&request, &fixture.scan(&request));
            // A restore seals the start of a sealed block again.
            fixture.states.retain(|id, _| *id <= kept);
            fixture.seal(0).unwrap();
        }
    }
}

#[test]
fn a_sample_costs_a_few_bytes_per_changed_counter() {
    let bytes_per_change = |level| {
        let (mut fixture, mut workload) = (Fixture::new(false), Workload::at(level, 0));
        let mut rows: Vec<Row> = (0..2000).map(|_| statement(&mut workload.rng)).collect();
        fixture.write(1, workload.push(&node("1"), snapshot("statements_summary", &COLUMNS, rows.clone())));
        let complete = fixture.store.disk_bytes();
        for row in rows.iter_mut().step_by(2) {
            row[2] = workload.rng.random_range(1_000_001..1_000_100_u64).into();
        }
        fixture.write(2, workload.push(&node("1"), snapshot("statements_summary", &COLUMNS, rows)));
        (fixture.store.disk_bytes() - complete) / 1000
    };
    let (rows, cells) = (bytes_per_change(FeatureLevel::V3), bytes_per_change(FeatureLevel::V4));
    assert!(rows > 100 && cells < 5, "{rows} and {cells} bytes");
}

#[test]
fn long_strings_that_rows_inherit_count_toward_the_limit_of_a_scan() {
    let (mut fixture, mut workload) = (Fixture::new(false), Workload::new(0));
    for id in 1..=5 {
        let row = |number: u64| vec![format!("{number}{}", "x".repeat(50_000)).into(), id.into()];
        let columns = [("name", DataType::Text), ("count", DataType::UInt64)];
        fixture.write(id, workload.push(&node("1"), snapshot("t", &columns, (0..100).map(row).collect())));
    }
    fixture.seal(0).unwrap();
    let first = |ids| {
        let request = crate::ScanRequest { node_bytes_max: 12 << 20, ..fixture.request(&name("t"), ids) };
        fixture.store.scan(request).unwrap().next().unwrap()
    };
    assert_eq!(first(4..=5).unwrap().versions.len(), 200);
    assert!(matches!(first(1..=5), Err(crate::Error::TooLarge { .. })));
}
