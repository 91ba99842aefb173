//! The write path: batches pushes into the Raft log.
//!
//! Concurrent pushes share a batch, which becomes one Raft entry on the leader or one request relayed to the leader. A
//! batch closes when it is full, or when the queue is empty and an in-flight slot is free. Batching thus adds no delay
//! under light load. Under heavy load, a batch fills up behind the previous one; see `gather`. In between, the
//! pushes of a large fleet wait briefly for each other; see `linger`. Under overload, `queue` rejects pushes that have
//! waited too long.
//!
//! Pushes relayed by other replicas have separate batches and in-flight slots. They are proposed here or returned,
//! never relayed again, so they wait only for Raft. With shared slots, two replicas could deadlock during a leadership
//! change, each holding all its slots for batches queued at the other.
//!
//! A batch is acknowledged only after it commits. While it is known to be unwritten, because there is no leader or
//! leadership is changing, it waits and goes to the next leader. Once it may have been written, it is never resent from
//! here: the publisher retries with the same sequence number.
//!
//! Pushes that change nothing bypass batching; see `unchanged`.

mod columns;
mod declarations;
mod declared_types;
mod delays;
mod gather;
mod identity;
mod linger;
mod namesake;
mod outcome;
mod overload;
mod queue;
pub mod quota;
pub mod registration;
mod secrets;
pub(crate) mod timestamps;
mod unchanged;
pub mod upload;
mod widening;

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use unum_catalog::Proposal;
use unum_common::clock;
use unum_common::disk::DiskSpace;
use unum_common::fault_injection::{Bug, planted};
use unum_common::rate_limit::RateLimiter;
use unum_common::tunable::Tunable;
use unum_proto::model::{
    DeltaPush, FeatureLevel, Invalid, NodeKey, Principal, Push, PushOutcome, PushRetry, RetryReason,
};
use unum_raft::transport::PeerError;
use unum_raft::{Group, Leader, ProposeError, Route};

pub use self::delays::PushDelays;
use self::gather::Gather;
use self::linger::Linger;
pub(crate) use self::outcome::Outcome;
use self::outcome::{exhausted, not_written, unknown};
pub use self::overload::ShedPushes;
use self::queue::{BATCH_PUSHES, Queue, QueueSender, Ticket, Waiting};
use self::unchanged::{DeferralWindow, UnchangedPushes};
use crate::audit;
use crate::auth::principal::speaks_for;
use crate::builtin_tables::conformed;
use crate::ingest::quota::{Limits, Quotas};

/// Maximum batches in flight for each queue (local and relayed): one is synced while the next is filled.
const BATCHES_IN_FLIGHT: usize = 2;

/// Time after which a batch's outcome is reported as unknown, so that a leader without quorum frees its slots.
const BATCH_TIMEOUT: Duration = Duration::from_secs(5);

/// How long an unwritten batch waits for a leader: about 1.5 elections.
const ROUTE_TIMEOUT: Duration = Duration::from_secs(1);

/// Delay between attempts to route an unwritten batch. A leadership transfer takes a few such delays.
const ROUTE_PAUSE: Duration = Duration::from_millis(5);

/// How long a relayed batch waits for its response after the leader changes. A leader that transferred leadership
/// responds sooner. A partitioned one never does, and the slot must be freed.
const RELAY_GRACE: Duration = Duration::from_millis(200);

/// Where a batch's pushes came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    /// Clients of this replica.
    Here,
    /// Another replica. These pushes are never relayed again, or two replicas that each consider the other the leader
    /// would deadlock.
    Relay,
}

/// Ingests pushes on one replica. Clones feed the same batches.
#[derive(Debug, Clone)]
pub struct IngestService {
    group: Group,
    own: QueueSender,
    relayed: QueueSender,
    disk: DiskSpace,
    limits: Tunable<Limits>,
    /// Push rate limits per node and per address.
    rates: Arc<RateLimiter>,
    repeats: Arc<UnchangedPushes>,
    shed: ShedPushes,
    delays: PushDelays,
}

impl IngestService {
    /// Returns the service and its background loop, which the caller must run. The loop may share Raft's thread: it
    /// leaves large pushes to the runtime of this call.
    pub fn new(group: Group, disk: DiskSpace, limits: Tunable<Limits>) -> (Self, impl Future<Output = ()> + Send) {
        let shed = ShedPushes::default();
        let [(own, own_waiting), (relayed, relayed_waiting)] = queue::two(group.replica(), &shed);
        let (group_of_run, limits_of_run) = (group.clone(), limits.clone());
        let (rates, repeats) = Default::default();
        let delays = PushDelays::default();
        let service =
            Self { group, own, relayed, disk, limits, rates, repeats, shed: shed.clone(), delays: delays.clone() };
        let (of_repeats, for_large) = (service.clone(), Handle::current());
        let run = async move {
            let (group, quotas) = (group_of_run, Arc::new(Quotas::new(limits_of_run)));
            tokio::join!(
                shed.watch(group.clone()),
                run(group.clone(), Arc::clone(&quotas), Origin::Here, own_waiting, &delays, &for_large),
                run(group, quotas, Origin::Relay, relayed_waiting, &delays, &for_large),
                of_repeats.write_repeats()
            );
        };
        (service, run)
    }

