//! Receives a node's `SET CONFIG` changes, applies them and reports the outcomes.
//!
//! A replica redelivers each pending value until its outcome is recorded. The subscriber remembers its outcomes, so
//! that it can resend a lost report without applying the value twice.
//!
//! For settings that live in memory, a replica also lists the settled values. The subscriber applies those that it has
//! not seen, and resets the settings that are no longer listed.
//!
//! A deferred value has no outcome yet. The subscriber retries it for as long as the replica lists it.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use unum_proto::model::{ChangeId, ConfigOutcome, ConfigReport, DesiredValue, ReportDetails};
use unum_proto::pki::sealed_secret::OpeningKey;

use super::reporter::{Report, Reporter};
use super::transactions::Listed;
use super::{ConfigRequest, ConfigUpdate, InMemory, WholeMessages, opened};
use crate::Error;
use crate::attempt::Attempt;
use crate::backoff::Backoff;
use crate::reconnect::Reconnector;
use crate::transport::{ConfigContext, ConfigWatch, Endpoint};

/// The maximum number of attempts to apply a setting. After that, the setting is retried only after a node restart or a
/// new change.
const ATTEMPTS_MAX: u32 = 3;

/// The initial delay between attempts, which doubles after each one.
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);

/// The pause before a deferred value is passed to the handler again.
const DEFERRAL_PAUSE: Duration = Duration::from_secs(2);

pub(super) type Apply =
    Arc<dyn Fn(Vec<ConfigUpdate>) -> BoxFuture<'static, Vec<(ConfigOutcome, ReportDetails)>> + Send + Sync>;

/// The part of a subscription that only a `ConfigTransactions` handler needs.
pub(super) struct Confirmations {
    pub(super) listed: watch::Sender<Listed>,
    /// The lowest revision of a message that may be applied. An older one could confirm or repeat a change.
    pub(super) revision: u64,
}

pub(super) struct Subscriber {
    reconnector: Reconnector,
    reporter: Reporter,
    apply: Apply,
    in_memory: Option<InMemory>,
    confirmations: Option<Confirmations>,
    /// Whether reports may not have arrived. A settled value, unlike a pending one, does not show this.
    has_lost_reports: bool,
    /// Whether a failure has been logged since the last message.
    has_warned: bool,
    /// The key that decrypts secret values. `None` without TLS.
    opening_key: Option<OpeningKey>,
    /// Whether a secret could not be decrypted, in which case the stream is reopened to resend the public key.
    is_unreadable: bool,
    /// The latest report for each change and setting. For settings in memory, only that of the last applied change.
    done: HashMap<(ChangeId, String), Report>,
    /// What the last message said about its pending values.
    context: ConfigContext,
    /// The values of the last message that the handler has deferred.
    deferred: Vec<DesiredValue>,
    /// The values whose deferral has been logged and reported on this stream.
    deferrals: HashSet<(ChangeId, String)>,
}

impl Subscriber {
    pub(super) fn new(reporter: Reporter, backoff: &Backoff, apply: Apply, in_memory: Option<InMemory>) -> Self {
        Self {
            reconnector: Reconnector::new(reporter.endpoints.clone(), backoff.limit()),
            reporter,
            apply,
            in_memory,
            confirmations: None,
            has_lost_reports: false,
            has_warned: false,
            opening_key: None,
            is_unreadable: false,
            done: HashMap::new(),
            context: ConfigContext::default(),
            deferred: Vec::new(),
            deferrals: HashSet::new(),
        }
    }

    pub(super) async fn run(mut self, confirmations: Option<Confirmations>) {
        self.confirmations = confirmations;
        if let Some(certificates) = self.reporter.endpoints.certificates() {
            let key = certificates.opening_key().await.unwrap_or_else(|error| {
                tracing::warn!(%error, "using a temporary sealing key; secrets set on this node from now on cannot be \
                     decrypted after a restart");
                OpeningKey::generate()
            });
            self.opening_key = Some(key);
        }
        loop {
            let endpoint = self.reporter.endpoints.current();
            let failure = self.watch(&endpoint).await;
            match &failure {
                Attempt::Final(error) | Attempt::Certain(error) if !self.has_warned => {
                    self.has_warned = true;
                    tracing::warn!(%error, "configuration subscription failed");
                }
                _ => tracing::debug!(?failure, "configuration subscription disconnected"),
            }
            self.reconnector.fail_over(endpoint, &failure).await;
        }
    }

