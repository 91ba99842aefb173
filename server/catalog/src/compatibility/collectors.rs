//! Recorded workloads for collectors. They also assert the effect of each step.

use unum_proto::model::{DataType, FeatureLevel, TableName, TableRefusal, TableSchema, TableSnapshot};
use unum_proto::schemas::collectors::result_comment;
use unum_proto::stored::change::Kind;
use unum_proto::stored::{CollectorDefinition, CollectorScope, CreateCollector, DropCollector};

use super::access::{by, create, grant, select};
use super::pushes::one;
use super::recorder::{Recorder, Workload, node};
use crate::access::{self, ActiveRoles, Privilege, Scope, TableVisibility};
use crate::{Command, NodeStatus, StampedPush, State};

pub(super) const WORKLOADS: &[Workload] = &[results, staleness, limits, privileges];
pub(super) const LARGE_WORKLOADS: &[Workload] = &[too_many_names, too_many_nodes_for_one_run];

fn creation(name: &str, edit: impl FnOnce(&mut CollectorDefinition)) -> Kind {
    let mut definition = CollectorDefinition {
        target: Some(CollectorScope { node_type: "db".into(), node_id: String::new() }),
        query: "SELECT 1 AS v".into(),
        interval_ms: 10_000,
        timeout_ms: 2_000,
        ..CollectorDefinition::default()
    };
    edit(&mut definition);
    Kind::CreateCollector(CreateCollector { name: name.into(), definition: Some(definition), or_replace: true })
}

fn removal(name: &str) -> Kind {
    Kind::DropCollector(DropCollector { name: name.into(), if_exists: false })
}

/// Creates the collector `c`, and returns a result of it.
fn define(log: &mut Recorder, edit: impl FnOnce(&mut CollectorDefinition)) -> TableSnapshot {
    log.statement(creation("c", edit));
    let schema = TableSchema::of("c", &[("v", DataType::Int64, &result_comment(log.state.revision))]).unwrap();
    TableSnapshot::new(schema.into(), vec![vec![1.into()]], 5)
}

fn publishers(log: &Recorder) -> Vec<&str> {
    let table = log.state.tables.get(&"c".parse::<TableName>().unwrap());
    table.into_iter().flat_map(|table| table.snapshots.keys()).map(|node| node.id.as_str()).collect()
}

fn results(log: &mut Recorder) {
    let first = define(log, |_| {});
    log.push("a", first.clone());
    log.push("b", one("c", 1));
    assert_eq!(publishers(log), ["a"], "only results are accepted");
    let result = define(log, |definition| definition.interval_ms += 1);
    assert_eq!(publishers(log), ["a"], "an equal query keeps the rows");
    let schema = TableSchema::of("c", &[("status", DataType::Int64, &result_comment(log.state.revision))]).unwrap();
    log.push("b", TableSnapshot { schema: schema.into(), ..result });
    assert_eq!(publishers(log), ["a", "b"], "only some nodes may have a column named status");
    define(log, |definition| definition.database = "other".into());
    assert!(publishers(log).is_empty());
    let once = define(log, |definition| definition.interval_ms = 0);
    log.push("a", first);
    log.push("b", once.clone());
    log.push("late", once.clone());
    assert_eq!(publishers(log), ["b"]);

    let records = log.state.encoded_records();
    let restored = State::decode(log.state.revision, records).unwrap();
    assert_eq!((restored.hash(), restored.collectors().count()), (log.state.hash(), 1));

    log.statement(removal("c"));
    log.push("b", once);
    log.push("a", one("c", 1));
    assert_eq!(publishers(log), ["a"], "a dropped collector frees its name, and gets no late result");
}

fn staleness(log: &mut Recorder) {
    let status = |log: &Recorder| ["c", "t"].map(|table| log.state.nodes[&node("a")].status_of(Some(table)));
    let result = define(log, |_| {});
    for is_restart in [false, true] {
        log.send(log.next_push("a", vec![result.clone(), one("t", 1)]));
        assert_eq!(status(log), [NodeStatus::Up; 2]);
        let mut push = log.next_push("a", vec![one("other", 1)]);
        match is_restart {
            true => push.epoch += 1,
            false => push.refused.push(TableRefusal::stale("c", "it failed")),
        }
        log.send(push);
        log.push("a", one("other", 2));
        assert_eq!(status(log), [NodeStatus::Stale, NodeStatus::Up]);
    }
}

