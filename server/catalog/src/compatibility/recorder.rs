//! Records a log when a release is frozen: one line per entry with revision, bytes, state hash and outcome.

use unum_common::fixtures::hex;
use unum_proto::model::{DataType, FeatureLevel, NodeDescription, NodeKey, Push, Row, TableSchema, TableSnapshot};
use unum_proto::stored::change::Kind;

use crate::change::CatalogChange;
use crate::{Command, StampedPush, State};

/// The size up to which a state is examined after every entry.
pub(super) const SMALL_BYTES_MAX: u64 = 32 * 1024;

/// Later entries of a workload only fill the state up to a limit.
const CHECKED_ENTRIES_MAX: u64 = 128;

/// Commands that are applied to an empty catalog at the newest feature level.
pub(super) type Workload = fn(&mut Recorder);

#[derive(Default)]
pub(super) struct Recorder {
    pub state: State,
    /// `None` if the commands are only applied.
    lines: Option<String>,
}

pub(super) fn record(workloads: &[Workload]) -> String {
    let mut recorder = Recorder { lines: Some(String::new()), ..Recorder::default() };
    for workload in workloads {
        recorder.restart_at(FeatureLevel::NEWEST);
        workload(&mut recorder);
    }
    recorder.lines.unwrap()
}

/// Checks the invariants, unless that would make the workloads with large fleets slow. Those check them when they restore.
pub(super) fn check_if_small(state: &State) {
    if state.revision <= CHECKED_ENTRIES_MAX && state.bytes() <= SMALL_BYTES_MAX {
        assert_eq!(state.check_invariants(), Ok(()), "at revision {}", state.revision);
    }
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
    pub(super) fn unrecorded(level: FeatureLevel) -> Self {
        let mut recorder = Self::default();
        recorder.raise_to(level);
        recorder
    }

    /// Continues with an empty catalog.
    pub(super) fn restart_at(&mut self, level: FeatureLevel) {
        self.state = State::default();
        self.raise_to(level);
    }

    /// Continues as a new leader that has installed a snapshot.
    pub(super) fn restore(&mut self) {
        self.state = self.state.restored();
    }

    /// The time of the next entry: one second per revision.
    pub(super) fn now_us(&self) -> i64 {
        (self.state.revision as i64 + 1) * 1_000_000
    }

    pub(super) fn entry(&mut self, entry: &[u8]) {
        let revision = self.state.revision + 1;
        let outcome = self.state.apply_entry(revision, entry).unwrap().outcome.encode();
        check_if_small(&self.state);
        if let Some(lines) = &mut self.lines {
            *lines += &format!("{revision}\t{}\t{:016x}\t{}\n", hex(entry), self.state.hash(), hex(&outcome));
        }
    }

    pub(super) fn apply(&mut self, command: Command) {
        let command = command.stamped(self.now_us());
        match self.lines {
            Some(_) => self.entry(&command.encode().unwrap()),
            None => drop(self.state.apply(self.state.revision + 1, command)),
        }
    }

    /// Raises the feature level to the newest.
    pub(super) fn finalize(&mut self) {
        self.raise_to(FeatureLevel::NEWEST);
    }

    fn raise_to(&mut self, level: FeatureLevel) {
        for level in self.state.level().get() + 1..=level.get() {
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
