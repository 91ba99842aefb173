//! Records a log when a release is frozen: one line per entry with revision, bytes, state hash and outcome.

use unum_common::fixtures::hex;
use unum_proto::model::{DataType, FeatureLevel, NodeDescription, NodeKey, Push, Row, TableSchema, TableSnapshot};
use unum_proto::stored::change::Kind;

use crate::change::CatalogChange;
use crate::{Command, StampedPush, State};

/// Commands that are applied to an empty catalog at the newest feature level.
pub(super) type Workload = fn(&mut Recorder);

#[derive(Default)]
pub(super) struct Recorder {
    pub state: State,
    lines: String,
}

pub(super) fn record(workloads: &[Workload]) -> String {
    let mut recorder = Recorder::default();
    for workload in workloads {
        recorder.state = State::default();
        recorder.finalize();
        workload(&mut recorder);
    }
    recorder.lines
}

pub(super) fn node(id: &str) -> NodeKey {
    NodeKey::parse("db", id).unwrap()
}

/// A table whose column types are those of its first row.
pub(super) fn table(name: &str, columns: &[&str], rows: Vec<Row>) -> TableSnapshot {
    let data_type = |at: usize| rows.first().and_then(|row| row.get(at)?.data_type()).unwrap_or(DataType::Text);
    let columns: Vec<_> = columns.iter().enumerate().map(|(at, name)| (*name, data_type(at), "")).collect();
    TableSnapshot::new(TableSchema::of(name, &columns).unwrap().into(), rows, 5)
}

impl Recorder {
    /// The time of the next entry: one second per revision.
    pub(super) fn now_us(&self) -> i64 {
        (self.state.revision as i64 + 1) * 1_000_000
    }

    pub(super) fn entry(&mut self, entry: &[u8]) {
        let revision = self.state.revision + 1;
        let outcome = self.state.apply_entry(revision, entry).unwrap().outcome.encode();
        self.lines += &format!("{revision}\t{}\t{:016x}\t{}\n", hex(entry), self.state.hash(), hex(&outcome));
    }

    pub(super) fn apply(&mut self, command: Command) {
        self.entry(&command.stamped(self.now_us()).encode().unwrap());
    }

    /// Raises the feature level to the newest.
    pub(super) fn finalize(&mut self) {
        for level in self.state.level().get() + 1..=FeatureLevel::NEWEST.get() {
            self.apply(Command::SetLevel { at_us: 0, level: FeatureLevel::new(level) });
        }
    }

    /// A command for a change of level 2 or later, with an unused change key.
    pub(super) fn stored(&self, change: Kind) -> Command {
        Command::StoredChange { at_us: 0, change_key: self.state.revision.to_string(), change }
    }

    /// A command for `change` with an unused change key.
    pub(super) fn keyed(&self, change: CatalogChange) -> Command {
        Command::Change { at_us: 0, change_key: self.state.revision.to_string(), change }
    }

    pub(super) fn change(&mut self, change: CatalogChange) {
        self.apply(self.keyed(change));
    }

    pub(super) fn statement(&mut self, change: Kind) {
        self.apply(self.stored(change));
    }

    /// The node's next push. Its tables are not validated.
    pub(super) fn next_push(&self, id: &str, tables: Vec<TableSnapshot>) -> Push {
        let (epoch, sequence) = self.state.nodes.get(&node(id)).map_or((1, 1), |node| (node.epoch, node.sequence + 1));
        Push { tables, ..Push::new(NodeDescription::new(node(id)), epoch, sequence, Vec::new()).unwrap() }
    }

    pub(super) fn send(&mut self, push: Push) {
        self.apply(Command::Pushes { received_at_us: 0, pushes: vec![StampedPush::new(push)] });
    }

    pub(super) fn push(&mut self, id: &str, table: TableSnapshot) {
        self.send(self.next_push(id, vec![table]));
    }
}
