//! Fuzz target for corrupt store records that pass the storage integrity checks.
//!
//! Each must be decoded or rejected, and a state restored from them must be able to apply further commands.

use unum_catalog::State;

use crate::everything;
use crate::pieces::{joined, pieces};

pub fn run(input: &[u8]) {
    let mut records = Vec::new();
    let mut parts = pieces(input);
    while let (Some(key), Some(record)) = (parts.next(), parts.next()) {
        records.push((key, record));
    }
    let Ok(mut state) = State::decode(9, records) else { return };
    for command in everything::commands() {
        state.apply(state.revision + 1, command);
    }
}

pub fn seeds() -> Vec<Vec<u8>> {
    let state = everything::state();
    let records: Vec<_> = state.encoded_records().map(|(key, record)| [key, record]).collect();
    let some = records.chunks(4).map(|some| joined(some.iter().flatten()));
    [joined(records.iter().flatten())].into_iter().chain(some).collect()
}
