//! Spacer keys, which give a large value a sled leaf of its own.
//!
//! sled splits a leaf by its number of keys, and rewrites the whole leaf when it does. Spacers are tiny pairs that are
//! inserted around a key before its value, and that reads skip. They have two effects:
//!
//! - The splits happen before the value is in the leaf, and later keys go to another leaf. The value is written once.
//! - A leaf with two values also has all spacers between them. It therefore averages at most [`BYTES_PER_KEY_MAX`] per
//!   key, and never becomes a blob file, which sled does not sync.
//!
//! Spacers that a crash leaves without a value are harmless, and defragmentation does not copy them.

use crate::record::PartSize;

/// The value of every spacer. It is shorter than any record part, so the two cannot be confused.
const VALUE: &[u8] = b"\0gap";

/// The largest value that needs no spacers. Directories of formats 4 and 5 have no larger values, so released binaries
/// never see a spacer.
const BYTES_PER_KEY_MAX: usize = PartSize::Small.stored_bytes();

/// The maximum number of spacers on one side of a key. sled splits a leaf with this many keys.
const SPLIT_KEYS: u8 = 17;

pub(super) fn is_spacer(value: &[u8]) -> bool {
    value == VALUE
}

/// Inserts the spacers that a value of this size needs, if any. Call it before inserting the value.
pub(super) fn insert(tree: &sled::Tree, key: &[u8], value_bytes: usize) -> sled::Result<()> {
    if value_bytes <= BYTES_PER_KEY_MAX {
        return Ok(());
    }
    let mut spacers = before(key).take(value_bytes / BYTES_PER_KEY_MAX).chain(after(key));
    spacers.try_for_each(|spacer| tree.insert(spacer, VALUE).map(drop))
}

/// Removes a key's spacers, if it has any. Call it after removing the value.
pub(super) fn remove(tree: &sled::Tree, key: &[u8]) -> sled::Result<()> {
    let exists = |spacer: &[u8]| tree.get(spacer).map(|value| value.is_some_and(|value| is_spacer(&value)));
    if !after(key).next().map_or(Ok(false), |first| exists(&first))? {
        return Ok(());
    }
    before(key).chain(after(key)).try_for_each(|spacer| tree.remove(spacer).map(drop))
}

/// The spacer keys that precede `key`. They sort after the previous key of the same length, and after that key's
/// trailing spacers.
fn before(key: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    key.iter().rposition(|byte| *byte > 0).into_iter().flat_map(move |borrowed| {
        let mut previous = key.to_vec();
        previous[borrowed] -= 1;
        previous[borrowed + 1..].fill(u8::MAX);
        (SPLIT_KEYS..2 * SPLIT_KEYS).map(move |number| [&previous[..], &[number]].concat())
    })
}

/// Keys directly after `key`. No part key is a prefix of another, so they cannot collide with one.
fn after(key: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (0..SPLIT_KEYS).map(move |number| [key, &[number]].concat())
}