    /// The feature level that this replica has applied.
    pub fn feature_level(&self) -> FeatureLevel {
        self.group.state_reader().newest().level()
    }

    /// The count that raises the `overloaded` alarm.
    pub fn shed(&self) -> ShedPushes {
        self.shed.clone()
    }

    /// How long pushes take on this replica.
    pub fn delays(&self) -> PushDelays {
        self.delays.clone()
    }

    /// The pace that this replica has applied, in percent.
    pub fn pace_percent(&self) -> u32 {
        self.group.state_reader().newest().pace_percent()
    }

    /// The catalog quotas.
    pub fn limits(&self) -> Tunable<Limits> {
        self.limits.clone()
    }

    /// Authorizes and ingests a client's push. An invalid push is an outcome, so that its stream stays open.
    ///
    /// # Errors
    /// When the client may not push for that node, or this replica cannot tell.
    pub async fn push_as(
        &self,
        who: &Principal,
        push: Result<DeltaPush, Invalid>,
        address: &str,
    ) -> Result<Outcome, ProposeError> {
        let outcome = match push {
            Ok(push) => {
                speaks_for(&self.group, who, &push.push.node.key).await?;
                audit::check_push(who, &push.push).map_err(ProposeError::Denied)?;
                // Boxed to keep the future of every push small.
                if identity::is_due(who, &push.push)
                    && let Err(retry) = Box::pin(identity::record(&self.group, who, &push.push)).await
                {
                    Err(retry)
                } else {
                    self.push(push, address).await
                }
            }
            Err(invalid) => Ok(PushOutcome::Refused { message: invalid.to_string() }),
        };
        let reason = match &outcome {
            Ok(PushOutcome::Accepted { .. }) => return Ok(outcome),
            Ok(PushOutcome::RowsNeeded) => {
                metrics::counter!("unum_push_fallbacks_total").increment(1);
                return Ok(outcome);
            }
            Ok(PushOutcome::Refused { .. }) => "Refused".to_owned(),
            Err(retry) => format!("{:?}", retry.reason),
        };
        metrics::counter!("unum_pushes_refused_total", "reason" => reason).increment(1);
        Ok(outcome)
    }

    /// Ingests a push without authorization. Frontends use [`Self::push_as`].
    pub(crate) async fn push(&self, push: impl Into<DeltaPush>, address: &str) -> Outcome {
        let mut message = push.into();
        let DeltaPush { push, deltas, .. } = &mut message;
        self.limits.get().check_rates(&self.rates, &push.node.key, address)?;
        let mut notes = timestamps::without_impossible(push);
        if notes.is_empty()
            && deltas.is_empty()
            && let Some(accepted) = Box::pin(self.repeats.accept(&self.group, push)).await
        {
            return Ok(accepted);
        }
        {
            let state = self.group.state_reader().newest();
            notes.extend(widening::notes(&state, push));
            notes.extend(namesake::notes(&state, push));
            notes.extend(declarations::note(push));
        }
        let (node, declared) = (push.node.key.clone(), declared_types::of(push));
        // Enqueue the deferred push first, or the newer one would make it obsolete.
        let deferred = self.repeats.unwritten(&node).map(|push| self.write(push.into()));
        let mut outcome = self.write(message).await;
        if let Some(deferred) = deferred
            && deferred.await.is_ok()
        {
            self.repeats.clear_deferred(&node);
        }
        if let Ok(PushOutcome::Accepted { revision, notes: taken, .. }) = &mut outcome {
            if !declared.is_empty() {
                notes.extend(Box::pin(declared_types::record(&self.group, *revision, declared)).await);
            }
            *taken = notes;
        }
        outcome
    }

    /// Enqueues a local client's push immediately. The future waits for its outcome.
    fn write(&self, push: DeltaPush) -> impl Future<Output = Outcome> {
        let written = push.deltas.is_empty().then(|| DeferralWindow::by(&push.push, Instant::now())).flatten();
        let ticket = self.admit(push, &self.own);
        async move {
            let outcome = ticket.outcome().await;
            if let (Ok(PushOutcome::Accepted { duplicate: false, .. }), Some(written)) = (&outcome, written) {
                self.repeats.written(written);
            }
            outcome.map_err(|retry| self.unless_isolated(retry))
        }
    }

