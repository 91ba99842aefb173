//! Tells an idle connection from a request whose headers are slow. hyper has one timeout for both.

use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use hyper::rt::{Sleep, Timer};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// How long a connection may wait for its next request. It outlasts the idle timeouts of load balancers and clients, and
/// the intervals of paced nodes. At the connection limit, an idle connection gives way much sooner.
const IDLE_TIMEOUT: Duration = Duration::from_mins(10);

/// The timer of one connection. Each of its timeouts starts with the next byte that arrives.
#[derive(Clone, Default)]
pub(super) struct HeaderTimer(watch::Sender<()>);

impl HeaderTimer {
    /// Call this whenever the connection has read.
    pub(super) fn note_read(&self) {
        self.0.send_replace(());
    }
}

impl Timer for HeaderTimer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        let mut reads = self.0.subscribe();
        Box::pin(Expiry(Box::pin(async move {
            if timeout(IDLE_TIMEOUT, reads.changed()).await.is_ok() {
                sleep(duration).await;
            }
        })))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
        self.sleep(deadline.saturating_duration_since(Instant::now()))
    }
}

struct Expiry(Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

impl Future for Expiry {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context)
    }
}

impl Sleep for Expiry {}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timeout_starts_with_the_next_byte() {
        let timer = HeaderTimer::default();
        timer.note_read();
        let mut expiry = timer.sleep(Duration::ZERO);
        assert!(timeout(Duration::from_millis(20), &mut expiry).await.is_err());
        timer.note_read();
        assert!(timeout(IDLE_TIMEOUT / 2, expiry).await.is_ok());
    }
}
