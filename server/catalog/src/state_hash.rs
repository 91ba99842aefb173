//! The state hash: an incrementally maintained checksum of all records.
//!
//! It is the wrapping sum of the XXH3-64 of each record's key and value, so updates are order-independent and touch
//! only the changed records. Replicas with different hashes at the same revision have diverged. The hash detects bugs
//! and disk corruption; it does not resist deliberate collisions.

use std::ops::{AddAssign, Deref, SubAssign};

use serde::Serialize;
use unum_proto::model::PackedRows;
use xxhash_rust::xxh3::{Xxh3Default, xxh3_64};

/// The memory overhead charged per row.
pub const ROW_BYTES: u64 = 24;

/// The contribution of one or more records to the state's hash and size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Part {
    /// The wrapping sum of the records' hashes.
    pub hash: u64,
    /// Their encoded size plus row overhead.
    pub bytes: u64,
}

impl AddAssign for Part {
    fn add_assign(&mut self, other: Self) {
        self.hash = self.hash.wrapping_add(other.hash);
        self.bytes += other.bytes;
    }
}

impl SubAssign for Part {
    fn sub_assign(&mut self, other: Self) {
        self.hash = self.hash.wrapping_sub(other.hash);
        self.bytes -= other.bytes;
    }
}

/// A record with its precomputed hash and size.
#[derive(Debug, Clone, PartialEq)]
pub struct Hashed<T> {
    value: T,
    part: Part,
}

impl<T: Serialize> Hashed<T> {
    /// Hashes a record whose value contains its own key.
    pub(super) fn new(kind: u8, value: T) -> Self {
        Self { part: part_of(kind, &value), value }
    }

    /// A named record that starts with rows, followed by `rest`. It has the hash that [`Hashed::named`] would give it,
    /// without encoding the rows again. An empty row takes memory, too.
    pub(super) fn with_rows(
        (kind, name): (u8, impl Serialize),
        value: T,
        rows: impl Fn(&T) -> &PackedRows,
        rest: impl Serialize,
    ) -> Self {
        let rows = rows(&value);
        let head = postcard::to_extend(&(name, rows.len()), vec![kind]).expect("model types always encode");
        let tail = postcard::to_stdvec(&rest).expect("model types always encode");
        let parts = [&head[..], rows.as_bytes(), &tail[..]];
        let mut hasher = Xxh3Default::new();
        parts.iter().for_each(|part| hasher.update(part));
        let bytes = parts.iter().map(|part| part.len() as u64).sum::<u64>() + ROW_BYTES * rows.len() as u64;
        Self { part: Part { hash: hasher.digest(), bytes }, value }
    }

    /// Hashes a record together with its separate key.
    pub(super) fn named(kind: u8, name: impl Serialize, value: T) -> Self {
        Self { part: part_of(kind, &(name, &value)), value }
    }
}

impl<T: prost::Message> Hashed<T> {
    /// A record of feature level 2 or later, hashed over its name and its protobuf encoding.
    pub(super) fn message(kind: u8, name: impl Serialize, value: T) -> Self {
        Self { part: part_of(kind, &(name, value.encode_to_vec())), value }
    }
}

impl<T> Hashed<T> {
    /// The record's contribution to the state's hash and size.
    pub fn part(&self) -> Part {
        self.part
    }

    /// The record.
    pub fn value(&self) -> &T {
        &self.value
    }
}

impl<T> Deref for Hashed<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}

/// Computes a record's hash and size from its kind and postcard encoding.
pub(super) fn part_of<T: Serialize>(kind: u8, record: &T) -> Part {
    let bytes = postcard::to_extend(record, vec![kind]).expect("model types always encode");
    Part { hash: xxh3_64(&bytes), bytes: bytes.len() as u64 }
}
