//! Fuzz target for derived history files. The input is the plaintext of one frame, which gets a valid checksum.
//!
//! A file must be deleted at startup, or be read with no worse result than an error.

use std::fs;
use std::sync::LazyLock;

use arrow::array::RecordBatch;
use unum_catalog::tables::columnar::local_batch;
use unum_history::derived::{Content, DerivedReader, DerivedWriter, Header};
use unum_history::{Reservation, SampleRef, Store};
use unum_proto::model::{NodeKey, TableName};

use crate::everything;
use crate::history_file::{budget, store};
use crate::panics::allow_caught;

/// The magic number, the format version, and no encryption.
const FILE_START: &[u8] = b"UNUMHIST\x01\x00";
const SALT: [u8; 32] = [0; 32];
const CRC_BYTES: usize = 4;

/// Marks frame 0 as the last one.
const NONCE: [u8; 12] = [0, 0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0];

const SERIES: usize = 2;

/// Rows with a column of each type.
static ROWS: LazyLock<RecordBatch> = LazyLock::new(|| local_batch(&everything::state().tables[&table()], &nodes()[0]));

fn table() -> TableName {
    "load".parse().expect("a legal name")
}

fn nodes() -> [NodeKey; 2] {
    ["a", "b"].map(|id| NodeKey::parse("tikv", id).expect("a legal name"))
}

pub fn run(input: &[u8]) {
    count_records(input);
}

fn count_records(input: &[u8]) -> Option<usize> {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let crc = |parts: &[&[u8]]| crc32fast::hash(&parts.concat()).to_le_bytes();
    let framed = [FILE_START, &SALT, &crc(&[FILE_START, &SALT]), input, &crc(&[&SALT, &NONCE, input])].concat();
    let derived = directory.path().join("derived");
    fs::create_dir_all(&derived).and_then(|()| fs::write(derived.join("1.derived"), framed)).expect("a temporary file");
    let store = Store::open(directory.path(), None).expect("no derived file prevents a start");
    let (reader, mut records) = (DerivedReader::open(&store, &store.derived().pop()?).ok()?, 0);
    for number in 0..SERIES {
        let mut series = reader.series(number, ROWS.schema().fields().clone(), &Reservation::new(budget()));
        for node in nodes() {
            // The store catches the panics of the Parquet decoder.
            let columns = allow_caught(|| series.read(&node)).ok()?;
            records += RecordBatch::try_new(ROWS.schema(), columns).expect("the requested columns").num_rows();
        }
    }
    Some(records)
}

pub fn seeds() -> Vec<Vec<u8>> {
    let (_directory, store) = store();
    let samples = [1, 2].map(|id| SampleRef { id, revision: id, state_hash: id }).into();
    let header = Header { version: 1, table: table(), content: Content::IncreasesAndTotals, samples };
    let mut writer =
        DerivedWriter::create(&store, header, vec![ROWS.schema().fields().clone(); SERIES]).expect("a file");
    for node in nodes() {
        // The second row is all NULL, which yields an empty chunk.
        writer.push(&node, vec![ROWS.columns().to_vec(), ROWS.slice(1, 1).columns().to_vec()]).expect("valid rows");
    }
    let _staged = writer.finish().expect("a complete file");
    let mut entries = fs::read_dir(store.directory().join("derived")).expect("a directory").flatten();
    let file = fs::read(entries.next().expect("one file").path()).expect("a readable file");
    let seed = file[FILE_START.len() + SALT.len() + CRC_BYTES..file.len() - CRC_BYTES].to_vec();
    assert_eq!(count_records(&seed), Some(6));
    vec![seed]
}
