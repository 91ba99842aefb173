//! Tests of queries over past samples, on real history files.

mod as_of;
mod clause;
mod declared;
mod deltas;
mod grants;
mod increases;
mod last_known;
mod layouts;
mod memory;
mod model;
mod present;
mod quantiles;
mod rates;
mod report;
mod summaries;
mod tables;

use std::sync::Arc;

use tempfile::TempDir;
use unum_catalog::history::{BLOCK_SAMPLES, block_of, samples_of};
use unum_catalog::{Command, Outcome, StampedPush, State};
use unum_history::{SampleRef, Store, Writer};
use unum_proto::model::{DataType, FeatureLevel, NodeDescription, NodeKey, Push, TableSchema, TableSnapshot, Value};
use unum_proto::stored::history_step::Kind as Step;
use unum_proto::stored::{HistoryChange, SampleRange, change, history_change};
use unum_sql::increases::{Merge, SampleWriter, discard_invalid, missing_files, summarize};
use unum_sql::running::{Running, scope};
use unum_sql::{Error, Limits};

use super::fixture::{Fixture, LIMITS};

/// 2026-01-01 00:00:00 UTC, the time of the first sample.
const START_US: i64 = 1_767_225_600_000_000;

/// One replica with a clock that the test controls.
struct Replica {
    fixture: Fixture,
    store: Store,
    writer: Writer,
    increases: SampleWriter,
    /// Seconds since [`START_US`].
    now_s: i64,
    /// The warnings of the last query.
    warnings: Vec<String>,
    _directory: TempDir,
}

impl Replica {
    fn new() -> Self {
        Self::with_limits(LIMITS)
    }

    fn with_limits(limits: Limits) -> Self {
        Self::at(FeatureLevel::NEWEST, limits)
    }

    /// A level below the floor gives the state and history files that an earlier release has left behind.
    fn at(level: FeatureLevel, limits: Limits) -> Self {
        let mut state = State::default();
        state.raise_level_offline(level, START_US);
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(&directory.path().join("history"), None).unwrap();
        let mut fixture = Fixture::of(state, limits);
        fixture.store = Some(store.clone());
        let writer = Writer::new(store.clone());
        Self {
            fixture,
            store,
            writer,
            increases: SampleWriter::default(),
            now_s: 0,
            warnings: Vec::new(),
            _directory: directory,
        }
    }

    fn now_us(&self) -> i64 {
        START_US + self.now_s * 1_000_000
    }

    fn apply(&mut self, command: Command) {
        let mut state = State::clone(&self.fixture.state);
        let outcome = state.apply(state.revision + 1, command).outcome;
        assert!(!matches!(outcome, Outcome::Illegal(_) | Outcome::Changed(Err(_))), "{outcome:?}");
        self.fixture.state = Arc::new(state);
    }

    /// A table that is collected now.
    ///
    /// `definition` is like `t(name text, count uint)`. Rows are separated by `;` and values by `,`. An empty value is
    /// NULL, and a time is in seconds since the start.
    fn table(&self, definition: &str, rows: &str) -> TableSnapshot {
        let (name, columns) = definition.trim_end_matches(')').split_once('(').unwrap();
        let columns = columns.split(',').map(|column| column.trim().split_once(' ').unwrap());
        let columns: Vec<(&str, DataType, &str)> = columns.map(|(name, kind)| (name, data_type(kind), "")).collect();
        let row = |row: &str| {
            assert_eq!(row.split(',').count(), columns.len(), "{row}");
            row.split(',').zip(&columns).map(|(text, column)| value(text.trim(), column.1)).collect()
        };
        let rows = rows.split(';').filter(|row| !row.trim().is_empty()).map(row).collect();
        TableSnapshot::new(Arc::new(TableSchema::of(name, &columns).unwrap()), rows, self.now_us())
    }

    /// Pushes a table as a node such as `mysql/a`.
    fn push(&mut self, node: &str, definition: &str, rows: &str) {
        self.push_table(node, self.table(definition, rows));
    }

    fn push_table(&mut self, node: &str, table: TableSnapshot) {
        let (node_type, id) = node.split_once('/').unwrap();
        let node = NodeDescription::new(NodeKey::parse(node_type, id).unwrap());
        let (epoch, sequence) = match self.fixture.state.nodes.get(&node.key) {
            Some(known) if known.status == unum_catalog::NodeStatus::Removed => (known.epoch + 1, 1),
            Some(known) => (known.epoch, known.sequence + 1),
            None => (1, 1),
        };
        let pushes = vec![StampedPush::new(Push::new(node, epoch, sequence, vec![table]).unwrap())];
        self.apply(Command::Pushes { received_at_us: self.now_us(), pushes });
    }

    /// Takes a sample without writing its files, and advances the clock by a minute.
    fn skip_sample(&mut self) {
        let step = Step::SampleAfter(self.fixture.state.history().latest_id());
        self.apply(Command::StepHistory { at_us: self.now_us(), step });
        self.now_s += 60;
    }

    /// Takes a sample and advances the clock by a minute. Seals the block if the sample is its last.
    fn sample(&mut self) {
        self.skip_sample();
        let (state, history) = (&self.fixture.state, self.fixture.state.history());
        let sample = history.latest().unwrap();
        let tables: Vec<_> = history.tables_at(sample.id).map(|(name, at)| (name.clone(), at.first_sample)).collect();
        self.writer.write(sample.into(), state, &tables).unwrap();
        if sample.id.is_multiple_of(BLOCK_SAMPLES) {
            let samples = history.samples_in(samples_of(block_of(sample.id))).filter(|sample| !sample.is_lost);
            self.store.seal(&samples.map(SampleRef::from).collect::<Vec<_>>()).unwrap();
        }
    }

