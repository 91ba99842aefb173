//! Commit confirmed: a node reverts the values of a rollout's stage if it loses contact with the cluster.
//!
//! The handler's durable records say what is unconfirmed, so that a restart loses nothing. This module has the timer and
//! the reports. It runs beside the subscription, which spends an outage waiting for connections.

use std::collections::HashMap;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::{Mutex, Notify, watch};
use tokio::time::Instant;
use unum_proto::model::{ChangeId, ConfigOutcome, ConfigReport, ReportDetails};

use super::ConfigUpdate;
use super::reporter::{Report, Reporter};

/// The pause between checks while a change is unconfirmed.
const CHECK_PAUSE: Duration = Duration::from_secs(1);

/// A handler that durably records a node's state before each change, and can restore it.
///
/// Pass it to [`Publisher::on_config_transactions`](crate::Publisher::on_config_transactions), and publish its settings
/// as [transactional](super::SettingFacts::is_transactional). Its methods are never called concurrently.
pub trait ConfigTransactions: Send + Sync + 'static {
    /// Applies or undoes the settings of one change, and returns one outcome for each, in order. It must return
    /// [`ConfigOutcome::Rejected`] only if the node is in its earlier state.
    fn apply(&self, updates: Vec<ConfigUpdate>) -> impl Future<Output = Vec<(ConfigOutcome, ReportDetails)>> + Send;

    /// The changes that had [`ConfigUpdate::confirm_within`], may have had an effect, and are neither settled nor
    /// undone by a rollback. This includes those of an earlier process. It must not block.
    fn unconfirmed(&self) -> Vec<UnconfirmedChange>;

    /// Durably marks a change as [expired](UnconfirmedChange::is_expired), and restores its record. It must be
    /// idempotent. The outcome is that of an undo; a [deferred](ReportDetails::is_deferred) one is retried.
    fn revert(&self, change: ChangeId) -> impl Future<Output = (ConfigOutcome, ReportDetails)> + Send;

    /// Stops listing a change as unconfirmed, because it was confirmed or its revert was reported.
    fn settle(&self, change: ChangeId) -> impl Future<Output = ()> + Send;
}

/// A change that the node reverts unless the cluster confirms it.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct UnconfirmedChange {
    /// The ID of the change.
    pub change: ChangeId,
    /// The keys that it requested.
    pub keys: Vec<String>,
    /// The highest attempt number of its requests.
    pub attempt: u32,
    /// Its [`ConfigUpdate::confirm_within`].
    pub confirm_within: Duration,
    /// Whether [`ConfigTransactions::revert`] has been called since that attempt.
    pub is_expired: bool,
}

impl UnconfirmedChange {
    /// Describes a change that has not expired.
    pub fn new(change: ChangeId, keys: Vec<String>, attempt: u32, confirm_within: Duration) -> Self {
        Self { change, keys, attempt, confirm_within, is_expired: false }
    }

    /// The attempt number of the revert, which follows the attempt that set the values.
    fn revert_attempt(&self) -> u32 {
        self.attempt.saturating_add(1)
    }
}

/// When a publisher's last push was acknowledged; `None` before the first.
pub(super) type Contact = watch::Receiver<Option<Instant>>;

/// Tells the publisher the shortest `confirm_within` of the unconfirmed changes, which limits its pace.
pub(super) type ConfirmWithin = watch::Sender<Option<Duration>>;

/// The unconfirmed changes of the stream's last message; `None` before the first.
pub(super) type Listed = Option<Vec<ChangeId>>;

/// A handler that the subscription and the [`Reverter`] take turns to call.
pub(super) struct SharedHandler<H> {
    handler: H,
    /// The attempt number of each change's last revert. Whoever calls the handler holds this lock.
    reverts: Mutex<HashMap<ChangeId, u32>>,
    applied: Notify,
    confirm_within: ConfirmWithin,
}

impl<H: ConfigTransactions> SharedHandler<H> {
    pub(super) fn new(handler: H, confirm_within: ConfirmWithin) -> Self {
        let expired = handler.unconfirmed().into_iter().filter(|record| record.is_expired);
        let reverts = Mutex::new(expired.map(|record| (record.change, record.revert_attempt())).collect());
        Self { handler, reverts, applied: Notify::new(), confirm_within }
    }

    pub(super) async fn apply(&self, updates: Vec<ConfigUpdate>) -> Vec<(ConfigOutcome, ReportDetails)> {
        let reverts = self.reverts.lock().await;
        // The cluster sent such a value before it learned of the revert. It will withdraw or renumber it.
        let is_outdated = updates.iter().any(|ConfigUpdate { request, .. }| {
            reverts.get(&request.change).is_some_and(|attempt| request.attempt <= *attempt)
        });
        if is_outdated {
            let mut details = ReportDetails::default();
            details.is_deferred = true;
            return vec![(ConfigOutcome::Failed("the node is reverting the value".into()), details); updates.len()];
        }
        // The handler pushes its settings, and that push already sets the next gap.
        let limits = updates.iter().filter_map(|update| update.confirm_within);
        self.confirm_within.send_modify(|shortest| *shortest = limits.chain(*shortest).min());
        self.applied.notify_one();
        self.handler.apply(updates).await
    }
}

