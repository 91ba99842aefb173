//! Tests against a model: what `cluster_T` showed in the state that was sampled.

mod cells;
mod failures;
mod rescan;
mod round_trip;
mod transfer;
mod workload;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use unum_catalog::Table;
use unum_catalog::history::block_of;
use unum_catalog::tables::columnar::chunks::chunks;
use unum_catalog::tables::columnar::cluster_schema;
use unum_catalog::{Node, Provenance, State};
use unum_proto::model::{TableName, ValueRef};

use self::workload::Workload;
use crate::{NodeHistory, PinnedUnit, Result, SampleRef, ScanRequest, Store, StoreKey, UnitInfo, Writer, columns};

fn name(table: &str) -> TableName {
    table.parse().unwrap()
}

/// A store in a temporary directory, with the states of its samples.
struct Fixture {
    directory: tempfile::TempDir,
    key: Option<StoreKey>,
    store: Store,
    writer: Writer,
    /// The first sample of each table's current version, if it was purged.
    versions: BTreeMap<TableName, u64>,
    states: BTreeMap<u64, State>,
}

impl Fixture {
    fn new(is_encrypted: bool) -> Self {
        let (directory, key) = (tempfile::tempdir().unwrap(), is_encrypted.then(StoreKey::drawn));
        let store = Store::open(directory.path(), key.as_ref()).unwrap();
        let (versions, states) = Default::default();
        Self { directory, key, writer: Writer::new(store.clone()), store, versions, states }
    }

    /// Samples a random workload.
    fn random(is_encrypted: bool, seed: u64, ids: impl IntoIterator<Item = u64>) -> Self {
        let (mut fixture, mut workload) = (Self::new(is_encrypted), Workload::new(seed));
        ids.into_iter().for_each(|id| fixture.write(id, workload.advance()));
        fixture
    }

    fn restart(&mut self) {
        self.store = Store::open(self.directory.path(), self.key.as_ref()).unwrap();
        self.writer = Writer::new(self.store.clone());
    }

    fn write(&mut self, id: u64, state: &State) {
        self.states.insert(id, state.clone());
        let since = |table: &TableName| self.versions.get(table).copied().unwrap_or(1);
        let tables: Vec<_> = state.tables.keys().map(|table| (table.clone(), since(table))).collect();
        self.writer.write(self.sample(id), state, &tables).unwrap();
    }

    fn sample(&self, id: u64) -> SampleRef {
        SampleRef { id, revision: self.states[&id].revision, state_hash: self.states[&id].hash() }
    }

    fn samples(&self) -> Vec<SampleRef> {
        self.states.keys().map(|id| self.sample(*id)).collect()
    }

    fn seal(&self, block: u64) -> Result<()> {
        self.store.seal(&self.samples().into_iter().filter(|sample| block_of(sample.id) == block).collect::<Vec<_>>())
    }

    fn files(&self) -> Vec<PathBuf> {
        let mut files: Vec<_> = self.directory.path().read_dir().unwrap().map(|entry| entry.unwrap().path()).collect();
        files.sort();
        files
    }

    fn restore(&self, id: u64, tables: &[TableName]) -> Result<State> {
        let records = self.store.records(self.sample(id), tables, &None, usize::MAX, &mut Default::default())?;
        Ok(State::of_sample(self.states[&id].revision, records).unwrap())
    }

    fn restore_all(&self, id: u64) -> Result<State> {
        self.restore(id, &self.states[&id].tables.keys().cloned().collect::<Vec<_>>())
    }

    /// Compares a restored sample with its state.
    fn check_sample(&self, id: u64) {
        let (state, restored) = (&self.states[&id], self.restore_all(id).unwrap());
        assert_eq!(nodes(&restored), nodes(state), "sample {id}");
        for (name, table) in &state.tables {
            assert_eq!(restored.tables[name].schema, table.schema, "{name} at sample {id}");
            assert!(restored.tables[name].snapshots.keys().eq(table.snapshots.keys()), "{name} at sample {id}");
            assert_eq!(shown(&restored, name), shown(state, name), "{name} at sample {id}");
        }
    }

    /// Requests every column that a table ever had, at those of the samples that have it.
    fn request(&self, table: &TableName, ids: impl IntoIterator<Item = u64>) -> ScanRequest {
        let samples = ids.into_iter().filter(|id| self.states[id].tables.contains_key(table));
        let mut request = ScanRequest::new(table.clone(), samples.map(|id| self.sample(id)).collect());
        let schemas = self.states.values().filter_map(|state| Some(&state.tables.get(table)?.schema));
        request.columns = schemas.flat_map(|schema| &schema.columns).map(|column| column.name.to_string()).collect();
        request.columns.sort();
        request.columns.dedup();
        request
    }

