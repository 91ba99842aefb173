//! Recorded workloads for the keys, counters and reservations of tables.

use unum_proto::model::{
    DataType, FeatureLevel, NodeDescription, NodeKey, Push, Row, TableDeclaration, TableName, TableSnapshot, Value,
};
use unum_proto::stored::change::Kind;
use unum_proto::stored::history_step::Kind as Step;
use unum_proto::stored::{DeclareTypes, EndSession, ReserveTable, SetTableKeys, TableKeys};

use super::recorder::{Recorder, Workload, node, table};
use crate::change::CatalogChange;
use crate::{Command, Outcome};

pub(super) const WORKLOADS: &[Workload] = &[declared_types, restarts, named_keys, reservation];
pub(super) const LARGE_WORKLOADS: &[Workload] = &[many_ended_rows];

fn declared_types(log: &mut Recorder) {
    let (name, [a, b]) = ("typed".parse().unwrap(), ["a", "b"].map(|column| column.parse().unwrap()));
    let declared = |log: &Recorder| [&a, &b].map(|column| log.state.has_declared_type(&name, column));
    log.push("a", table("typed", &["a", "b", "c"], vec![vec![1.into(), 2.into(), "x".into()]]));

    log.statement(Kind::EndSession(EndSession {}));
    log.statement(Kind::DeclareTypes(DeclareTypes { table: "typed".into(), columns: vec!["a".into(), "c".into()] }));
    assert_eq!(declared(log), [true, false]);
    log.change(CatalogChange::SetType { table: name.clone(), column: b.clone(), data_type: DataType::Int64 });
    log.restore();
    assert_eq!(declared(log), [true, true]);

    log.change(CatalogChange::DropColumn { table: name.clone(), column: a.clone(), if_exists: false });
    assert_eq!(declared(log), [false, true]);
    log.change(CatalogChange::DropTable { table: name.clone(), if_exists: false });
    assert_eq!(declared(log), [false, false]);
}

fn name(table: &str) -> TableName {
    table.parse().unwrap()
}

fn sample(log: &mut Recorder) {
    log.apply(Command::StepHistory { at_us: 0, step: Step::SampleAfter(log.state.history().latest_id()) });
}

/// Pushes `http` under a new epoch.
fn push_as(log: &mut Recorder, id: &str, process: &str, rows: Vec<Row>, is_last: bool) {
    let [key, counters] = ["route", "requests"].map(|column| vec![column.parse().unwrap()]);
    let mut declaration = TableDeclaration::new(name("http"), key, counters, process).unwrap();
    declaration.is_last = is_last;
    let declarations = TableSnapshot::new(TableDeclaration::schema().into(), vec![declaration.to_row()], 5);
    let tables = vec![table("http", &["route", "requests"], rows), declarations];
    log.send(Push { epoch: log.state.last_epoch(&node(id)) + 1, ..log.next_push(id, tables) });
}

fn requests(count: impl Into<Value>) -> Vec<Row> {
    vec![vec!["/".into(), count.into()]]
}

fn restarts(log: &mut Recorder) {
    push_as(log, "a", "1", requests(1), false);
    sample(log);
    push_as(log, "a", "1", requests(2), true);
    assert_eq!(log.state.ended.records().len(), 0, "the process only registered again");
    push_as(log, "a", "2", requests(0.5), false);
    log.push("b", table("http", &["route", "requests"], requests(7)));
    log.apply(Command::RemoveNode { at_us: 0, node: node("a") });
    log.restore();
    assert_eq!(log.state.restorable_type(&name("http"), 1), None, "the next sample needs the fraction");
    for kept in [2, 0] {
        sample(log);
        assert_eq!(log.state.ended.records().len(), kept);
        assert!(log.state.restorable_type(&name("http"), 1).is_some());
    }
    push_as(log, "a", "3", requests(1), false);
    push_as(log, "a", "4", requests(1), false);
    log.change(CatalogChange::DropTable { table: name("http"), if_exists: false });
    assert!(log.state.producers.is_empty() && log.state.ended.records().len() == 0);
    log.push("b", table("http", &["other"], vec![vec![1.into()]]));
    assert_eq!(log.state.table_options(&name("http")), None);
}