    /// Applies values from one endpoint until its stream fails or the publisher fails over, and returns the cause.
    async fn watch(&mut self, endpoint: &Endpoint) -> Attempt {
        let mut watch = match ConfigWatch::open(
            endpoint,
            &self.reporter.node,
            self.opening_key.as_ref().map(OpeningKey::sealing),
            self.in_memory.is_some(),
            self.confirmations.is_some(),
            self.reporter.timeout,
        )
        .await
        {
            Ok(watch) => watch,
            Err(attempt) => return attempt,
        };
        self.reconnector.opened();
        self.deferred.clear();
        self.deferrals.clear();
        loop {
            let received = tokio::select! {
                biased;
                left = self.reconnector.until_left(endpoint) => Err(left),
                received = watch.next() => received.map(Some),
                () = tokio::time::sleep(DEFERRAL_PAUSE), if !self.deferred.is_empty() => Ok(None),
            };
            let deferred = std::mem::take(&mut self.deferred);
            let mut values = match received {
                Ok(Some(values)) => {
                    self.context = std::mem::take(&mut watch.context);
                    values
                }
                Ok(None) => deferred,
                Err(attempt) => return attempt,
            };
            self.has_warned = false;
            if let Some(Confirmations { listed, revision }) = &mut self.confirmations {
                if watch.revision < *revision {
                    // A follower is often a moment behind the first push, which is no reason to move the pushes.
                    let why = format!("{} is behind revision {revision}", endpoint.addr);
                    return Attempt::Overloaded { why, retry_after: Duration::ZERO };
                }
                *revision = watch.revision;
                listed.send_replace(Some(self.context.unconfirmed.clone()));
            }
            let is_complete = watch.settled.is_some();
            if let Some((mut settled, in_memory)) = watch.settled.take().zip(self.in_memory.as_mut()) {
                if watch.revision < in_memory.revision {
                    return Attempt::Retry(format!("{} is behind revision {}", endpoint.addr, in_memory.revision));
                }
                in_memory.revision = watch.revision;
                let own_epoch = in_memory.whole.as_ref().and_then(|whole| whole.epoch);
                if own_epoch.is_some_and(|own| watch.epoch > own) {
                    continue;
                }
                let listed: BTreeSet<String> = values.iter().chain(&settled).map(|value| value.key.clone()).collect();
                in_memory.reset_unlisted(&listed).await;
                self.done.retain(|(_, key), _| listed.contains(key));
                settled.retain(|value| self.has_lost_reports || self.report_of(value).is_none());
                self.has_lost_reports = false;
                settled.append(&mut values);
                values = settled;
            }
            let batches = if self.whole().is_some() { vec![values] } else { by_change(values) };
            for values in batches {
                if let Err(error) = self.set(values).await {
                    // The reports are resent when a replica redelivers the values.
                    self.has_lost_reports = true;
                    return Attempt::Retry(format!("cannot report configuration outcomes: {error}"));
                }
            }
            if let Some(whole) = self.whole().filter(|_| is_complete) {
                (whole.on_applied)();
            }
            if std::mem::take(&mut self.is_unreadable) {
                return Attempt::Retry(
                    "a secret was sealed with a different key; sending the current public key to the replica again"
                        .into(),
                );
            }
        }
    }

    fn whole(&self) -> Option<&WholeMessages> {
        self.in_memory.as_ref()?.whole.as_ref()
    }

    /// Applies values as a batch, and retries failed ones with backoff.
    async fn set(&mut self, values: Vec<DesiredValue>) -> Result<(), Error> {
        let (known, mut open): (Vec<_>, Vec<_>) = values.into_iter().partition(|value| self.is_done(value));
        let known: Vec<_> = known.iter().filter_map(|value| self.report_of(value).cloned()).collect();
        self.reporter.send(&known).await?;
        // A program's hung callback must not hold up its other settings.
        let attempts_max = if self.in_memory.is_some() { 1 } else { ATTEMPTS_MAX };
        for tried in 0..attempts_max {
            if open.is_empty() {
                break;
            }
            if tried > 0 {
                tokio::time::sleep(ATTEMPT_PAUSE * 2u32.pow(tried - 1)).await;
            }
            let (deferrals, reports): (Vec<_>, Vec<_>) =
                self.attempt(&open, tried).await.into_iter().partition(|(_, details)| details.is_deferred);
            let mut reports = self.done(reports);
            let is_failed = |report: &ConfigReport| matches!(report.outcome, ConfigOutcome::Failed(_));
            let failed: Vec<_> =
                reports.iter().filter(|(report, _)| is_failed(report)).map(|(report, _)| report.key.clone()).collect();
            reports.extend(self.defer(&open, deferrals));
            open.retain(|value| failed.contains(&value.key));
            self.reporter.send(&reports).await?;
        }
        Ok(())
    }

