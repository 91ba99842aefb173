//! Follows a node's kill requests or collectors across failovers.

use std::time::Duration;

use futures::{Stream, stream};
use unum_proto::model::NodeKey;

use crate::attempt::Attempt;
use crate::reconnect::Reconnector;
use crate::transport::{Endpoints, NodeMessage, NodeStream};

/// The pause after a replica has rejected the stream.
const REJECTED_PAUSE: Duration = Duration::from_secs(10);

struct Follower<T> {
    endpoints: Endpoints,
    node: NodeKey,
    timeout: Duration,
    reconnector: Reconnector,
    open: Option<NodeStream<T>>,
}

/// An endless stream of a node's messages. `pause_of_pushes` is the limit of the publisher's backoff.
pub(crate) fn follow<T: NodeMessage>(
    endpoints: Endpoints,
    node: NodeKey,
    timeout: Duration,
    pause_of_pushes: Duration,
) -> impl Stream<Item = T> + Send {
    let reconnector = Reconnector::new(endpoints.clone(), pause_of_pushes);
    let follower = Follower { endpoints, node, timeout, reconnector, open: None };
    stream::unfold(follower, |mut follower| async move { Some((follower.next().await, follower)) })
}

impl<T: NodeMessage> Follower<T> {
    /// Waits for the next message, reconnecting as needed.
    async fn next(&mut self) -> T {
        loop {
            let (endpoint, opened) = match self.open.take() {
                Some(open) => (open.endpoint.clone(), Ok(open)),
                None => {
                    let endpoint = self.endpoints.current();
                    let opened = NodeStream::open(&endpoint, &self.node, self.timeout).await;
                    (endpoint, opened.inspect(|_| self.reconnector.opened()))
                }
            };
            let failure = match opened {
                Ok(mut open) => {
                    let received = tokio::select! {
                        received = open.next() => received,
                        left = self.reconnector.until_left(&endpoint) => Err(left),
                    };
                    match received {
                        Ok(message) => {
                            self.open = Some(open);
                            return message;
                        }
                        Err(failure) => failure,
                    }
                }
                Err(failure) => failure,
            };
            tracing::debug!(?failure, of = std::any::type_name::<T>(), "stream disconnected");
            if matches!(failure, Attempt::Final(_)) {
                // Do not fail over: a replica without this service still accepts pushes.
                drop(endpoint);
                self.reconnector.pause(REJECTED_PAUSE).await;
            } else {
                self.reconnector.fail_over(endpoint, &failure).await;
            }
        }
    }
}
