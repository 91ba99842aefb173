//! Recorded workloads for pushes, nodes and tables.

use unum_proto::model::{
    ALL_TABLES_LABEL, DataType, Evidence, Instance, Kept, NodeKey, Part, Push, Registration, TableRefusal,
    TableSnapshot, UnchangedTable, Value,
};
use unum_proto::stored::{IdentifyPublisher, PublisherIdentity};

use super::recorder::{Recorder, Workload, node, table};
use crate::change::CatalogChange;
use crate::{Abandoned, Command, LivenessChange, NodeStatus, SchemaObject, StampedPush};

pub(super) const WORKLOADS: &[Workload] =
    &[sequences, invalid_input, widening, parts, table_limits, publishers, departures, alterations];
pub(super) const PROTOBUF_WORKLOADS: &[Workload] =
    &[publisher_identities, own_removals, batches, batch_limit, outdated_tables];
pub(super) const LARGE_WORKLOADS: &[Workload] = &[too_many_rows, too_many_nodes];

pub(super) fn one(name: &str, value: impl Into<Value>) -> TableSnapshot {
    table(name, &["v"], vec![vec![value.into()]])
}

pub(super) fn part(mut table: TableSnapshot, number: u32, is_last: bool) -> TableSnapshot {
    table.placement.part = Some(Part { number, is_last });
    table
}

fn sequences(log: &mut Recorder) {
    for (epoch, sequence, value) in [(2, 1, 1), (2, 1, 1), (2, 1, 9), (2, 5, 2), (2, 4, 3), (1, 9, 4), (3, 1, 5)] {
        log.send(Push { epoch, sequence, ..log.next_push("a", vec![one("t", value)]) });
    }
    for revision in [log.state.revision, 1] {
        let unchanged = vec![UnchangedTable { table: "t".parse().unwrap(), revision, collected_at_us: 9 }];
        log.send(Push { unchanged, ..log.next_push("a", vec![one("u", "x".repeat(600))]) });
    }
    for whole in [true, false] {
        let refused = vec![TableRefusal::new("x", "refused before the log"), TableRefusal::unread("a mount")];
        let status = table("t", &["status"], vec![vec!["ok".into()]]);
        let push = Push { whole, refused, ..log.next_push("b", vec![status, one("u", "y")]) };
        log.send(push.clone());
        log.send(push);
    }
    log.push("a", table("t", &["status", "v"], vec![vec!["ok".into(), Value::Null]]));
}

/// Each limit of a push, at the limit and past it.
fn invalid_input(log: &mut Recorder) {
    let edits: &[fn(&mut Push, usize)] = &[
        |push, over| push.node.ip = "i".repeat(256 + over),
        |push, over| push.node.version = "v".repeat(256 + over),
        |push, over| push.node.labels = (0..64 + over).map(|at| (at.to_string(), String::new())).collect(),
        |push, over| push.node.labels = [("l".to_owned(), "l".repeat(256 + over))].into(),
        |push, over| push.node.ttl_ms = 500 - over as u32,
        |push, over| push.node.ttl_ms = 86_400_000 + over as u32,
        |push, over| push.tables = (0..64 + over).map(|at| one(&format!("t{at}"), 1)).collect(),
        |push, over| push.tables = vec![one("t", 1); 1 + over],
        |push, over| push.tables[0].rows = vec![vec![Value::Null]; 10_000 + over],
        |push, over| push.tables[0].rows = vec![vec![Value::Null; 1 + over]],
        |push, over| push.tables[0].rows = vec![vec![[Value::Int64(1), Value::Bool(true)][over].clone()]],
        |push, over| push.tables = vec![one("wide", "w".repeat(65_532 + over))],
        |push, over| push.tables = vec![table("node_info", &["id"], vec![vec![["a", "b"][over].into()]])],
        |push, over| push.refused = vec![TableRefusal { table: "t".repeat(64 + over), why: String::new() }],
        |push, over| push.refused = vec![TableRefusal { table: String::new(), why: "w".repeat(1024 + over) }],
        |push, over| push.sequence *= 1 - over as u64,
        |push, over| push.epoch = i64::MAX as u64 + over as u64,
    ];
    for edit in edits {
        for over in [0, 1] {
            let mut push = log.next_push("a", vec![one("t", 1)]);
            edit(&mut push, over);
            log.send(push);
        }
    }
    for column in ["node_type", "node_id", "collected_at", "received_at", "revision", "id", "epoch"] {
        log.push("b", table("reserved", &[column], Vec::new()));
    }
    for length in [0, 64, 65] {
        log.apply(Command::Change { at_us: 0, change_key: "k".repeat(length), change: CatalogChange::RevokeTokens });
    }
    for malformed in [&[1, 0, 12][..], &[1, 0, 13], &[3, 0], &[1, 1, 0], &[1, 2, 0], &[]] {
        log.entry(malformed);
    }
}

