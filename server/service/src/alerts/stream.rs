//! The loop that delivers one scope of alerts to one destination, and stores its progress.

use std::time::Duration;

use prost::Message;
use tokio::time::{Instant, timeout};
use unum_catalog::Proposal;
use unum_catalog::rules::Rules;
use unum_common::{clock, ticker};
use unum_proto::model::ClusterId;
use unum_proto::stored::rule_step::Kind as Step;
use unum_proto::stored::{Delivered, Delivery};
use unum_raft::Group;

use super::alarms::{self, Recent, Scope};
use super::alert::Origin;
use super::alertmanager::Alertmanager;
use super::health::Health;
use super::http::{Client, Rejected};
use super::outbox::{Current, Outbox};
use super::settings::{AlertsSection, Destination, Format, Kind};
use super::webhook::Webhook;
use super::{Console, POLL_INTERVAL, REPEAT_INTERVAL};
use crate::cluster::peer_monitor::endpoint;
use crate::proposal::try_commit;

const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// The timeout for reading and storing delivery progress. A hung disk must not delay the alert about that disk.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) struct Stream<'a> {
    pub(super) group: &'a Group,
    pub(super) health: &'a Health,
    pub(super) section: &'a AlertsSection,
    pub(super) console: Option<Console>,
    pub(super) destination: &'a Destination,
    pub(super) scope: Scope,
}

enum Protocol {
    Alertmanager(Alertmanager),
    Webhook(Webhook),
}

/// The state of the requests to a destination.
struct Sender {
    protocol: Protocol,
    client: Client,
    /// Consecutive failures.
    failures: u32,
    retry_at: Instant,
    /// Whether the destination has requested the pause until `retry_at`.
    is_throttled: bool,
}