fn many_ended_rows(log: &mut Recorder) {
    let charged = log.state.charged_bytes();
    for process in 0..60 {
        let rows = (0..10).map(|route| vec![format!("{route}{}", "/".repeat(50_000)).into(), 1.into()]);
        push_as(log, "a", &process.to_string(), rows.collect(), true);
    }
    let with_rows = log.state.ended.records().filter(|record| !record.rows.is_empty()).count();
    assert_eq!((log.state.ended.records().len(), with_rows), (59, 50));
    assert!(log.state.charged_bytes() < charged + (1 << 20));
    log.restore();
}

fn set_keys(table: &str, key: &[&str], counters: &[&str]) -> Kind {
    let [key, counters] = [key, counters].map(|names| names.iter().map(|name| (*name).to_owned()).collect());
    Kind::SetTableKeys(SetTableKeys { table: table.into(), keys: Some(TableKeys { key, counters }) })
}

fn reserve(table: &str, node_types: &[&str]) -> Kind {
    let node_types = node_types.iter().map(|name| (*name).to_owned()).collect();
    Kind::ReserveTable(ReserveTable { table: table.into(), node_types })
}

fn refuse(log: &mut Recorder, change: Kind, expected: &str) {
    let (hash, outcome) =
        (log.state.hash(), log.state.clone().apply(log.state.revision + 1, log.stored(change.clone())).outcome);
    assert!(
        matches!(&outcome, Outcome::Changed(Err(why)) | Outcome::Illegal(why) if why.contains(expected)),
        "{outcome:?}"
    );
    log.statement(change);
    assert_eq!(log.state.hash(), hash);
}

fn named_keys(log: &mut Recorder) {
    push_as(log, "a", "1", requests(1), false);
    refuse(log, set_keys("absent", &[], &["requests"]), "unknown table");
    refuse(log, set_keys("config", &["key"], &[]), "built-in");
    refuse(log, set_keys("http", &["path"], &[]), "no pushed column path");
    refuse(log, set_keys("http", &[], &["route"]), "route is TEXT");
    refuse(log, set_keys("http", &["requests"], &["requests"]), "twice");
    log.statement(set_keys("http", &[], &["requests"]));
    log.restore();
    log.statement(Kind::SetTableKeys(SetTableKeys { table: "http".into(), keys: None }));
}

fn push_billing(log: &mut Recorder) {
    let billing = NodeDescription::new(NodeKey::parse("billing", "b").unwrap());
    let jobs = table("jobs", &["status", "id"], vec![vec!["due".into(), "b-1".into()]]);
    log.send(Push::new(billing, 1, log.state.revision + 1, vec![jobs]).unwrap());
}

fn reservation(log: &mut Recorder) {
    let columns = |log: &Recorder| {
        let table = &log.state.tables[&name("jobs")];
        let columns = table.schema.columns.iter().map(|column| format!("{} {}", column.name, column.data_type));
        (columns.collect::<Vec<_>>().join(", "), table.snapshots.len())
    };
    refuse(log, reserve("jobs", &["db"]), "unknown table");
    push_billing(log);
    log.push("a", table("jobs", &["id"], vec![vec![9.into()], vec![100.into()]]));
    refuse(log, reserve("jobs", &["bd"]), "no node has type bd");
    refuse(log, reserve("jobs", &["Not a type"]), "is not a node");
    log.statement(reserve("jobs", &["db", "later"]));
    push_billing(log);
    assert_eq!(columns(log), ("id BIGINT".into(), 1));
    log.restore();
    log.change(CatalogChange::DropTable { table: name("jobs"), if_exists: false });
    push_billing(log);
    assert!(log.state.tables.is_empty());
    log.statement(reserve("jobs", &[]));
    push_billing(log);
    assert_eq!(columns(log), ("status TEXT, id TEXT".into(), 1));
}

#[test]
fn workloads_have_their_expected_effects() {
    WORKLOADS
        .iter()
        .chain(LARGE_WORKLOADS)
        .for_each(|workload| workload(&mut Recorder::unrecorded(FeatureLevel::NEWEST)));
}

#[test]
fn level_4_stores_declarations_as_an_ordinary_table() {
    let log = &mut Recorder::unrecorded(FeatureLevel::V4);
    push_as(log, "a", "1", requests(1), false);
    assert!(log.state.tables.len() == 2 && log.state.producers.is_empty() && log.state.table_options.is_empty());
    refuse(log, reserve("http", &["db"]), "feature level 5");
}