/// Every pair of types in one column, and every explicit conversion.
fn widening(log: &mut Recorder) {
    let values = [
        Value::Null,
        true.into(),
        1.into(),
        (-1).into(),
        i64::MAX.into(),
        1u64.into(),
        u64::MAX.into(),
        2.0.into(),
        0.5.into(),
        "7".into(),
        "x".into(),
        Value::Bytes(vec![0xff]),
        Value::Timestamp(1),
    ];
    for (number, first) in values.iter().enumerate() {
        let tables = |value: &dyn Fn(usize) -> Value| {
            (0..values.len()).map(|at| one(&format!("t{number}_{at}"), value(at))).collect()
        };
        log.send(log.next_push("a", tables(&|_| first.clone())));
        log.send(log.next_push("b", tables(&|at| values[at].clone())));
        for (at, data_type) in values.iter().enumerate().filter_map(|(at, value)| Some((at, value.data_type()?))) {
            let table = format!("t{number}_{at}").parse().unwrap();
            log.change(CatalogChange::SetType { table, column: "v".parse().unwrap(), data_type });
        }
    }
}

fn parts(log: &mut Recorder) {
    for (number, is_last) in [(2, false), (1, false), (3, false), (2, false), (3, true), (1, false), (5, true)] {
        log.push("a", part(one("t", number), number, is_last));
    }
    let name = "t".parse().unwrap();
    let begun = log.state.unfinished(&node("a"), &name).unwrap().begun().to_owned();
    let abandoned = Abandoned { node: node("a"), table: name, begun };
    log.apply(Command::Abandon { at_us: 0, abandoned: vec![abandoned; 2] });
    log.push("a", part(one("config", 1), 1, false));
    for kept in
        [Kept::ALL, Kept { rows: 3, ..Kept::ALL }, Kept { bytes: 40, ..Kept::ALL }, Kept { age_ms: 1500, ..Kept::ALL }]
    {
        for value in 0..3 {
            log.push("a", table("t", &["v"], vec![vec![value.into()]; 2]).added(kept));
        }
    }
    log.send(log.next_push("a", (0..64).map(|at| part(one(&format!("t{at}"), 1), 1, false)).collect()));
    log.push("a", part(one("t64", 1), 1, false));
}

fn table_limits(log: &mut Recorder) {
    let columns: Vec<_> = (0..512).map(|at| format!("c{at}")).collect();
    log.push("a", table("wide", &columns.iter().map(String::as_str).collect::<Vec<_>>(), Vec::new()));
    log.push("a", one("wide", 1));
    for id in ["a", "b", "c", "d"] {
        for batch in 0..5 {
            log.send(log.next_push(id, (0..52).map(|at| one(&format!("{id}{batch}_{at}"), 1)).collect()));
        }
    }
    log.apply(Command::RemoveNode { at_us: 0, node: node("a") });
    log.push("e", one("takes_an_unused_slot", 1));
}

fn register(log: &mut Recorder, id: &str, instance: &str, take_over: bool, after: Option<u64>) {
    let instance = Instance::new(instance, Evidence { host: "host".into(), ..Evidence::default() }).unwrap();
    log.apply(Command::Register {
        at_us: 0,
        registration: Registration { node: node(id), instance, take_over, after },
    });
}

