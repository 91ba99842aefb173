//! Fuzz target for Raft log entries. Applying them must not panic, and the persisted records must restore the same
//! state.

use unum_catalog::State;

use crate::everything;
use crate::pieces::{joined, pieces};

/// Encodes a state as Raft snapshot records.
fn records(state: &State) -> Vec<(Vec<u8>, Vec<u8>)> {
    state.encoded_records().collect()
}

pub fn run(input: &[u8]) {
    let mut state = everything::state();
    for entry in pieces(input) {
        // Ignore entries in a newer format, which would never reach the log.
        let _ = state.apply_entry(state.revision + 1, entry);
    }
    let kept = records(&state);
    let restored = State::decode(state.revision, state.encoded_records()).expect("what was kept is a state");
    assert_eq!(restored.hash(), state.hash());
    assert_eq!(restored.bytes(), state.bytes());
    assert!(records(&restored) == kept, "it is restored as another one");
}

pub fn seeds() -> Vec<Vec<u8>> {
    let entries = everything::commands().into_iter().map(|command| command.encode().expect("a small command"));
    let entries: Vec<_> = entries.collect();
    entries.iter().map(|entry| joined([entry])).chain([joined(&entries[6..])]).collect()
}
