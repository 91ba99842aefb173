//! Follows one node's edits from sample to sample. The edits come from a file, so nothing about them is trusted.

use super::{Edit, add_difference};
use crate::Reading;

/// The memory per stored patch, including its entries in the lists of rows.
pub(super) const PATCH_BYTES: usize = size_of::<Lifetime>() + 3 * size_of::<u32>();

/// Marks an old row that an edit has taken.
const TAKEN: u32 = u32::MAX;

/// The row version that a patch creates.
#[derive(Debug, Clone, Copy)]
pub(super) struct Lifetime {
    pub(super) first_sample: u64,
    pub(super) last_sample: u64,
    /// Where a reader keeps the values for the next version. A version has the slot of its predecessor.
    pub(super) slot: u32,
    /// Whether a later patch builds on this version.
    pub(super) has_successor: bool,
}

#[derive(Debug, Default)]
pub(super) struct Replay {
    /// One for each patch so far, in storage order.
    versions: Vec<Lifetime>,
    /// The positions in `versions` of the rows at `sample`.
    rows: Vec<u32>,
    sample: u64,
    slots: u32,
    free_slots: Vec<u32>,
}

impl Replay {
    pub(super) fn patches(&self) -> usize {
        self.versions.len()
    }

    /// Takes the edits that build the rows of a reading. Returns `None` if they are invalid, or if they would bring the
    /// number of patches above `patches_max`.
    pub(super) fn advance(
        &mut self,
        reading: &Reading,
        edits: &mut impl Iterator<Item = Edit>,
        patches_max: usize,
    ) -> Option<()> {
        match reading.sample.checked_sub(self.sample)? {
            0 => return None,
            1 => {}
            _ => self.end_rows(),
        }
        let (mut rows, mut next) = (Vec::with_capacity(self.rows.len()), 0_u64);
        while (rows.len() as u64) < reading.rows {
            let Edit { skip, kept, changed, added } = edits.next()?;
            let start = add_difference(next, skip);
            next = start.checked_add(kept)?.checked_add(changed)?;
            let patches = changed.checked_add(added)?.checked_add(self.versions.len() as u64)?;
            if next > self.rows.len() as u64 || patches > (patches_max as u64).min(TAKEN.into()) {
                return None;
            }
            for position in start..next {
                let old = std::mem::replace(&mut self.rows[position as usize], TAKEN);
                let version = self.versions.get_mut(old as usize)?;
                if position < start + kept {
                    rows.push(old);
                } else {
                    (version.last_sample, version.has_successor) = (self.sample, true);
                    let slot = version.slot;
                    rows.push(self.add(reading.sample, slot));
                }
            }
            for _ in 0..added {
                let slot = self.free_slots.pop().unwrap_or(self.slots);
                self.slots = self.slots.max(slot + 1);
                rows.push(self.add(reading.sample, slot));
            }
        }
        self.end_rows();
        (self.rows, self.sample) = (rows, reading.sample);
        (self.rows.len() as u64 == reading.rows).then_some(())
    }

    fn add(&mut self, sample: u64, slot: u32) -> u32 {
        self.versions.push(Lifetime { first_sample: sample, last_sample: sample, slot, has_successor: false });
        self.versions.len() as u32 - 1
    }

    /// Ends the rows that no edit has taken.
    fn end_rows(&mut self) {
        for row in self.rows.drain(..).filter(|row| *row != TAKEN) {
            let version = &mut self.versions[row as usize];
            version.last_sample = self.sample;
            self.free_slots.push(version.slot);
        }
    }

    /// Returns the versions, and the number of slots that they use.
    pub(super) fn finish(mut self) -> (Vec<Lifetime>, usize) {
        self.end_rows();
        (self.versions, self.slots as usize)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};
    use unum_catalog::{NodeStatus, Provenance};

    use super::*;

    #[test]
    fn random_edits_are_refused_or_give_each_sample_its_rows_in_distinct_slots() {
        let (mut rng, mut accepted) = (StdRng::seed_from_u64(105), 0);
        for _ in 0..20_000 {
            let mut number =
                || if rng.random_bool(0.01) { u64::MAX } else { rng.random_range(0..4_u64).saturating_sub(1) };
            let mut edits = vec![Edit { added: 3, ..Edit::default() }];
            edits.extend((0..2).map(|_| Edit { skip: number(), kept: number(), changed: number(), added: number() }));
            let came = Provenance { collected_at_us: 0, received_at_us: 0, revision: 0 };
            let readings = [(1, 3), (2, number()), (2 + number() % 3, number())].map(|(sample, rows)| Reading {
                sample,
                status: NodeStatus::Up,
                came,
                rows,
            });
            let (mut replay, mut edits) = (Replay::default(), edits.into_iter());
            if readings.iter().try_for_each(|reading| replay.advance(reading, &mut edits, 6)).is_none() {
                continue;
            }
            accepted += 1;
            let (versions, slots) = replay.finish();
            assert!(versions.len() <= 6 && versions.iter().all(|version| (version.slot as usize) < slots));
            for Reading { sample, rows, .. } in readings {
                let present = versions.iter().filter(|one| (one.first_sample..=one.last_sample).contains(&sample));
                let slots: std::collections::BTreeSet<_> = present.map(|version| version.slot).collect();
                assert_eq!(slots.len() as u64, rows, "{versions:?}");
            }
        }
        assert!((1000..19_000).contains(&accepted), "{accepted}");
    }
}