fn publishers(log: &mut Recorder) {
    for (instance, take_over, after) in [
        ("x", false, None),
        ("x", false, Some(0)),
        ("x", false, Some(1)),
        ("y", false, None),
        ("y", false, None),
        ("y", true, None),
    ] {
        register(log, "a", instance, take_over, after);
    }
    let given = log.state.publishers[&node("a")].epoch;
    for epoch in [given - 1, given + 1, given] {
        log.send(Push { epoch, ..log.next_push("a", vec![one("t", 1)]) });
        log.apply(Command::Release { at_us: 0, node: node("a"), epoch });
    }
    register(log, "a", "z", false, None);
    // The lease of a publisher that never pushes expires.
    register(log, "b", "x", false, None);
    (0..50).for_each(|_| register(log, "b", "y", false, None));
    log.apply(Command::RemoveNode { at_us: 0, node: node("b") });
}

fn publisher_identities(log: &mut Recorder) {
    register(log, "a", "x", false, None);
    let given = log.state.publishers[&node("a")].epoch;
    for (id, epoch, who, password_revision) in [
        ("a", given, "node/db/a", None),
        ("a", given, "user/ann", Some(0)),
        ("a", given - 1, "replica/1", None),
        ("a", given, "replica/1", Some(1)),
        ("a", given, "nobody", None),
        ("b", given, "user/ann", None),
        ("", given, "user/ann", None),
    ] {
        let identity = Some(PublisherIdentity { who: who.into(), password_revision });
        let step = IdentifyPublisher { node_type: "db".into(), node_id: id.into(), epoch, identity };
        log.apply(Command::IdentifyPublisher { at_us: 0, step });
    }
    register(log, "a", "y", true, None);
    log.apply(Command::RemoveNode { at_us: 0, node: node("a") });
}

fn own_removals(log: &mut Recorder) {
    for has_pushed in [false, true, false] {
        register(log, "a", "x", false, None);
        let given = log.state.publishers[&node("a")].epoch;
        if has_pushed {
            log.send(Push { epoch: given, ..log.next_push("a", vec![one("t", 1)]) });
        }
        for (id, epoch) in [("b", 0), ("a", given - 1), ("a", given + 1), ("a", given), ("a", given)] {
            log.apply(Command::RemoveOwnNode { at_us: 0, node: node(id), epoch });
        }
        log.send(Push { epoch: given, ..log.next_push("a", vec![one("t", 2)]) });
    }
}

/// Commands of different nodes at one revision, and a batch that is not valid.
fn batches(log: &mut Recorder) {
    register(log, "a", "x", false, None);
    let given = log.state.publishers[&node("a")].epoch;
    let instance = log.state.publishers[&node("a")].instance.clone();
    let registration = Registration { node: node("b"), instance, take_over: false, after: None };
    let commands = vec![
        Command::Register { at_us: 0, registration },
        log.keyed(CatalogChange::SetSealingKey { node: node("b"), key: [9; 32][..].try_into().unwrap() }),
        Command::Release { at_us: 0, node: node("a"), epoch: given },
        Command::RemoveOwnNode { at_us: 0, node: node("a"), epoch: given },
    ];
    log.apply(Command::Batch { at_us: 0, commands });
    log.apply(Command::Batch { at_us: 0, commands: vec![Command::RemoveNode { at_us: 0, node: node("b") }] });
    assert!(log.state.publishers.keys().eq([&node("b")]) && log.state.config.sealing_keys.len() == 1);
}

fn batch_limit(log: &mut Recorder) {
    register(log, "a", "x", false, None);
    let epoch = log.state.publishers[&node("a")].epoch;
    for count in [1_025, 1_024] {
        let commands = (0..count).map(|_| Command::RemoveOwnNode { at_us: 0, node: node("a"), epoch }).collect();
        log.apply(Command::Batch { at_us: 0, commands });
        assert_eq!(log.state.publishers.is_empty(), count == 1_024);
    }
}