/// Settles confirmed changes, and reverts and reports expired ones.
pub(super) struct Reverter<H> {
    shared: Arc<SharedHandler<H>>,
    reporter: Reporter,
    contact: Contact,
    listed: watch::Receiver<Listed>,
    started_at: Instant,
    /// The finished reverts that are not settled yet, by change and attempt number.
    finished: HashMap<(ChangeId, u32), Revert>,
}

struct Revert {
    at: Instant,
    /// Empty once they are acknowledged.
    reports: Vec<Report>,
}

impl<H: ConfigTransactions> Reverter<H> {
    pub(super) fn new(
        shared: Arc<SharedHandler<H>>,
        reporter: Reporter,
        contact: Contact,
        listed: watch::Receiver<Listed>,
    ) -> Self {
        Self { shared, reporter, contact, listed, started_at: Instant::now(), finished: HashMap::new() }
    }

    pub(super) async fn run(mut self) {
        loop {
            let is_idle = AssertUnwindSafe(self.check()).catch_unwind().await.unwrap_or_else(|_| {
                tracing::error!("the configuration handler panicked while it reverted or settled a change");
                false
            });
            if is_idle {
                self.shared.applied.notified().await;
            } else {
                self.report().await;
                tokio::time::sleep(CHECK_PAUSE).await;
            }
        }
    }

    /// Advances each unconfirmed change, and returns whether there were none.
    async fn check(&mut self) -> bool {
        let shared = Arc::clone(&self.shared);
        let mut reverts = shared.reverts.lock().await;
        let records = shared.handler.unconfirmed();
        shared.confirm_within.send_replace(records.iter().map(|record| record.confirm_within).min());
        self.finished.retain(|id, _| records.iter().any(|record| (record.change, record.revert_attempt()) == *id));
        for record in &records {
            let (change, attempt) = (record.change, record.revert_attempt());
            let is_reported = self.finished.get(&(change, attempt)).map(|revert| revert.reports.is_empty());
            let is_confirmed = self.listed.borrow().as_ref().is_some_and(|listed| !listed.contains(&change));
            let silence = self.contact_at().unwrap_or(self.started_at).elapsed();
            match is_reported {
                Some(true) => shared.handler.settle(change).await,
                Some(false) => {}
                None if is_confirmed && !record.is_expired => shared.handler.settle(change).await,
                None if record.is_expired || silence >= record.confirm_within => {
                    if reverts.insert(change, attempt) != Some(attempt) {
                        tracing::warn!(%change, "lost contact with the cluster; reverting the unconfirmed change");
                    }
                    let (outcome, details) = shared.handler.revert(change).await;
                    if !details.is_deferred {
                        tracing::info!(%change, ?outcome, "finished reverting the change");
                        let revert = Revert { at: Instant::now(), reports: reports(record, outcome, details) };
                        self.finished.insert((change, attempt), revert);
                    }
                }
                None => {}
            }
        }
        records.is_empty()
    }

    fn contact_at(&self) -> Option<Instant> {
        *self.contact.borrow()
    }

    /// Reports reverts only once pushes succeed again, because waiting for a timeout would delay other reverts.
    async fn report(&mut self) {
        let contact_at = self.contact_at();
        for revert in self.finished.values_mut() {
            if contact_at < Some(revert.at) {
                continue;
            }
            match self.reporter.send(&revert.reports).await {
                Ok(()) => revert.reports.clear(),
                Err(error) => {
                    tracing::warn!(%error, "cannot report a reverted change; retrying after the next push");
                    revert.at = Instant::now();
                }
            }
        }
    }
}

fn reports(record: &UnconfirmedChange, outcome: ConfigOutcome, of_handler: ReportDetails) -> Vec<Report> {
    let cause = format!("after {} s without contact with Unum", record.confirm_within.as_secs());
    let outcome = match outcome {
        ConfigOutcome::Applied | ConfigOutcome::NeedsRestart => {
            let warning = of_handler.warning.map(|warning| format!("; {warning}")).unwrap_or_default();
            ConfigOutcome::Rejected(format!("the node undid the change {cause}{warning}"))
        }
        ConfigOutcome::Failed(why) | ConfigOutcome::Rejected(why) => {
            ConfigOutcome::Failed(format!("the node could not undo the change {cause}: {why}"))
        }
    };
    let mut details = ReportDetails::default();
    details.is_reverted = true;
    let report = |key: &String| ConfigReport::new(record.change, key.clone(), outcome.clone(), record.revert_attempt());
    record.keys.iter().map(|key| (report(key), details.clone())).collect()
}
