//! When each rollout's guard last finished a round. Another task reads this, so that it also notices a guard that hangs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Clones share their state.
#[derive(Clone, Default)]
pub struct Rounds(Arc<Mutex<BTreeMap<u64, Instant>>>);

impl Rounds {
    pub(super) fn finish(&self, id: u64, now: Instant) {
        self.0.lock().insert(id, now);
    }

    /// The rollouts in `active` without a round for longer than `limit`. The wait for a first round counts from the
    /// first call that lists the rollout.
    pub(crate) fn late(&self, active: &[u64], limit: Duration, now: Instant) -> Vec<u64> {
        let mut finished = self.0.lock();
        finished.retain(|id, _| active.contains(id));
        active.iter().copied().filter(|id| now - *finished.entry(*id).or_insert(now) > limit).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn guard_is_late_until_it_finishes_a_round_or_its_rollout_ends() {
        let (rounds, start) = (Rounds::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let late = |active: &[u64], seconds| rounds.late(active, Duration::from_secs(30), at(seconds));
        assert!(late(&[1, 2], 0).is_empty());
        rounds.finish(1, at(20));
        assert_eq!(late(&[1, 2], 31), [2]);
        assert_eq!(late(&[1, 2], 51), [1, 2]);
        assert!(late(&[], 52).is_empty());
        assert!(late(&[1, 2], 53).is_empty(), "a new term of leadership starts afresh");
    }
}
