//! The queue of pushes awaiting a batch, bounded by count, bytes and waiting time.
//!
//! Under overload, a queue bounded only by size grows until pushes outlast their senders' timeouts. The senders retry,
//! also at other replicas, and most writes are wasted. To shed load, a push is rejected after `WAIT_MAX` and dropped if
//! its sender has gone. In both cases nothing was written.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use unum_proto::model::{DeltaPush, Push, ReplicaId, TableDelta, TableSchema, TableSnapshot, Value, limits};

use super::gather::Gather;
use super::linger::Linger;
use super::outcome::{Outcome, exhausted, unknown};
use super::overload::ShedPushes;
use crate::builtin_tables;

/// Batch size limit. Lowering it cuts throughput for 1 KiB pushes; raising it delays later entries.
const BATCH_BYTES: usize = 192 * 1024;

/// The number of bytes in a delta's base rows that count as one byte of batch size. `apply` copies the base rows, so
/// counting them bounds the time to apply a batch of small deltas.
const BASE_BYTES_PER_BATCH_BYTE: usize = 128;

/// Maximum pushes per batch.
pub(super) const BATCH_PUSHES: usize = 256;

/// Limits on the pushes in each queue and the bytes in both. Beyond either, clients are told to retry later.
const QUEUED_PUSHES_MAX: usize = 4096;
const QUEUED_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Queue timeout: longer than an election, but shorter than the SDK's timeout for one replica.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Size of an unchanged-table marker without its name: a revision and a timestamp.
const UNCHANGED_BYTES: usize = 20;

/// A queued push and its response channel.
pub(super) struct Waiting {
    pub(super) push: DeltaPush,
    /// Size without schemas, which a batch stores only once.
    bytes: usize,
    pub(super) since: Instant,
    answer: oneshot::Sender<Outcome>,
    /// The push's share of [`QUEUED_BYTES_MAX`], held until its outcome is known.
    #[expect(dead_code, reason = "dropping it gives the room back")]
    room: OwnedSemaphorePermit,
}

impl Waiting {
    /// Whether the push exceeds the size of a batch, and therefore has one to itself.
    pub(super) fn is_large(&self) -> bool {
        self.bytes > BATCH_BYTES
    }

    /// Sends the outcome. A client that has disconnected will retry with the same sequence number.
    pub(super) fn answer(self, outcome: Outcome) {
        let _ = self.answer.send(outcome);
    }
}

/// The result of offering a push to a queue. Dropping it withdraws a push that is not yet in a batch.
pub(super) enum Ticket {
    Queued(oneshot::Receiver<Outcome>),
    Rejected(Outcome),
}

impl Ticket {
    pub(super) async fn outcome(self) -> Outcome {
        match self {
            // A batch dropped in flight may already be in the log.
            Self::Queued(outcome) => outcome.await.unwrap_or_else(|_| Err(unknown("the replica is stopping".into()))),
            Self::Rejected(outcome) => outcome,
        }
    }
}

/// The sending side of a queue. Clones feed the same queue.
#[derive(Debug, Clone)]
pub(super) struct QueueSender {
    replica: ReplicaId,
    pushes: mpsc::Sender<Waiting>,
    room: Arc<Semaphore>,
    shed: ShedPushes,
}

/// A FIFO queue of pushes.
pub(super) struct Queue {
    replica: ReplicaId,
    pushes: mpsc::Receiver<Waiting>,
    /// A push taken from the channel but not yet batched.
    held_back: Option<Waiting>,
    shed: ShedPushes,
}

/// Creates two queues with a shared byte budget.
pub(super) fn two(replica: ReplicaId, shed: &ShedPushes) -> [(QueueSender, Queue); 2] {
    let room = Arc::new(Semaphore::new(QUEUED_BYTES_MAX));
    [(); 2].map(|()| {
        let (sender, pushes) = mpsc::channel(QUEUED_PUSHES_MAX);
        let queue_sender = QueueSender { replica, pushes: sender, room: Arc::clone(&room), shed: shed.clone() };
        (queue_sender, Queue { replica, pushes, held_back: None, shed: shed.clone() })
    })
}

