use unum_proto::model::{FeatureLevel, NodeDescription, PackedRows, Push, PushOutcome, Row, Value, WrittenRows};
use unum_proto::stored::change::Kind;
use unum_proto::stored::{ColumnType, DefineTable, OperatorColumn, WriteRows, define_table};

use super::*;
use crate::access::{AccountChange, Granted};
use crate::change::{CatalogChange, Changed};
use crate::{Command, Outcome, SchemaObject, StampedPush};

fn apply(state: &mut State, command: Command) -> Outcome {
    state.apply(state.revision + 1, command).outcome
}

fn change(state: &mut State, key: &str, change: Kind) -> Result<Changed, String> {
    let command = Command::StoredChange { at_us: state.revision as i64, change_key: key.into(), change };
    match apply(state, command) {
        Outcome::Changed(changed) => changed,
        other => panic!("{other:?}"),
    }
}

/// A state with the empty tables `t` and `u`, which have the key `id` and the column `note`.
fn state() -> State {
    let mut state = State::default();
    state.raise_level_offline(FeatureLevel::V6, 0);
    let column = |name: &str, of: ColumnType, is_not_null| OperatorColumn {
        name: name.into(),
        column_type: of.into(),
        is_not_null,
        ..OperatorColumn::default()
    };
    let columns = vec![column("id", ColumnType::Int, true), column("note", ColumnType::Text, false)];
    for table in ["t", "u"] {
        let definition = OperatorTable { columns: columns.clone(), key: vec!["id".into()], comment: String::new() };
        let create = DefineTable { table: table.into(), kind: Some(define_table::Kind::Create(definition)) };
        change(&mut state, table, Kind::DefineTable(create)).unwrap();
    }
    state
}

fn write(state: &State, table: &str, removed: &[u32], added: &[Row]) -> Kind {
    Kind::WriteRows(WriteRows {
        table: table.into(),
        base: state.operator_tables_hash(),
        removed: removed.to_vec(),
        added: encode_rows(&PackedRows::trimmed(added)),
        affected_rows: 1,
        matched_rows: 2,
    })
}

fn rows(ids: impl IntoIterator<Item = i64>) -> Vec<Row> {
    ids.into_iter().map(|id| vec![id.into()]).collect()
}

fn name() -> TableName {
    "t".parse().unwrap()
}

fn stored(state: &State) -> Vec<Row> {
    state.restored().tables[&name()].operator_rows().unwrap().rows.to_rows()
}

#[test]
fn write_that_read_an_outdated_table_is_refused_even_if_it_writes_another() {
    let mut state = state();
    let (first, second) = (write(&state, "u", &[], &rows([1])), write(&state, "t", &[], &rows([1])));
    assert_eq!(change(&mut state, "first", first), Ok(Changed::Made));
    assert!(change(&mut state, "second", second).unwrap_err().contains("has changed"));
    assert_eq!(state.recall_write("second", None), Recall::NotApplied);
    assert_eq!(stored(&state), rows([]));
}

#[test]
fn invalid_write_changes_nothing() {
    let mut state = state();
    let first = write(&state, "t", &[], &rows([-2, 5]));
    change(&mut state, "first", first).unwrap();
    let long = |id: i64| vec![id.into(), "x".repeat(60_000).into()];
    for (removed, added, why) in [
        (&[][..], rows([5]), "repeat a key"),
        (&[], rows([7, 6]), "out of order"),
        (&[2], rows([]), "positions"),
        (&[1, 0], rows([]), "positions"),
        (&[], vec![vec!["x".into()]], "does not match"),
        (&[], vec![vec![Value::Null, "x".into()]], "cannot be NULL"),
        (&[], rows(10..10 + ROWS_MAX as i64 - 1), "is full"),
        (&[], (10..19).map(long).collect(), "is full"),
    ] {
        let (before, invalid) = (state.part(), write(&state, "t", removed, &added));
        let error = change(&mut state, "invalid", invalid).unwrap_err();
        assert!(error.contains(why), "{error}");
        assert_eq!(state.part(), before, "{why}");
    }
    let valid = write(&state, "t", &[0], &rows([-3, 0, 9]));
    change(&mut state, "valid", valid).unwrap();
    assert_eq!(stored(&state), rows([-3, 0, 5, 9]));
}

#[test]
fn retry_gets_the_first_result_until_its_receipt_is_evicted() {
    let mut state = state();
    let (first, began_at_us) = (write(&state, "t", &[], &rows([1])), Some(state.revision as i64));
    change(&mut state, "first", first.clone()).unwrap();
    assert_eq!(change(&mut state, "first", first), Ok(Changed::Before));

    let nothing = write(&state, "t", &[], &[]);
    for number in 1..RECEIPTS_MAX {
        change(&mut state, &number.to_string(), nothing.clone()).unwrap();
    }
    assert_eq!(state.recall_write("first", began_at_us), Recall::Applied(WrittenRows { affected: 1, matched: 2 }));
    change(&mut state, "last", nothing).unwrap();
    assert_eq!(state.recall_write("first", began_at_us), Recall::Forgotten);
    assert_eq!(state.recall_write("new", Some(state.revision as i64)), Recall::NotApplied);
    assert_eq!(state.receipts.encode().count(), RECEIPTS_MAX);
}

#[test]
fn no_name_that_a_publisher_can_have_owns_operator_tables() {
    assert!(NodeKey::parse(owner().node_type.as_str(), owner().id.as_str()).is_err());
}

#[test]
fn commands_for_nodes_and_pushed_tables_leave_an_operator_table_alone() {
    let mut state = state();
    let first = write(&state, "t", &[], &rows([1]));
    change(&mut state, "first", first).unwrap();
    let before = state.operator_tables_hash();

    let push = Push::new(NodeDescription::new(owner().clone()), 1, 1, Vec::new()).unwrap();
    let outcome = apply(&mut state, Command::Pushes { received_at_us: 0, pushes: vec![StampedPush::new(push)] });
    assert!(matches!(&outcome, Outcome::Pushes(all) if matches!(all[0], PushOutcome::Refused { .. })), "{outcome:?}");
    apply(&mut state, Command::RemoveNode { at_us: 0, node: owner().clone() });

    let column = || "note".parse().unwrap();
    let places = [None, Some(column())].map(|column| SchemaObject { table: name(), column }).to_vec();
    for _ in 0..2 {
        apply(&mut state, Command::Sweep { at_us: 1, before_us: 1, places: places.clone() });
    }
    for change in [
        CatalogChange::DropTable { table: name(), if_exists: true },
        CatalogChange::DropColumn { table: name(), column: column(), if_exists: true },
    ] {
        let outcome = apply(&mut state, Command::Change { at_us: 0, change_key: "k".into(), change });
        assert!(matches!(&outcome, Outcome::Changed(Err(why)) if why.contains("operator table")), "{outcome:?}");
    }
    assert_eq!((state.operator_tables_hash(), stored(&state)), (before, rows([1])));
}

#[test]
fn write_cannot_be_granted_while_replicas_may_be_unable_to_decode_it() {
    let granted = Granted { privileges: [Privilege::Write(name())].into(), ..Granted::default() };
    let change = CatalogChange::Account(AccountChange::Grant { granted, to: Vec::new() });
    let command = Command::Change { at_us: 0, change_key: "k".into(), change };
    assert!(command.check_level(FeatureLevel::V5).is_err());
    assert!(command.check_level(FeatureLevel::V6).is_ok());
}
