//! A store's format version, cached so that writes need not read it.

use std::sync::atomic::{AtomicU32, Ordering};

use unum_proto::model::FeatureLevel;

use crate::record::PartSize;

pub(super) const fn of_level(level: FeatureLevel) -> u32 {
    3 + level.get()
}

/// A lower bound of a store's format, as last seen by [`crate::format::raise`].
#[derive(Debug, Default)]
pub(super) struct KnownFormat(AtomicU32);

impl KnownFormat {
    pub(super) fn supports(&self, level: FeatureLevel) -> bool {
        self.0.load(Ordering::Acquire) >= of_level(level)
    }

    pub(super) fn raise_to(&self, format: u32) {
        self.0.fetch_max(format, Ordering::Release);
    }

    /// The part size for new records. Large parts require feature level 3, because older binaries would report their
    /// spacer keys as corruption.
    pub(super) fn part_size(&self) -> PartSize {
        if self.supports(FeatureLevel::V3) { PartSize::Large } else { PartSize::Small }
    }
}
