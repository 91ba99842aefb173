//! The replicated index of the history: samples, schema versions, policy, baselines and purges.
//!
//! A sample is a marker in the log. Each replica writes its own state at that revision to files, which are not part
//! of the catalog. The index says what those files must contain, so queries are planned without reading them.
//!
//! - `apply`: how commands change the index. Its limits are part of the data format.
//! - `record`: the index as records of Raft snapshots and backups.

mod apply;
mod record;
#[cfg(test)]
mod tests;

use std::ops::RangeInclusive;
use std::sync::Arc;

use imbl::OrdMap;
use unum_proto::model::TableName;
pub use unum_proto::stored::{Baseline, HistoryPolicy as Policy, Sample};

pub use self::apply::{BASELINES_MAX, LOST_PER_COMMAND_MAX, SAMPLES_MAX};
pub use self::record::{HistoryKey, HistoryRecord};
use crate::access::{Denied, Privilege, Rights};
use crate::encoding::state_hash::Part;
use crate::{Hashed, KnownSchema, State};

/// The number of consecutive samples in a block. A block is sealed and expired as a whole.
pub const BLOCK_SAMPLES: u64 = 60;

const DAY_S: u64 = 24 * 3600;

/// The policy that applies until it is first changed. These defaults are part of the data format.
fn default_policy() -> Policy {
    Policy {
        is_paused: false,
        interval_s: 60,
        retention_s: 7 * DAY_S,
        bytes_max: 10 << 30,
        excluded_tables: Vec::new(),
    }
}

/// The block of a sample. Sample IDs start at 1, and blocks at 0.
pub const fn block_of(sample: u64) -> u64 {
    sample.saturating_sub(1) / BLOCK_SAMPLES
}

/// The sample IDs of a block.
pub const fn samples_of(block: u64) -> RangeInclusive<u64> {
    let before = block.saturating_mul(BLOCK_SAMPLES);
    before.saturating_add(1)..=before.saturating_add(BLOCK_SAMPLES)
}

/// Checks that a user may take samples and change the policy, baselines and purges.
///
/// # Errors
/// Names the missing privilege.
pub fn permit(rights: &Rights) -> Result<(), Denied> {
    rights.need(&Privilege::NodeAdmin, "administer the history")
}

/// The index. Cloning is cheap.
#[derive(Debug, Clone, Default)]
pub struct History {
    /// The hash and size of all records.
    part: Part,
    /// Absent until it is first changed.
    policy: Option<Arc<Policy>>,
    samples: OrdMap<u64, Sample>,
    /// The samples whose rows have expired, but whose counter totals are kept. Other lookups treat them as expired.
    summarized: OrdMap<u64, Sample>,
    /// Schema versions, keyed by table and by the first sample that uses them.
    schemas: OrdMap<TableName, OrdMap<u64, Version>>,
    /// The last purged sample of each table.
    purges: OrdMap<TableName, u64>,
    baselines: OrdMap<String, Baseline>,
}

#[derive(Debug, Clone)]
struct Version {
    /// `None` while it is current.
    last_sample: Option<u64>,
    schema: Arc<Hashed<KnownSchema>>,
}

/// The schema of a table during a range of samples.
#[derive(Debug, Clone, Copy)]
pub struct SchemaVersion<'a> {
    /// The ID of the first sample with this schema. It identifies the version, even after that sample expires.
    pub first_sample: u64,
    /// `u64::MAX` while the version is current.
    pub last_sample: u64,
    /// The columns.
    pub schema: &'a Arc<Hashed<KnownSchema>>,
}

impl<'a> SchemaVersion<'a> {
    fn new((first_sample, version): (&u64, &'a Version)) -> Self {
        let last_sample = version.last_sample.unwrap_or(u64::MAX);
        Self { first_sample: *first_sample, last_sample, schema: &version.schema }
    }
}

impl State {
    /// The index of the history. It is empty below feature level 2.
    pub fn history(&self) -> &History {
        &self.history
    }
}

fn blocks_of(samples: &OrdMap<u64, Sample>) -> Vec<u64> {
    let first_from = |id: u64| samples.get_next(&id).map(|(id, _)| block_of(*id));
    std::iter::successors(first_from(0), |block| first_from(*samples_of(block + 1).start())).collect()
}

impl History {
    /// The policy in force.
    pub fn policy(&self) -> Policy {
        self.policy.as_deref().cloned().unwrap_or_else(default_policy)
    }

    /// The last sample taken. It never expires.
    pub fn latest(&self) -> Option<&Sample> {
        self.samples.get_max().map(|(_, sample)| sample)
    }

    /// The ID of the last sample taken; 0 before the first.
    pub fn latest_id(&self) -> u64 {
        self.latest().map_or(0, |sample| sample.id)
    }

