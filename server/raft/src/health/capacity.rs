//! The cluster's catalog capacity, which is limited by the smallest voter.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A voter that says that it can hold less than this part of what the leader can is not believed: nobody runs such a group, and one that
/// lies would keep everybody from pushing.
const LEAST_PART: u64 = 16;

/// Where so many others say it, one of them may lie, and the lowest word does not count.
const WITNESSES: usize = 4;

/// What this replica can hold, and what the smallest voter can. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Capacity {
    own: Arc<AtomicU64>,
    least: Arc<AtomicU64>,
}

impl Capacity {
    /// Bytes that this replica can hold; 0 before it knows.
    pub(crate) fn own(&self) -> u64 {
        self.own.load(Ordering::Relaxed)
    }

    /// Bytes that every voter can hold, where this one can hold so many.
    pub(crate) fn least(&self, own: u64) -> u64 {
        match self.least.load(Ordering::Relaxed) {
            0 => own,
            least => own.min(least),
        }
    }

    /// This replica can hold so many bytes, and the other voters those.
    pub(crate) fn set(&self, own: u64, mut others: Vec<u64>) {
        others.sort_unstable();
        let lies = usize::from(others.len() >= WITNESSES);
        let believed = others.into_iter().skip(lies).filter(|said| *said > own / LEAST_PART);
        self.own.store(own, Ordering::Relaxed);
        self.least.store(believed.fold(own, u64::min), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_smallest_voter_counts_unless_it_lies() {
        let least = |others: &[u64]| {
            let room = Capacity::default();
            room.set(1_600, others.to_vec());
            room.least(1_600)
        };
        assert_eq!(least(&[]), 1_600);
        assert_eq!(least(&[800, 3_200]), 800);
        assert_eq!(least(&[1, 0, 3_200]), 1_600, "one has not said it yet");
        assert_eq!(least(&[200, 900, 1_600, 1_600]), 900);
        assert_eq!(Capacity::default().least(7), 7);
    }
}
