//! Webhooks. They receive each change once, and the changes of a burst together.

use std::time::Duration;

use reqwest::StatusCode;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::alert::{Alert, Origin, time};
use super::http::{Client, Rejected};
use super::outbox::{Current, Notice, Outbox};
use super::settings::Format;
use super::{BATCH_ALERTS, REPEAT_INTERVAL, incident, slack};

/// How long to collect further changes before sending. One evaluation of all rules commits its results in several
/// batches.
const GROUP_WAIT: Duration = Duration::from_secs(10);

/// The maximum number of changes that one chat message summarizes.
const SUMMARIZED_MAX: usize = 50_000;

pub(super) struct Webhook {
    format: Format,
    /// When the pending changes or the next heartbeat are due to be sent. `None` if nothing is pending.
    due_at: Option<Instant>,
    /// Maximum alerts per message. Halved whenever the receiver rejects a body as too large.
    batch_alerts: usize,
}

impl Webhook {
    pub(super) fn new(format: Format) -> Self {
        Self { format, due_at: None, batch_alerts: if format == Format::Slack { SUMMARIZED_MAX } else { BATCH_ALERTS } }
    }

    /// Sends one message if it is due. Returns whether it did.
    pub(super) async fn update(
        &mut self,
        client: &mut Client,
        origin: impl FnOnce() -> Origin,
        current: Current<'_>,
        outbox: &mut Outbox,
    ) -> anyhow::Result<bool> {
        let now = Instant::now();
        if self.format == Format::Heartbeat {
            if self.due_at.is_some_and(|at| now < at) {
                return Ok(false);
            }
            let origin = &origin();
            client.post(&body(self.format, origin, &[Alert::heartbeat(origin)], 0)).await?;
            self.due_at = Some(now + REPEAT_INTERVAL);
            return Ok(true);
        }
        let changes = outbox.changes(current);
        if changes.is_empty() {
            self.due_at = None;
            return Ok(false);
        }
        if now < *self.due_at.get_or_insert(now + GROUP_WAIT) && !changes.iter().any(Notice::is_urgent) {
            return Ok(false);
        }
        let origin = &origin();
        let (batch, rest) = changes.split_at(changes.len().min(self.batch_alerts));
        let mut alerts: Vec<_> = batch.iter().map(|notice| Alert::of(origin, current.rules, notice)).collect();
        if self.format == Format::Slack {
            incident::link(origin, current.rules, batch, &mut alerts);
        }
        if let Err(error) = client.post(&body(self.format, origin, &alerts, rest.len())).await {
            let status = error.downcast_ref::<Rejected>().map(|rejected| rejected.status);
            if status != Some(StatusCode::PAYLOAD_TOO_LARGE) || batch.len() == 1 {
                return Err(error);
            }
            self.batch_alerts = batch.len() / 2;
            return Ok(false);
        }
        outbox.acknowledge(current.rules, &changes, batch.len());
        self.due_at.take_if(|_| rest.is_empty());
        Ok(true)
    }
}

/// `remaining` changes of the same burst follow in later messages.
pub(super) fn body(format: Format, origin: &Origin, alerts: &[Alert], remaining: usize) -> Value {
    if format == Format::Slack {
        return json!({"text": slack::text(origin, alerts), "unfurl_links": false, "unfurl_media": false});
    }
    let encode = |alert: &Alert| {
        json!({
            "id": alert.id,
            "status": if alert.ended_at_us.is_some() { "resolved" } else { "firing" },
            "labels": alert.labels,
            "annotations": alert.annotations,
            "startsAt": time(alert.started_at_us),
            "endsAt": alert.ended_at_us.map(time),
            "generatorURL": alert.url,
        })
    };
    json!({"alerts": Value::from_iter(alerts.iter().map(encode)), "remaining": remaining})
}
