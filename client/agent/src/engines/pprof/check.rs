//! The requirements on the profile decoder, for the property tests and the fuzz target.

use std::io::Read;

use flate2::Compression;
use flate2::read::GzEncoder;
use prost::Message;
use unum_proto::model::Value;

use super::consumers;
use super::profile::{Function, Line, Location, Profile, Sample, ValueType};
use crate::readers::memory::CONSUMERS_MAX;

/// Panics unless `input` is rejected, or gives a bounded table with unique keys and no negative size.
pub fn check_heap_profile(input: &[u8]) {
    let Ok(table) = consumers::table(input) else { return };
    assert!(table.rows.len() <= CONSUMERS_MAX + 1);
    for (at, row) in table.rows.iter().enumerate() {
        assert!(matches!(row[1], Value::Int64(0..)), "{row:?}");
        assert!(table.rows[..at].iter().all(|earlier| earlier[0] != row[0]), "{row:?}");
    }
}

/// A valid profile, compressed and plain.
pub fn heap_profile_examples() -> Vec<Vec<u8>> {
    let plain = example(&[(vec![1, 2], 4096), (vec![1, 3], 512), (vec![3], i64::MAX)]).encode_to_vec();
    vec![compressed(&plain), plain]
}

/// A profile with these call paths and bytes in use. Location N is in the function `fN`.
pub(super) fn example(samples: &[(Vec<u64>, i64)]) -> Profile {
    let last = samples.iter().flat_map(|(path, _)| path).copied().max().unwrap_or(0);
    let fixed = ["", "alloc_space", "inuse_space"].map(str::to_owned);
    let sample = |(path, bytes): &(Vec<u64>, i64)| Sample { location_ids: path.clone(), values: vec![1, *bytes] };
    Profile {
        sample_types: vec![ValueType { name: 1 }, ValueType { name: 2 }],
        samples: samples.iter().map(sample).collect(),
        locations: (1..=last).map(|id| Location { id, lines: vec![Line { function_id: id }] }).collect(),
        functions: (1..=last).map(|id| Function { id, name: id + 2 }).collect(),
        strings: fixed.into_iter().chain((1..=last).map(|id| format!("f{id}"))).map(String::into_bytes).collect(),
    }
}

pub(super) fn compressed(plain: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    GzEncoder::new(plain, Compression::fast()).read_to_end(&mut bytes).expect("reading from memory cannot fail");
    bytes
}
