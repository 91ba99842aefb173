//! The read barrier, which batches many queries into one ReadIndex round.
//!
//! A replica has at most one round in flight. A query joins a round that *starts after* it arrives, because an earlier
//! round's index may precede a write that was acknowledged before the query. One loop enforces this: take all waiting
//! queries, run a round, reply, repeat.
//!
//! Each retry is a new round with a new id. A leader or term change aborts the round and drops its future, so a late
//! reply is discarded.
//!
//! Under load, a round waits briefly to batch more queries, which is safe because it only starts later.
//!
//! The barrier does not wait for the index to be applied. Each query does so under its own deadline.

use std::future::Future;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, timeout_at};
use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::ReplicaId;

use crate::error::BarrierError;

/// The maximum number of waiting queries. A round takes about a millisecond, so a healthy cluster stays below it.
const WAITING_MAX: usize = 4096;

/// The timeout after which a ReadIndex round is retried, because a partitioned or paused leader never replies.
const ROUND_TIMEOUT: Duration = Duration::from_millis(1000);

/// Pause after a failed round, so that a group without a leader is not asked in a busy loop.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

/// After a round with at least this many queries, the next one waits briefly to batch more.
const BATCHING_THRESHOLD: usize = 4;

/// How often to yield while batching. Each yield runs ready tasks and polls sockets. Rounds cost CPU on every replica,
/// so batching lowers latency under load. Sleeping for 1 ms instead cut lookup throughput by a third.
const BATCHING_YIELDS: usize = 3;

/// The error message of a failed round.
pub type RoundError = String;

/// Obtains read indexes from the current leader.
pub trait RoundSource: Send + 'static {
    /// Runs one ReadIndex round with the unique `id`. Dropping the future abandons the round.
    fn round(&mut self, id: u64) -> impl Future<Output = Result<u64, RoundError>> + Send;
}

/// A round that the leader answered.
#[derive(Debug, Clone, Copy)]
pub struct Round {
    /// When the round started. Every write acknowledged before then is at or below `index`.
    pub started: Instant,
    /// The index that must be applied before reading.
    pub index: u64,
}

type Waiter = oneshot::Sender<Result<u64, RoundError>>;

/// The handle of a replica's barrier.
#[derive(Debug, Clone)]
pub struct ReadBarrier {
    replica: ReplicaId,
    arrivals: mpsc::Sender<Waiter>,
    last_round: watch::Receiver<Option<Round>>,
}

impl ReadBarrier {
    /// A barrier, and the loop that has to be run for it.
    pub fn new(replica: ReplicaId, source: impl RoundSource) -> (Self, impl Future<Output = ()> + Send) {
        let (arrivals, waiting) = mpsc::channel(WAITING_MAX);
        let (answered, last_round) = watch::channel(None);
        (Self { replica, arrivals, last_round }, run(source, waiting, answered))
    }

    /// The newest round that was answered.
    pub fn last_round(&self) -> Option<Round> {
        *self.last_round.borrow()
    }

    /// Returns the log index that this replica must apply before serving a linearizable read that starts now.
    pub async fn read_index(&self, deadline: Instant) -> Result<u64, BarrierError> {
        if planted(Bug::ReuseRound)
            && let Some(round) = self.last_round()
        {
            return Ok(round.index);
        }
        let started = Instant::now();
        let mut last = match started < deadline {
            true => "no read barrier round completed".to_owned(),
            false => "its time had run out before it began, as on an overloaded replica".to_owned(),
        };
        loop {
            let (waiter, answer) = oneshot::channel();
            match self.arrivals.try_send(waiter) {
                Ok(()) => {}
                Err(mpsc::error::TrySendError::Full(_)) => {
                    return Err(BarrierError::Overloaded { replica: self.replica, limit: WAITING_MAX });
                }
                Err(mpsc::error::TrySendError::Closed(_)) => {
                    return Err(BarrierError::Stopping { replica: self.replica });
                }
            }
            match timeout_at(deadline, answer).await {
                Ok(Ok(Ok(index))) => return Ok(index),
                Ok(Ok(Err(why))) => last = why,
                Ok(Err(_)) => return Err(BarrierError::Stopping { replica: self.replica }),
                Err(_) => {
                    return Err(BarrierError::NoQuorum { replica: self.replica, waited: started.elapsed(), last });
                }
            }
        }
    }
}

