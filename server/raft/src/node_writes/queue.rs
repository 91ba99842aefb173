//! The queue of node writes, bounded by count, bytes and waiting time. A refused write was not proposed.

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::Instant;
use unum_catalog::{Command, NODES_MAX, Outcome};

use crate::error::ProposeError;

/// Limits on the queue. All targets of a change report at once, and refusing them would only add their retries.
const QUEUED_WRITES_MAX: usize = NODES_MAX;
const QUEUED_BYTES_MAX: usize = 32 * 1024 * 1024;

/// The size limit of a batch. A larger write is alone in its batch.
const BATCH_BYTES_MAX: usize = 192 * 1024;

/// The queue's timeout: longer than an election, but shorter than the SDK's timeout for one replica.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// How often the timeout is checked while a batch is in flight.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

type Answer = Result<Outcome, ProposeError>;

pub(super) struct Waiting {
    pub(super) command: Command,
    pub(super) answer: oneshot::Sender<Answer>,
    bytes: usize,
    since: Instant,
}

/// The writes that wait for a batch. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct NodeWrites {
    queue: Arc<Mutex<Queue>>,
    arrived: Arc<Notify>,
}

#[derive(Default)]
struct Queue {
    /// Oldest first.
    waiting: VecDeque<Waiting>,
    bytes: usize,
    is_closed: bool,
}

/// Closes the queue when the task that empties it ends, so that nodes turn to another replica at once.
pub(super) struct CloseOnDrop<'a>(pub(super) &'a NodeWrites);

impl Drop for CloseOnDrop<'_> {
    fn drop(&mut self) {
        let left = std::mem::replace(&mut *self.0.queue.lock(), Queue { is_closed: true, ..Queue::default() });
        for write in left.waiting {
            // The node may have disconnected.
            let _ = write.answer.send(Err(stopping()));
        }
    }
}

impl NodeWrites {
    /// Queues a write. Dropping the receiver withdraws it, unless it is already in a batch.
    pub(super) fn enqueue(&self, command: &Command) -> Result<oneshot::Receiver<Answer>, ProposeError> {
        if !command.is_batchable() {
            return Err(ProposeError::Refused("the command is not one that nodes cause".into()));
        }
        let bytes = command.batched_bytes();
        let mut queue = self.queue.lock();
        if queue.is_closed {
            return Err(stopping());
        }
        if queue.waiting.len() >= QUEUED_WRITES_MAX || queue.bytes + bytes > QUEUED_BYTES_MAX {
            return Err(overloaded("too many writes of nodes are queued"));
        }
        let (answer, outcome) = oneshot::channel();
        queue.bytes += bytes;
        queue.waiting.push_back(Waiting { command: command.clone(), answer, bytes, since: Instant::now() });
        drop(queue);
        self.arrived.notify_one();
        Ok(outcome)
    }

    /// Waits until a write is queued.
    pub(super) async fn arrival(&self) {
        while self.is_empty() {
            self.arrived.notified().await;
        }
    }

    fn is_empty(&self) -> bool {
        self.queue.lock().waiting.is_empty()
    }

    /// Takes the oldest writes that fit in one batch.
    pub(super) fn take(&self, writes_max: usize) -> Vec<Waiting> {
        self.refuse_older_than(WAIT_MAX);
        let mut queue = self.queue.lock();
        let (mut batch, mut bytes) = (Vec::<Waiting>::new(), 0_usize);
        let (mut registered, mut repeated) = (HashSet::new(), Vec::new());
        while batch.len() < writes_max
            && queue.waiting.front().is_some_and(|next| bytes == 0 || bytes + next.bytes <= BATCH_BYTES_MAX)
            && let Some(next) = queue.waiting.pop_front()
        {
            if next.answer.is_closed() {
                queue.bytes -= next.bytes;
            } else if let Command::Register { registration, .. } = &next.command
                && !registered.insert(registration.node.clone())
            {
                // In one entry, a node's epochs would run ahead of the revision, and could repeat after its removal.
                repeated.push(next);
            } else {
                bytes += next.bytes;
                batch.push(next);
            }
        }
        queue.bytes -= bytes;
        repeated.into_iter().rev().for_each(|write| queue.waiting.push_front(write));
        batch
    }

