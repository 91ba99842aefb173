//! The part of a subscription that only settings in memory need.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::BoxFuture;
use tokio_util::task::AbortOnDropHandle;

/// Returns settings to their defaults.
pub(crate) type Reset = Arc<dyn Fn(Vec<String>) -> BoxFuture<'static, ()> + Send + Sync>;

pub(crate) struct InMemory {
    pub(crate) reset: Reset,
    /// The keys that may not have their default.
    pub(crate) changed: BTreeSet<String>,
    /// The lowest revision of a message that may be applied. An older one would bring back earlier values.
    pub(crate) revision: u64,
    pub(crate) whole: Option<WholeMessages>,
}

/// For a handler that takes the values of a message together.
pub(crate) struct WholeMessages {
    /// The subscriber's lease. A message for another one lists another process's keys.
    pub(crate) epoch: Option<u64>,
    pub(crate) on_applied: Box<dyn Fn() + Send + Sync>,
}

impl InMemory {
    /// Resets the changed settings that have no desired value.
    pub(super) async fn reset_unlisted(&mut self, listed: &BTreeSet<String>) {
        let keys: Vec<String> = self.changed.difference(listed).cloned().collect();
        self.changed.clone_from(listed);
        if keys.is_empty() {
            return;
        }
        tracing::info!(?keys, "resetting settings to their defaults");
        // Run the caller's handler in its own task, so that a panic does not end the subscription.
        if let Err(error) = AbortOnDropHandle::new(tokio::spawn((self.reset)(keys))).await {
            tracing::error!(%error, "the handler that resets settings panicked");
        }
    }
}
