//! The per-replica plan cache, keyed by statement fingerprint.

use std::num::NonZeroUsize;
use std::sync::Arc;

use datafusion::common::ScalarValue;
use lru::LruCache;
use parking_lot::{Mutex, MutexGuard};
use unum_dialect::syntax::{Digest, Fingerprint};

use super::plan::Plan;
use crate::statement::PlanKey;

/// Capacity of the LRU cache, in fingerprints.
const FINGERPRINTS_MAX: usize = 512;

/// Maximum plans per fingerprint. Literals that cannot be parameterized, as in LIMIT, need a plan for each value.
const PLANS_PER_FINGERPRINT_MAX: usize = 8;

/// A replica's cached plans, keyed by statement fingerprint.
#[derive(Debug)]
pub(crate) struct PlanCache(Mutex<LruCache<Arc<str>, Entry>>);

/// The cached plans for one fingerprint.
#[derive(Debug)]
struct Entry {
    /// Whether each literal is parameterized.
    open: Vec<bool>,
    /// Plans, keyed by the values of the literals that are not parameterized.
    plans: Vec<(Vec<String>, Arc<Plan>)>,
    /// The digest that all statements with this fingerprint share.
    digest: Arc<Digest>,
}

/// A cache hit.
#[derive(Debug)]
pub(crate) struct Found {
    /// The cached plan.
    pub plan: Arc<Plan>,
    /// The values to bind to the plan's parameters.
    pub values: Vec<ScalarValue>,
    /// The normalized statement and its hash.
    pub digest: Arc<Digest>,
}

impl Default for PlanCache {
    fn default() -> Self {
        const MAX: NonZeroUsize = NonZeroUsize::new(FINGERPRINTS_MAX).expect("it is not 0");
        Self(Mutex::new(LruCache::new(MAX)))
    }
}

impl PlanCache {
    fn lock(&self) -> MutexGuard<'_, LruCache<Arc<str>, Entry>> {
        self.0.lock()
    }

    /// Looks up a cached plan and extracts its parameter values from `fingerprint`.
    pub(crate) fn get(&self, fingerprint: &Fingerprint) -> Option<Found> {
        let (plan, digest) = {
            let mut known = self.lock();
            let known = known.get(&fingerprint.key)?;
            let fixed = fingerprint.fixed(&known.open);
            let (_, plan) = known.plans.iter().find(|(values, _)| values.iter().eq(fixed.iter().copied()))?;
            (Arc::clone(plan), Arc::clone(&known.digest))
        };
        let values = plan.values(fingerprint)?;
        Some(Found { plan, values, digest })
    }

    /// Caches a statement's plan.
    pub(crate) fn put(&self, kept_under: &PlanKey, plan: Arc<Plan>) {
        let PlanKey { fingerprint, digest } = kept_under;
        let mut open = vec![false; fingerprint.literals.len()];
        plan.parameters.iter().for_each(|parameter| open[parameter.literal] = true);
        let fixed: Vec<String> = fingerprint.fixed(&open).into_iter().map(str::to_owned).collect();
        let mut known = self.lock();
        let entry = |open| Entry { open, plans: Vec::new(), digest: Arc::clone(digest) };
        let known = known.get_or_insert_mut(Arc::clone(&fingerprint.key), || entry(open.clone()));
        if known.open != open {
            *known = entry(open);
        }
        known.plans.retain(|(values, _)| *values != fixed);
        if known.plans.len() == PLANS_PER_FINGERPRINT_MAX {
            known.plans.remove(0);
        }
        known.plans.push((fixed, plan));
    }
}
