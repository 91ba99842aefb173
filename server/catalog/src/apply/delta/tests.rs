//! A catalog that receives deltas is compared with one that receives the same tables in full.

use std::sync::Arc;

use arrow::array::ArrayRef;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use unum_proto::model::{
    FeatureLevel, NodeDescription, PackedRows, Part, Push, Row, TableSchema, TableSnapshot, Value,
};

use super::*;
use crate::change::CatalogChange;
use crate::tables::columnar::Rows;
use crate::tables::columnar::chunks::{chunks, whole_column};
use crate::tables::columnar::cluster_schema;
use crate::{Command, Outcome, Proposal};

const TABLE: &str = "t";

fn schema() -> Arc<TableSchema> {
    let columns = [("name", DataType::Text, ""), ("n", DataType::Int64, ""), ("at", DataType::Timestamp, "")];
    TableSchema::of(TABLE, &columns).unwrap().into()
}

fn row(name: &str, n: i64) -> Row {
    vec![name.into(), n.into(), Value::Timestamp(1)]
}

fn level_2() -> State {
    let mut state = State::default();
    state.apply(1, Command::SetLevel { at_us: 1, level: FeatureLevel::V2 });
    state
}

fn stamped(id: &str, sequence: u64, tables: Vec<TableSnapshot>) -> StampedPush {
    StampedPush::new(Push::new(NodeDescription::new(NodeKey::parse("db", id).unwrap()), 1, sequence, tables).unwrap())
}

fn full(id: &str, sequence: u64, rows: &[Row]) -> (StampedPush, Deltas) {
    (stamped(id, sequence, vec![TableSnapshot::new(schema(), rows.to_vec(), sequence as i64)]), Deltas::default())
}

fn changes(sequence: u64, (base, revision): (&[Row], u64), rows: &[Row]) -> Vec<TableDelta> {
    let (base, rows) = (PackedRows::trimmed(base), PackedRows::trimmed(rows));
    vec![TableDelta::between(&schema(), (&base, revision), &rows, sequence as i64)]
}

fn delta(id: &str, sequence: u64, base: (&[Row], u64), rows: &[Row]) -> (StampedPush, Deltas) {
    stamped(id, sequence, Vec::new()).with_deltas(changes(sequence, base, rows), u64::MAX)
}

/// Applies a push through its log entry, and checks that the state survives a Raft snapshot.
fn apply(state: &mut State, push: (StampedPush, Deltas)) -> PushOutcome {
    let entry = Proposal::delta_pushes(state.revision as i64, vec![push]).command().encode().unwrap();
    let outcome = state.apply_entry(state.revision + 1, &entry).unwrap().outcome;
    state.check_invariants().unwrap();
    let Outcome::Pushes(mut outcomes) = outcome else { panic!("{outcome:?}") };
    outcomes.remove(0)
}

fn is_applied(outcome: &PushOutcome) -> bool {
    matches!(outcome, PushOutcome::Accepted { duplicate: false, .. })
}

/// All columns of `cluster_t`, through the columnar cache.
fn columns(state: &State) -> Vec<ArrayRef> {
    let table = &state.tables[&schema().name];
    let column = |position| {
        let parts: Vec<_> = chunks(state, table).map(|chunk| chunk.column(position)).collect();
        let joined = arrow::compute::concat(&Vec::from_iter(parts.iter().map(AsRef::as_ref))).unwrap();
        whole_column(state, table, position, Rows::LastKnown)
            .inspect(|whole| assert_eq!(whole, &joined))
            .unwrap_or(joined)
    };
    (0..cluster_schema(table).fields().len()).map(column).collect()
}

fn stored(state: &State, id: &str) -> Vec<Row> {
    state.tables[&schema().name].node_rows(&NodeKey::parse("db", id).unwrap()).map(|row| row.to_row()).collect()
}