    /// A sample, unless it has expired or has not been taken.
    pub fn sample(&self, id: u64) -> Option<&Sample> {
        self.samples.get(&id)
    }

    /// The retained samples by ID, including lost ones. Baselines can leave holes in the IDs.
    pub fn samples(&self) -> impl DoubleEndedIterator<Item = &Sample> {
        self.samples.values()
    }

    /// The retained samples in a range of IDs.
    pub fn samples_in(&self, ids: RangeInclusive<u64>) -> impl DoubleEndedIterator<Item = &Sample> {
        let samples = (!ids.is_empty()).then(|| self.samples.range(ids));
        samples.into_iter().flatten().map(|(_, sample)| sample)
    }

    /// The sample with the latest time not after `at_us`. Times follow the leader's clock, which can go backwards.
    pub fn sample_at(&self, at_us: i64) -> Option<&Sample> {
        self.samples().filter(|sample| sample.at_us <= at_us).max_by_key(|sample| sample.at_us)
    }

    /// The sample taken at exactly this revision.
    pub fn sample_of_revision(&self, revision: u64) -> Option<&Sample> {
        self.samples().rev().find(|sample| sample.revision <= revision).filter(|sample| sample.revision == revision)
    }

    /// The retained blocks, oldest first.
    pub fn blocks(&self) -> Vec<u64> {
        blocks_of(&self.samples)
    }

    /// The blocks of which only the counter totals are kept, oldest first.
    pub fn summarized_blocks(&self) -> Vec<u64> {
        blocks_of(&self.summarized)
    }

    /// A sample of a summarized block.
    pub fn summarized(&self, id: u64) -> Option<&Sample> {
        self.summarized.get(&id)
    }

    /// An index for reading totals, in which the summarized samples count as retained.
    #[must_use]
    pub fn with_summarized(&self) -> Self {
        let mut all = self.clone();
        all.samples.extend(std::mem::take(&mut all.summarized));
        all
    }

    /// The retained samples whose files no replica has.
    pub fn lost_ranges(&self) -> Vec<RangeInclusive<u64>> {
        let mut ranges: Vec<RangeInclusive<u64>> = Vec::new();
        for id in self.samples().filter(|sample| sample.is_lost).map(|sample| sample.id) {
            match ranges.last_mut() {
                Some(range) if range.end() + 1 == id => *range = *range.start()..=id,
                _ => ranges.push(id..=id),
            }
        }
        ranges
    }

    /// The tables that any retained sample stores, including dropped ones.
    pub fn tables(&self) -> impl Iterator<Item = &TableName> {
        self.schemas.keys()
    }

    /// The tables that a sample stores.
    pub fn tables_at(&self, sample: u64) -> impl Iterator<Item = (&TableName, SchemaVersion<'_>)> {
        self.tables().filter_map(move |table| Some((table, self.schema_at(table, sample)?)))
    }

    /// The schema of a table at a sample. `None` if the table did not exist, was excluded or has been purged.
    pub fn schema_at(&self, table: &TableName, sample: u64) -> Option<SchemaVersion<'_>> {
        let version = SchemaVersion::new(self.schemas.get(table)?.get_prev(&sample)?);
        (sample <= version.last_sample).then_some(version)
    }

    /// The retained schemas of a table, oldest first.
    pub fn versions(&self, table: &TableName) -> Vec<SchemaVersion<'_>> {
        self.schemas.get(table).into_iter().flatten().map(SchemaVersion::new).collect()
    }

    /// The last sample from which a table was purged.
    pub fn purged_through(&self, table: &TableName) -> Option<u64> {
        self.purges.get(table).copied()
    }

    /// The purged tables, each with its last purged sample.
    pub fn purges(&self) -> impl Iterator<Item = (&TableName, u64)> {
        self.purges.iter().map(|(table, through)| (table, *through))
    }

    /// The baseline with this lowercase name.
    pub fn baseline(&self, name: &str) -> Option<&Baseline> {
        self.baselines.get(name)
    }

    /// All baselines, by name.
    pub fn baselines(&self) -> impl Iterator<Item = (&str, &Baseline)> {
        self.baselines.iter().map(|(name, baseline)| (name.as_str(), baseline))
    }

    /// Whether a baseline keeps this block from expiring.
    pub fn is_pinned(&self, block: u64) -> bool {
        self.baselines.values().any(|pin| (block_of(pin.first_sample)..=block_of(pin.last_sample)).contains(&block))
    }

    /// The blocks that may expire, oldest first: all but the latest and the pinned ones.
    pub fn expirable_blocks(&self) -> Vec<u64> {
        let mut blocks = self.blocks();
        blocks.pop();
        blocks.retain(|block| !self.is_pinned(*block));
        blocks
    }
}
