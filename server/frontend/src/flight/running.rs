//! Registry of Flight statements whose results are being streamed, used for cancellation.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// The principal and the ticket's key.
type Key = (String, String);

/// Running statements by ticket. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct Running(Arc<Mutex<HashMap<Key, Ticket>>>);

/// The statements running for one ticket.
#[derive(Debug, Default)]
struct Ticket {
    statements: usize,
    token: CancellationToken,
}

/// Keeps a statement registered until dropped.
#[derive(Debug)]
pub(super) struct Statement {
    key: Key,
    token: CancellationToken,
    all: Running,
}

impl Running {
    /// Registers a statement. Statements with the same key are cancelled together.
    pub(super) fn begin(&self, key: Key) -> Statement {
        let mut all = self.lock();
        let ticket = all.entry(key.clone()).or_default();
        ticket.statements += 1;
        Statement { key, token: ticket.token.clone(), all: self.clone() }
    }

    /// Cancels the statements with this key and returns whether there were any.
    pub(super) fn cancel(&self, key: &Key) -> bool {
        self.lock().get(key).inspect(|ticket| ticket.token.cancel()).is_some()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, Ticket>> {
        self.0.lock()
    }
}

impl Statement {
    /// Waits until the statement is cancelled.
    pub(super) async fn cancelled(&self) -> Status {
        self.token.cancelled().await;
        Status::cancelled("the statement was cancelled")
    }
}

impl Drop for Statement {
    fn drop(&mut self) {
        let mut all = self.all.lock();
        if let Some(ticket) = all.get_mut(&self.key) {
            ticket.statements -= 1;
            if ticket.statements == 0 {
                all.remove(&self.key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn finished_query_leaves_another_with_the_same_key_cancellable() {
        let (running, key) = (Running::default(), ("user/a".to_owned(), "1".to_owned()));
        let (first, second) = (running.begin(key.clone()), running.begin(key.clone()));
        drop(first);
        assert!(!running.cancel(&("user/b".to_owned(), "1".to_owned())));
        assert!(running.cancel(&key));
        second.cancelled().await;
        drop(second);
        assert!(!running.cancel(&key) && running.lock().is_empty());
    }
}
