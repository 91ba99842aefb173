//! Chooses the records of the past that exceed their limits. Not part of the data format.

use std::cmp::Reverse;

use unum_proto::stored::{NodeEpoch, Prune};

use super::node_epoch;
use crate::State;
use crate::settings::CHANGES_MAX;

/// The newest changes stay whatever their size, because their authors may still be reading the outcomes.
const CHANGES_MIN: usize = 3;

/// Pruning leaves this fraction of the limit free, so that the next changes need no search.
const HEADROOM_DIVISOR: u64 = 8;

/// Every history sample repeats the tombstones. Those of nodes with values of their own are limited only in bytes.
const TOMBSTONES_MAX: usize = 1_000;

const UNUSED_LEASES_MAX: usize = 1_000;
const UNUSED_LEASE_AGE_MAX_US: i64 = 600_000_000;

/// The most records of one kind in a command.
const BATCH_MAX: usize = 2_000;

/// The limits that depend on the leader's settings.
#[derive(Debug, Clone, Copy)]
pub struct Retention {
    /// The size limit of each kind of record.
    pub bytes_max: u64,
    pub tombstone_age_max_us: i64,
}

impl State {
    /// The next records to delete, if there are any. This can scan all targets and leases.
    pub fn expired_records(&self, retention: Retention, now_us: i64) -> Option<Prune> {
        if !self.apply_rules().prunes_past() {
            return None;
        }
        let prune = Prune {
            changes: self.expired_changes(retention.bytes_max),
            tombstones: self.expired_tombstones(retention, now_us),
            leases: self.expired_leases(now_us),
            declarations: self.expired_declarations(retention.bytes_max),
        };
        (prune != Prune::default()).then_some(prune)
    }

    fn expired_changes(&self, bytes_max: u64) -> Vec<u64> {
        let mut expired = Vec::new();
        if self.change_bytes() <= bytes_max && self.config.changes.len() <= CHANGES_MAX {
            return expired;
        }
        let kept_bytes_max = bytes_max - bytes_max / HEADROOM_DIVISOR;
        let mut total = 0;
        for (position, id) in self.config.changes.keys().rev().enumerate().skip(CHANGES_MIN) {
            if total <= kept_bytes_max {
                total += self.prunable_bytes(*id);
            }
            if (total > kept_bytes_max || position >= CHANGES_MAX) && self.is_prunable(*id) {
                expired.push(u64::from(*id));
            }
        }
        oldest(expired)
    }

    fn expired_tombstones(&self, retention: Retention, now_us: i64) -> Vec<NodeEpoch> {
        let mut expired = Vec::new();
        let mut kept_bytes = 0;
        for (position, (removed_at_us, key)) in self.nodes.tombstones().iter().rev().enumerate() {
            let node = &self.nodes[key];
            let value_bytes = self.own_value_bytes(key);
            let is_expired = (position >= TOMBSTONES_MAX && value_bytes == 0)
                || kept_bytes >= retention.bytes_max
                || now_us.saturating_sub(*removed_at_us) > retention.tombstone_age_max_us;
            if !is_expired {
                kept_bytes += node.part().bytes + value_bytes;
            } else if self.may_forget(key) {
                expired.push(node_epoch(key, node.epoch));
            }
        }
        oldest(expired)
    }

    fn expired_leases(&self, now_us: i64) -> Vec<NodeEpoch> {
        let mut unused: Vec<_> =
            self.publishers.iter().filter(|(node, _)| self.has_unused_lease(node, now_us)).collect();
        unused.sort_by_key(|(_, lease)| Reverse(lease.since_us));
        let recent =
            unused.partition_point(|(_, lease)| now_us.saturating_sub(lease.since_us) < UNUSED_LEASE_AGE_MAX_US);
        let expired = unused.into_iter().skip(recent.min(UNUSED_LEASES_MAX));
        oldest(expired.map(|(node, lease)| node_epoch(node, lease.epoch)).collect())
    }

    fn expired_declarations(&self, bytes_max: u64) -> Vec<String> {
        let mut unused: Vec<_> = self.declarations.iter().filter(|(name, _)| self.is_unused_type(name)).collect();
        unused.sort_by_key(|(_, declarations)| Reverse(declarations.epoch));
        let mut total = 0;
        unused.retain(|(_, declarations)| {
            total += declarations.part().bytes;
            total > bytes_max
        });
        oldest(unused.into_iter().map(|(name, _)| name.to_string()).collect())
    }
}

fn oldest<T>(newest_first: Vec<T>) -> Vec<T> {
    newest_first.into_iter().rev().take(BATCH_MAX).collect()
}
