//! The deltas of a push as part of a command, and their encoding in a log entry.

use unum_proto::model::TableDelta;
use unum_proto::stored;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::StampedPush;

/// The deltas that are applied with one push.
#[derive(Debug, Clone, PartialEq, Default)]
#[non_exhaustive]
pub struct Deltas {
    /// One per table.
    pub tables: Vec<TableDelta>,
    /// The maximum number of bytes by which the deltas may grow the node's tables. Quotas are configured on the leader,
    /// which cannot know the resulting size without applying the deltas, so it passes the limit to `apply`.
    pub growth_bytes_max: u64,
}

impl StampedPush {
    /// Adds deltas to the content hash, and returns them for [`crate::Proposal::delta_pushes`].
    pub fn with_deltas(mut self, tables: Vec<TableDelta>, growth_bytes_max: u64) -> (Self, Deltas) {
        if !tables.is_empty() {
            self.content_hash = xxh3_64_with_seed(&TableDelta::encode_all(&tables), self.content_hash);
        }
        (self, Deltas { tables, growth_bytes_max })
    }
}

impl Deltas {
    pub(crate) fn to_stored(&self) -> stored::PushDeltas {
        stored::PushDeltas { tables: TableDelta::encode_all(&self.tables), growth_bytes_max: self.growth_bytes_max }
    }

    pub(crate) fn from_stored(stored: stored::PushDeltas) -> Result<Self, String> {
        let tables = TableDelta::decode_all(&stored.tables).map_err(|invalid| invalid.to_string())?;
        Ok(Self { tables, growth_bytes_max: stored.growth_bytes_max })
    }
}
