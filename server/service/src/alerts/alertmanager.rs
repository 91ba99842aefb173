//! A client of Alertmanager's `/api/v2/alerts`.
//!
//! Alertmanager keeps no alerts across a restart, so it expects clients to repeat active alerts, and resolved ones for
//! five minutes. It compares `endsAt` with its own clock, so all deadlines are computed from its `Date` header.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use chrono::DateTime;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::Instant;
use unum_common::clock;

use super::alert::{Alert, Fields, HEARTBEAT_LIFETIME, Origin, time};
use super::http::Client;
use super::outbox::{Current, Outbox};
use super::{BATCH_ALERTS, REPEAT_INTERVAL};

const RESOLUTIONS_REPEATED_FOR: Duration = Duration::from_secs(5 * 60);

/// The maximum number of resolved alerts that are resent. The oldest are dropped first.
const RESOLUTIONS_REPEATED_MAX: usize = 25_000;

/// The annotation that tells a restored cluster's alerts from those of the original.
const CLUSTER_ID: &str = "cluster_id";

pub(super) struct Alertmanager {
    has_heartbeat: bool,
    repeat_at: Instant,
    /// Recently resolved alerts that are still being resent, oldest first.
    resolved: VecDeque<(Instant, Alert)>,
    /// When a restored cluster next checks Alertmanager for alerts left by the original cluster. `None` once no such
    /// alerts remain.
    orphan_check_at: Option<Instant>,
}

impl Alertmanager {
    pub(super) fn new(has_heartbeat: bool, has_findings: bool) -> Self {
        // Delay the check, so that rules can first rediscover the problems that still exist.
        let orphan_check_at = has_findings.then(|| Instant::now() + HEARTBEAT_LIFETIME);
        Self { has_heartbeat, repeat_at: Instant::now(), resolved: VecDeque::new(), orphan_check_at }
    }

    /// Sends all alerts if any has changed or they are due again. Returns whether it did.
    pub(super) async fn update(
        &mut self,
        client: &mut Client,
        origin: impl FnOnce() -> Origin,
        current: Current<'_>,
        outbox: &mut Outbox,
    ) -> anyhow::Result<bool> {
        let has_updates = outbox.has_updates(current.rules);
        let (changes, now) = (outbox.changes(current), Instant::now());
        if !has_updates && changes.is_empty() && now < self.repeat_at {
            return Ok(false);
        }
        let origin = &origin();
        // After a failure, the next call sends again.
        self.repeat_at = now;
        // Post even without a heartbeat, because an empty request still verifies the destination's settings.
        post(client, origin, self.has_heartbeat.then(|| Alert::heartbeat(origin)).as_slice()).await?;

        let ended = changes.iter().filter(|notice| notice.ended_at_us.is_some());
        let ended = ended.map(|notice| Alert::of(origin, current.rules, notice));
        let superseded = changes.iter().filter_map(|notice| Alert::superseded(origin, current.rules, notice));
        let ended: Vec<_> = superseded.chain(ended).map(|alert| (now, alert)).collect();
        self.resolved.retain(|(at, _)| now - *at < RESOLUTIONS_REPEATED_FOR);
        let mut resolved: BTreeMap<&Fields, &Alert> =
            self.resolved.iter().chain(&ended).map(|(_, alert)| (&alert.labels, alert)).collect();
        for batch in outbox.firing(current).chunks(BATCH_ALERTS) {
            let alerts: Vec<_> = batch.iter().map(|notice| Alert::of(origin, current.rules, notice)).collect();
            // Stop resending a resolution if its alert fires again, because both have the same labels.
            for alert in &alerts {
                resolved.remove::<Fields>(&alert.labels);
            }
            post(client, origin, &alerts).await?;
        }
        for batch in Vec::from_iter(resolved.into_values()).chunks(BATCH_ALERTS) {
            post(client, origin, batch).await?;
        }
        outbox.acknowledge(current.rules, &changes, changes.len());
        self.resolved.extend(ended);
        self.resolved.drain(..self.resolved.len().saturating_sub(RESOLUTIONS_REPEATED_MAX));
        self.repeat_at = now + REPEAT_INTERVAL;

        if origin.label != origin.cluster_id && self.orphan_check_at.is_some_and(|at| now >= at) {
            let remain = resolve_orphans(client, origin).await.unwrap_or_else(|error| {
                tracing::warn!(error = format!("{error:#}"), "cannot resolve the alerts from before the restore");
                true
            });
            self.orphan_check_at = remain.then(|| now + HEARTBEAT_LIFETIME);
        }
        Ok(true)
    }
}

fn remote_now_us(client: &Client) -> i64 {
    client.clock.map_or_else(clock::now_us, |clock| clock.now_us())
}

pub(super) async fn post(
    client: &mut Client,
    origin: &Origin,
    alerts: &[impl std::borrow::Borrow<Alert>],
) -> anyhow::Result<()> {
    // Send an empty request first to learn Alertmanager's clock. It never moves an active alert's `endsAt` earlier, so
    // a value computed from a wrong clock could not be corrected.
    if !client.has_responded && !alerts.is_empty() {
        client.post(&json!([])).await?;
    }
    let now_us = remote_now_us(client);
    let body = alerts.iter().map(|alert| encode(alert.borrow(), origin, now_us)).collect();
    client.post(&body).await
}

fn encode(alert: &Alert, origin: &Origin, now_us: i64) -> Value {
    // Clamp both times to Alertmanager's current time: a future `endsAt` does not resolve the alert, and a `startsAt`
    // after `endsAt` is rejected.
    let ends_at_us = alert.ended_at_us.map_or(now_us + alert.lifetime.as_micros() as i64, |at_us| at_us.min(now_us));
    let mut value = json!({
        "labels": alert.labels,
        "annotations": alert.annotations,
        "startsAt": time(alert.started_at_us.min(now_us)),
        "endsAt": time(ends_at_us),
    });
    value["annotations"][CLUSTER_ID] = origin.cluster_id.as_str().into();
    if let Some(url) = &alert.url {
        value["generatorURL"] = url.as_str().into();
    }
    value
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Listed {
    labels: Value,
    annotations: Value,
    starts_at: String,
    updated_at: String,
}

/// After a restore, resolves the alerts that the original cluster sent after the backup and no longer resends. Returns
/// whether any of the original cluster's alerts remain active.
async fn resolve_orphans(client: &mut Client, origin: &Origin) -> anyhow::Result<bool> {
    let body = client.get(&[("filter", &format!("unum_cluster=\"{}\"", origin.label))]).await?;
    let mut foreign: Vec<Listed> = tokio::task::spawn_blocking(move || serde_json::from_slice(&body)).await??;
    foreign.retain(|alert| alert.annotations[CLUSTER_ID] != origin.cluster_id);
    let (now_us, mut orphans) = (remote_now_us(client), Vec::new());
    for Listed { labels, annotations, starts_at, updated_at } in &foreign {
        if now_us - DateTime::parse_from_rfc3339(updated_at)?.timestamp_micros() > HEARTBEAT_LIFETIME.as_micros() as i64
        {
            orphans.push(
                json!({"labels": labels, "annotations": annotations, "startsAt": starts_at, "endsAt": time(now_us)}),
            );
        }
    }
    for batch in orphans.chunks(BATCH_ALERTS) {
        client.post(&json!(batch)).await?;
    }
    Ok(orphans.len() < foreign.len())
}
