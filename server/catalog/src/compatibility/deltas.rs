//! Recorded workloads for push deltas and the narrowing of columns.

use unum_proto::model::{DataType, PackedRows, Row, TableDelta, Value};

use super::pushes::{one, part};
use super::recorder::{Recorder, Workload, node, table};
use crate::change::CatalogChange;
use crate::{Command, StampedPush};

pub(super) const WORKLOADS: &[Workload] = &[row_operations, declined_deltas, narrowing, layouts];

const COLUMNS: [&str; 7] = ["name", "signed", "unsigned", "ratio", "flag", "bytes", "at"];

fn row(name: &str, n: i64) -> Row {
    let (unsigned, ratio, bytes) = (n.unsigned_abs(), n as f64 / 3.0, Value::Bytes(n.to_le_bytes().into()));
    vec![name.into(), n.into(), unsigned.into(), ratio.into(), (n % 2 == 0).into(), bytes, Value::Timestamp(n.abs())]
}

/// The delta from the rows that node `a` has in table `t` to `rows`.
fn delta_to(log: &Recorder, rows: &[Row]) -> TableDelta {
    let schema = table("t", &COLUMNS, vec![row("", 0)]).schema;
    let stored = &log.state.tables[&schema.name];
    let base: PackedRows = stored.node_rows(&node("a")).collect();
    let revision = stored.snapshots[&node("a")].revision;
    TableDelta::between(&schema, (&base, revision), &PackedRows::trimmed(rows), log.now_us())
}

/// Sends a delta twice, as a retry does.
fn send(log: &mut Recorder, delta: TableDelta, growth_bytes_max: u64) {
    let push = StampedPush::new(log.next_push("a", Vec::new())).with_deltas(vec![delta], growth_bytes_max);
    (0..2).for_each(|_| log.apply(Command::DeltaPushes { received_at_us: 0, pushes: vec![push.clone()] }));
}

fn row_operations(log: &mut Recorder) {
    log.push("a", table("t", &COLUMNS, vec![row("a", 1), row("b", 2), row("c", 3)]));
    let mut nulls = vec![Value::Null; COLUMNS.len()];
    nulls[0] = "b".into();
    for rows in [
        vec![row("a", 1), row("b", 2), row("c", 3)],
        vec![row("a", 5), row("b", -2), row("c", 1 << 40)],
        vec![row("c", 1 << 40), row("a", 6), row("Zürich", 7), row("Zürich", 7)],
        vec![row("a", 6), nulls],
        vec![row("a", 6), row("b", 9)],
        (0..300).map(|n| row(&n.to_string(), n)).collect(),
        (0..300).map(|n| row(&n.to_string(), n + n % 7 / 6)).collect(),
        Vec::new(),
    ] {
        send(log, delta_to(log, &rows), u64::MAX);
    }
    for number in [1, 2] {
        log.push("a", part(table("t", &COLUMNS, vec![row("part", number.into())]), number, number == 2));
    }
    send(log, delta_to(log, &[row("part", 2), row("part", 3)]), u64::MAX);
}

/// Switches a table between packed-row and columnar storage. Columnar storage cannot hold binary values.
fn layouts(log: &mut Recorder) {
    let plain = |n: i64| [&row(&n.to_string(), n)[..5], &[Value::Null, Value::Timestamp(n)]].concat();
    let rows = |count: i64| Vec::from_iter((0..count).map(plain));
    log.push("a", table("t", &COLUMNS, vec![row("a", 1)]));
    for rows in
        [rows(99), rows(100), (50..200).rev().map(plain).collect(), [rows(100), vec![row("a", 1)]].concat(), rows(128)]
    {
        send(log, delta_to(log, &rows), u64::MAX);
    }
    let (table, column) = ("t".parse().unwrap(), "signed".parse().unwrap());
    log.change(CatalogChange::SetType { table, column, data_type: DataType::Text });
}

fn declined_deltas(log: &mut Recorder) {
    log.push("a", table("t", &COLUMNS, vec![row("a", 1)]));
    let grown = [row("a", 2), row("b", 1)];
    let edits: [fn(&mut TableDelta); 7] = [
        |delta| delta.base_revision += 1,
        |delta| delta.base_rows += 1,
        |delta| delta.collected_at_us = -1,
        |delta| delta.table = "missing".parse().unwrap(),
        |delta| delta.columns[0].0 = "missing".parse().unwrap(),
        |delta| delta.columns[0].1.clear(),
        |delta| delta.operations = vec![0xff],
    ];
    for edit in edits {
        let mut delta = delta_to(log, &grown);
        edit(&mut delta);
        send(log, delta, u64::MAX);
    }
    for (position, value) in [(1, "n/a".into()), (1, 0.5.into()), (0, 7.into()), (6, Value::Timestamp(-1))] {
        let mut changed = row("a", 1);
        changed[position] = value;
        send(log, delta_to(log, &[changed]), u64::MAX);
    }
    [10, 1000].into_iter().for_each(|growth_bytes_max| send(log, delta_to(log, &grown), growth_bytes_max));
}

/// A widened column reverts to its original type when its last string value is removed, unless a statement explicitly
/// set the type to TEXT.
fn narrowing(log: &mut Recorder) {
    for name in ["replaced", "removed", "confirmed"] {
        log.push("a", one(name, 1));
        log.push(name, one(name, "n/a"));
    }
    let (table, column) = ("confirmed".parse().unwrap(), "v".parse().unwrap());
    log.change(CatalogChange::SetType { table, column, data_type: DataType::Text });
    log.push("replaced", one("replaced", 0.5));
    log.push("confirmed", one("confirmed", 2));
    log.apply(Command::RemoveNode { at_us: 0, node: node("removed") });
    log.push("a", one("removed", 2));
}
