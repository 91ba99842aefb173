//! Fuzz target for sample and block files from a peer or a backup. The input is the plaintext without its digest.
//!
//! A file must be rejected, or be scanned, restored, sealed and purged with no worse result than an error.

use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};
use unum_catalog::{Command, StampedPush};
use unum_history::{Budget, Refused, Reservation, SampleRef, ScanRequest, Store, Unit, UnitInfo, Writer, nodes_table};
use unum_proto::model::{FeatureLevel, NodeDescription, NodeKey, Push, TableName};
use xxhash_rust::xxh3::xxh3_64;

use crate::everything;
use crate::panics::allow_caught;

const MEMORY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// A table with a column of each type, and an append-only one.
const TABLES: [&str; 2] = ["load", "log"];
const COLUMNS: [&str; 8] = ["flag", "number", "large", "share", "text", "bytes", "at", "n"];

/// The files of versions 1 and 2.
static FILES: LazyLock<[Vec<Vec<u8>>; 2]> = LazyLock::new(|| [FeatureLevel::V1, FeatureLevel::V4].map(files));

/// The first byte of a manifest of version 2.
const VERSION_2: u8 = 2;

/// A complete sample, a delta on top of it, and their block.
fn files(level: FeatureLevel) -> Vec<Vec<u8>> {
    let ((_directory, store), mut state) = (store(), everything::state());
    for level in state.level().get() + 1..=level.get() {
        state.apply(state.revision + 1, Command::SetLevel { at_us: 1, level: FeatureLevel::new(level) });
    }
    let tables = TABLES.map(|table| (table.parse().expect("a legal name"), 1));
    let mut writer = Writer::new(store.clone());
    // The catalog's hash varies between runs, and saved inputs must keep matching their base.
    let samples = [1, 2].map(|id| SampleRef { id, revision: id, state_hash: id });
    writer.write(samples[0], &state, &tables).expect("a valid state");
    let mut changed = everything::of_all_types();
    changed.rows[0][1] = 8i64.into();
    let node = NodeDescription::new(NodeKey::parse("tikv", "a").expect("a legal name"));
    let push = StampedPush::new(Push::new(node, 1, 2, vec![changed]).expect("a legal push"));
    state.apply(state.revision + 1, Command::Pushes { received_at_us: everything::AT_US, pushes: vec![push] });
    writer.write(samples[1], &state, &tables).expect("a valid state");
    let mut units = store.pin();
    store.seal(&samples).expect("a complete block");
    units.extend(store.pin());
    units.iter().map(|unit| unit.read(0, unit.info().bytes as usize - 8).expect("an intact file")).collect()
}

/// Refuses large requests, as a query's budget does.
#[derive(Debug)]
struct Limit;

impl Budget for Limit {
    fn reserve(&self, bytes: usize) -> Result<(), Refused> {
        if bytes <= MEMORY_BYTES_MAX { Ok(()) } else { Err(Refused::Cancelled) }
    }

    fn release(&self, _: usize) {}
}

pub fn budget() -> Option<Arc<dyn Budget>> {
    Some(Arc::new(Limit))
}

pub fn store() -> (tempfile::TempDir, Store) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let store = Store::open(directory.path(), None).expect("an empty store");
    (directory, store)
}

fn install(store: &Store, file: &[u8]) -> unum_history::Result<UnitInfo> {
    let mut download = store.receive(file.len() as u64 + 8).expect("a temporary file");
    download.write(file).and_then(|()| download.write(&xxh3_64(file).to_le_bytes())).expect("the announced size");
    download.install(|_| true)
}

pub fn run(input: &[u8]) {
    is_readable(input);
}

fn is_readable(input: &[u8]) -> bool {
    let (_directory, store) = store();
    let Ok(info) = install(&store, input) else {
        assert!(store.list().is_empty());
        return false;
    };
    if info.base.is_some() {
        let is_version_2 = manifest_of(input).starts_with(&[VERSION_2]);
        install(&store, &FILES[usize::from(is_version_2)][0]).expect("a valid base");
    }
    let samples: Vec<_> = info.base.into_iter().chain(info.samples).collect();
    // The store catches the panics of the Parquet decoder.
    let is_readable = allow_caught(|| read(&store, &samples)).is_ok();
    store.purge(&nodes_table(), u64::MAX).expect("an installed file can be purged");
    assert!(store.usage().iter().all(|usage| usage.table != nodes_table()));
    is_readable
}

fn read(store: &Store, samples: &[SampleRef]) -> unum_history::Result<()> {
    let tables: Vec<_> = store.usage().into_iter().map(|usage| usage.table).collect();
    for table in &tables {
        assert!(store.nodes(table, samples)?.is_sorted());
        let request = ScanRequest::new(table.clone(), samples.to_vec());
        for node in
            store.scan(ScanRequest { columns: COLUMNS.map(String::from).into(), budget: budget(), ..request })?
        {
            let node = node?;
            for (position, version) in node.versions.iter().enumerate() {
                assert!(version.first_sample <= version.last_sample && node.row(position).len() == COLUMNS.len());
            }
        }
    }
    store.records(samples[samples.len() - 1], &tables, &None, MEMORY_BYTES_MAX, &mut Reservation::new(budget()))?;
    store.seal(samples)
}

pub fn seeds() -> Vec<Vec<u8>> {
    let seeds: Vec<_> = FILES.iter().flatten().map(|file| with_uncompressed_indexes(file)).collect();
    assert!(seeds.iter().all(|seed| is_readable(seed)));
    seeds
}

/// The layout of `unum_history`'s manifest: the unit, its samples, its base and its sections.
#[derive(Serialize, Deserialize)]
struct Manifest(Unit, Vec<SampleRef>, Option<SampleRef>, Vec<Section>);

#[derive(Serialize, Deserialize)]
struct Section {
    table_and_samples: (TableName, [u64; 4], bool),
    offset: usize,
    bytes: usize,
    index_bytes: usize,
    rows: u64,
}

fn manifest_of(file: &[u8]) -> &[u8] {
    let (body, length) = file.split_last_chunk().expect("a trailer");
    &body[body.len() - u32::from_le_bytes(*length) as usize..]
}

/// Stores each index as a raw zstd block, so that a mutation changes its fields instead of breaking its compression.
fn with_uncompressed_indexes(file: &[u8]) -> Vec<u8> {
    /// The magic number, and the descriptor of a single segment with a four-byte size.
    const FRAME_START: [u8; 5] = [0x28, 0xB5, 0x2F, 0xFD, 0xA0];
    // Version 2 starts with the number of sections, and a byte for the layout of each.
    let manifest = manifest_of(file);
    let (layouts, manifest) =
        manifest.split_at(if manifest[0] == VERSION_2 { 2 + usize::from(manifest[1]) } else { 0 });
    let (mut manifest, mut result) = (postcard::from_bytes::<Manifest>(manifest).expect("a manifest"), Vec::new());
    for section in &mut manifest.3 {
        let (chunks, index) = file[section.offset..][..section.bytes].split_at(section.bytes - section.index_bytes);
        let index = zstd::decode_all(index).expect("an index");
        let size = index.len() as u32;
        let frame = [&FRAME_START[..], &size.to_le_bytes(), &(size << 3 | 1).to_le_bytes()[..3], &index].concat();
        (section.offset, section.bytes, section.index_bytes) = (result.len(), chunks.len() + frame.len(), frame.len());
        result.extend([chunks, &frame].concat());
    }
    let manifest = [layouts, &postcard::to_stdvec(&manifest).expect("a manifest")].concat();
    [&result[..], &manifest, &(manifest.len() as u32).to_le_bytes()].concat()
}
