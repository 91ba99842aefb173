//! A seeded workload that changes a catalog through its commands.

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use unum_catalog::change::CatalogChange;
use unum_catalog::{Command, LivenessChange, NodeStatus, Outcome, StampedPush, State};
use unum_proto::model::{
    DataType, FeatureLevel, Kept, NodeDescription, NodeKey, Part, Placement, Push, PushOutcome, Row, TableRefusal,
    TableSchema, TableSnapshot, UnchangedTable, Value,
};

use super::name;

pub(super) const TABLES: [&str; 4] = ["counters", "events", "shifting", "types"];

/// `a-b` sorts after `a` as a node type, but before it as part of `type/id`.
const NODES: [(&str, &str); 4] = [("a", "1"), ("a", "2"), ("a-b", "1"), ("db", "1")];

const TYPES: [DataType; 7] = [
    DataType::Bool,
    DataType::Int64,
    DataType::UInt64,
    DataType::Float64,
    DataType::Text,
    DataType::Bytes,
    DataType::Timestamp,
];

pub(super) fn snapshot(table: &str, columns: &[(&str, DataType)], rows: Vec<Row>) -> TableSnapshot {
    let columns: Vec<_> = columns.iter().map(|(name, data_type)| (*name, *data_type, "")).collect();
    TableSnapshot::new(TableSchema::of(table, &columns).unwrap().into(), rows, 0)
}

pub(super) fn node(id: &str) -> NodeKey {
    NodeKey::parse("db", id).unwrap()
}

pub(super) struct Workload {
    pub(super) state: State,
    pub(super) rng: StdRng,
}

impl Workload {
    pub(super) fn new(seed: u64) -> Self {
        Self::at(FeatureLevel::NEWEST, seed)
    }

    pub(super) fn at(level: FeatureLevel, seed: u64) -> Self {
        let mut workload = Self { state: State::default(), rng: StdRng::seed_from_u64(seed) };
        workload.raise_level(level);
        workload
    }

    pub(super) fn raise_level(&mut self, level: FeatureLevel) {
        for level in self.state.level().get() + 1..=level.get() {
            self.apply(Command::SetLevel { at_us: 1, level: FeatureLevel::new(level) });
        }
        assert_eq!(self.state.level(), level);
    }

    /// Applies a few random commands, and sometimes none.
    pub(super) fn advance(&mut self) -> &State {
        let steps = if self.state.nodes.is_empty() { 20 } else { self.rng.random_range(0..10) };
        (0..steps).for_each(|_| self.step());
        &self.state
    }

    pub(super) fn push(&mut self, node: &NodeKey, table: TableSnapshot) -> &State {
        let outcome = self.send(node, vec![table], Vec::new(), Vec::new());
        assert!(matches!(&outcome, PushOutcome::Accepted { refused, .. } if refused.is_empty()), "{outcome:?}");
        &self.state
    }

    /// Pushes each list of rows as one part of a multipart snapshot.
    pub(super) fn push_parts(&mut self, node: &NodeKey, table: &TableSnapshot, parts: &[&[Row]]) -> &State {
        for (number, rows) in (1..).zip(parts) {
            let part = Some(Part { number, is_last: number as usize == parts.len() });
            let placement = Placement { part, ..table.placement };
            self.push(node, TableSnapshot { rows: rows.to_vec(), placement, ..table.clone() });
        }
        &self.state
    }

    fn now_us(&self) -> i64 {
        1_700_000_000_000_000 + 1000 * self.state.revision as i64
    }

    fn apply(&mut self, command: Command) -> Outcome {
        self.state.apply(self.state.revision + 1, command).outcome
    }

    fn change(&mut self, change: CatalogChange) {
        self.apply(Command::Change { at_us: self.now_us(), change_key: self.state.revision.to_string(), change });
    }

    fn send(
        &mut self,
        node: &NodeKey,
        mut tables: Vec<TableSnapshot>,
        unchanged: Vec<UnchangedTable>,
        refused: Vec<TableRefusal>,
    ) -> PushOutcome {
        let is_removed = self.state.nodes.get(node).is_none_or(|known| known.status == NodeStatus::Removed);
        let epoch = self.state.last_epoch(node) + u64::from(is_removed);
        let labels = [("zone".to_owned(), format!("\"{epoch}\""))].into();
        let description = NodeDescription { labels, ip: "10.0.0.1".into(), ..NodeDescription::new(node.clone()) };
        tables.iter_mut().for_each(|table| table.collected_at_us = self.now_us() - 7);
        let push = Push { unchanged, refused, ..Push::new(description, epoch, self.state.revision, tables).unwrap() };
        let command = Command::Pushes { received_at_us: self.now_us(), pushes: vec![StampedPush::new(push)] };
        let Outcome::Pushes(mut outcomes) = self.apply(command) else { panic!("expected the outcome of a push") };
        outcomes.remove(0)
    }

