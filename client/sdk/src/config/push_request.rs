//! A channel through which a configuration handler requests a push and waits for it.
//!
//! This lets the handler publish a new value before it reports the change as applied.

use tokio::sync::{mpsc, oneshot};

/// The channel capacity. A subscription makes one request at a time.
const WAITING_MAX: usize = 1;

/// The configuration handler's end of the channel. Clones send to the same publisher.
#[derive(Debug, Clone)]
pub struct PushRequester(mpsc::Sender<oneshot::Sender<()>>);

/// The publisher's end of the channel.
#[derive(Debug)]
pub struct PushRequests(mpsc::Receiver<oneshot::Sender<()>>);

/// A pending request for a push. Dropping it also unblocks the requester.
#[derive(Debug)]
pub struct PushRequest(oneshot::Sender<()>);

/// Creates a push request channel.
pub fn push_requests() -> (PushRequester, PushRequests) {
    let (sender, receiver) = mpsc::channel(WAITING_MAX);
    (PushRequester(sender), PushRequests(receiver))
}

impl PushRequester {
    /// Requests a push of the current configuration. Returns when the request is completed or dropped, or the publisher
    /// has stopped.
    pub async fn request_push(&self) {
        let (made, told) = oneshot::channel();
        if self.0.send(made).await.is_ok() {
            // An error means that the publisher dropped the request, so there is nothing to wait for.
            let _ = told.await;
        }
    }
}

impl PushRequests {
    /// Waits for the next request. Stays pending forever once all requesters are dropped and no request is queued.
    pub async fn next(&mut self) -> PushRequest {
        match self.0.recv().await {
            Some(made) => PushRequest(made),
            None => std::future::pending().await,
        }
    }
}

impl PushRequest {
    /// Notifies the requester that the push is complete.
    pub fn done(self) {
        // The requester may have stopped waiting.
        let _ = self.0.send(());
    }
}