impl QueueSender {
    /// Queues a push unless the queue is full. `base_bytes` is the size of the rows that its deltas change.
    pub(super) fn enqueue(&self, push: DeltaPush, base_bytes: usize) -> Ticket {
        let replica = self.replica;
        let bytes = push_bytes(&push.push) + push.deltas.iter().map(TableDelta::bytes_at_most).sum::<usize>();
        let kept = bytes + push.push.tables.iter().map(|table| schema_bytes(&table.schema)).sum::<usize>();
        let room = u32::try_from(kept).ok().and_then(|kept| Arc::clone(&self.room).try_acquire_many_owned(kept).ok());
        let full = |message| {
            self.shed.count();
            Ticket::Rejected(Err(exhausted(message)))
        };
        let Some(room) = room else {
            return full(format!("more than {QUEUED_BYTES_MAX} bytes of pushes are queued at replica {replica}"));
        };
        let padding = push.push.tables.iter().map(builtin_tables::padding).sum::<usize>();
        let bytes = bytes + padding + base_bytes / BASE_BYTES_PER_BATCH_BYTE;
        let (answer, outcome) = oneshot::channel();
        match self.pushes.try_send(Waiting { push, bytes, since: Instant::now(), answer, room }) {
            Ok(()) => Ticket::Queued(outcome),
            Err(_) => full(format!("more than {QUEUED_PUSHES_MAX} pushes are queued at replica {replica}")),
        }
    }
}

impl Queue {
    /// Waits for a push, then returns up to one batch, or `None` once the queue is closed. A push that does not fit
    /// starts the next batch. `linger` and `gather` decide how long a batch waits to fill up.
    pub(super) async fn batch(&mut self, mut linger: Option<&mut Linger>, gather: &Gather) -> Option<Vec<Waiting>> {
        let first = loop {
            let next = self.next().await?;
            if let Some(wanted) = self.unless_expired(next) {
                break wanted;
            }
        };
        let enough = linger.as_ref().map_or(0, |linger| linger.enough(first.since));
        // A lease's first push may be the only one of a script, which waits for it.
        let mut wait_limit = |Waiting { push, since, .. }: &Waiting| {
            let linger = linger.as_mut().filter(|_| push.push.sequence > 1 && !push.is_urgent)?;
            linger.record(&push.push.node.key, !push.deltas.is_empty(), *since)
        };
        let mut schemas = Vec::new();
        let mut bytes = grows_by(&first, &mut schemas);
        let mut wait_until = wait_limit(&first);
        let mut batch = vec![first];
        while batch.len() < BATCH_PUSHES {
            let linger_until = wait_until.filter(|_| batch.len() < enough);
            let pushes = batch.len();
            let waited = async {
                if let Some(until) = linger_until {
                    sleep_until(until).await;
                }
                gather.wait(pushes).await;
            };
            // Unlike `recv`, `try_recv` also works once the task has used up its cooperative budget.
            let next = match self.pushes.try_recv() {
                Ok(next) => Some(next),
                Err(_) => tokio::select! {
                    biased;
                    next = self.pushes.recv() => next,
                    () = waited => None,
                },
            };
            let Some(next) = next else { break };
            let Some(next) = self.unless_expired(next) else { continue };
            bytes += grows_by(&next, &mut schemas);
            if bytes > BATCH_BYTES {
                self.held_back = Some(next);
                break;
            }
            wait_until = wait_limit(&next).and(wait_until);
            batch.push(next);
        }
        if let Some(linger) = linger.filter(|_| wait_until.is_some() && self.held_back.is_none()) {
            linger.waited(batch.len(), batch[0].since, batch[batch.len() - 1].since);
        }
        Some(batch)
    }

    /// Rejects pushes as they time out, until the queue is closed. Cancel safe.
    pub(super) async fn reject_expired(&mut self) {
        while let Some(first) = self.next().await {
            let late = first.since + WAIT_MAX;
            self.held_back = Some(first);
            sleep_until(late).await;
            if let Some(late) = self.held_back.take() {
                self.reject_late(late);
            }
        }
    }

    async fn next(&mut self) -> Option<Waiting> {
        match self.held_back.take() {
            Some(held_back) => Some(held_back),
            None => self.pushes.recv().await,
        }
    }

    fn unless_expired(&self, waiting: Waiting) -> Option<Waiting> {
        if waiting.since.elapsed() < WAIT_MAX && !waiting.answer.is_closed() {
            return Some(waiting);
        }
        self.reject_late(waiting);
        None
    }

    fn reject_late(&self, late: Waiting) {
        metrics::counter!("unum_pushes_late_total").increment(1);
        // A cancelled push is no sign of overload.
        if late.since.elapsed() >= WAIT_MAX {
            self.shed.count();
        }
        let (replica, waited) = (self.replica, WAIT_MAX.as_millis());
        late.answer(Err(exhausted(format!(
            "replica {replica} could not write the push within {waited} ms: the cluster is overloaded"
        ))));
    }
}

