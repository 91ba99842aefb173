//! Passes the latest result from the hub to one follower. A newer one replaces one that was not taken.

use std::sync::Arc;
use std::task::{Poll, Waker};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Error;
use super::version::Version;

/// How current a state or a result is.
#[derive(Debug, Clone, Copy)]
pub(super) struct Position {
    pub(super) revision: u64,
    /// The revision includes every write that was acknowledged before this time.
    pub(super) confirmed_at: Instant,
}

#[derive(Debug, Clone)]
pub(super) struct Update {
    pub(super) version: Arc<Version>,
    pub(super) position: Position,
}

#[derive(Debug, Default)]
pub(super) struct Mailbox(Mutex<Contents>);

#[derive(Debug, Default)]
struct Contents {
    message: Option<Result<Update, Error>>,
    receiver: Option<Waker>,
}

impl Mailbox {
    /// Replaces the message, unless that is an error. `None` withdraws it.
    pub(super) fn put(&self, message: Option<Result<Update, Error>>) {
        let mut contents = self.0.lock();
        if !matches!(contents.message, Some(Err(_))) {
            contents.message = message;
        }
        let receiver = contents.receiver.take();
        drop(contents);
        if let Some(receiver) = receiver {
            receiver.wake();
        }
    }

    pub(super) fn take(&self) -> impl Future<Output = Result<Update, Error>> {
        std::future::poll_fn(|context| {
            let mut contents = self.0.lock();
            if let Some(message) = contents.message.take() {
                return Poll::Ready(message);
            }
            contents.receiver = Some(context.waker().clone());
            Poll::Pending
        })
    }
}