/// The rows of a reading: mostly a few with recurring names, sometimes enough for a chunk of their own.
fn reading() -> impl Strategy<Value = Vec<Row>> {
    let one = ("[abc]", prop::option::of(0..3i64), prop::option::of(0..2i64))
        .prop_map(|(name, n, at)| vec![name.into(), n.into(), at.map_or(Value::Null, Value::Timestamp)]);
    (prop::collection::vec(one, 1..3), prop::bool::weighted(0.2)).prop_map(|(mut rows, is_large)| {
        rows.extend((0..300).filter(|_| is_large).map(|n| row("filler", n)));
        rows
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, rng_seed: RngSeed::Fixed(58), failure_persistence: None, ..Default::default() })]

    #[test]
    fn queries_see_the_same_rows_as_with_full_snapshots(readings in prop::collection::vec((0..3usize, reading()), 1..30), level in 2..=3u32) {
        let (mut by_delta, mut in_full) = (level_2(), level_2());
        by_delta.apply(2, Command::SetLevel { at_us: 1, level: FeatureLevel::new(level) });
        let mut bases: [Option<(Vec<Row>, u64)>; 3] = Default::default();
        for ((node, rows), sequence) in readings.into_iter().zip((1..).step_by(2)) {
            let id = node.to_string();
            let sent = bases[node].as_ref().map(|(base, revision)| delta(&id, sequence, (base, *revision), &rows));
            let outcome = sent.map(|push| apply(&mut by_delta, push));
            if !outcome.as_ref().is_some_and(is_applied) {
                let table = by_delta.tables.get(&schema().name);
                let is_untyped = table.is_some_and(|table| table.schema.columns_and_facts().any(|(_, facts)| !facts.has_type));
                prop_assert!(outcome.is_none() || is_untyped, "{:?}", outcome);
                let (mut push, none) = full(&id, sequence, &rows);
                push.push.sequence += 1;
                prop_assert!(is_applied(&apply(&mut by_delta, (push, none))));
            }
            in_full.revision = by_delta.revision - 1;
            apply(&mut in_full, full(&id, sequence, &rows));
            prop_assert_eq!(columns(&by_delta), columns(&in_full));
            let stored = &by_delta.tables[&schema().name].snapshots[&NodeKey::parse("db", &id).unwrap()].rows;
            prop_assert_eq!(stored.is_columnar(), level == 3 && rows.len() > 300);
            bases[node] = Some((rows, by_delta.revision));
        }
    }
}

#[test]
fn a_retried_delta_is_applied_once() {
    let (mut state, first, second) = (level_2(), [row("a", 1)], [row("a", 5)]);
    apply(&mut state, full("x", 1, &first));
    assert!(is_applied(&apply(&mut state, delta("x", 2, (&first, 2), &second))));
    let retried = apply(&mut state, delta("x", 2, (&first, 2), &second));
    assert!(matches!(retried, PushOutcome::Accepted { revision: 3, duplicate: true, .. }), "{retried:?}");
    let other = apply(&mut state, delta("x", 2, (&first, 2), &[row("a", 6)]));
    assert!(matches!(&other, PushOutcome::Refused { message } if message.contains("other content")), "{other:?}");
    assert_eq!(stored(&state, "x"), second);
}

#[test]
fn missing_delta_base_rejects_the_whole_push() {
    let base = [row("a", 1)];
    let table = || TABLE.parse().unwrap();
    for change in [
        None,
        Some(CatalogChange::DropTable { table: table(), if_exists: false }),
        Some(CatalogChange::DropColumn { table: table(), column: "at".parse().unwrap(), if_exists: false }),
    ] {
        let mut state = level_2();
        apply(&mut state, full("x", 1, &base));
        match change {
            Some(change) => drop(state.apply(3, Command::Change { at_us: 1, change_key: "k".into(), change })),
            None => drop(apply(&mut state, full("x", 2, &[row("a", 100)]))),
        }
        let other = TableSchema::of("other", &[("n", DataType::Int64, "")]).unwrap();
        let push = stamped("x", 3, vec![TableSnapshot::new(other.into(), Vec::new(), 1)]);
        let before = state.part();
        let outcome = apply(&mut state, push.with_deltas(changes(3, (&base, 2), &[row("a", 2)]), u64::MAX));
        assert_eq!((outcome, state.part()), (PushOutcome::RowsNeeded, before));
    }
}

