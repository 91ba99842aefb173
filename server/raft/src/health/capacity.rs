//! The cluster's catalog capacity, which is limited by the smallest voter.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A reported capacity of at most `leader's capacity / IMPLAUSIBLE_DIVISOR` is ignored as implausible. Otherwise one
/// false report could block all pushes.
const IMPLAUSIBLE_DIVISOR: u64 = 16;

/// With at least this many reports, the lowest is ignored to tolerate one faulty voter.
const WITNESSES: usize = 4;

/// The catalog capacity of this replica and of the smallest voter. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Capacity {
    own: Arc<AtomicU64>,
    smallest: Arc<AtomicU64>,
}

impl Capacity {
    /// This replica's catalog capacity in bytes, or 0 until it is known.
    pub(crate) fn own(&self) -> u64 {
        self.own.load(Ordering::Relaxed)
    }

    /// The smallest voter's capacity in bytes, capped at `own`.
    pub(crate) fn smallest(&self, own: u64) -> u64 {
        match self.smallest.load(Ordering::Relaxed) {
            0 => own,
            smallest => own.min(smallest),
        }
    }

    /// Updates the capacities of this replica and the other voters, in bytes.
    pub(crate) fn set(&self, own: u64, mut others: Vec<u64>) {
        others.sort_unstable();
        let lies = usize::from(others.len() >= WITNESSES);
        let credible = others.into_iter().skip(lies).filter(|said| *said > own / IMPLAUSIBLE_DIVISOR);
        self.own.store(own, Ordering::Relaxed);
        self.smallest.store(credible.fold(own, u64::min), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_capacity_is_the_smallest_plausible_capacity_that_a_replica_reports() {
        let smallest = |others: &[u64]| {
            let capacity = Capacity::default();
            capacity.set(1_600, others.to_vec());
            capacity.smallest(1_600)
        };
        assert_eq!(smallest(&[]), 1_600);
        assert_eq!(smallest(&[800, 3_200]), 800);
        assert_eq!(smallest(&[1, 0, 3_200]), 1_600, "one voter has not reported its capacity");
        assert_eq!(smallest(&[200, 900, 1_600, 1_600]), 900);
        assert_eq!(Capacity::default().smallest(7), 7);
    }
}
