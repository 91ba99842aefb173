//! Coverage statistics of a history, which keep a run that did nothing from passing.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::op_log::{Action, Operation, Outcome};
use crate::workload::is_removable;

/// Counts of the events that a run exercised.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Coverage {
    /// Acknowledged writes.
    pub writes: u64,
    /// Writes, removals and changes of unknown outcome.
    pub unknown: u64,
    /// Answered reads.
    pub reads: u64,
    /// Reads answered while a fault was active.
    pub reads_during_faults: u64,
    /// Watch batches with changes.
    #[serde(default)]
    pub watch_batches: u64,
    /// Operations without an effect.
    pub failed: u64,
    /// Removals that were acknowledged.
    pub removed: u64,
    /// Duplicate pushes that got the same response as the original.
    pub copies: u64,
    /// Duplicate pushes that were rejected because a later push may have been applied.
    pub copies_refused: u64,
    /// Configuration changes that were applied.
    pub changed: u64,
    /// Configuration changes that were not applied.
    pub not_changed: u64,
    /// Acknowledged increments in an operator table.
    #[serde(default)]
    pub increments: u64,
    /// Compare-and-set writes that changed their row.
    #[serde(default)]
    pub swaps_won: u64,
    /// Those that found it changed.
    #[serde(default)]
    pub swaps_lost: u64,
    /// Pushes that were refused after a newer epoch of their agent had begun.
    pub old_epochs_refused: u64,
    /// The longest gap between acknowledged writes.
    pub longest_without_write_ms: u64,
    /// The longest gap between successful reads.
    pub longest_without_read_ms: u64,
    /// The number of new Raft terms.
    pub lead_changes: u64,
    /// Raft snapshots that were installed, by replicas that have not been restarted since.
    pub snapshots_installed: u64,
}

impl Coverage {
    /// Computes the counts from a history.
    pub fn of(history: &[Operation]) -> Self {
        let mut covered = Self::default();
        let faults: Vec<(u64, u64)> = history
            .iter()
            .filter(|operation| matches!(operation.action, Action::Fault { .. }))
            .filter_map(|operation| Some((operation.begin_us, operation.done()?.0)))
            .collect();
        let mut newest: BTreeMap<u32, u32> = BTreeMap::new();
        for operation in history {
            if let Action::Write { node, epoch, .. } = operation.action {
                let newest = newest.entry(node).or_default();
                *newest = epoch.max(*newest);
                let refused = matches!(operation.outcome, Outcome::Refused { .. });
                covered.old_epochs_refused += u64::from(refused && epoch < *newest && !is_removable(node));
            }
            covered.count(operation, &faults);
        }
        covered.longest_without_write_ms = longest_without(history, |action| matches!(action, Action::Write { .. }));
        covered.longest_without_read_ms = longest_without(history, |action| matches!(action, Action::Read { .. }));
        covered
    }

    fn count(&mut self, operation: &Operation, faults: &[(u64, u64)]) {
        match (&operation.action, &operation.outcome) {
            (Action::Fault { .. } | Action::Look { .. } | Action::ReadTally(_), _) => {}
            (Action::Watch { changes }, _) => self.watch_batches += u64::from(!changes.is_empty()),
            (Action::Copy { .. }, Outcome::Done { .. }) => self.copies += 1,
            (Action::Copy { .. }, Outcome::Refused { .. }) => self.copies_refused += 1,
            (Action::Copy { .. }, _) => {}
            (Action::Change { .. }, Outcome::Refused { .. }) => self.not_changed += 1,
            (_, Outcome::Failed { .. } | Outcome::Refused { .. }) => self.failed += 1,
            (_, Outcome::Unknown { .. } | Outcome::Nonsense { .. }) => self.unknown += 1,
            (Action::Write { .. }, Outcome::Done { .. }) => self.writes += 1,
            (Action::Increment, Outcome::Done { .. }) => self.increments += 1,
            (Action::Swap { has_won: true, .. }, Outcome::Done { .. }) => self.swaps_won += 1,
            (Action::Swap { .. }, Outcome::Done { .. }) => self.swaps_lost += 1,
            (Action::Remove { .. }, Outcome::Done { .. }) => self.removed += 1,
            (Action::Change { .. }, Outcome::Done { .. }) => self.changed += 1,
            (Action::Read { .. }, Outcome::Done { end_us, .. }) => {
                self.reads += 1;
                let during = faults.iter().any(|(begin, end)| operation.begin_us < *end && *begin < *end_us);
                self.reads_during_faults += u64::from(during);
            }
        }
    }
}

/// The longest gap between successful matching operations, in milliseconds.
fn longest_without(history: &[Operation], is: impl Fn(&Action) -> bool) -> u64 {
    let mut ends: Vec<u64> =
        history.iter().filter(|operation| is(&operation.action)).filter_map(|o| Some(o.done()?.0)).collect();
    ends.sort_unstable();
    ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0) / 1000
}