    /// Refuses writes as they time out. Never returns.
    pub(super) async fn refuse_late(&self) {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            self.refuse_older_than(WAIT_MAX);
        }
    }

    fn refuse_older_than(&self, age: Duration) {
        let late: Vec<Waiting> = {
            let (mut queue, now) = (self.queue.lock(), Instant::now());
            let count = queue.waiting.partition_point(|write| now.duration_since(write.since) >= age);
            let late: Vec<Waiting> = queue.waiting.drain(..count).collect();
            queue.bytes -= late.iter().map(|write| write.bytes).sum::<usize>();
            late
        };
        for write in late {
            // The node may have disconnected.
            let _ = write.answer.send(Err(overloaded("the write timed out in the queue")));
        }
    }
}

fn stopping() -> ProposeError {
    ProposeError::Unavailable("the replica is stopping; try another replica".into())
}

fn overloaded(why: &str) -> ProposeError {
    metrics::counter!("unum_node_writes_refused_total").increment(1);
    ProposeError::Unavailable(format!("{why}: the cluster is overloaded or has no quorum; retry later"))
}

#[cfg(test)]
mod tests {
    use unum_proto::model::{ConfigOutcome, ConfigReport, NodeKey};

    use super::*;

    /// A command of a little over `count` times 1,000 bytes.
    fn reports(count: usize) -> Command {
        let report = ConfigReport::new(1.into(), "k".into(), ConfigOutcome::Failed("x".repeat(1_000)), 1);
        Command::ReportConfig { at_us: 0, node: NodeKey::parse("web", "a").unwrap(), reports: vec![report; count] }
    }

    #[test]
    fn full_queue_refuses_until_a_batch_is_taken() {
        for command in [reports(0), reports(250)] {
            let writes = NodeWrites::default();
            let queued: Vec<_> = std::iter::from_fn(|| writes.enqueue(&command).ok()).take(2 * NODES_MAX).collect();
            assert_eq!(queued.len(), QUEUED_WRITES_MAX.min(QUEUED_BYTES_MAX / command.batched_bytes()));
            assert!(matches!(writes.enqueue(&command), Err(ProposeError::Unavailable(_))));
            writes.take(1);
            assert!(writes.enqueue(&command).is_ok());
        }
    }

    #[test]
    fn batch_is_limited_by_size_and_a_larger_write_goes_alone() {
        let writes = NodeWrites::default();
        let _queued = [60, 60, 60, 60, 250, 1].map(|count| writes.enqueue(&reports(count)).unwrap());
        assert_eq!([(); 5].map(|()| writes.take(10).len()), [3, 1, 1, 1, 0]);
    }

    #[test]
    fn late_and_abandoned_writes_are_not_taken() {
        let writes = NodeWrites::default();
        let mut late = writes.enqueue(&reports(1)).unwrap();
        writes.refuse_older_than(Duration::ZERO);
        assert!(matches!(late.try_recv(), Ok(Err(ProposeError::Unavailable(_)))));
        drop(writes.enqueue(&reports(1)).unwrap());
        assert!(writes.take(10).is_empty());
        assert_eq!(writes.queue.lock().bytes, 0);
    }

    #[test]
    fn closed_queue_refuses_waiting_and_later_writes() {
        let writes = NodeWrites::default();
        let mut waiting = writes.enqueue(&reports(1)).unwrap();
        drop(CloseOnDrop(&writes));
        assert!(matches!(waiting.try_recv(), Ok(Err(ProposeError::Unavailable(_)))));
        assert!(matches!(writes.enqueue(&reports(1)), Err(ProposeError::Unavailable(_))));
    }
}
