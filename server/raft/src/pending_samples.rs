//! The states at sample markers, from the moment they are applied until the history writer has finished with them.
//!
//! The state machine never waits for the writer. A restart replays only the log after the saved Raft snapshot, so the
//! snapshot builder does wait: otherwise a crash would lose the samples that the snapshot covers.

use std::collections::VecDeque;
use std::sync::Arc;

use tokio::sync::watch;
use unum_catalog::State;

/// The maximum number of pending states, including the one being written. Each state keeps the old copies of rows that
/// have changed since its sample.
const PENDING_MAX: usize = 4;

/// The queue between the state machine and its single consumer. Clones share it.
#[derive(Debug, Clone, Default)]
pub struct PendingSamples(Arc<watch::Sender<Queue>>);

#[derive(Debug, Default)]
struct Queue {
    /// Oldest first.
    states: VecDeque<Arc<State>>,
    /// Whether the first state is being written.
    is_writing: bool,
}

impl PendingSamples {
    /// Queues the state right after the log entry that takes a sample. A full queue drops its oldest waiting state, so
    /// log replay keeps the latest samples, whose writes a crash may have interrupted.
    pub(crate) fn push(&self, state: State) {
        self.0.send_modify(|queue| {
            if queue.states.len() == PENDING_MAX {
                queue.states.remove(usize::from(queue.is_writing));
            }
            queue.states.push_back(Arc::new(state));
        });
    }

    /// Waits for the next state to write. It stays pending until [`PendingSamples::finish`].
    pub async fn next(&self) -> Arc<State> {
        let mut changes = self.0.subscribe();
        loop {
            let mut next = None;
            self.0.send_if_modified(|queue| {
                next = queue.states.front().cloned();
                queue.is_writing = next.is_some();
                false
            });
            if let Some(state) = next {
                return state;
            }
            // The sender lives as long as self.
            let _ = changes.changed().await;
        }
    }

    /// Ends the write of the state that [`PendingSamples::next`] returned, whether or not it succeeded.
    pub fn finish(&self) {
        self.0.send_modify(|queue| {
            queue.states.pop_front();
            queue.is_writing = false;
        });
    }

    /// The ID of the oldest pending sample.
    pub fn oldest(&self) -> Option<u64> {
        self.0.borrow().states.front().map(|state| state.history().latest_id())
    }

    /// Returns once no sample up to this revision is pending.
    pub async fn wait_through(&self, revision: u64) {
        let is_done = |queue: &Queue| queue.states.front().is_none_or(|state| state.revision > revision);
        // The sender lives as long as self.
        let _ = self.0.subscribe().wait_for(is_done).await;
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[tokio::test]
    async fn a_full_queue_keeps_the_current_write_and_the_newest_states() {
        let pending = PendingSamples::default();
        let push = |revision| {
            let mut state = State::default();
            state.skip(revision);
            pending.push(state);
        };
        push(1);
        assert_eq!(pending.next().await.revision, 1);
        (2..=9).for_each(push);
        assert!(pending.wait_through(1).now_or_never().is_none());
        pending.finish();
        assert!(pending.wait_through(6).now_or_never().is_some());
        for revision in 7..=9 {
            assert_eq!(pending.next().await.revision, revision);
            pending.finish();
        }
        assert!(pending.next().now_or_never().is_none());
    }
}
