//! The limits on a replica's live queries. One user may take three quarters of each.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use unum_common::fair_share::share;
use unum_proto::model::ReplicaId;

use super::Error;

const FOLLOWERS_MAX: usize = 65_536;
const FEEDS_MAX: usize = 8192;

/// The limit on the text and parameters of all followers.
const STATEMENT_BYTES_MAX: usize = 64 * 1024 * 1024;

/// No new feed is admitted beyond this size of all results and their encodings.
const RESULT_BYTES_MAX: usize = 128 * 1024 * 1024;

/// Admitted feeds may use this multiple of a limit, so that new ones cannot take the space for their next results.
const GROWTH_FACTOR: usize = 3;

#[derive(Debug, Clone)]
pub(super) struct Quotas {
    pub(super) replica: ReplicaId,
    pub(super) followers: Arc<Quota>,
    pub(super) feeds: Arc<Quota>,
    pub(super) statement_bytes: Arc<Quota>,
    pub(super) result_bytes: Arc<Quota>,
}

impl Quotas {
    pub(super) fn new(replica: ReplicaId) -> Self {
        let quota = |max, unit| Arc::new(Quota { replica, max, unit, usage: Mutex::default() });
        Self {
            replica,
            followers: quota(FOLLOWERS_MAX, "followers"),
            feeds: quota(FEEDS_MAX, "distinct live queries"),
            statement_bytes: quota(STATEMENT_BYTES_MAX, "bytes of followed statements"),
            result_bytes: quota(RESULT_BYTES_MAX, "bytes of followed results"),
        }
    }

    pub(super) fn update_metrics(&self) {
        metrics::gauge!("unum_live_followers").set(self.followers.usage.lock().total as f64);
        metrics::gauge!("unum_live_queries").set(self.feeds.usage.lock().total as f64);
        metrics::gauge!("unum_live_result_bytes").set(self.result_bytes.usage.lock().total as f64);
    }
}

#[derive(Debug)]
pub(super) struct Quota {
    replica: ReplicaId,
    max: usize,
    unit: &'static str,
    usage: Mutex<Usage>,
}

#[derive(Debug, Default)]
struct Usage {
    total: usize,
    by_owner: HashMap<Arc<str>, usize>,
}

impl Quota {
    pub(super) fn reserve(self: &Arc<Self>, owner: &Arc<str>, amount: usize) -> Result<Reservation, Error> {
        self.reserve_up_to(self.max, owner, amount)
    }

    fn reserve_up_to(self: &Arc<Self>, max: usize, owner: &Arc<str>, amount: usize) -> Result<Reservation, Error> {
        let refusal = |limit| Err(Error::LiveLimit { replica: self.replica, limit });
        let mut usage = self.usage.lock();
        if usage.total + amount > max {
            return refusal(format!("{max} {}", self.unit));
        }
        let own = usage.by_owner.get(owner).copied().unwrap_or(0) + amount;
        if own > share(max) {
            return refusal(format!("{} {} for one user or address", share(max), self.unit));
        }
        usage.total += amount;
        usage.by_owner.insert(Arc::clone(owner), own);
        Ok(Reservation { quota: Arc::clone(self), owner: Arc::clone(owner), amount })
    }
}

/// A part of a quota, which is released on drop.
#[derive(Debug)]
pub(super) struct Reservation {
    quota: Arc<Quota>,
    pub(super) owner: Arc<str>,
    pub(super) amount: usize,
}

impl Reservation {
    /// Reserves more for something that was already admitted.
    pub(super) fn another(&self, amount: usize) -> Result<Self, Error> {
        self.quota.reserve_up_to(GROWTH_FACTOR * self.quota.max, &self.owner, amount)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let mut usage = self.quota.usage.lock();
        usage.total -= self.amount;
        match usage.by_owner.get_mut(&self.owner) {
            Some(own) if *own > self.amount => *own -= self.amount,
            _ => drop(usage.by_owner.remove(&self.owner)),
        }
    }
}