/// The marks on a rejected table, and on the tables of an earlier epoch.
fn outdated_tables(log: &mut Recorder) {
    for (epoch, tables, expected) in [
        (1, vec![one("t", 1), one("u", 1)], NodeStatus::Up),
        (1, vec![part(one("t", 2), 3, true)], NodeStatus::Stale),
        (1, vec![part(one("t", 2), 1, false)], NodeStatus::Stale),
        (1, vec![part(one("t", 3), 2, true)], NodeStatus::Up),
        (2, vec![one("u", 2)], NodeStatus::Stale),
        (2, vec![one("t", 4)], NodeStatus::Up),
    ] {
        let mut push = Push { epoch, ..log.next_push("a", tables) };
        push.node.labels.insert(ALL_TABLES_LABEL.to_owned(), String::new());
        log.send(push);
        assert_eq!(log.state.nodes[&node("a")].status_of(Some("t")), expected);
    }
}

fn departures(log: &mut Recorder) {
    ["a", "b", "c"].into_iter().for_each(|id| log.push(id, one("t", 1)));
    for (sequence, status) in
        [(9, NodeStatus::Stale), (1, NodeStatus::Removed), (1, NodeStatus::Stale), (1, NodeStatus::Down)]
    {
        let silences = ["a", "b", "x"].map(|id| LivenessChange { node: node(id), epoch: 1, sequence, status }).into();
        log.apply(Command::Silences { at_us: 0, silences });
    }
    log.push("b", one("t", 2));
    for before_us in [0, log.now_us()] {
        log.apply(Command::Reap { at_us: 0, before_us, nodes: vec![node("a"), node("b")] });
    }
    ["b", "b", "x"].into_iter().for_each(|id| log.apply(Command::RemoveNode { at_us: 0, node: node(id) }));
    for epoch in [1, 2] {
        log.send(Push { epoch, ..log.next_push("b", vec![one("t", 3)]) });
    }
    let mut namesake = log.next_push("c", Vec::new());
    namesake.node.key = NodeKey::parse("other", "c").unwrap();
    log.send(namesake);
    for (name, if_exists) in [("c", false), ("db/c", false), ("c", false), ("c", false), ("c", true)] {
        log.change(CatalogChange::DropNode { node: name.into(), if_exists });
    }
}

fn alterations(log: &mut Recorder) {
    let wide = |name| table(name, &["v", "w", "empty"], vec![vec![1.into(), 2.into(), Value::Null]]);
    log.send(log.next_push("a", vec![wide("t"), wide("events").added(Kept::ALL), one("config", 1)]));
    log.push("b", one("unused", 1));
    log.apply(Command::RemoveNode { at_us: 0, node: node("b") });
    for before_us in [0, 0, i64::MAX] {
        let place = |(table, column): (&str, Option<&str>)| SchemaObject {
            table: table.parse().unwrap(),
            column: column.map(|name| name.parse().unwrap()),
        };
        let places = [("unused", None), ("t", None), ("t", Some("empty")), ("t", Some("v"))].map(place).into();
        log.apply(Command::Sweep { at_us: 0, before_us, places });
    }
    for name in ["t", "events", "config", "missing"] {
        let table = || name.parse().unwrap();
        for (column, if_exists) in [("w", false), ("w", false), ("w", true), ("v", false)] {
            let column = || column.parse().unwrap();
            log.change(CatalogChange::SetType { table: table(), column: column(), data_type: DataType::Text });
            log.change(CatalogChange::DropColumn { table: table(), column: column(), if_exists });
        }
        for if_exists in [false, true] {
            let drop = log.keyed(CatalogChange::DropTable { table: table(), if_exists });
            log.apply(drop.clone());
            log.apply(drop);
        }
    }
}

fn too_many_rows(log: &mut Recorder) {
    for number in 1..=1001 {
        log.push("a", part(table("t", &["v"], vec![vec![true.into()]; 10_000]), number, false));
    }
}

fn too_many_nodes(log: &mut Recorder) {
    for batch in 0..10 {
        // Real content hashes would make the fixture incompressible.
        let push = |at| StampedPush { push: log.next_push(&format!("{batch}.{at:04}"), Vec::new()), content_hash: 0 };
        log.apply(Command::Pushes { received_at_us: 0, pushes: (0..10_000).map(push).collect() });
    }
    log.push("a", one("t", 1));
    log.apply(Command::RemoveNode { at_us: 0, node: node("0.0000") });
    log.push("a", one("t", 1));
}