async fn run(
    mut source: impl RoundSource,
    mut waiting: mpsc::Receiver<Waiter>,
    answered: watch::Sender<Option<Round>>,
) {
    let mut joined = Vec::new();
    let mut id = 0;
    let mut crowded = false;
    while waiting.recv_many(&mut joined, WAITING_MAX).await > 0 {
        if crowded {
            // Let the previous round's clients send their next queries, which would otherwise need an extra round.
            for _ in 0..BATCHING_YIELDS {
                tokio::task::yield_now().await;
            }
            while joined.len() < WAITING_MAX
                && let Ok(waiter) = waiting.try_recv()
            {
                joined.push(waiter);
            }
        }
        crowded = joined.len() >= BATCHING_THRESHOLD;
        id += 1;
        metrics::counter!("unum_read_rounds_total").increment(1);
        metrics::counter!("unum_read_barriers_total").increment(joined.len() as u64);
        let started = Instant::now();
        let result = match tokio::time::timeout(ROUND_TIMEOUT, source.round(id)).await {
            Ok(result) => result,
            Err(_) => Err(format!("the leader did not answer within {} ms", ROUND_TIMEOUT.as_millis())),
        };
        if let Ok(index) = &result {
            answered.send_replace(Some(Round { started, index: *index }));
        }
        let failed = result.is_err();
        for waiter in joined.drain(..) {
            // A query that has given up needs no answer.
            let _ = waiter.send(result.clone());
        }
        if failed {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use tokio::sync::Semaphore;

    use super::*;

    /// A fake leader that replies when the test allows. Like a real one, it reads its commit index at the round's
    /// start.
    struct Leader {
        committed: Arc<AtomicU64>,
        replies: Arc<Semaphore>,
        rounds: Arc<AtomicU64>,
    }

    impl RoundSource for Leader {
        async fn round(&mut self, id: u64) -> Result<u64, RoundError> {
            let index = self.committed.load(Ordering::SeqCst);
            self.rounds.store(id, Ordering::SeqCst);
            self.replies.acquire().await.map_err(|e| e.to_string())?.forget();
            Ok(index)
        }
    }

    struct Test {
        barrier: ReadBarrier,
        committed: Arc<AtomicU64>,
        replies: Arc<Semaphore>,
        rounds: Arc<AtomicU64>,
    }

    fn start() -> Test {
        let (committed, rounds) = (Arc::<AtomicU64>::default(), Arc::<AtomicU64>::default());
        let replies = Arc::new(Semaphore::new(0));
        let leader =
            Leader { committed: Arc::clone(&committed), replies: Arc::clone(&replies), rounds: Arc::clone(&rounds) };
        let (barrier, run) = ReadBarrier::new(1.into(), leader);
        tokio::spawn(run);
        Test { barrier, committed, replies, rounds }
    }

    fn far() -> Instant {
        Instant::now() + Duration::from_secs(60)
    }

    #[tokio::test]
    async fn query_never_joins_a_read_index_request_that_started_before_it() {
        let test = start();
        let barrier = test.barrier.clone();
        let first = tokio::spawn(async move { barrier.read_index(far()).await.unwrap() });
        while test.rounds.load(Ordering::SeqCst) < 1 {
            tokio::task::yield_now().await;
        }
        // The first round has read its index. A write is acknowledged; then a query arrives.
        test.committed.store(7, Ordering::SeqCst);
        let barrier = test.barrier.clone();
        let second = tokio::spawn(async move { barrier.read_index(far()).await.unwrap() });
        tokio::task::yield_now().await;
        test.replies.add_permits(2);
        assert_eq!(first.await.unwrap(), 0);
        assert_eq!(second.await.unwrap(), 7);
    }

    #[tokio::test]
    async fn waiting_queries_share_one_read_index_request() {
        let test = start();
        let read = || {
            let barrier = test.barrier.clone();
            tokio::spawn(async move { barrier.read_index(far()).await.unwrap() })
        };
        let mut queries = vec![read()];
        while test.rounds.load(Ordering::SeqCst) < 1 {
            tokio::task::yield_now().await;
        }
        queries.extend((0..500).map(|_| read()));
        for _ in 0..10 {
            tokio::task::yield_now().await;
        }
        test.replies.add_permits(2);
        for query in queries {
            query.await.unwrap();
        }
        assert_eq!(test.rounds.load(Ordering::SeqCst), 2);
    }

    #[tokio::test]
    async fn unresponsive_leader_fails_the_read_at_its_deadline() {
        let test = start();
        let deadline = Instant::now() + 5 * ROUND_TIMEOUT / 2;
        let error = test.barrier.read_index(deadline).await.unwrap_err();
        assert!(matches!(error, BarrierError::NoQuorum { replica, .. } if u64::from(replica) == 1), "{error}");
        assert!(test.rounds.load(Ordering::SeqCst) > 2, "every retry is a fresh round");
    }
}