    fn step(&mut self) {
        let (node_type, id) = NODES.choose(&mut self.rng).unwrap();
        let node = NodeKey::parse(node_type, id).unwrap();
        let table = name(TABLES.choose(&mut self.rng).unwrap());
        match self.rng.random_range(0..100) {
            0..30 => self.push_counters(&node),
            30..50 => self.push_events(&node),
            50..60 => {
                let columns: Vec<_> = ["b", "i", "u", "f", "t", "y", "s"].into_iter().zip(TYPES).collect();
                self.push_random(&node, "types", &columns);
            }
            60..72 => {
                let columns = ["x", "y", "z"].map(|name| (name, *TYPES.choose(&mut self.rng).unwrap()));
                let first = self.rng.random_range(0..3);
                self.push_random(&node, "shifting", &columns[first..]);
            }
            72..80 => {
                let known = self.state.tables.get(&table).and_then(|known| known.snapshots.get(&node));
                let Some(revision) = known.map(|snapshot| snapshot.revision) else { return };
                let unchanged = UnchangedTable { table, revision, collected_at_us: self.now_us() - 3 };
                self.send(&node, Vec::new(), vec![unchanged], Vec::new());
            }
            80..84 => {
                self.send(&node, Vec::new(), Vec::new(), vec![TableRefusal::stale(table.as_str(), "timeout")]);
            }
            84..87 => {
                // The catalog refuses a part that has no predecessor, and stores the reason as a code.
                let mut orphan = snapshot("counters", &[("name", DataType::Text)], Vec::new());
                orphan.placement.part = Some(Part { number: 9, is_last: true });
                self.send(&node, vec![orphan], Vec::new(), Vec::new());
            }
            87..92 => {
                let Some(known) = self.state.nodes.get(&node) else { return };
                let status = *[NodeStatus::Stale, NodeStatus::Down].choose(&mut self.rng).unwrap();
                let silences = vec![LivenessChange { node, epoch: known.epoch, sequence: known.sequence, status }];
                self.apply(Command::Silences { at_us: self.now_us(), silences });
            }
            92..95 => {
                self.apply(Command::RemoveNode { at_us: self.now_us(), node });
            }
            95..97 => self.change(CatalogChange::DropTable { table, if_exists: true }),
            97..99 => {
                let (table, column) = (name("shifting"), "y".parse().unwrap());
                self.change(CatalogChange::DropColumn { table, column, if_exists: true });
            }
            _ => {
                let (table, column) = (name("shifting"), "z".parse().unwrap());
                self.change(CatalogChange::SetType { table, column, data_type: DataType::Bytes });
            }
        }
    }

    /// Few distinct rows, so that most survive a push and many are duplicates.
    fn push_counters(&mut self, node: &NodeKey) {
        let row = |rng: &mut StdRng| -> Row {
            vec![format!("n{}", rng.random_range(0..3)).into(), rng.random_range(0..2_i64).into()]
        };
        let rows: Vec<_> = (0..self.rng.random_range(0..10)).map(|_| row(&mut self.rng)).collect();
        let table = snapshot("counters", &[("name", DataType::Text), ("count", DataType::Int64)], rows);
        self.push_whole_or_parts(node, table);
    }

    fn push_events(&mut self, node: &NodeKey) {
        let rows = (0..self.rng.random_range(0..4)).map(|_| vec![self.rng.random_range(0..3_i64).into()]).collect();
        let mut table = snapshot("events", &[("code", DataType::Int64)], rows);
        if self.rng.random_bool(0.9) {
            table = table.added(Kept { rows: 5, ..Kept::ALL });
        }
        self.push_whole_or_parts(node, table);
    }

    fn push_whole_or_parts(&mut self, node: &NodeKey, table: TableSnapshot) {
        if self.rng.random_bool(0.25) {
            let (first, second) = table.rows.split_at(table.rows.len() / 2);
            self.push_parts(node, &table, &[first, second]);
        } else {
            self.push(node, table);
        }
    }

    fn push_random(&mut self, node: &NodeKey, table: &str, columns: &[(&str, DataType)]) {
        let rows = self.rng.random_range(0..4);
        let rows = (0..rows).map(|_| columns.iter().map(|(_, data_type)| self.value(*data_type)).collect()).collect();
        self.push(node, snapshot(table, columns, rows));
    }

    fn value(&mut self, data_type: DataType) -> Value {
        let Some(at) = self.rng.random_range(0..6_usize).checked_sub(2) else { return Value::Null };
        match data_type {
            DataType::Bool => Value::Bool(at < 2),
            DataType::Int64 => Value::Int64([0, 1, i64::MIN, i64::MAX][at]),
            DataType::UInt64 => Value::UInt64([0, 1, 1 << 63, u64::MAX][at]),
            DataType::Float64 => Value::Float64([0.0, -0.0, 1.5, f64::MAX][at]),
            DataType::Text => ["", "1", "né\0", "text"][at].into(),
            DataType::Bytes => Value::Bytes([&b""[..], b"1", b"\xff", b"\0\0"][at].to_vec()),
            DataType::Timestamp => Value::Timestamp([0, 1, 1_700_000_000_000_000, 253_402_300_799_999_999][at]),
        }
    }
}