    /// Pushes also pile up at a replica that is cut off. Nodes stay with an overloaded replica, but must leave this one.
    fn unless_isolated(&self, retry: PushRetry) -> PushRetry {
        if retry.reason == RetryReason::ResourceExhausted && !self.group.has_quorum_contact() {
            return not_written(format!("replica {} has no quorum", self.group.replica()));
        }
        retry
    }

    fn admit(&self, push: DeltaPush, queue_sender: &QueueSender) -> Ticket {
        let replica = self.group.replica();
        if let Some(why) = self.disk.exhausted() {
            return Ticket::Rejected(Err(exhausted(format!("replica {replica}: {why}"))));
        }
        if let Err(why) = self.group.require_floor() {
            return Ticket::Rejected(Err(not_written(why)));
        }
        let state = self.group.state_reader().newest();
        if let Some(message) = self.limits.get().over_nodes(&state, &push.push.node) {
            return Ticket::Rejected(Ok(PushOutcome::Refused { message }));
        }
        let bases = push.deltas.iter().map(|delta| state.held_of(&delta.table, &push.push.node.key).bytes as usize);
        let base_bytes = bases.sum();
        queue_sender.enqueue(push, base_bytes)
    }

    /// Writes deferred unchanged pushes as heartbeats until the replica stops.
    async fn write_repeats(self) {
        loop {
            let write = async |push: Push| {
                // A failure is harmless: the node's next push replaces this one.
                let _ = self.write(push.into()).await;
            };
            futures::stream::iter(self.repeats.due().await).for_each_concurrent(BATCH_PUSHES, write).await;
        }
    }

    /// Ingests pushes relayed by another replica. Only the leader accepts them, which limits relaying to one hop.
    pub async fn relayed(&self, pushes: Vec<impl Into<DeltaPush>>) -> Result<Vec<Outcome>, ProposeError> {
        self.group.require_leader()?;
        let mut pushes: Vec<DeltaPush> = pushes.into_iter().map(Into::into).collect();
        if planted(Bug::StampRelay) {
            let key = || NodeKey::parse("unum", &self.group.replica().to_string()).expect("a legal key");
            pushes.iter_mut().for_each(|push| push.push.node.key = key());
        }
        let tickets: Vec<_> = pushes.into_iter().map(|push| self.admit(push, &self.relayed)).collect();
        Ok(futures::stream::iter(tickets).then(Ticket::outcome).collect().await)
    }
}

async fn run(
    group: Group,
    quotas: Arc<Quotas>,
    origin: Origin,
    mut queue: Queue,
    delays: &PushDelays,
    for_large: &Handle,
) {
    let places = Arc::new(Semaphore::new(BATCHES_IN_FLIGHT));
    // Relayed pushes have already waited at the replica that received them.
    let mut linger = (origin == Origin::Here).then(Linger::default);
    let mut gather = Gather::default();
    loop {
        // While all in-flight slots are busy, reject pushes that exceed the queue timeout.
        let place = tokio::select! {
            biased;
            Ok(place) = Arc::clone(&places).acquire_owned() => place,
            () = queue.reject_expired() => return,
        };
        let Some(batch) = queue.batch(linger.as_mut(), &gather).await else { return };
        let in_flight = if origin == Origin::Here { gather.start(batch.len()) } else { None };
        metrics::counter!("unum_push_batches_total").increment(1);
        metrics::counter!("unum_pushes_total").increment(batch.len() as u64);
        let deltas = batch.iter().map(|waiting| waiting.push.deltas.len() as u64).sum();
        metrics::counter!("unum_push_deltas_total").increment(deltas);
        let (group, quotas, delays) = (group.clone(), Arc::clone(&quotas), delays.clone());
        // Padding and encoding a large push can take longer than an election timeout.
        let runtime = if batch.iter().any(Waiting::is_large) { for_large.clone() } else { Handle::current() };
        // The task always ends: every path through `decide` is bounded, and dropping Raft ends its waits.
        runtime.spawn(async move {
            let (began, pushes) = (Instant::now(), batch.len() as u32);
            let queued: Duration = batch.iter().map(|waiting| began - waiting.since).sum();
            route_batch(&group, &quotas, origin, batch).await;
            delays.record(pushes, queued + pushes * began.elapsed());
            drop((place, in_flight));
        });
    }
}

