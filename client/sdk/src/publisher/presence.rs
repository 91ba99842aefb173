//! Keeps a lease's presence stream open, so that the cluster notices at once when the process ends.
//!
//! A replica takes a closed connection for a crash unless a newer stream opens soon. A stream is therefore closed only
//! after its successor is open, and a broken one is replaced at once. Otherwise it only follows the pushes.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use unum_proto::model::NodeKey;
use unum_proto::wire::PresenceRequest;

use crate::attempt::Attempt;
use crate::backoff::Backoff;
use crate::transport::{Connection, Endpoint, Endpoints, PresenceEnd, PresenceStream};

const OPEN_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a broken stream's own replica has to answer, so that another can do so within the replica's grace period.
const REOPEN_TIMEOUT: Duration = Duration::from_millis(200);

/// The longest pause between failed attempts, as against a cluster below feature level 6.
const PAUSE_MAX: Duration = Duration::from_secs(60);

pub(super) struct Presence {
    endpoints: Endpoints,
    node: NodeKey,
    epoch: u64,
    /// Changes with each accepted push.
    pushes: watch::Receiver<Option<Instant>>,
    /// The number of the last attempt.
    number: u64,
    /// The connection that has answered last, whether or not its replica watches the stream.
    settled_at: Weak<Connection>,
    backoff: Backoff,
}

impl Presence {
    pub(super) fn new(
        endpoints: Endpoints,
        node: NodeKey,
        epoch: u64,
        pushes: watch::Receiver<Option<Instant>>,
    ) -> Self {
        Self { endpoints, node, epoch, pushes, number: 0, settled_at: Weak::new(), backoff: Backoff::up_to(PAUSE_MAX) }
    }

    /// Never returns. It calls `request_push` if the node may have been taken for dead.
    pub(super) async fn hold(mut self, request_push: impl Fn()) {
        // The registration has just shown that the current replica works.
        self.pushes.mark_changed();
        let mut held = self.follow_pushes().await;
        loop {
            let Some(stream) = &mut held else {
                held = self.follow_pushes().await;
                continue;
            };
            let end = tokio::select! {
                end = stream.ended() => end,
                next = self.follow_pushes() => {
                    held = next;
                    continue;
                }
            };

            let own = Arc::clone(&stream.endpoint);
            (held, self.settled_at) = (None, Weak::new());
            if end == PresenceEnd::Broken {
                held = self.replace_broken(&own, &request_push).await;
            }
            self.pushes.mark_unchanged();
        }
    }

    /// Waits until a push is accepted on another connection, and opens a stream there.
    async fn follow_pushes(&mut self) -> Option<PresenceStream> {
        loop {
            if self.pushes.changed().await.is_err() {
                return std::future::pending().await;
            }
            let (endpoint, now) = (self.endpoints.current(), Instant::now());
            let must_wait = self.backoff.retry_at(now).is_some_and(|at| now < at);
            // A slow cluster ignores hints, and needs no more writes.
            let is_slow = self.endpoints.with_link(|link| link.is_slow());
            if must_wait || is_slow || self.settled_at.as_ptr() == Arc::as_ptr(&endpoint) {
                continue;
            }
            match self.open(&endpoint, OPEN_TIMEOUT).await {
                Ok(stream) => return stream,
                Err(_) => drop(self.backoff.fail(now, Instant::now(), Duration::ZERO)),
            }
        }
    }

    /// Turns first to the broken stream's own replica, which drops its hint as soon as the request arrives.
    async fn replace_broken(&mut self, own: &Endpoint, request_push: &impl Fn()) -> Option<PresenceStream> {
        let broke_at = Instant::now();
        let is_prompt = || broke_at.elapsed() < REOPEN_TIMEOUT;
        let time = if self.endpoints.len() > 1 { REOPEN_TIMEOUT } else { OPEN_TIMEOUT };
        let mut opened = self.open(own, time).await;
        // A dying replica can close its port after its connections.
        if opened.is_err() && is_prompt() {
            opened = self.open(own, time.saturating_sub(broke_at.elapsed())).await;
        }
        // A replica that is down suspects nobody, and its nodes must not all reconnect at once.
        if matches!(opened, Err(Attempt::NotReached(_))) && is_prompt() {
            return None;
        }

        let mut last = Arc::clone(own);
        for _ in 1..self.endpoints.len() {
            if opened.is_ok() {
                break;
            }
            self.endpoints.advance_from(&last);
            last = self.endpoints.current();
            opened = self.open(&last, OPEN_TIMEOUT).await;
        }

        let replacement = opened.ok().flatten();
        if replacement.is_none() || !is_prompt() {
            request_push();
        }
        replacement
    }

    async fn open(&mut self, endpoint: &Endpoint, time: Duration) -> Result<Option<PresenceStream>, Attempt> {
        // Even a failed attempt may supersede the open stream.
        self.settled_at = Weak::new();
        self.number += 1;
        let (node, epoch, stream) = (Some((&self.node).into()), self.epoch, self.number);
        let request = PresenceRequest { node, epoch, stream, local_address: String::new() };
        let opened = PresenceStream::open(endpoint, request, time).await;
        match &opened {
            Ok(stream) => {
                tracing::debug!(addr = endpoint.addr, is_watched = stream.is_some(), "opened a presence stream");
                self.settled_at = Arc::downgrade(endpoint);
                self.backoff.reset();
            }
            Err(failure) => tracing::debug!(?failure, "cannot open a presence stream"),
        }
        opened
    }
}
