//! Replication progress of each replica, and detection of state divergence.
//!
//! Each follower periodically reports its revision and state hash to the leader, and every replica keeps the hashes of
//! its own recent revisions. If two hashes differ at the same revision, the replica that disagrees with the majority
//! must stop. The leader replies with all reports, so that every replica can display them.

use std::collections::{BTreeMap, VecDeque};

use parking_lot::Mutex;
use unum_proto::model::ReplicaId;

use super::alarm::Alarm;
use crate::recovery::durable_state::DurableState;

/// The number of recent state hashes kept for comparison: a few seconds' worth at peak throughput.
const REMEMBERED_MAX: usize = 16 * 1024;

/// A replica's report of its replication progress and health.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Progress {
    /// The reporting replica.
    pub replica: ReplicaId,
    /// The last entry of its log.
    pub last_log: u64,
    /// The last entry it applied.
    pub revision: u64,
    /// The hash of its state at `revision`.
    pub state_hash: u64,
    /// The log index of the latest membership in which it saw itself, if any.
    pub member_at: Option<u64>,
    /// Its synced term and last committed entry.
    pub had: DurableState,
    /// Its alarms. The leader's include those about other members.
    pub alarms: Vec<Alarm>,
    /// Its catalog capacity in bytes, or 0 if unknown.
    pub catalog_bytes_max: u64,
}

/// Each replica's latest report, which lags by the report interval, and this replica's recent state hashes.
#[derive(Debug, Default)]
pub(crate) struct ProgressTable {
    reports: Mutex<BTreeMap<ReplicaId, Progress>>,
    hashes: Mutex<VecDeque<(u64, u64)>>,
}

impl ProgressTable {
    /// Records this replica's state hash at `revision`.
    pub(crate) fn remember(&self, revision: u64, state_hash: u64) {
        let mut hashes = self.hashes.lock();
        if hashes.len() == REMEMBERED_MAX {
            hashes.pop_front();
        }
        // Keep the list sorted: installing a Raft snapshot may not advance the revision.
        if hashes.back().is_none_or(|(last, _)| *last < revision) {
            hashes.push_back((revision, state_hash));
        }
    }

    /// Replaces the sender's previous report.
    pub(crate) fn report(&self, progress: Progress) {
        self.reports.lock().insert(progress.replica, progress);
    }

    /// Describes a mismatch between the reported state hash and ours, if ours for that revision is still kept.
    pub(crate) fn difference(&self, progress: &Progress) -> Option<String> {
        let hashes = self.hashes.lock();
        let position = hashes.binary_search_by_key(&progress.revision, |(revision, _)| *revision).ok()?;
        let (revision, own) = hashes[position];
        (own != progress.state_hash).then(|| {
            format!(
                "replica {} has the state hash {:016x} at revision {revision}, but another replica has {own:016x}",
                progress.replica, progress.state_hash,
            )
        })
    }

    /// Replaces all reports with those received from the leader.
    pub(crate) fn replace(&self, all: Vec<Progress>) {
        *self.reports.lock() = all.into_iter().map(|progress| (progress.replica, progress)).collect();
    }

    /// The newest report of each replica.
    pub(crate) fn all(&self) -> Vec<Progress> {
        self.reports.lock().values().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hash_mismatch_at_the_same_revision_is_reported() {
        let table = ProgressTable::default();
        for revision in [3, 4, 9] {
            table.remember(revision, 100 + revision);
        }
        let difference = |revision, state_hash| {
            let progress = Progress {
                replica: 2.into(),
                last_log: 9,
                revision,
                state_hash,
                member_at: None,
                had: DurableState::default(),
                alarms: Vec::new(),
                catalog_bytes_max: 0,
            };
            table.report(progress.clone());
            table.difference(&progress)
        };
        assert_eq!(difference(4, 104), None);
        assert_eq!(difference(5, 1), None, "an unknown revision is not compared");
        let told = difference(9, 104).expect("the hashes differ");
        assert!(told.contains("replica 2 has the state hash 0000000000000068 at revision 9"), "{told}");
        assert_eq!(table.all().len(), 1);
    }
}
