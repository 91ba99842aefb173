//! Delivery of findings and alarms to Alertmanager and webhooks, at least once.
//!
//! Each destination gets two independent streams. Every replica sends its own alarms, which needs no quorum. One
//! replica, normally the leader, also sends the findings, the cluster's alarms and the heartbeat.
//! `docs/design/alerts.md` gives the reasons.
//!
//! - `settings`: the sections of the configuration file.
//! - `health`: chooses the cluster's sender, and raises alarms about destinations and clocks.
//! - `stream`: the loop of one stream.
//! - `alarms`: selects the alarms that become alerts.
//! - `outbox`: computes what a destination has not received yet.
//! - `alert`: an alert's labels and texts.
//! - `incident`: an incident's texts, and its links to the alerts that it explains.
//! - `alertmanager`, `webhook`, `slack`: when and in which format each kind of destination is notified.
//! - `http`: requests, with their secrets and certificates.

mod alarms;
mod alert;
mod alertmanager;
mod health;
mod http;
mod incident;
mod outbox;
mod settings;
mod slack;
mod stream;
#[cfg(test)]
mod tests;
mod webhook;

use std::net::SocketAddr;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;
use unum_raft::Group;

use self::alarms::Scope;
pub(crate) use self::alarms::alarm_of;
use self::alert::{Alert, Origin};
use self::health::Health;
pub use self::settings::AlertmanagerSection;
use self::settings::Kind;
pub use self::settings::{AlertsSection, Settings, WebhookSections};
use crate::cluster::peer_monitor::PeerMonitor;

/// How often to poll for changes to the findings, the alarms and the leader.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How often heartbeats and Alertmanager's active alerts are repeated.
const REPEAT_INTERVAL: Duration = Duration::from_secs(30);

/// Maximum number of alerts in a request.
const BATCH_ALERTS: usize = 500;

/// Where this replica serves the console.
#[derive(Debug, Clone, Copy)]
pub struct Console {
    pub listen: SocketAddr,
    pub has_tls: bool,
}

/// Runs as long as the replica, and starts again whenever the settings are reloaded.
pub async fn run<T>(group: Group, peers: PeerMonitor, console: Option<Console>, mut settings: watch::Receiver<T>)
where
    T: Clone + Into<Settings>,
{
    loop {
        let current: Settings = settings.borrow_and_update().clone().into();
        let is_local = console.is_some_and(|console| console.listen.ip().is_loopback());
        if is_local && current.alerts.console_url.is_none() && !current.destinations.is_empty() {
            tracing::warn!("links in alerts work only on this host; set console_url under [alerts]");
        }
        let health = Health::new(group.clone(), peers.clone(), &current.destinations);
        let mut streams = Vec::new();
        for destination in &current.destinations {
            for scope in [Scope::Replica, Scope::Cluster] {
                let stream = stream::Stream {
                    group: &group,
                    health: &health,
                    section: &current.alerts,
                    console,
                    destination,
                    scope,
                };
                streams.push(stream.run());
            }
        }
        tokio::select! {
            _ = futures::future::join(health.run(), join_all(streams)) => {}
            // The sender lives as long as the replica.
            Ok(()) = settings.changed() => {}
        }
    }
}

/// Sends a test alert to every destination, whatever its minimum severity. Returns each one's name and outcome.
pub async fn send_test(settings: &Settings) -> Vec<(&str, anyhow::Result<()>)> {
    let origin = Origin::new(&settings.alerts, "test".to_owned(), "test".to_owned(), None);
    let tests = settings.destinations.iter().map(async |destination| {
        let (mut client, alert) = (http::Client::new(&destination.endpoint), Alert::test(&origin));
        let sent = match destination.kind {
            Kind::Alertmanager { .. } => alertmanager::post(&mut client, &origin, &[alert]).await,
            Kind::Webhook(format) => client.post(&webhook::body(format, &origin, &[alert], 0)).await,
        };
        (destination.name.as_str(), sent.and(client.suspicion.map_or(Ok(()), |why| Err(anyhow::anyhow!(why)))))
    });
    join_all(tests).await
}