fn limits(log: &mut Recorder) {
    log.push("a", one("taken", 1));
    log.statement(creation("taken", |_| {}));
    log.statement(creation("c", |definition| definition.interval_ms = 9_999));
    log.statement(creation("c", |definition| definition.timeout_ms = 30_001));
    log.statement(creation("c", |definition| definition.query = "x".repeat(16_385)));
    log.statement(creation("c", |definition| definition.target = Some(CollectorScope::default())));
    log.statement(creation("c", |definition| definition.interval_ms = 7 * 86_400_000 + 1));
    log.statement(creation("c", |definition| definition.timeout_ms = 99));
    log.statement(creation("c", |definition| definition.database = "x".repeat(257)));
    assert!(!log.state.uses_collectors());
    log.statement(creation("largest", |definition| {
        definition.interval_ms = 7 * 86_400_000;
        definition.timeout_ms = 30_000;
        definition.query = "x".repeat(16_384);
        definition.database = "x".repeat(256);
    }));
    assert!(log.state.uses_collectors());
    (0..33).for_each(|number| log.statement(creation(&format!("c{number}"), |_| {})));
    assert_eq!(log.state.collectors().count(), 32);
}

fn too_many_names(log: &mut Recorder) {
    for number in 0..=1_000 {
        let name = format!("c{number}");
        log.statement(creation(&name, |_| {}));
        assert_eq!(log.state.collector(&name).is_some(), number < 1_000);
        log.statement(removal(&name));
    }
}

fn too_many_nodes_for_one_run(log: &mut Recorder) {
    // Real content hashes would make the fixture incompressible.
    let push = |at| StampedPush { push: log.next_push(&format!("{at:04}"), Vec::new()), content_hash: 0 };
    log.apply(Command::Pushes { received_at_us: 0, pushes: (0..5_000).map(push).collect() });
    for name in ["accepted", "refused"] {
        log.statement(creation(name, |definition| definition.interval_ms = 0));
        log.push("a", one("t", 1));
    }
    assert!(log.state.collectors().map(|(name, ..)| name).eq(["accepted"]));
}

fn privileges(log: &mut Recorder) {
    let of_type = |name: &str| [Privilege::NodeAdmin, Privilege::Config(Scope::Type(name.parse().unwrap()))];
    log.change(create(access::Kind::User, "plain granted of_db of_other"));
    log.change(grant(&[Privilege::Process], "reader", "plain"));
    log.change(grant(&[select("c")], "", "granted"));
    log.change(grant(&of_type("db"), "reader", "of_db"));
    log.change(grant(&of_type("other"), "reader", "of_other"));
    for user in ["plain", "of_other", "of_db"] {
        log.apply(by(user, log.stored(creation("c", |_| {}))));
        assert_eq!(log.state.uses_collectors(), user == "of_db");
    }
    log.apply(by("of_db", log.stored(removal("c"))));
    let elsewhere = creation("c", |definition| definition.target.as_mut().unwrap().node_type = "other".into());
    log.apply(by("of_other", log.stored(elsewhere)));
    assert!(log.state.collector("c").is_none(), "taking over the name would reveal its history");
    let sees = |user: &str| {
        let rights = log.state.rights_of(&user.parse().unwrap(), &ActiveRoles::All).unwrap();
        ["c", "collector_runs"].map(|table| rights.seen(table) == TableVisibility::All)
    };
    let seen = ["plain", "granted", "of_db", "of_other"].map(sees);
    assert_eq!(seen, [[false, false], [true, false], [true, true], [false, true]]);
    // `apply` depends on this when a user grants a table.
    log.change(grant(&[Privilege::UserAdmin], "", "plain of_db"));
    for (user, table) in
        [("plain", "c"), ("of_db", "c"), ("of_db", "table_definitions"), ("plain", "table_definitions")]
    {
        let grantee = format!("{user}_{table}");
        log.change(create(access::Kind::User, &grantee));
        let before = log.state.hash();
        log.apply(by(user, log.keyed(grant(&[select(table)], "", &grantee))));
        assert_eq!(log.state.hash() != before, (user == "of_db") == (table == "c"), "{grantee}");
    }
}

#[test]
fn collectors_need_feature_level_4() {
    for change in [creation("c", |_| {}), removal("c")] {
        let why = Recorder::default().stored(change).check_level(FeatureLevel::V3).unwrap_err();
        assert!(why.to_string().contains("feature level 4"), "{why}");
    }
}