/// Routes a batch to the leader, retrying until it may have been written or time runs out. Responds to every push.
async fn route_batch(group: &Group, quotas: &Quotas, origin: Origin, batch: Vec<Waiting>) {
    let started = Instant::now();
    let (deadline, route_until) = (started + BATCH_TIMEOUT, started + ROUTE_TIMEOUT);
    loop {
        let tried = match group.route() {
            Route::Nowhere => Err(not_written(format!("replica {} has no leader", group.replica()))),
            Route::Here => commit(group, quotas, &batch, deadline).await,
            Route::To(leader) if origin == Origin::Relay => {
                let (own, leader) = (group.replica(), leader.replica);
                Err(not_written(format!("replica {own} is not the leader; the leader is replica {leader}")))
            }
            Route::To(leader) => relay(group, &leader, &batch, deadline).await,
        };
        // Fail relayed batches immediately: the relaying replica finds the new leader itself.
        let may_try_again = origin == Origin::Here && Instant::now() < route_until;
        match tried {
            Ok(outcomes) => return answer(batch, outcomes),
            Err(retry) if retry.reason == RetryReason::NotWritten && may_try_again => {
                tokio::time::sleep(ROUTE_PAUSE).await;
            }
            Err(retry) => {
                let outcomes = vec![Err(retry); batch.len()];
                return answer(batch, outcomes);
            }
        }
    }
}

fn answer(batch: Vec<Waiting>, outcomes: Vec<Outcome>) {
    for (waiting, outcome) in batch.into_iter().zip(outcomes) {
        waiting.answer(outcome);
    }
}

async fn commit(
    group: &Group,
    quotas: &Quotas,
    batch: &[Waiting],
    deadline: Instant,
) -> Result<Vec<Outcome>, PushRetry> {
    let reader = group.state_reader();
    let (over, _on_their_way) = quotas.admit(batch.iter().map(|waiting| &waiting.push.push), &reader);
    let state = reader.newest();
    let taken = batch.iter().zip(&over).filter(|(_, over)| over.is_none());
    // Only the leader pads built-in tables: a padded push can be too large to relay.
    let stamped = |(waiting, _): (&Waiting, _)| {
        let mut message = waiting.push.clone();
        message.push = conformed(message.push);
        secrets::mask(&mut message.push);
        secrets::check_deltas(&state, &mut message);
        let (mut stamped, deltas) = quotas.stamped_with_deltas(message, &state, group);
        // After the stamp, so that a retry is the same push even if a declaration has changed.
        declared_types::enforce(&state, &mut stamped.push);
        (stamped, deltas)
    };
    let pushes: Vec<_> = taken.map(stamped).collect();
    // Its last holder frees the rows that later entries replace, and this task may run on Raft's thread.
    drop(state);
    let proposal = Proposal::delta_pushes(clock::now_us(), pushes);
    match tokio::time::timeout_at(deadline, group.propose(&proposal)).await {
        Ok(Ok(outcomes)) => {
            let mut outcomes = outcomes.into_iter();
            let outcome = |over: Option<String>| match over {
                Some(message) => PushOutcome::Refused { message },
                None => outcomes.next().expect("one outcome a push"),
            };
            Ok(over.into_iter().map(outcome).map(Ok).collect())
        }
        Ok(Err(error @ (ProposeError::NotLeader { .. } | ProposeError::Unavailable(_)))) => {
            Err(not_written(error.to_string()))
        }
        Ok(Err(error @ (ProposeError::Refused(_) | ProposeError::Denied(_)))) => {
            Ok(vec![Ok(PushOutcome::Refused { message: error.to_string() }); batch.len()])
        }
        Ok(Err(error @ ProposeError::OutcomeUnknown(_))) => Err(unknown(error.to_string())),
        Err(_) => Err(unknown(format!("not committed within {} ms", BATCH_TIMEOUT.as_millis()))),
    }
}

async fn relay(
    group: &Group,
    leader: &Leader,
    batch: &[Waiting],
    deadline: Instant,
) -> Result<Vec<Outcome>, PushRetry> {
    let time = deadline.saturating_duration_since(Instant::now());
    let pushes = batch.iter().map(|waiting| &waiting.push);
    let replaced = async {
        group.wait_for_other_leader(leader.replica).await;
        tokio::time::sleep(RELAY_GRACE).await;
    };
    let relayed = tokio::select! {
        relayed = group.peer_client().relay_with_deltas(leader.to(), pushes, time) => relayed,
        () = replaced => Err(PeerError::NoAnswer("it lost leadership before responding".into())),
    };
    let outcomes = match relayed {
        Ok(outcomes) => outcomes,
        Err(PeerError::NotReached(why)) => {
            return Err(not_written(format!("relay to leader {}: {why}", leader.replica)));
        }
        Err(PeerError::NoAnswer(why) | PeerError::Refused(why)) => {
            return Err(unknown(format!("relay to leader {}: {why}", leader.replica)));
        }
    };
    // A peer that lost leadership returns every push as unwritten.
    let given_back = outcomes.iter().find_map(|outcome| outcome.as_ref().err());
    match given_back {
        Some(retry) if outcomes.iter().all(is_not_written) => Err(retry.clone()),
        _ => Ok(outcomes),
    }
}

fn is_not_written(outcome: &Outcome) -> bool {
    outcome.as_ref().is_err_and(|retry| retry.reason == RetryReason::NotWritten)
}
