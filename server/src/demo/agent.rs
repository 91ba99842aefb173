//! The agent of one simulated database: pushes its tables and handles `SET CONFIG` and `KILL` through the SDK.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use parking_lot::Mutex;
use tokio::time::{Instant, MissedTickBehavior, interval_at};
use unum_sdk::config::push_requests;
use unum_sdk::{Client, NodeDescription, Publisher};

use super::simulation::Fleet;

const POLL_INTERVAL: Duration = Duration::from_millis(2500);

pub(super) struct Agent {
    id: String,
    publisher: Publisher,
    fleet: Arc<Mutex<Fleet>>,
}

impl Agent {
    /// Makes the node's first push.
    pub(super) async fn start(
        client: &Client,
        node: NodeDescription,
        fleet: Arc<Mutex<Fleet>>,
    ) -> anyhow::Result<Self> {
        let mut agent = Self { id: node.key.id.to_string(), publisher: client.publisher(node), fleet };
        agent.push().await.with_context(|| format!("the simulated node {} cannot push", agent.id))?;
        Ok(agent)
    }

    /// Runs until it is dropped.
    pub(super) async fn run(mut self) {
        let (requester, mut requests) = push_requests();
        let (id, fleet) = (self.id.clone(), Arc::clone(&self.fleet));
        let _subscription = self.publisher.on_config(move |request| {
            let (outcome, requester) = (fleet.lock().database(&id).set(&request.key, request.value), requester.clone());
            async move {
                // Push before returning the outcome, so that a client that sees the outcome also sees the new value.
                requester.request_push().await;
                outcome
            }
        });
        let (id, fleet) = (self.id.clone(), Arc::clone(&self.fleet));
        let kills = self
            .publisher
            .serve_kills(move |kill, _| ready(fleet.lock().database(&id).kill(kill.session_id, kill.query_only)));

        let mut polls = interval_at(Instant::now() + POLL_INTERVAL, POLL_INTERVAL);
        polls.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let pushes = async {
            loop {
                let request = tokio::select! {
                    _ = polls.tick() => None,
                    request = requests.next() => Some(request),
                };
                if let Err(error) = self.push().await {
                    tracing::warn!(node = self.id, %error, "push failed; retrying at the next poll");
                }
                if let Some(request) = request {
                    request.done();
                }
            }
        };
        tokio::join!(kills, pushes);
    }

    async fn push(&mut self) -> anyhow::Result<()> {
        let tables = self.fleet.lock().poll(&self.id)?;
        let ack = self.publisher.push(tables).await?;
        if let Some(refusal) = ack.refused.first() {
            bail!("table {} was rejected: {}", refusal.table, refusal.why);
        }
        Ok(())
    }
}
