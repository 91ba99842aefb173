//! Fuzz target for history files from a peer or a backup. The input is the plaintext without its digest.
//!
//! A file must be rejected, or be listed, indexed and purged without an internal error. Parquet chunks are not decoded:
//! that decoder can panic, which the store catches.

use unum_history::{SampleRef, Store, Writer, nodes_table};
use xxhash_rust::xxh3::xxh3_64;

use crate::everything;

fn store() -> (tempfile::TempDir, Store) {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let store = Store::open(directory.path(), None).expect("an empty store");
    (directory, store)
}

pub fn run(input: &[u8]) {
    let (_directory, store) = store();
    let mut download = store.receive(input.len() as u64 + 8).expect("a temporary file");
    download.write(input).and_then(|()| download.write(&xxh3_64(input).to_le_bytes())).expect("the announced size");
    let Ok(info) = download.install(|_| true) else {
        assert!(store.list().is_empty());
        return;
    };
    for usage in store.usage() {
        if let Ok(nodes) = store.nodes(&usage.table, &info.samples) {
            assert!(nodes.is_sorted());
        }
    }
    store.purge(&nodes_table(), u64::MAX).expect("an installed file can be rewritten");
    assert!(store.usage().iter().all(|usage| usage.table != nodes_table()));
}

pub fn seeds() -> Vec<Vec<u8>> {
    let ((_directory, store), state) = (store(), everything::state());
    let tables: Vec<_> = state.tables.keys().map(|table| (table.clone(), 1)).collect();
    let samples = [1, 2].map(|id| SampleRef { id, revision: state.revision, state_hash: state.hash() });
    let mut writer = Writer::new(store.clone());
    samples.iter().for_each(|sample| writer.write(*sample, &state, &tables).expect("a valid state"));
    let mut units = store.pin();
    store.seal(&samples).expect("a complete block");
    units.extend(store.pin());
    units.iter().map(|unit| unit.read(0, unit.info().bytes as usize - 8).expect("an intact file")).collect()
}
