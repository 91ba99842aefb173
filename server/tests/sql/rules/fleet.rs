//! A catalog with history, which the steps of a case fill through the real commands and built-in schemas.

use std::collections::BTreeMap;
use std::time::{SystemTime, UNIX_EPOCH};

use sqllogictest::DBOutput;
use tempfile::TempDir;
use unum_catalog::settings::{Assignment, ConfigIntent, ConfigProposal};
use unum_catalog::{Command, LivenessChange, NodeStatus, Outcome, StampedPush, State};
use unum_client::Table;
use unum_client::collect::PUBLISHED_TABLES;
use unum_history::{Store, Writer};
use unum_proto::model::{
    CONFIG_COLUMNS, CONFIG_TABLE, ConfigOutcome, ConfigReport, DataType, NodeDescription, NodeKey, Push, TableRefusal,
    TableSnapshot, Value,
};
use unum_proto::schemas;
use unum_proto::stored::history_step::Kind as HistoryStep;
use unum_server::test_support::conformed;
use unum_sql::Error;
use unum_sql::running::{Running, scope};

use crate::fixture::{Fixture, LIMITS};
use crate::harness;

const SECOND_US: i64 = 1_000_000;

type Columns = &'static [(&'static str, DataType, &'static str)];

/// The tables that agents push, with the columns of feature level 1 if they existed then.
fn built_in() -> BTreeMap<&'static str, Columns> {
    let tables = schemas::current::ALL.iter().chain(schemas::ALL).chain(PUBLISHED_TABLES.iter());
    // Rules must work with the columns of earlier agents, except that only this version's check logins.
    let tables = tables.chain([&schemas::current::SOURCES]);
    tables.map(|table| (table.name, table.columns)).chain([(CONFIG_TABLE, CONFIG_COLUMNS)]).collect()
}

fn key(node: &str) -> NodeKey {
    let (node_type, id) = node.split_once('/').unwrap();
    NodeKey::parse(node_type, id).unwrap()
}

pub(super) struct Fleet {
    state: State,
    store: Store,
    writer: Writer,
    /// The wall clock when the case began. Queries use the real `NOW()`.
    now_us: i64,
    /// The leader's clock for the next step.
    at_us: i64,
    /// How far the nodes' clocks are ahead of the leader's.
    offset_us: i64,
    _directory: TempDir,
}

