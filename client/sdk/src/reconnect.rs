//! When and where a node's stream of settings or kill requests is reopened.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use crate::attempt::Attempt;
use crate::backoff::Backoff;
use crate::link::Reaction;
use crate::transport::{Endpoint, Endpoints};

/// The shortest pause. A replica that fails ends all its streams at once.
const PAUSE_MIN: Duration = Duration::from_millis(200);

/// The shortest pause after a second failure in a row, which suggests an outage instead of a failover.
const REPEATED_PAUSE_MIN: Duration = Duration::from_secs(1);

/// While the pushes fail too, a stream's pauses grow to this multiple of theirs. The first successful push ends them.
const LIMIT_FACTOR: u32 = 4;

/// A stream that stayed open for this long counts as a success. It may never have had a message.
const STABLE_AFTER: Duration = Duration::from_secs(1);

/// A stream that failed to open after this long has timed out.
const SLOW_AFTER: Duration = Duration::from_secs(3);

/// Keeps a stream on the connection of its publisher's pushes.
pub(crate) struct Reconnector {
    endpoints: Endpoints,
    backoff: Backoff,
    recoveries: watch::Receiver<()>,
    opened_at: Option<Instant>,
    /// When the latest pause ended.
    attempted_at: Instant,
}

impl Reconnector {
    /// `pause_of_pushes` is the limit of the publisher's backoff.
    pub(crate) fn new(endpoints: Endpoints, pause_of_pushes: Duration) -> Self {
        let (backoff, attempted_at) = (Backoff::up_to(pause_of_pushes * LIMIT_FACTOR), Instant::now());
        Self { recoveries: endpoints.recoveries(), endpoints, backoff, opened_at: None, attempted_at }
    }

    pub(crate) fn opened(&mut self) {
        self.opened_at = Some(Instant::now());
    }

    /// Waits until pushes succeed on another connection. A replica that is cut off from its cluster keeps its streams open, and
    /// only the pushes notice. Cancel-safe.
    pub(crate) async fn until_left(&mut self, endpoint: &Endpoint) -> Attempt {
        while self.recoveries.changed().await.is_ok() && Arc::ptr_eq(&self.endpoints.current(), endpoint) {}
        self.backoff.reset();
        Attempt::Retry(format!("the publisher has left {}", endpoint.addr))
    }

    /// Fails over after a stream has ended or could not be opened, and waits until the next attempt is due.
    pub(crate) async fn fail_over(&mut self, endpoint: Endpoint, failure: &Attempt) {
        let stays = match failure {
            Attempt::Overloaded { .. } => !self.backoff.leaves_overloaded_replica(),
            // The other replicas would reject it too, and the pushes would reconnect each time.
            Attempt::Final(_) | Attempt::Certain(_) => self.endpoints.is_confirmed(&endpoint),
            Attempt::NotReached(_) => false,
            _ if self.opened_at.is_none() && self.attempted_at.elapsed() >= SLOW_AFTER => {
                self.endpoints.timed_out(&endpoint, self.attempted_at) == Reaction::Stay
            }
            _ => false,
        };
        if !stays {
            self.endpoints.advance_from(&endpoint);
        }
        drop(endpoint);
        let delay = match failure {
            Attempt::Overloaded { retry_after, .. } => *retry_after,
            _ => Duration::ZERO,
        };
        self.pause(delay).await;
    }

    /// Waits for at least `delay`, and then until the backoff ends or pushes succeed again.
    pub(crate) async fn pause(&mut self, delay: Duration) {
        if self.opened_at.take().is_some_and(|at| at.elapsed() >= STABLE_AFTER) {
            self.backoff.reset();
        }
        let (now, delay) = (Instant::now(), delay.max(PAUSE_MIN));
        let is_repeated = self.backoff.retry_at(now).is_some();
        let retry_at = self.backoff.fail(now, now, if is_repeated { delay.max(REPEATED_PAUSE_MIN) } else { delay });
        self.recoveries.mark_unchanged();
        let soon = now + delay.max(self.backoff.limit() / LIMIT_FACTOR);
        let retry_at = if self.endpoints.has_confirmed() { retry_at.min(soon) } else { retry_at };
        sleep(delay.min(retry_at - now)).await;
        // Both outcomes end the pause.
        let _ = timeout_at(retry_at, self.recoveries.changed()).await;
        self.attempted_at = Instant::now();
    }
}