    /// Schedules the deferred ones of `values` for a retry, and returns the deferrals that must be reported.
    fn defer(&mut self, values: &[DesiredValue], mut deferrals: Vec<Report>) -> Vec<Report> {
        for (ConfigReport { key, attempt, .. }, _) in &deferrals {
            let value = values.iter().find(|value| value.key == *key);
            self.deferred.extend(value.map(|value| DesiredValue { attempts: attempt - 1, ..value.clone() }));
        }
        deferrals.retain(|(ConfigReport { change, key, outcome, .. }, _)| {
            let is_new = self.deferrals.insert((*change, key.clone()));
            if is_new {
                tracing::warn!(%change, key, ?outcome, "cannot apply the setting yet; it stays pending");
            }
            is_new
        });
        deferrals
    }

    fn report_of(&self, value: &DesiredValue) -> Option<&Report> {
        self.done.get(&(value.change, value.key.clone()))
    }

    fn is_done(&self, value: &DesiredValue) -> bool {
        self.report_of(value).is_some_and(|(report, _)| report.attempt > value.attempts)
    }

    /// Makes one attempt to apply `values` and returns a report for each.
    async fn attempt(&mut self, values: &[DesiredValue], tried: u32) -> Vec<Report> {
        let (mut requests, mut reports) = (Vec::with_capacity(values.len()), Vec::with_capacity(values.len()));
        for DesiredValue { change, key, value, attempts } in values {
            let attempt = attempts + 1 + tried;
            match opened(self.opening_key.as_ref(), &self.reporter.node, key, value) {
                Ok(value) => requests.push(ConfigRequest { change: *change, key: key.clone(), value, attempt }),
                Err(why) => {
                    let report = ConfigReport::new(*change, key.clone(), ConfigOutcome::Rejected(why), attempt);
                    reports.push((report, ReportDetails::default()));
                }
            }
        }
        self.is_unreadable |= !reports.is_empty();
        if requests.is_empty() {
            return reports;
        }
        let updates = requests.iter().map(|request| self.context.update(request.clone())).collect();
        // Run the caller's handler in its own task, so that a panic becomes a failed outcome.
        let outcomes = AbortOnDropHandle::new(tokio::spawn((self.apply)(updates))).await;
        let mut outcomes = match outcomes {
            Ok(outcomes) => outcomes.into_iter(),
            Err(error) => {
                let why = format!("the configuration handler panicked: {error}");
                vec![(ConfigOutcome::Failed(why), ReportDetails::default()); requests.len()].into_iter()
            }
        };
        for ConfigRequest { change, key, attempt, .. } in requests {
            let nothing = || ConfigOutcome::Failed("the configuration handler returned no outcome for this key".into());
            let (outcome, details) = outcomes.next().unwrap_or_else(|| (nothing(), ReportDetails::default()));
            reports.push((ConfigReport::new(change, key, outcome, attempt), details));
        }
        reports
    }

    /// Logs and remembers the reports, so that redelivered values are not applied again.
    fn done(&mut self, reports: Vec<Report>) -> Vec<Report> {
        for report in &reports {
            let ConfigReport { change, key, outcome, attempt, .. } = &report.0;
            tracing::info!(%change, key, attempt, ?outcome, "configuration");
            // A setting in memory applies an earlier value again if it returns. For other settings, that value's report
            // keeps a lagging replica from bringing it back.
            if self.in_memory.is_some() {
                self.done.retain(|(_, other), _| other != key);
            }
            self.deferrals.remove(&(*change, key.clone()));
            self.done.insert((*change, key.clone()), report.clone());
        }
        reports
    }
}

/// Groups values by change, in order of first appearance.
fn by_change(values: Vec<DesiredValue>) -> Vec<Vec<DesiredValue>> {
    let mut changes: Vec<Vec<DesiredValue>> = Vec::new();
    for value in values {
        match changes.iter_mut().find(|values| values.iter().any(|other| other.change == value.change)) {
            Some(values) => values.push(value),
            None => changes.push(vec![value]),
        }
    }
    changes
}
