//! Delivers findings to each Alertmanager.
//!
//! Alertmanager expects clients to repeat their active alerts, so a delivery has all findings that have fired and are
//! open. It also has the findings resolved since a replicated cursor, which advances once every Alertmanager has them.
//! A new leader therefore repeats deliveries, but never omits one.

use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::Instant;
use unum_catalog::rules::Rules;
use unum_common::{clock, ticker};
use unum_proto::stored::rule_step::Kind as Step;
use unum_raft::{AlarmKind, Group};

use super::alertmanager::{self, Settings};
use super::{POLL_INTERVAL, propose};

/// How often active alerts are repeated, for an Alertmanager that has restarted.
const RESEND_INTERVAL: Duration = Duration::from_secs(60);

const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// Alerts in one request.
const BATCH_ALERTS: usize = 500;

/// What one Alertmanager has received from this leader.
struct Destination {
    url: url::Url,
    resolved_through: u64,
    /// The ID of each active alert, and whether it was unknown and acknowledged.
    active: Vec<(u64, bool, bool)>,
    resend_at: Instant,
    /// Set while deliveries fail.
    retry_at: Option<Instant>,
}

pub(super) async fn run(group: Group, mut settings: watch::Receiver<Settings>) {
    loop {
        let current = settings.borrow_and_update().clone();
        tokio::select! {
            () = notify_while_leading(&group, &current) => {}
            // The sender lives as long as the replica.
            Ok(()) = settings.changed() => {}
        }
        group.raise(AlarmKind::NotificationsFailing, None);
    }
}

async fn notify_while_leading(group: &Group, settings: &Settings) {
    if settings.urls.is_empty() {
        return std::future::pending().await;
    }
    while !group.leads_with_majority() {
        ticker::next(POLL_INTERVAL).await;
    }
    // A new leader must not report a finding as active that its predecessor has resolved.
    if group.read_barrier(Instant::now() + RETRY_INTERVAL).await.is_err() {
        return ticker::next(POLL_INTERVAL).await;
    }
    let destination = |url: &url::Url| Destination {
        url: url.clone(),
        resolved_through: 0,
        active: Vec::new(),
        resend_at: Instant::now(),
        retry_at: None,
    };
    let mut destinations: Vec<_> = settings.urls.iter().map(destination).collect();
    let cluster = group.cluster_id().to_string();
    while group.leads_with_majority() {
        let rules = group.state_reader().newest().rules().clone();
        join_all(destinations.iter_mut().map(|destination| destination.update(settings, &cluster, &rules))).await;
        let failing = destinations.iter().filter(|destination| destination.retry_at.is_some()).count() as u64;
        group.raise(AlarmKind::NotificationsFailing, (failing > 0).then_some(failing));
        let delivered = destinations.iter().map(|destination| destination.resolved_through).min().unwrap_or(0);
        if delivered > rules.counters().notified_through {
            propose(group, Step::NotifiedThrough(delivered)).await;
        }
        ticker::next(POLL_INTERVAL).await;
    }
}

impl Destination {
    /// Delivers the findings if they have changed or are due again.
    async fn update(&mut self, settings: &Settings, cluster: &str, rules: &Rules) {
        let counters = rules.counters();
        self.resolved_through = self.resolved_through.max(counters.notified_through);
        let active = || rules.open().filter(|(_, finding)| finding.fired_at_us.is_some());
        let summary = active().map(|(id, finding)| (id, finding.is_unknown, finding.acknowledged_at_us.is_some()));
        let summary: Vec<_> = summary.collect();
        let has_changed = summary != self.active || counters.last_resolution > self.resolved_through;
        if !self.retry_at.map_or(has_changed || Instant::now() >= self.resend_at, |at| Instant::now() >= at) {
            return;
        }
        // A recurrence has the labels of its resolved predecessor, so it must come after it.
        let findings: Vec<_> = rules.resolved_after(self.resolved_through).chain(active()).collect();
        // An empty request still shows whether the settings work.
        for batch in findings.chunks(BATCH_ALERTS).chain(findings.is_empty().then_some(&[][..])) {
            let alerts =
                batch.iter().map(|(id, finding)| alertmanager::alert(cluster, rules, *id, finding, clock::now_us()));
            if let Err(error) = alertmanager::post(settings, &self.url, alerts.collect()).await {
                metrics::counter!("unum_notifications_total", "outcome" => "failed").increment(1);
                if self.retry_at.replace(Instant::now() + RETRY_INTERVAL).is_none() {
                    tracing::warn!(url = %self.url, error = format!("{error:#}"), "cannot notify Alertmanager; retrying");
                }
                return;
            }
            metrics::counter!("unum_notifications_total", "outcome" => "delivered").increment(1);
        }
        if self.retry_at.take().is_some() {
            tracing::info!(url = %self.url, "Alertmanager accepts notifications again");
        }
        (self.resolved_through, self.active) = (counters.last_resolution, summary);
        self.resend_at = Instant::now() + RESEND_INTERVAL;
    }
}
