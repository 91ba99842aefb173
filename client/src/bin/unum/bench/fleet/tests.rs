use std::sync::Arc;

use unum_proto::model::{PackedRows, PatchTarget, Row};
use unum_sdk::{ColumnName, DataType, NodeKey, TableSchema, TableSnapshot, Value, ValueRef};

use super::delta::DeltaTemplate;
use super::recording::Recording;
use super::replay::Replay;

fn replay(columns: &[(&str, DataType, &str)], readings: impl IntoIterator<Item = Vec<Row>>) -> Replay {
    let schema = Arc::new(TableSchema::of("t", columns).unwrap());
    let readings = readings.into_iter().map(|rows| vec![TableSnapshot::new(Arc::clone(&schema), rows, 0)]);
    Replay::new(&Recording { readings: readings.collect() })
}

fn rows(replay: &Replay, node: u32, count: usize) -> Vec<Row> {
    replay.tables[0].snapshot(&NodeKey::parse("db", "1").unwrap(), replay.turn(node, count), 0).rows
}

#[test]
fn looping_replay_keeps_counters_increasing_and_repeats_gauge_values() {
    let columns = [("counter", DataType::Int64, ""), ("text", DataType::Text, ""), ("gauge", DataType::Int64, "")];
    let reading = |(counter, gauge): (i64, i64)| vec![vec![counter.into(), counter.to_string().into(), gauge.into()]];
    let replay = replay(&columns, [(10, 5), (11, 9), (15, 2), (15, 2)].map(reading));
    let expected = [(11, 9), (15, 2), (15, 2), (16, 9), (20, 2), (20, 2), (21, 9)].map(reading);
    assert_eq!((0..7).map(|count| rows(&replay, 0, count)).collect::<Vec<_>>(), expected);
    assert_ne!(rows(&replay, 1, 300), rows(&replay, 2, 300));
    let is_unchanged = |step| DeltaTemplate::new(&replay.tables[0], step).unwrap().is_unchanged;
    assert_eq!([0, 1, 2].map(is_unchanged), [false, false, true]);
}

#[test]
fn only_copies_of_an_application_have_the_same_statements() {
    let columns = [("schema_name", DataType::Text, ""), ("digest", DataType::Text, "")];
    let replay = replay(&columns, vec![vec![vec!["shop".into(), "d".into()]]; 2]).with_copies(2.try_into().ok());
    let expected = ["d0000", "d0000", "d0001"].map(|digest| vec![vec!["shop".into(), digest.into()]]);
    assert_eq!([0, 1, 2].map(|node| rows(&replay, node, 0)), expected);
}

#[test]
fn delta_matches_the_example_of_the_protocol() {
    let reading = |rows: [(&str, u64); 3]| rows.map(|(key, number)| vec![key.into(), number.into()]).into();
    let (before, after) = ([("a", 10), ("b", 20), ("c", 30)], [("a", 10), ("c", 33), ("d", 1)]);
    let replay = replay(&[("k", DataType::Text, ""), ("n", DataType::UInt64, "")], [before, after, after].map(reading));
    let delta = DeltaTemplate::new(&replay.tables[0], 0).unwrap().fill(replay.turn(0, 0).variant, 1, 0);
    assert_eq!(delta.operations, [0, 1, 9, 1, 0, 2, 2, 1, 0]);
    let columns: Vec<_> = delta.columns.iter().map(|(name, values)| (name.as_str(), &values[..])).collect();
    assert_eq!(columns, [("n", &[9, 6, 3, 1][..]), ("k", &[5, 1, b'd'][..])]);
}

struct Target<'a>(&'a TableSchema);

impl PatchTarget for Target<'_> {
    fn position(&self, column: &ColumnName) -> Option<usize> {
        self.0.position(column.as_str())
    }

    fn accepts(&self, _: usize, _: ValueRef<'_>) -> bool {
        true
    }
}

#[test]
fn replayed_deltas_reproduce_the_full_rows_when_the_recording_loops() {
    let columns = [
        ("name", DataType::Text, ""),
        ("calls", DataType::UInt64, ""),
        ("seconds", DataType::Float64, ""),
        ("seen", DataType::Timestamp, ""),
        ("gauge", DataType::Int64, ""),
    ];
    // Rows move, appear, disappear and share a key.
    let readings = ["abcdd", "bacd", "abecddd", "fcab", "bfac"].into_iter().zip(0..).map(|(names, at): (_, u32)| {
        let row = |name: char| {
            let at = if name == 'c' { 0 } else { at };
            let gauge = (at != 2).then_some(500 - 300 * i64::from(at));
            let (calls, seconds) = (90 + at * u32::from(name), f64::from(at) * 0.75);
            vec![name.to_string().into(), calls.into(), seconds.into(), Value::Timestamp(at.into()), gauge.into()]
        };
        names.chars().map(row).collect()
    });
    let replay = replay(&columns, readings);
    let table = &replay.tables[0];
    for count in 1..15 {
        let turn = replay.turn(7, count);
        let delta = DeltaTemplate::new(table, turn.step).unwrap().fill(turn.variant, 1, 0);
        let [before, after] = [count - 1, count].map(|count| PackedRows::trimmed(&rows(&replay, 7, count)));
        assert_eq!(delta.apply(&before, &Target(&table.schema)).unwrap().rows, after, "turn {count}");
    }
}

#[test]
fn slow_push_skips_the_intervals_that_it_missed() {
    let seconds = std::time::Duration::from_secs;
    let missed = |took| super::missed_turns(seconds(took), seconds(5));
    assert_eq!([0, 4, 6, 17].map(missed), [0, 0, 1, 3]);
}
