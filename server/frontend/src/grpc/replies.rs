//! Timeout for unread replies. They are dropped so that a stalled client cannot hold untracked memory.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::Stream;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::mpsc;
use tonic::Status;

/// Maximum messages buffered for a slow client.
const AHEAD_MAX: usize = 4;

type Reply<T> = Result<T, Status>;
type Waiting<T> = Arc<Mutex<mpsc::Receiver<Reply<T>>>>;

fn lock<T>(waiting: &Waiting<T>) -> MutexGuard<'_, mpsc::Receiver<Reply<T>>> {
    waiting.lock()
}

/// The sending side of a reply channel.
#[derive(Debug)]
pub(crate) struct Outbox<T> {
    sender: mpsc::Sender<Reply<T>>,
    waiting: Waiting<T>,
}

/// The receiving side of a reply channel.
#[derive(Debug)]
pub(crate) struct Replies<T>(Waiting<T>);

/// Creates a bounded reply channel.
pub(crate) fn replies<T>() -> (Outbox<T>, Replies<T>) {
    let (sender, receiver) = mpsc::channel(AHEAD_MAX);
    let waiting = Arc::new(Mutex::new(receiver));
    (Outbox { sender, waiting: Arc::clone(&waiting) }, Replies(waiting))
}

impl<T> Outbox<T> {
    /// Sends a reply, waiting for capacity.
    pub(crate) async fn put(&self, reply: T) -> Result<(), Status> {
        self.sender.send(Ok(reply)).await.map_err(|_| client_gone())
    }

    /// Waits until the client disconnects.
    pub(crate) async fn abandoned(&self) -> Status {
        self.sender.closed().await;
        client_gone()
    }

    /// Waits until all replies have been consumed.
    pub(crate) async fn taken(&self) -> Result<(), Status> {
        self.sender.reserve_many(AHEAD_MAX).await.map(drop).map_err(|_| client_gone())
    }

    /// Ends the stream. An error replaces any unread replies.
    pub(crate) fn ended(self, sent: Result<(), Status>) {
        let Err(why) = sent else { return };
        let mut waiting = lock(&self.waiting);
        while waiting.try_recv().is_ok() {}
        drop(waiting);
        // The channel was just drained, so this fails only if the client is gone.
        let _ = self.sender.try_send(Err(why));
    }
}

impl<T> Stream for Replies<T> {
    type Item = Reply<T>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Reply<T>>> {
        lock(&self.0).poll_recv(context)
    }
}

impl<T> Drop for Replies<T> {
    fn drop(&mut self) {
        lock(&self.0).close();
    }
}

fn client_gone() -> Status {
    Status::cancelled("the client disconnected")
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;
    use unum_proto::wire::QueryReply;

    use super::*;

    #[tokio::test]
    async fn unread_replies_are_dropped_with_an_error() {
        let (outbox, mut replies) = replies();
        for _ in 0..AHEAD_MAX {
            outbox.put(QueryReply::default()).await.unwrap();
        }
        let late = std::time::Duration::from_millis(20);
        tokio::time::timeout(late, outbox.taken()).await.expect_err("nothing was taken");
        outbox.ended(Err(Status::deadline_exceeded("late")));
        assert_eq!(replies.next().await.unwrap().unwrap_err().message(), "late");
        assert!(replies.next().await.is_none());
    }

    #[tokio::test]
    async fn client_disconnect_cancels_the_reply_stream() {
        let (outbox, replies) = replies::<QueryReply>();
        drop(replies);
        assert_eq!(outbox.abandoned().await.code(), tonic::Code::Cancelled);
        outbox.put(QueryReply::default()).await.unwrap_err();
        outbox.ended(Err(client_gone()));
    }
}
