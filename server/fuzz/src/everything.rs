//! Fuzzing fixture: a catalog with every kind of object, and the commands that build it.

use std::sync::LazyLock;

use unum_catalog::change::{CatalogChange, Nodes};
use unum_catalog::settings::{Assignment, ConfigIntent, ConfigProposal, ConfigStep};
use unum_catalog::{Command, LivenessChange, NodeStatus, SchemaObject, StampedPush, State};
use unum_client::Table;
use unum_client::config::{ConfigEntry, ConfigType, config_table};
use unum_proto::model::{
    ConfigOutcome, ConfigReport, DataType, Evidence, Instance, Kept, NodeDescription, NodeKey, Part, Placement, Push,
    Registration, TableSnapshot, Value,
};

/// A fixed wall-clock time.
pub const AT_US: i64 = 1_700_000_000_000_000;

/// A catalog with rows, an append-only table, an unfinished upload, settings, a pending change and publishers.
pub fn state() -> State {
    static STATE: LazyLock<State> = LazyLock::new(|| {
        let mut state = State::default();
        for command in made() {
            let outcome = state.apply(state.revision + 1, command.clone()).outcome;
            let shown = format!("{outcome:?}");
            assert!(
                !shown.contains("Err(") && !shown.contains("Refused") && !shown.contains("why"),
                "{command:?}: {shown}"
            );
        }
        state
    });
    STATE.clone()
}

fn key(id: &str) -> NodeKey {
    NodeKey::parse("tikv", id).expect("a legal name")
}

fn push(id: &str, sequence: u64, tables: Vec<TableSnapshot>) -> Command {
    let push = Push::new(NodeDescription::new(key(id)), 1, sequence, tables).expect("a legal push");
    Command::Pushes { received_at_us: AT_US, pushes: vec![StampedPush::new(push)] }
}

pub fn of_all_types() -> TableSnapshot {
    let columns = [
        ("flag", DataType::Bool, ""),
        ("number", DataType::Int64, "with a comment"),
        ("large", DataType::UInt64, ""),
        ("share", DataType::Float64, ""),
        ("text", DataType::Text, ""),
        ("bytes", DataType::Bytes, ""),
        ("at", DataType::Timestamp, ""),
    ];
    let row = [
        true.into(),
        (-7i64).into(),
        Value::UInt64(u64::MAX),
        0.25.into(),
        "x".into(),
        Value::Bytes(vec![0, 255]),
        Value::Timestamp(AT_US),
    ];
    let nothing = [const { Value::Null }; 7];
    Table::new("load", &columns).expect("a legal table").row(row).row(nothing).snapshot()
}

fn numbers(name: &str, placement: Placement) -> TableSnapshot {
    let table = Table::new(name, &[("n", DataType::Int64, "")]).expect("a legal table").row([1i64.into()]);
    TableSnapshot { placement, ..table.snapshot() }
}

fn made() -> Vec<Command> {
    let settings = ["log.level", "limit"].map(|key| ConfigEntry::new(key, "1", ConfigType::Text));
    let assignment = Assignment { key: "limit".into(), value: "2".into(), nodes: vec![key("a"), key("b")] };
    let settings = || config_table(settings.clone()).expect("legal settings");
    let part = Placement { part: Some(Part { number: 1, is_last: false }), added: None };
    let log = Placement { part: None, added: Some(Kept { rows: 3, ..Kept::ALL }) };
    let instance = Instance::new("instance", Evidence::default()).expect("a legal id");
    vec![
        push("a", 1, vec![of_all_types(), settings()]),
        push("b", 1, vec![settings(), numbers("log", log)]),
        push("b", 2, vec![numbers("log", log), numbers("parts", part)]),
        Command::Register {
            at_us: AT_US,
            registration: Registration { node: key("c"), instance, take_over: false, after: Some(0) },
        },
        Command::ProposeConfig {
            at_us: AT_US,
            proposal: ConfigProposal {
                change_key: "first".into(),
                who: "somebody".into(),
                host: "127.0.0.1".into(),
                statement: "SET CONFIG tikv limit = 2".into(),
                wish: ConfigIntent::Set {
                    assignments: vec![assignment],
                    // Two nodes have pushed their settings.
                    seen: 2,
                    canaries: Some(1),
                    if_revision: None,
                    enforce: true,
                },
            },
        },
        Command::Silences {
            at_us: AT_US,
            silences: vec![LivenessChange { node: key("a"), epoch: 1, sequence: 1, status: NodeStatus::Stale }],
        },
    ]
}

/// Commands of every kind.
pub fn commands() -> Vec<Command> {
    let change = 5.into();
    let table = || "load".parse().expect("a legal name");
    let column = || "number".parse().expect("a legal name");
    let changes = [
        CatalogChange::DropTable { table: table(), if_exists: false },
        CatalogChange::DropColumn { table: table(), column: column(), if_exists: false },
        CatalogChange::SetType { table: table(), column: column(), data_type: DataType::Text },
        CatalogChange::DropNode { node: "tikv/a".into(), if_exists: false },
        CatalogChange::ForgetSetting { nodes: Nodes::All, key: "limit".into() },
    ];
    let changes = changes.into_iter().enumerate().map(|(number, change)| Command::Change {
        at_us: AT_US,
        change_key: format!("key {number}"),
        change,
    });
    let report = ConfigReport { change, key: "limit".into(), outcome: ConfigOutcome::Applied, attempt: 1 };
    let last_part = Placement { part: Some(Part { number: 2, is_last: true }), added: None };
    let others = [
        Command::StepConfig { at_us: AT_US, change, step: ConfigStep::Resume },
        Command::ReportConfig { at_us: AT_US, node: key("a"), reports: vec![report] },
        Command::Release { at_us: AT_US, node: key("c"), epoch: 4 },
        Command::RemoveNode { at_us: AT_US, node: key("a") },
        Command::Reap { at_us: AT_US, before_us: AT_US, nodes: vec![key("a")] },
        Command::Sweep { at_us: AT_US, before_us: AT_US, places: vec![SchemaObject { table: table(), column: None }] },
        Command::Abandon { at_us: AT_US, abandoned: Vec::new() },
        push("b", 3, vec![numbers("parts", last_part)]),
    ];
    made().into_iter().chain(others).chain(changes).collect()
}