    /// Stores the increases of the latest sample.
    fn derive_sample(&mut self) {
        for file in self.increases.write(&self.store, &self.fixture.state).unwrap() {
            self.store.add_derived(file).unwrap();
        }
    }

    /// Deletes the invalid derived files, and builds the missing ones.
    fn maintain_derived(&self) {
        let (store, history) = (&self.store, self.fixture.state.history());
        store.rescan_derived().unwrap();
        discard_invalid(store, history);
        summarize(store, history).unwrap();
        store.delete_discarded();
        for header in missing_files(store, history, history.latest_id()) {
            store.add_derived(Merge::start(store, history, &header).unwrap().finish(&mut || {}).unwrap()).unwrap();
        }
        assert_eq!(missing_files(store, history, history.latest_id()), []);
    }

    /// Restarts the store with the files of a directory.
    fn open_store(&mut self, directory: &std::path::Path, key: Option<&unum_history::StoreKey>) {
        self.store = Store::open(directory, key).unwrap();
        (self.fixture.store, self.writer) = (Some(self.store.clone()), Writer::new(self.store.clone()));
        self.increases = SampleWriter::default();
    }

    /// Takes a sample that no replica has.
    fn lose_sample(&mut self) {
        self.skip_sample();
        let id = self.fixture.state.history().latest_id();
        self.apply(Command::StepHistory {
            at_us: self.now_us(),
            step: Step::Lost(SampleRange { first: id, last: id }),
        });
    }

    fn change_history(&mut self, kind: history_change::Kind) {
        let change = change::Kind::History(HistoryChange { kind: Some(kind) });
        let change_key = self.fixture.state.revision.to_string();
        self.apply(Command::StoredChange { at_us: self.now_us(), change_key, change });
    }

    /// The result, with rows separated by `; ` and values by `,`. NULL is empty.
    async fn try_query(&mut self, sql: &str, parameters: &[Value]) -> Result<String, Error> {
        let run = async { (self.fixture.answer_with(sql, parameters).await, unum_sql::warnings::taken()) };
        let (answer, warnings) = scope(Running::default(), run).await;
        self.warnings = self.fixture.diagnostics().iter().chain(&warnings).map(ToString::to_string).collect();
        let lines = answer?.map(|answer| answer.lines()).unwrap_or_default();
        Ok(lines.lines().map(|line| line.replace("\"\"", "")).collect::<Vec<_>>().join("; "))
    }

    async fn query(&mut self, sql: &str) -> String {
        self.try_query(sql, &[]).await.unwrap_or_else(|error| panic!("{sql}: {error}"))
    }

    async fn check(&mut self, sql: &str, expected: &str) {
        assert_eq!(self.query(sql).await, expected, "{sql}");
    }

    /// Checks that a statement fails with a message that contains `expected`.
    async fn fails(&mut self, sql: &str, expected: &str) -> Error {
        match self.try_query(sql, &[]).await {
            Err(error) if error.to_string().contains(expected) => error,
            other => panic!("{sql}: expected an error with {expected:?}, got {other:?}"),
        }
    }

    /// Checks that the last query returned exactly one warning for each substring in `expected`.
    #[track_caller]
    fn check_warnings(&self, expected: &[&str]) {
        let has = |text: &&str| self.warnings.iter().any(|warning| warning.contains(text));
        assert!(self.warnings.len() == expected.len() && expected.iter().all(has), "{:#?}", self.warnings);
    }
}

fn data_type(name: &str) -> DataType {
    match name {
        "bool" => DataType::Bool,
        "int" => DataType::Int64,
        "uint" => DataType::UInt64,
        "double" => DataType::Float64,
        "text" => DataType::Text,
        "time" => DataType::Timestamp,
        other => panic!("unknown type {other}"),
    }
}

fn value(text: &str, data_type: DataType) -> Value {
    match data_type {
        _ if text.is_empty() => Value::Null,
        DataType::Bool => Value::Bool(text == "1"),
        DataType::Int64 => Value::Int64(text.parse().unwrap()),
        DataType::UInt64 => Value::UInt64(text.parse().unwrap()),
        DataType::Float64 => Value::Float64(text.parse().unwrap()),
        DataType::Timestamp => Value::Timestamp(START_US + text.parse::<i64>().unwrap() * 1_000_000),
        DataType::Text | DataType::Bytes => text.into(),
    }
}

const JOBS: &str = "jobs(name text, depth int)";

/// Three samples of `jobs`, at 00:00, 00:01 and 00:02, and a later push that no sample has.
fn three_samples() -> Replica {
    let mut replica = Replica::new();
    replica.push("app/a", JOBS, "mail,1; pdf,5");
    replica.sample();
    replica.push("app/a", JOBS, "mail,2; pdf,5");
    replica.push("app/b", JOBS, "mail,7");
    replica.sample();
    replica.push("app/a", JOBS, "mail,3");
    replica.sample();
    replica.push("app/a", JOBS, "mail,99");
    replica.push("app/c", JOBS, "mail,99");
    replica
}
