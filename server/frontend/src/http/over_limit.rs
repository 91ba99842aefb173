//! Connections beyond the limit. Each gets one response, so that probes work and other clients learn the cause.

use std::net::IpAddr;
use std::time::Duration;

use axum::Router;
use axum::extract::{Extension, Request};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;
use unum_service::ingest::ShedPushes;

use super::problem::Problem;
use super::request::drain;

/// The most such connections. Their descriptors come from those that the replica keeps for itself.
const CONNECTIONS_MAX: usize = 64;

/// The time for the handshake, the request and its response.
const TIMEOUT: Duration = Duration::from_secs(3);

/// How long a connection is safe from newer ones, which wait in the listen backlog meanwhile.
const GRACE: Duration = Duration::from_millis(20);

/// Why a connection has no slot.
#[derive(Debug, Clone)]
pub(super) struct Cause(pub String);

/// Serves `probes`, and refuses all other requests.
pub(super) fn routes(probes: Router, shed: ShedPushes) -> Router {
    probes.fallback(async move |Extension(Cause(why)): Extension<Cause>, request: Request| {
        shed.count();
        drain(request.into_body()).await;
        Problem::too_many(format!("this replica has too many connections: {why}"))
    })
}

#[derive(Debug, Default)]
pub(super) struct OverLimit {
    tasks: JoinSet<()>,
    /// The oldest comes first.
    open: Vec<(IpAddr, Instant, AbortHandle)>,
}

impl OverLimit {
    /// Runs `serve`. If there is no room, it replaces the oldest connection of the address that has the most.
    pub(super) async fn spawn(&mut self, address: IpAddr, serve: impl Future<Output = ()> + Send + 'static) {
        while self.tasks.try_join_next().is_some() {}
        self.open.retain(|(.., task)| !task.is_finished());
        if self.open.len() >= CONNECTIONS_MAX {
            let count = |address: IpAddr| self.open.iter().filter(|(other, ..)| *other == address).count();
            let victim = self.open.iter().rev().max_by_key(|(address, ..)| count(*address));
            if let Some((_, since, task)) = victim
                && tokio::time::timeout_at(*since + GRACE, self.tasks.join_next()).await.is_err()
            {
                task.abort();
                self.tasks.join_next().await;
            }
        }
        let task = self.tasks.spawn(async move {
            if tokio::time::timeout(TIMEOUT, serve).await.is_err() {
                tracing::debug!(%address, "closed a slow HTTP connection that was over the limit");
            }
        });
        self.open.push((address, Instant::now(), task));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn silent_connections_displace_only_those_of_their_own_address() {
        let (mut over_limit, other) = (OverLimit::default(), IpAddr::from([10, 0, 0, 1]));
        over_limit.spawn(other, std::future::pending()).await;
        for _ in 0..2 * CONNECTIONS_MAX {
            over_limit.spawn([10, 0, 0, 2].into(), std::future::pending()).await;
            assert!(over_limit.tasks.len() <= CONNECTIONS_MAX);
        }
        let (address, _, task) = &over_limit.open[0];
        assert!(*address == other && !task.is_finished());
    }
}
