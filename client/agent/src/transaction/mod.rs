//! `SET CONFIG` as a transaction: record the state, write, check, and undo if a check fails.
//!
//! One `Machine` serves every database and file. It knows nothing about engines, and an [`Adapter`](crate::source::adapter::Adapter) has no policy.
//! `docs/design/config-transactions.md` has the steps and the recovery rules.

mod change;
mod journal;
mod machine;
mod next_start;
mod record;
mod stop_point;
#[cfg(test)]
mod tests;
mod undo;

use std::path::Path;
use std::time::Duration;

use tokio::sync::{Mutex, watch};
use unum_proto::model::ChangeId;
use unum_sdk::NodeKey;
use unum_sdk::config::{ConfigOutcome, ConfigUpdate, ReportDetails, UnconfirmedChange};

use self::journal::{Journal, JournalFile};
use self::machine::Machine;
pub(crate) use self::machine::{Outcomes, deferred};
use crate::source::adapter::Target;
use crate::source::{Persistence, Updated};

/// What each key adds to the time limit of a change or an undo.
const LIMIT_PER_KEY: Duration = Duration::from_millis(250);

/// The pause between attempts to finish an interrupted transaction.
const RECOVERY_PAUSE: Duration = Duration::from_secs(2);

/// The transactions of one database or file, with their durable records.
pub(crate) struct Transactions {
    machine: Mutex<Machine>,
    unconfirmed: watch::Receiver<Vec<UnconfirmedChange>>,
    /// The time limit of one call. A call that exceeds it is recovered like a crash.
    limit: Duration,
}

impl Transactions {
    /// Loads the records of the database or file that `identity` describes. `is_masked` selects the keys that are
    /// secret besides the detected ones.
    pub(crate) fn open(
        state_dir: Option<&Path>,
        node: &NodeKey,
        identity: &str,
        limit: Duration,
        is_masked: impl Fn(&str) -> bool + Send + Sync + 'static,
    ) -> Self {
        let file = JournalFile::new(state_dir, node, identity);
        let machine = Machine::new(file.load(), Some(Box::new(file)), Box::new(is_masked));
        Self { unconfirmed: machine.unconfirmed.subscribe(), machine: Mutex::new(machine), limit }
    }

    /// Applies or rolls back the settings of one change.
    pub(crate) async fn apply(&self, target: &dyn Target, updates: &[ConfigUpdate]) -> Outcomes {
        let mut machine = self.machine.lock().await;
        let limit = self.limit_for(&machine, updates.len());
        let outcomes = tokio::time::timeout(limit, machine.apply(target, updates)).await;
        outcomes.unwrap_or_else(|_| vec![deferred(no_answer(limit)); updates.len()].into())
    }

    pub(crate) fn unconfirmed(&self) -> Vec<UnconfirmedChange> {
        self.unconfirmed.borrow().clone()
    }

    /// Undoes an unconfirmed change. Does nothing for a change that is not listed here.
    pub(crate) async fn revert(&self, target: &dyn Target, change: ChangeId) -> (ConfigOutcome, ReportDetails) {
        let mut machine = self.machine.lock().await;
        let limit = self.limit_for(&machine, 0);
        let result = tokio::time::timeout(limit, machine.revert(target, change)).await;
        let Updated { settled, details, .. } = result.unwrap_or_else(|_| deferred(no_answer(limit)));
        (settled.outcome, details)
    }

    pub(crate) async fn settle(&self, change: ChangeId) {
        self.machine.lock().await.settle(change).await;
    }

    /// Finishes interrupted transactions as soon as the target answers, also without a cluster. Never returns.
    pub(crate) async fn keep_recovering(&self, target: &dyn Target) {
        loop {
            let mut machine = self.machine.lock().await;
            let limit = self.limit_for(&machine, 0);
            if tokio::time::timeout(limit, machine.recover(target)).await.is_err() {
                tracing::warn!(why = no_answer(limit), "cannot finish an interrupted configuration change; retrying");
            }
            drop(machine);
            tokio::time::sleep(RECOVERY_PAUSE).await;
        }
    }

    fn limit_for(&self, machine: &Machine, keys: usize) -> Duration {
        let keys = machine.journal.records.iter().map(|record| record.keys.len()).fold(keys, usize::max);
        self.limit.saturating_add(LIMIT_PER_KEY.saturating_mul(keys.try_into().unwrap_or(u32::MAX)))
    }
}

fn no_answer(limit: Duration) -> String {
    format!("no answer within {} s", limit.as_secs())
}

/// Applies one change with all checks, but keeps no record afterwards and does not wait for an unreachable target.
pub(crate) async fn apply_once(target: &dyn Target, updates: &[ConfigUpdate]) -> Vec<Updated> {
    let mut machine = Machine::new(Journal::default(), None, Box::new(|_| false));
    // Without records, a rollback can only set the former value.
    let mut updates = updates.to_vec();
    updates.iter_mut().for_each(|update| (update.undoes, update.confirm_within) = (None, None));
    let mut results = machine.apply(target, &updates).await.annotated();
    for result in &mut results {
        (result.details.is_verified, result.details.is_deferred) = (false, false);
        if result.settled.lasting == Persistence::OnlyInFile && result.details.warning.is_none() {
            result.warn_unvalidated("the server checks it only at startup");
        }
    }
    results
}
