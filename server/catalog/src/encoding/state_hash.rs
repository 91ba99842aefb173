//! The state hash: an incrementally maintained checksum of all records.
//!
//! It is the wrapping sum of the XXH3-64 of each record's key and value, so updates are order-independent and touch
//! only the changed records. Replicas with different hashes at the same revision have diverged. The hash detects bugs
//! and disk corruption; it does not resist deliberate collisions.

use std::ops::{AddAssign, Deref, SubAssign};

use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

/// The contribution of one or more records to the state's hash and size.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Part {
    /// The wrapping sum of the records' hashes.
    pub hash: u64,
    /// Their encoded size plus row overhead.
    pub bytes: u64,
}

impl Part {
    /// Accounts for a record that is added, replaced or deleted.
    pub(crate) fn replace(&mut self, removed: Option<Self>, added: Option<Self>) {
        *self += added.unwrap_or_default();
        *self -= removed.unwrap_or_default();
    }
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
// With `Eq`, an `Arc` compares addresses first, so comparing two states skips the records that they share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hashed<T> {
    value: T,
    part: Part,
}

impl<T: Serialize> Hashed<T> {
    /// Hashes a record whose value contains its own key.
    pub(crate) fn new(kind: u8, value: T) -> Self {
        Self { part: part_of(kind, &value), value }
    }

    /// Hashes a record together with its separate key.
    pub(crate) fn named(kind: u8, name: impl Serialize, value: T) -> Self {
        Self { part: part_of(kind, &(name, &value)), value }
    }
}

impl<T> Hashed<T> {
    pub(crate) fn from_parts(part: Part, value: T) -> Self {
        Self { value, part }
    }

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
pub(crate) fn part_of<T: Serialize>(kind: u8, record: &T) -> Part {
    let bytes = postcard::to_extend(record, buffer(kind)).expect("model types always encode");
    Part { hash: xxh3_64(&bytes), bytes: bytes.len() as u64 }
}

/// Starts the encoding of a record, with room for a typical one.
pub(crate) fn buffer(kind: u8) -> Vec<u8> {
    let mut buffer = Vec::with_capacity(512);
    buffer.push(kind);
    buffer
}