impl Stream<'_> {
    pub(super) async fn run(self) {
        match self.scope {
            Scope::Replica if self.destination.kind == Kind::Webhook(Format::Heartbeat) => {}
            Scope::Replica => self.run_for_replica().await,
            Scope::Cluster => self.run_for_cluster().await,
        }
    }

    /// Delivers this replica's alarms. Progress is stored locally, so that an alarm that a restart cleared is also
    /// resolved.
    async fn run_for_replica(&self) {
        let Destination { id, min_severity, .. } = *self.destination;
        let record = self.load_local().await.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read which alarms were sent; their resolutions may be missing");
            Delivery::default()
        });
        let (rules, mut recent, mut sender) = (Rules::default(), Recent::new(Instant::now()), self.sender());
        let mut outbox = Outbox::resume(min_severity, &record, &rules);
        loop {
            ticker::next(POLL_INTERVAL).await;
            recent.observe(alarms::raised(self.group, &rules, self.scope), Instant::now());
            self.send(&mut sender, Current { rules: &rules, alarms: &recent }, &mut outbox).await;
            if outbox.is_unsaved
                && let Some(record) = outbox.record()
            {
                match timeout(PROGRESS_TIMEOUT, self.group.save_sent_alarms(id, record.encode_to_vec())).await {
                    Ok(Ok(())) => outbox.is_unsaved = false,
                    error => tracing::warn!(?error, "cannot store which alarms were sent; retrying"),
                }
            }
        }
    }

    async fn load_local(&self) -> anyhow::Result<Delivery> {
        let (group, id) = (self.group.clone(), self.destination.id);
        let stored = timeout(PROGRESS_TIMEOUT, tokio::task::spawn_blocking(move || group.sent_alarms(id))).await???;
        Ok(Delivery::decode(&stored.unwrap_or_default()[..])?)
    }

    /// Every replica follows the alarms and the replicated progress, so that it can take over at once.
    async fn run_for_cluster(&self) {
        let (group, Destination { id, min_severity, kind, .. }) = (self.group, self.destination);
        let (mut recent, mut sender, mut outbox) = (Recent::new(Instant::now()), self.sender(), None);
        let (writer, mut adopted_revision, mut was_sender) = (rand::random::<u64>(), 0, false);
        loop {
            ticker::next(POLL_INTERVAL).await;
            let chosen = self.health.sender(*id);
            // A new sender first passes a read barrier, so that it does not report a finding as active after the
            // previous sender resolved it.
            let is_sender = chosen == Some(group.replica())
                && (was_sender || group.read_barrier(Instant::now() + RETRY_INTERVAL).await.is_ok());
            was_sender = is_sender;
            let rules = group.state_reader().newest().rules().clone();
            recent.observe(alarms::raised(group, &rules, self.scope), Instant::now());
            match rules.delivery(*id) {
                Some(record) if record.writer != writer && record.revision != adopted_revision => {
                    (outbox, adopted_revision) = (Some(Outbox::resume(*min_severity, record, &rules)), record.revision);
                }
                // Without a record, the other sender's progress is unknown.
                None if chosen.is_some_and(|chosen| chosen != group.replica()) => outbox = None,
                _ => {}
            }
            if !is_sender {
                continue;
            }
            let outbox = outbox.get_or_insert_with(|| match kind {
                // Skip past resolutions for a new webhook, which would display them. Alertmanager ignores the
                // resolution of an alert that it never received.
                Kind::Alertmanager { .. } => Outbox::new(*min_severity, rules.counters().notified_through),
                Kind::Webhook(_) => Outbox::new(*min_severity, rules.counters().last_resolution),
            });
            self.send(&mut sender, Current { rules: &rules, alarms: &recent }, outbox).await;
            if outbox.is_unsaved
                && let Some(record) = outbox.record()
            {
                outbox.is_unsaved = !self.replicate(Delivery { writer, ..record }).await;
            }
        }
    }

    /// Returns whether the record is known to be stored.
    async fn replicate(&self, record: Delivery) -> bool {
        let (destination, cluster_id) = (self.destination.id, self.group.cluster_id().get());
        let step = Step::Delivered(Delivered { destination, delivery: Some(record), cluster_id });
        let proposal = Proposal::step_rules(clock::now_us(), step);
        try_commit("the progress of alerts", self.group.propose_anywhere(&proposal)).await.is_some()
    }

    fn sender(&self) -> Sender {
        let is_cluster = self.scope == Scope::Cluster;
        let protocol = match self.destination.kind {
            Kind::Alertmanager { has_heartbeat } => {
                Protocol::Alertmanager(Alertmanager::new(has_heartbeat && is_cluster, is_cluster))
            }
            Kind::Webhook(format) => Protocol::Webhook(Webhook::new(format)),
        };
        let client = Client::new(&self.destination.endpoint);
        Sender { protocol, client, failures: 0, retry_at: Instant::now(), is_throttled: false }
    }

    async fn send(&self, sender: &mut Sender, current: Current<'_>, outbox: &mut Outbox) {
        if Instant::now() < sender.retry_at {
            if sender.is_throttled {
                // The recorded failure would expire during a long pause, and clear the alarm.
                self.health.record(self.destination, true, None);
            }
            return;
        }
        let (origin, client, destination) = (|| self.origin(), &mut sender.client, self.destination.name.as_str());
        let was_suspect = client.suspicion.is_some();
        let (sent, pause) = match &mut sender.protocol {
            Protocol::Alertmanager(to) => (to.update(client, origin, current, outbox).await, RETRY_INTERVAL),
            // Back off exponentially: a webhook may have displayed the message despite the error, and chat services
            // limit the request rate.
            Protocol::Webhook(to) => {
                let backoff = RETRY_INTERVAL.saturating_mul(2u32.saturating_pow(sender.failures));
                (to.update(client, origin, current, outbox).await, backoff.min(REPEAT_INTERVAL))
            }
        };
        match &sent {
            Ok(false) => return,
            Ok(true) => {
                if let Some(why) = sender.client.suspicion.as_ref().filter(|_| !was_suspect) {
                    tracing::error!(destination, "{why}");
                }
                if std::mem::take(&mut sender.failures) > 0 {
                    tracing::info!(destination, "alerts are delivered again");
                }
            }
            Err(error) => {
                if sender.failures == 0 {
                    tracing::warn!(destination, error = format!("{error:#}"), "cannot deliver alerts; retrying");
                }
                // Alertmanager resolves the alerts that are not repeated in time, so only webhooks can ask for a pause.
                let rejected =
                    error.downcast_ref::<Rejected>().filter(|_| matches!(sender.protocol, Protocol::Webhook(_)));
                let requested = rejected.and_then(|rejected| rejected.retry_after).unwrap_or_default();
                sender.is_throttled = requested > pause;
                let pause = pause.max(requested);
                (sender.failures, sender.retry_at) = (sender.failures.saturating_add(1), Instant::now() + pause);
            }
        }
        self.health.record(self.destination, sent.is_err(), sender.client.clock);
    }

    fn origin(&self) -> Origin {
        let cluster = self.group.cluster_id();
        let first = ClusterId::from_u64(self.group.state_reader().newest().rules().counters().alert_cluster_id);
        let own_console = self.console.and_then(|Console { listen, has_tls }| {
            let own = self.group.members().members.into_iter().find(|member| member.id == self.group.replica())?;
            Some(format!("{}://{}", if has_tls { "https" } else { "http" }, endpoint(&own.addr, listen)?))
        });
        Origin::new(self.section, first.unwrap_or(cluster).to_string(), cluster.to_string(), own_console)
    }
}