/// The bytes that a push adds to a batch that already contains `schemas`.
fn grows_by(waiting: &Waiting, schemas: &mut Vec<Arc<TableSchema>>) -> usize {
    let mut bytes = waiting.bytes;
    for table in &waiting.push.push.tables {
        if !schemas.contains(&table.schema) {
            let padded = builtin_tables::widest_schema(&table.schema.name).map_or(0, schema_bytes);
            bytes += schema_bytes(&table.schema).max(padded);
            schemas.push(Arc::clone(&table.schema));
        }
    }
    bytes
}

fn schema_bytes(schema: &TableSchema) -> usize {
    schema.columns.iter().map(|column| column.name.as_str().len() + column.comment.len() + 4).sum()
}

/// Estimates the stored size of a push: the node description plus the values.
fn push_bytes(push: &Push) -> usize {
    let node = &push.node;
    let labels = node.labels.iter().map(|(name, value)| name.len() + value.len() + 2);
    let description = node.ip.len() + node.version.len() + labels.sum::<usize>() + 2 * limits::NODE_NAME_CHARS_MAX;
    let table = |table: &TableSnapshot| table.rows.iter().flatten().map(Value::bytes).sum::<usize>();
    let unchanged = push.unchanged.iter().map(|unchanged| unchanged.table.as_str().len() + UNCHANGED_BYTES);
    let refused = push.refused.iter().map(|refused| refused.table.len() + refused.why.len());
    description + push.tables.iter().map(table).chain(unchanged).chain(refused).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use unum_catalog::{Command, StampedPush};
    use unum_proto::model::{DataType, NodeDescription, NodeKey, PushOutcome, RetryReason, SchemasSeen, SchemasSent};

    use super::*;

    fn push(number: usize, labels: usize) -> DeltaPush {
        let mut node = NodeDescription::new(NodeKey::parse("test", &format!("n{number}")).unwrap());
        node.labels = (0..labels).map(|label| (format!("{label:0>256}"), "ü".repeat(256))).collect();
        Push::new(node, 1, 1, Vec::new()).unwrap().into()
    }

    #[tokio::test]
    async fn batch_of_pushes_with_maximum_length_descriptions_fits_in_one_log_entry() {
        let [(queue_sender, mut queue), _] = two(1.into(), &ShedPushes::default());
        let pushes =
            (0..=BATCH_PUSHES).map(|number| queue_sender.enqueue(push(number, limits::LABELS_MAX), 0).outcome());
        let mut pushes = std::pin::pin!(futures::future::join_all(pushes));
        assert!(pushes.as_mut().now_or_never().is_none(), "all pushes are pending");
        let mut decided = 0;
        while decided <= BATCH_PUSHES {
            let batch = queue.batch(None, &Gather::default()).await.unwrap();
            decided += batch.len();
            let pushes = batch.into_iter().map(|waiting| StampedPush::new(waiting.push.push)).collect();
            let entry = Command::Pushes { received_at_us: 0, pushes }.encode().unwrap();
            assert!(Command::decode(&entry).is_ok());
        }
        assert_eq!(decided, BATCH_PUSHES + 1);
    }

    #[tokio::test]
    async fn batch_still_fits_in_one_log_entry_after_missing_builtin_columns_are_added() {
        let [(queue_sender, mut queue), _] = two(1.into(), &ShedPushes::default());
        let schema = Arc::new(TableSchema::of("statements_summary", &[("digest", DataType::Text, "")]).unwrap());
        let pushes = (0..20).map(|number| {
            let mut narrow = push(number, 0);
            narrow.push.tables = vec![TableSnapshot::new(Arc::clone(&schema), vec![vec!["d".into()]; 500], 1)];
            queue_sender.enqueue(narrow, 0).outcome()
        });
        let mut pushes = std::pin::pin!(futures::future::join_all(pushes));
        assert!(pushes.as_mut().now_or_never().is_none());
        let padded = |waiting: Waiting| StampedPush::new(builtin_tables::conformed(waiting.push.push));
        let pushes = queue.batch(None, &Gather::default()).await.unwrap().into_iter().map(padded).collect();
        Command::Pushes { received_at_us: 0, pushes }.encode().unwrap();
    }

    #[tokio::test]
    async fn urgent_push_ends_the_wait_of_its_batch() {
        for is_urgent in [false, true] {
            let [(queue_sender, mut queue), _] = two(1.into(), &ShedPushes::default());
            let mut linger = Linger::default();
            let earlier = Instant::now() - Duration::from_secs(1);
            for number in 0..100 {
                linger.record(&push(number, 0).push.node.key, false, earlier);
            }
            let _tickets = [(0, false), (1, is_urgent)].map(|(number, is_urgent)| {
                let mut sent = push(number, 0);
                sent.push.sequence = 2;
                sent.is_urgent = is_urgent;
                queue_sender
                    .enqueue(SchemasSeen::default().delta_push(SchemasSent::default().delta_push(&sent)).unwrap(), 0)
            });
            let batch = queue.batch(Some(&mut linger), &Gather::default()).now_or_never().flatten();
            assert_eq!(batch.map(|batch| batch.len()), is_urgent.then_some(2));
        }
    }

    #[tokio::test]
    async fn batching_delay_is_bounded_and_applies_only_after_a_large_batch() {
        let [(queue_sender, mut queue), _] = two(1.into(), &ShedPushes::default());
        let (mut gather, mut tickets) = (Gather::default(), Vec::new());
        let mut enqueue = || tickets.push(queue_sender.enqueue(push(1, 0), 0));
        let _small = gather.start(1);
        enqueue();
        assert!(queue.batch(None, &gather).now_or_never().is_some());

        let large = gather.start(30);
        enqueue();
        let mut batch = Box::pin(queue.batch(None, &gather));
        assert!(batch.as_mut().now_or_never().is_none());
        enqueue();
        drop(large);
        assert_eq!(batch.now_or_never().unwrap().unwrap().len(), 2);

        let _stuck = gather.start(30);
        (0..40).for_each(|_| enqueue());
        assert_eq!(queue.batch(None, &gather).now_or_never().unwrap().unwrap().len(), 40);
        enqueue();
        assert_eq!(queue.batch(None, &gather).await.unwrap().len(), 1);
    }

    #[tokio::test]
    async fn fleet_batch_waits_until_it_is_full_unless_it_has_a_first_push() {
        for (others, last_sequence) in [(BATCH_PUSHES - 2, 2), (5, 1)] {
            let [(queue_sender, mut queue), _] = two(1.into(), &ShedPushes::default());
            let enqueue = |number: usize, sequence: u64| {
                let mut message = push(number, 0);
                message.push.sequence = sequence;
                queue_sender.enqueue(message, 0)
            };
            // The fleet and the batch's first push are in the future, so the wait cannot end by itself.
            let (mut linger, start) = (Linger::default(), Instant::now() + Duration::from_secs(3_600));
            for number in 1_000..1_100 {
                linger.record(&push(number, 0).push.node.key, true, start);
            }
            let _tickets: Vec<_> = (0..=others).map(|number| enqueue(number, 2)).collect();
            let mut first = queue.pushes.try_recv().unwrap();
            first.since = start + Duration::from_secs(1);
            queue.held_back = Some(first);

            let gather = Gather::default();
            let mut batch = Box::pin(queue.batch(Some(&mut linger), &gather));
            assert!(batch.as_mut().now_or_never().is_none());
            let _last = enqueue(999, last_sequence);
            assert_eq!(batch.await.unwrap().len(), others + 2);
        }
    }

    #[tokio::test]
    async fn expired_or_abandoned_pushes_are_not_written() {
        let [(queue_sender, mut queue), _] = two(7.into(), &ShedPushes::default());
        let mut late = std::pin::pin!(queue_sender.enqueue(push(1, 0), 0).outcome());
        assert!(late.as_mut().now_or_never().is_none());
        let mut first = queue.pushes.try_recv().unwrap();
        first.since = first.since.checked_sub(WAIT_MAX).unwrap();
        queue.held_back = Some(first);
        assert!(queue_sender.enqueue(push(2, 0), 0).outcome().now_or_never().is_none(), "the push is pending");
        let mut wanted = std::pin::pin!(queue_sender.enqueue(push(3, 0), 0).outcome());
        assert!(wanted.as_mut().now_or_never().is_none());

        let mut batch = queue.batch(None, &Gather::default()).await.unwrap();
        let retry = late.await.unwrap_err();
        assert_eq!(retry.reason, RetryReason::ResourceExhausted);
        assert!(retry.message.contains("replica 7 could not write the push within 2000 ms"), "{retry:?}");
        let only = batch.pop().unwrap();
        assert!(batch.is_empty());
        only.answer(Ok(PushOutcome::RowsNeeded));
        assert_eq!(wanted.await, Ok(PushOutcome::RowsNeeded));

        // The timeout also applies while no batch is being formed.
        let mut late = std::pin::pin!(queue_sender.enqueue(push(4, 0), 0).outcome());
        assert!(late.as_mut().now_or_never().is_none());
        let retry = tokio::select! {
            retry = late => retry.unwrap_err(),
            () = queue.reject_expired() => panic!("the queue is still open"),
        };
        assert_eq!(retry.reason, RetryReason::ResourceExhausted);
    }
}
