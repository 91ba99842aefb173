//! The interface between a state and its records, which are the units of Raft snapshots and of the state hash.
//!
//! A record's key starts with the letter of its kind and `/`. Its value starts with a version byte.

use super::state_hash::Part;
use crate::State;

/// The key and the value of a record.
pub(crate) type Encoded = (Vec<u8>, Vec<u8>);

/// The error for a record whose key is in use.
pub(crate) const DUPLICATE: &str = "it appears twice";

/// The records of one or more kinds, with the indexes that derive from them. Each is a field of [`State`].
pub(crate) trait Records {
    /// The letters of the kinds. A letter belongs to its kind forever.
    fn kinds(&self) -> &'static [u8];

    /// The records' contribution to the state's hash and size.
    fn part(&self) -> Part;

    /// All records, in an order that [`Self::restore`] accepts.
    fn encode(&self) -> Box<dyn Iterator<Item = Encoded> + Send + '_>;

    /// Adds an encoded record. `name` is its key without the kind.
    fn restore(&mut self, kind: u8, name: &[u8], value: &[u8]) -> Result<(), String>;

    /// Completes a restore after its last record.
    fn finish_restore(&mut self) -> Result<(), String> {
        Ok(())
    }

    /// Checks the records against the rest of the state. `rebuilt` is a restored copy of it, so its indexes are right.
    fn check_invariants(&self, _state: &State, _rebuilt: &State) -> Result<(), String> {
        Ok(())
    }
}

/// The key of a record.
pub(crate) fn key(kind: u8, name: &[u8]) -> Vec<u8> {
    [&[kind, b'/'], name].concat()
}

/// Fails with a statement of the invariant unless it holds.
pub(crate) fn ensure(holds: bool, invariant: &str) -> Result<(), String> {
    if holds { Ok(()) } else { Err(format!("broken invariant: {invariant}")) }
}