    fn scan(&self, request: &ScanRequest) -> Vec<NodeHistory> {
        self.store.scan(request.clone()).unwrap().collect::<Result<_>>().unwrap()
    }

    /// Compares the result of a scan with the states of its samples.
    fn check_scan(&self, request: &ScanRequest, result: &[NodeHistory]) {
        let is_selected = |node: &_| request.nodes.as_ref().is_none_or(|accepts| accepts(node));
        for SampleRef { id, .. } in &request.samples {
            let state = &self.states[id];
            let table = state.tables[&request.table].of_nodes(is_selected);
            let present = result.iter().filter(|node| node.readings.iter().any(|reading| reading.sample == *id));
            assert!(present.map(|node| &node.node).eq(table.snapshots.keys()), "{} at sample {id}", request.table);
            let expected = shown_columns(state, &table, &request.columns);
            assert_eq!(expand(result, *id), expected, "{} at sample {id}", request.table);
        }
    }

    fn check_all(&self) {
        self.states.keys().for_each(|id| self.check_sample(*id));
    }
}

const PROVENANCE: [&str; 6] = ["node_type", "node_id", "status", "collected_at", "received_at", "revision"];

fn nodes(state: &State) -> Vec<Node> {
    let node = |node: &Node| Node { refused: state.refusals_of(node), repeated: Vec::new(), ..node.clone() };
    state.nodes.values().map(|record| node(record)).collect()
}

/// The sorted rows of `cluster_T`, as text.
fn shown(state: &State, table: &TableName) -> Vec<String> {
    let columns: Vec<_> = state.tables[table].schema.columns.iter().map(|column| column.name.to_string()).collect();
    shown_columns(state, &state.tables[table], &columns)
}

/// Like `shown`, but only for the columns in `names` and the provenance. An unknown column is NULL.
fn shown_columns(state: &State, table: &Table, names: &[String]) -> Vec<String> {
    let schema = cluster_schema(table);
    let column = |name: &str| {
        let position = schema.index_of(name).ok()?;
        let parts: Vec<_> = chunks(state, table).map(|chunk| vec![chunk.column(position)]).collect();
        columns::concatenate(&parts).unwrap().pop()
    };
    let columns: Vec<_> = names.iter().map(String::as_str).chain(PROVENANCE).map(column).collect();
    assert!(columns.iter().flatten().all(|column| column.len() == table.rows()), "the catalog's columns are stale");
    let row = |row| {
        let cells = columns.iter().map(|column| column.as_ref().map_or(ValueRef::Null, |c| columns::value(c, row)));
        format!("{:?}", cells.collect::<Vec<_>>())
    };
    let mut rows: Vec<_> = (0..table.rows()).map(row).collect();
    rows.sort();
    rows
}

/// The rows of a scan at one sample, in the form of [`shown_columns`].
fn expand(result: &[NodeHistory], id: u64) -> Vec<String> {
    let mut rows = Vec::new();
    for node in result {
        for (at, version) in node.versions.iter().enumerate() {
            if !(version.first_sample..=version.last_sample).contains(&id) {
                continue;
            }
            let reading = node.readings.iter().find(|reading| reading.sample == id).unwrap();
            let Provenance { collected_at_us, received_at_us, revision } = version.came.unwrap_or(reading.came);
            let mut cells: Vec<_> = (0..node.columns.len()).map(|column| node.value(column, at)).collect();
            cells.extend([node.node.node_type.as_str(), node.node.id.as_str()].map(ValueRef::Text));
            cells.push(ValueRef::Text(reading.status.as_str()));
            cells.extend([collected_at_us, received_at_us].map(ValueRef::Timestamp));
            cells.push(ValueRef::UInt64(revision));
            rows.push(format!("{cells:?}"));
        }
    }
    rows.sort();
    rows
}

fn plaintext(unit: &PinnedUnit) -> Vec<u8> {
    let mut bytes = Vec::new();
    loop {
        let part = unit.read(bytes.len() as u64, 5000).unwrap();
        if part.is_empty() {
            return bytes;
        }
        bytes.extend(part);
    }
}

fn install(store: &Store, plaintext: &[u8]) -> Result<UnitInfo> {
    let mut download = store.receive(plaintext.len() as u64)?;
    plaintext.chunks(7000).try_for_each(|part| download.write(part))?;
    download.install(|_| true)
}

fn flip_bit(path: &Path, offset: usize) {
    let mut bytes = std::fs::read(path).unwrap();
    bytes[offset] ^= 1 << (offset % 8);
    std::fs::write(path, bytes).unwrap();
}
