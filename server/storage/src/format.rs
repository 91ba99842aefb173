//! The format version of a data directory, which also serves as the downgrade barrier.
//!
//! A directory keeps the format of the oldest binary that can read it. The format is raised and synced before anything
//! of a higher feature level is stored, so an older binary refuses to start instead of misreading it.

use std::ops::RangeInclusive;

use unum_proto::model::FeatureLevel;

use crate::known_format::of_level;
use crate::{Batch, Durability, Error, Store, Tree, keys};

/// The formats that a replica can run on.
pub(super) const SUPPORTED: RangeInclusive<u32> = of_level(FeatureLevel::V1)..=of_level(FeatureLevel::NEWEST);

/// The store's format; none if the store is new.
pub(super) fn read(store: &Store) -> Result<Option<u32>, Error> {
    number(store, keys::FORMAT)
}

/// A 32-bit number in the tree `Meta`.
pub(super) fn number(store: &Store, key: &[u8]) -> Result<Option<u32>, Error> {
    let corrupt = |bytes: Vec<u8>| {
        Error::Corrupt(format!("record {} has {} bytes instead of 4", key.escape_ascii(), bytes.len()))
    };
    store.get(Tree::Meta, key)?.map(|bytes| bytes.try_into().map(u32::from_le_bytes).map_err(corrupt)).transpose()
}

/// Makes the directory unusable for binaries that do not support `level`. Returns when that is durable.
pub async fn raise(store: &Store, level: FeatureLevel) -> Result<(), Error> {
    // Check the cached format first. Every log append calls this function, and reading sled would block the runtime
    // while the writer applies a batch.
    if store.known_format().supports(level) {
        return Ok(());
    }
    let stored = read(store)?.unwrap_or(*SUPPORTED.start());
    if stored < of_level(level) {
        let mut batch = Batch::default();
        batch.put(keys::FORMAT.to_vec(), of_level(level).to_le_bytes().to_vec());
        store.write_as(Tree::Meta, batch, Durability::Synced).await?;
    }
    store.known_format().raise_to(stored.max(of_level(level)));
    Ok(())
}