#[test]
fn a_declined_delta_is_not_applied_when_it_arrives_again() {
    let (mut state, base, grown) = (level_2(), [row("a", 1)], [row("a", 1), row("b", 1)]);
    apply(&mut state, full("x", 1, &base));
    let push = |room| stamped("x", 2, Vec::new()).with_deltas(changes(2, (&base, 2), &grown), room);
    assert!(is_applied(&apply(&mut state.clone(), push(100))));
    assert_eq!(apply(&mut state, push(10)), PushOutcome::RowsNeeded, "over the quota");
    assert_eq!(apply(&mut state, push(100)), PushOutcome::RowsNeeded);
    assert_eq!(stored(&state, "x"), base);
    assert!(is_applied(&apply(&mut state, full("x", 3, &grown))));
}

#[test]
fn delta_needing_a_schema_change_or_warning_is_declined() {
    let base = [row("a", 1)];
    for (position, value) in [(1, "n/a".into()), (1, 0.5.into()), (0, 7.into()), (2, Value::Timestamp(-1))] {
        let (mut state, mut rows) = (level_2(), base.clone());
        apply(&mut state, full("x", 1, &base));
        rows[0][position] = value;
        assert_eq!(apply(&mut state, delta("x", 2, (&base, 2), &rows)), PushOutcome::RowsNeeded, "{rows:?}");
    }
}

#[test]
fn a_delta_cannot_attribute_a_row_to_another_node() {
    let schema = Arc::new(TableSchema::of("node_info", &[("id", DataType::Text, "")]).unwrap());
    let (mut state, [own, other]) = (level_2(), ["x", "y"].map(|id| vec![vec![Value::from(id)]]));
    apply(&mut state, (stamped("x", 1, vec![TableSnapshot::new(schema.clone(), own.clone(), 1)]), Deltas::default()));
    let forged = TableDelta::between(&schema, (&own.into(), 2), &other.into(), 2);
    let outcome = apply(&mut state, stamped("x", 2, Vec::new()).with_deltas(vec![forged], u64::MAX));
    assert_eq!(outcome, PushOutcome::RowsNeeded);
}

#[test]
fn delta_applies_to_a_table_from_a_multipart_upload() {
    let (mut state, base, rows) = (level_2(), [row("a", 1), row("b", 2)], [row("b", 3), row("a", 1)]);
    for (number, row) in (1..).zip(&base) {
        let placement = Placement { part: Some(Part { number, is_last: number == 2 }), added: None };
        let part = TableSnapshot { placement, ..TableSnapshot::new(schema(), vec![row.clone()], 1) };
        apply(&mut state, (stamped("x", number.into(), vec![part]), Deltas::default()));
    }
    assert!(is_applied(&apply(&mut state, delta("x", 3, (&base, 3), &rows))));
    assert_eq!(
        (stored(&state, "x"), state.encoded_records().filter(|(key, _)| key.starts_with(b"r/")).count()),
        (rows.to_vec(), 0)
    );
}

#[test]
fn feature_level_1_rejects_deltas() {
    let (mut state, base) = (State::default(), [row("a", 1)]);
    apply(&mut state, full("x", 1, &base));
    let proposal = Proposal::delta_pushes(1, vec![delta("x", 2, (&base, 1), &[row("a", 2)])]);
    let entry = proposal.command().encode().unwrap();
    assert_eq!(Command::level_of(&entry), FeatureLevel::V2);
    assert!(matches!(state.apply_entry(2, &entry).unwrap().outcome, Outcome::Illegal(_)));
}
