//! One push stream for the small deltas of all publishers on a connection.
//!
//! On a stream of its own, each push costs both sides an HTTP/2 frame and several task switches, which is more than
//! applying a small delta. On a shared stream, concurrent pushes and their replies travel together. It is an ordinary
//! `Publish` stream, so replies arrive in the order of the pushes.

use std::sync::{Arc, Mutex, Weak};

use futures::{Stream, StreamExt, stream};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tonic::Status;
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::wire::ingest_client::IngestClient;
use unum_proto::wire::{Push, PushReply};

use super::channel::{Channel, lock};

/// The maximum number of pushes awaiting a reply on the shared stream. It allows one per publisher on the connection,
/// plus headroom for cancelled pushes.
const UNANSWERED_MAX: usize = 64;

type Reply = Result<PushReply, Status>;

/// A connection's shared stream, which lasts as long as a publisher has joined it.
#[derive(Debug, Clone)]
pub(super) struct SharedPushes {
    runtime: Handle,
    shared: Arc<Mutex<Weak<Shared>>>,
}

/// One publisher's access to the shared stream.
#[derive(Debug)]
pub(super) struct Participant(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    runtime: Handle,
    channel: Channel,
    open: Mutex<Option<Open>>,
}

#[derive(Debug)]
struct Open {
    /// The queue of outgoing pushes. The capacity of `waiters` bounds its length.
    pushes: mpsc::UnboundedSender<Push>,
    waiters: mpsc::Sender<oneshot::Sender<Reply>>,
}

impl SharedPushes {
    /// `runtime` must be the runtime that drives the connection. A publisher's runtime could shut down while other
    /// publishers still await replies.
    pub(super) fn on(runtime: Handle) -> Self {
        Self { runtime, shared: Arc::default() }
    }

    pub(super) fn join(&self, channel: &Channel) -> Participant {
        let mut current = lock(&self.shared);
        let new = || Shared { runtime: self.runtime.clone(), channel: channel.clone(), open: Mutex::default() };
        let shared = current.upgrade().unwrap_or_else(|| Arc::new(new()));
        *current = Arc::downgrade(&shared);
        Participant(shared)
    }
}

impl Participant {
    /// Sends `push` on the shared stream and returns a receiver for the reply. If the receiver fails, the outcome is
    /// unknown. Returns `None` and leaves `push` intact if this is the only publisher or the stream is full.
    ///
    /// The push must have no schemas, because schema numbers are valid only on the publisher's own stream.
    pub(super) fn try_send(&self, push: &mut Push) -> Option<oneshot::Receiver<Reply>> {
        if Arc::strong_count(&self.0) == 1 {
            return None;
        }
        // The lock keeps pushes and waiters in the same order.
        let mut open = lock(&self.0.open);
        open.take_if(|open| open.waiters.is_closed() || open.pushes.is_closed());
        let open = open.get_or_insert_with(|| self.0.connect());
        let (waiter, reply) = oneshot::channel();
        open.waiters.try_send(waiter).ok()?;
        // If the stream has just ended, its task fails the waiter.
        let _ = open.pushes.send(std::mem::take(push));
        Some(reply)
    }
}

impl Shared {
    fn connect(&self) -> Open {
        let (pushes, outgoing) = mpsc::unbounded_channel();
        let (waiters, mut unanswered) = mpsc::channel::<oneshot::Sender<Reply>>(UNANSWERED_MAX);
        let mut client = client(&self.channel);
        // The waiter may have been cancelled.
        let mut answer_oldest = move |reply| unanswered.try_recv().map(|waiter| drop(waiter.send(reply))).is_ok();
        self.runtime.spawn(async move {
            let ended = async {
                let mut replies = client.publish(in_bursts(outgoing)).await?.into_inner();
                while replies.message().await?.is_some_and(|reply| answer_oldest(Ok(reply))) {}
                Ok::<_, Status>(())
            };
            // The error status applies only to the oldest unanswered push. Later pushes may have been applied.
            if let Err(status) = ended.await {
                answer_oldest(Err(status));
            }
        });
        Open { pushes, waiters }
    }
}

/// Lets the other ready tasks add their pushes before the first is sent.
fn in_bursts(pushes: mpsc::UnboundedReceiver<Push>) -> impl Stream<Item = Push> + Send + 'static {
    let bursts = stream::unfold(pushes, |mut pushes| async move {
        let mut burst = vec![pushes.recv().await?];
        tokio::task::yield_now().await;
        burst.extend(std::iter::from_fn(|| pushes.try_recv().ok()));
        Some((stream::iter(burst), pushes))
    });
    bursts.flatten()
}

pub(super) fn client(channel: &Channel) -> IngestClient<Channel> {
    IngestClient::new(channel.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}