impl Fleet {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&directory.path().join("history"), None).unwrap();
        let now_us = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs() as i64 * SECOND_US;
        let (state, writer) = (crate::fixture::empty_state(), Writer::new(store.clone()));
        Self { state, store, writer, now_us, at_us: now_us, offset_us: 0, _directory: directory }
    }

    /// One node with a row of NULLs in every built-in table, and one sample.
    pub(super) fn of_nulls() -> Self {
        let mut fleet = Self::new();
        for name in built_in().into_keys() {
            let row = if name == CONFIG_TABLE { "key=fsync" } else { "" };
            let table = fleet.table("mysql/a", name, &[row]);
            fleet.push("mysql/a", |push| push.tables.push(table));
        }
        fleet.sample();
        fleet
    }

    pub(super) fn after(steps: &[&str]) -> Self {
        let mut fleet = Self::new();
        let target = |step: &str| step.split_once(": ").filter(|(head, _)| head.contains('/')).map(|s| s.0.to_owned());
        for group in steps.chunk_by(|a, b| target(a).is_some() && target(a) == target(b)) {
            let Some(head) = target(group[0]) else {
                fleet.run(group[0]);
                continue;
            };
            let (node, name) = head.split_once(' ').unwrap();
            let rows: Vec<_> = group.iter().map(|step| &step[head.len() + 2..]).collect();
            let table = fleet.table(node, name, &rows);
            fleet.push(node, |push| push.tables.push(table));
        }
        fleet
    }

    fn run(&mut self, step: &str) {
        let micros = |seconds: &str| seconds.parse::<i64>().unwrap() * SECOND_US;
        match step.split(' ').collect::<Vec<_>>()[..] {
            ["at", seconds] => self.at_us = self.now_us + micros(seconds),
            ["clock", seconds] => self.offset_us = micros(seconds),
            ["sample"] => self.sample(),
            ["stale", node] => self.silence(key(node), NodeStatus::Stale),
            ["down", node] => self.silence(key(node), NodeStatus::Down),
            ["remove", node] => drop(self.apply(Command::RemoveNode { at_us: self.at_us, node: key(node) })),
            ["version", node, version] => self.push(node, |push| version.clone_into(&mut push.node.version)),
            ["label", node, name, value] => {
                self.push(node, |push| drop(push.node.labels.insert(name.into(), value.into())))
            }
            ["reject", node, table] => self.push(node, |push| push.refused.push(TableRefusal::new(table, "too large"))),
            ["outage", node, table] => self.push(node, |push| push.refused.push(TableRefusal::stale(table, "failing"))),
            ["set", node, setting, value, outcome] => self.set(key(node), setting, value, outcome),
            _ => panic!("unknown step: {step}"),
        }
    }

    fn apply(&mut self, command: Command) -> Outcome {
        let outcome = self.state.apply(self.state.revision + 1, command).outcome;
        assert!(!matches!(outcome, Outcome::Illegal(_) | Outcome::NodeRemoved(Err(_))), "{outcome:?}");
        outcome
    }

    fn table(&self, node: &str, name: &str, rows: &[&str]) -> TableSnapshot {
        let (columns, (node_type, id)) = (built_in()[name], node.split_once('/').unwrap());
        let identity = if name == "node_info" { vec![("node_type", node_type), ("id", id)] } else { Vec::new() };
        let add = |table: Table, row: &&str| {
            let mut values = vec![Value::Null; columns.len()];
            let cells = row.split_terminator(", ").map(|cell| cell.split_once('=').unwrap());
            for (column, text) in cells.chain(identity.iter().copied()) {
                let position = columns.iter().position(|(own, ..)| *own == column);
                let position = position.unwrap_or_else(|| panic!("{name} has no column {column}"));
                values[position] = self.value(text, columns[position].1);
            }
            table.row(values)
        };
        let mut table = rows.iter().fold(Table::new(name, columns).unwrap(), add).snapshot();
        table.collected_at_us = self.at_us + self.offset_us;
        table
    }

    fn value(&self, text: &str, data_type: DataType) -> Value {
        let time_us = |seconds: &str| self.now_us + seconds.parse::<i64>().unwrap() * SECOND_US;
        match (data_type, text.strip_prefix('@')) {
            (DataType::Bool, _) => Value::Bool(text.parse().unwrap()),
            (DataType::Int64, _) => Value::Int64(text.parse().unwrap()),
            (DataType::UInt64, _) => Value::UInt64(text.parse().unwrap()),
            (DataType::Float64, _) => Value::Float64(text.parse().unwrap()),
            (DataType::Timestamp, _) => Value::Timestamp(time_us(text)),
            // Format the time as PostgreSQL does in JSON.
            (_, Some(seconds)) => {
                let zone = chrono::FixedOffset::west_opt(5 * 3600).unwrap();
                let time = chrono::DateTime::from_timestamp_micros(time_us(seconds) + 123_456).unwrap();
                time.with_timezone(&zone).to_rfc3339().into()
            }
            (_, None) => text.into(),
        }
    }

    /// Pushes as a node. Every push carries at least one table.
    fn push(&mut self, node: &str, fill: impl FnOnce(&mut Push)) {
        let (description, sequence) = match self.state.nodes.get(&key(node)) {
            Some(known) => (known.description.clone(), known.sequence + 1),
            None => (NodeDescription::new(key(node)), 1),
        };
        let filler = Table::new("heartbeat", &[("n", DataType::UInt64, "")]).unwrap().snapshot();
        let mut push = Push::new(description, 1, sequence, vec![filler]).unwrap();
        fill(&mut push);
        let names: Vec<_> = push.tables.iter().map(|table| table.schema.name.clone()).collect();
        let pushes = vec![StampedPush::new(conformed(push))];
        let outcome = self.apply(Command::Pushes { received_at_us: self.at_us, pushes });
        let is_stored =
            |name| self.state.tables.get(name).is_some_and(|table| table.snapshots.contains_key(&key(node)));
        assert!(names.iter().all(is_stored), "{node} {names:?}: {outcome:?}");
    }

    fn sample(&mut self) {
        let step = HistoryStep::SampleAfter(self.state.history().latest_id());
        self.apply(Command::StepHistory { at_us: self.at_us, step });
        let history = self.state.history();
        let sample = history.latest().unwrap();
        let tables: Vec<_> = history.tables_at(sample.id).map(|(name, at)| (name.clone(), at.first_sample)).collect();
        self.writer.write(sample.into(), &self.state, &tables).unwrap();
    }

    fn silence(&mut self, node: NodeKey, status: NodeStatus) {
        let sequence = self.state.nodes[&node].sequence;
        self.apply(Command::Silences {
            at_us: self.at_us,
            silences: vec![LivenessChange { node, epoch: 1, sequence, status }],
        });
    }

    pub(super) fn stop_all(&mut self) {
        for node in self.state.nodes.keys().cloned().collect::<Vec<_>>() {
            self.silence(node, NodeStatus::Down);
        }
    }

    /// `SET CONFIG`, and the node's report.
    fn set(&mut self, node: NodeKey, setting: &str, value: &str, outcome: &str) {
        let assignments = vec![Assignment { key: setting.into(), value: value.into(), nodes: vec![node.clone()] }];
        let seen = self.state.config.version;
        let proposal = ConfigProposal {
            change_key: self.state.revision.to_string(),
            who: "dba".into(),
            host: "localhost".into(),
            statement: "SET CONFIG".into(),
            wish: ConfigIntent::Set { assignments, seen, canaries: None, if_revision: None, enforce: false },
        };
        let change = match self.apply(Command::ProposeConfig { at_us: self.at_us, proposal }) {
            Outcome::Config(Ok(done)) => done.change,
            other => panic!("{other:?}"),
        };
        let outcome = match outcome {
            "pending" => return,
            "applied" => ConfigOutcome::Applied,
            "restart" => ConfigOutcome::NeedsRestart,
            "failed" => ConfigOutcome::Failed("access denied".into()),
            "rejected" => ConfigOutcome::Rejected("out of range".into()),
            other => panic!("unknown outcome: {other}"),
        };
        let reports = vec![ConfigReport::new(change, setting.into(), outcome, 1)];
        self.apply(Command::ReportConfig { at_us: self.at_us, node, reports });
    }

    /// Runs a rule's query and returns its rows as sorted lines. A line ends in `stale` if the row's `stale` column is
    /// set.
    pub(super) async fn evaluate(&self, select: &str) -> Result<Vec<String>, Error> {
        let mut fixture = Fixture::of(self.state.clone(), LIMITS);
        fixture.store = Some(self.store.clone());
        let answer = scope(Running::default(), fixture.answer_once(select, &[])).await?.unwrap();
        let schema = answer.batches[0].schema();
        let names: Vec<_> = schema.fields().iter().map(|field| field.name().as_str()).collect();
        let names = names.strip_suffix(&["stale"]).unwrap_or(&names);
        assert_eq!(names, ["node_type", "node_id", "item", "value", "reference"]);
        let DBOutput::Rows { rows, .. } = harness::output(&schema, &answer.batches) else { unreachable!() };
        let line = |row: &Vec<String>| {
            let is_stale = row.get(names.len()).is_some_and(|stale| stale == "1");
            row[..names.len()].join(" | ") + if is_stale { " | stale" } else { "" }
        };
        let mut lines: Vec<_> = rows.iter().map(line).collect();
        lines.sort();
        Ok(lines)
    }
}
