//! Tracking of each replica's data directory id, which keeps a wiped replica from rejoining under its old replica id.
//!
//! A wiped replica has lost its votes and log, and could help elect a leader that lacks acknowledged writes. Every
//! message therefore carries the sender's store id and the one that it expects of the receiver. Each replica persists
//! the first store id that it learns for a peer and rejects messages with another. A replica exits when a majority of
//! its peers reject it for this reason; a single peer could be faulty or malicious.
//!
//! Each peer's last reported durable state is also kept, so that a peer with a rolled-back directory finds out when it
//! rejoins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::Instant;
use unum_proto::model::{ClusterId, ReplicaId};
use unum_storage::{Batch, Durability, Error, Store, StoreId, Tree, keys};

use super::error::InboundError;
use crate::health::progress::Progress;
use crate::membership::eviction::{Stop, StopReason};
use crate::recovery::durable_state::DurableState;

/// How long a peer's eviction notice stays valid. Peers repeat it every few seconds.
const NOTICE_LIFETIME: Duration = Duration::from_secs(15);

/// How long to poll all peers for confirmation after a sign of eviction.
const EVICTION_POLL_DURATION: Duration = Duration::from_secs(5);

/// How long the alarm about a clone, or a member of the replaced cluster, stays after it was last seen.
const SIGHTING_ALARM_DURATION: Duration = Duration::from_secs(600);

/// Each peer's latest eviction notice for this replica, with its arrival time.
type EvictionNotices = BTreeMap<ReplicaId, (Stop, Instant)>;

/// The peers' store ids, durable states and eviction notices. Clones share them.
#[derive(Debug, Clone)]
pub struct Peers {
    me: ReplicaId,
    own_store: StoreId,
    store: Store,
    known: Arc<Mutex<BTreeMap<ReplicaId, StoreId>>>,
    had: Arc<Mutex<BTreeMap<ReplicaId, DurableState>>>,
    /// The first index at which a peer's log conflicts with our committed entries, or `u64::MAX` if none.
    differs_from: Arc<AtomicU64>,
    /// The latest term whose leader sent a conflicting entry.
    contradicted_in: Arc<AtomicU64>,
    /// A majority of peers confirmed that the cluster continued without entries committed here.
    is_left_behind: Arc<AtomicBool>,
    /// Rejected store ids, so that each is logged only once.
    refused: Arc<Mutex<BTreeSet<(ReplicaId, StoreId)>>>,
    stop: Arc<watch::Sender<Option<Stop>>>,
    words: Arc<watch::Sender<EvictionNotices>>,
    /// When the last unconfirmed sign of eviction arrived.
    doubted: Arc<Mutex<Option<Instant>>>,
    /// Distinguishes this process from one that runs on a copy of its directory. Never 0.
    process: u64,
    /// The replica of which a clone was last seen, and when.
    duplicate: Arc<Mutex<Option<(ReplicaId, Instant)>>>,
    /// The cluster that this replica was recovered from.
    predecessor: Option<ClusterId>,
    /// The cluster that this replica was restored from.
    original: Option<ClusterId>,
    old_cluster_seen_at: Arc<Mutex<Option<Instant>>>,
    /// The cluster that replaced this one, as of startup.
    successor: Option<String>,
}

impl Peers {
    /// Loads the peer records of replica `me` from its store.
    pub fn open(me: ReplicaId, own_store: StoreId, store: Store) -> Result<Self, Error> {
        let mut known = BTreeMap::new();
        for (key, value) in store.scan(Tree::Meta, keys::PEER_PREFIX, &keys::prefix_end(keys::PEER_PREFIX))? {
            let store_id = value.try_into().map(u64::from_le_bytes).ok().and_then(StoreId::from_u64);
            let (Some(replica), Some(store_id)) = (keys::parse_peer(&key), store_id) else {
                return Err(Error::Corrupt(format!("cannot decode record {}", key.escape_ascii())));
            };
            known.insert(replica, store_id);
        }
        let mut had = BTreeMap::new();
        for (key, value) in store.scan(Tree::Meta, keys::HAD_PREFIX, &keys::prefix_end(keys::HAD_PREFIX))? {
            let (Some(replica), Some(value)) = (keys::parse_had(&key), DurableState::from_bytes(&value)) else {
                return Err(Error::Corrupt(format!("cannot decode record {}", key.escape_ascii())));
            };
            had.insert(replica, value);
        }
        let contradicted_from = match store.get(Tree::Meta, keys::CONTRADICTED)? {
            None => None,
            Some(index) => match index.try_into() {
                Ok(index) => Some(u64::from_le_bytes(index)),
                Err(_) => {
                    return Err(Error::Corrupt(
                        "cannot decode the log index at which this replica was left behind".into(),
                    ));
                }
            },
        };
        let cluster_id = |bytes: Vec<u8>| {
            let id = bytes.try_into().ok().map(u64::from_le_bytes).and_then(ClusterId::from_u64);
            id.ok_or_else(|| Error::Corrupt("cannot decode the id of the recovered cluster".into()))
        };
        Ok(Self {
            process: rand::random::<u64>() | 1,
            duplicate: Arc::default(),
            old_cluster_seen_at: Arc::default(),
            original: store.get(Tree::Meta, keys::ORIGINAL)?.map(cluster_id).transpose()?,
            predecessor: store.get(Tree::Meta, keys::PREDECESSOR)?.map(cluster_id).transpose()?,
            successor: store.get(Tree::Meta, keys::SUCCESSOR)?.map(|id| String::from_utf8_lossy(&id).into_owned()),
            me,
            own_store,
            store,
            known: Arc::new(Mutex::new(known)),
            had: Arc::new(Mutex::new(had)),
            differs_from: Arc::new(contradicted_from.unwrap_or(u64::MAX).into()),
            contradicted_in: Arc::default(),
            is_left_behind: Arc::new(contradicted_from.is_some().into()),
            refused: Arc::default(),
            stop: Arc::default(),
            words: Arc::default(),
            doubted: Arc::default(),
        })
    }

    /// The random id of this process.
    pub fn process(&self) -> u64 {
        self.process
    }

    /// Records that two processes run as `replica`.
    pub fn saw_duplicate(&self, replica: ReplicaId) {
        *self.duplicate.lock() = Some((replica, Instant::now()));
    }

    /// The replica of which a clone was seen recently.
    pub fn duplicate(&self) -> Option<ReplicaId> {
        let (replica, seen) = (*self.duplicate.lock())?;
        (seen.elapsed() < SIGHTING_ALARM_DURATION).then_some(replica)
    }

    /// The cluster that this replica was recovered from.
    pub fn predecessor(&self) -> Option<ClusterId> {
        self.predecessor
    }

    /// The cluster that this replica was restored from. Unlike a predecessor, it is not fenced.
    pub(crate) fn original(&self) -> Option<ClusterId> {
        self.original
    }

    /// Records a request from a member of the cluster that this replica was recovered or restored from.
    pub(crate) fn saw_old_cluster(&self) {
        *self.old_cluster_seen_at.lock() = Some(Instant::now());
    }

    /// Whether a member of that cluster sent a request recently.
    pub(crate) fn has_seen_old_cluster(&self) -> bool {
        self.old_cluster_seen_at.lock().is_some_and(|at| at.elapsed() < SIGHTING_ALARM_DURATION)
    }

    /// The cluster that had replaced this one before this start.
    pub fn successor(&self) -> Option<&str> {
        self.successor.as_deref()
    }

    /// This replica's store id.
    pub fn own_store(&self) -> StoreId {
        self.own_store
    }

    /// The store id recorded for `replica`.
    pub fn store_of(&self, replica: ReplicaId) -> Option<StoreId> {
        self.known().get(&replica).copied()
    }

    /// Whether a store id was ever recorded for `replica`, even if it has since been removed.
    pub fn knows(&self, replica: ReplicaId) -> bool {
        self.known().contains_key(&replica)
    }

    /// Records a replica's first store id, and rejects any different one.
    pub async fn admit(&self, replica: ReplicaId, store_id: StoreId) -> Result<(), InboundError> {
        match self.store_of(replica) {
            None => {}
            Some(known) if known == store_id => return Ok(()),
            Some(_) => {
                if self.refused().insert((replica, store_id)) {
                    tracing::warn!(
                        replica = u64::from(replica),
                        "rejected a wiped replica: its data directory has changed"
                    );
                }
                return Err(InboundError::Wiped(wiped(replica)));
            }
        }
        let mut batch = Batch::default();
        batch.put(keys::peer(replica), store_id.get().to_le_bytes().to_vec());
        // Sync before accepting the message, so that a restart cannot forget the id.
        let written = self.store.write_as(Tree::Meta, batch, Durability::Synced).await;
        written.map_err(|e| InboundError::Raft(e.to_string()))?;
        self.known().entry(replica).or_insert(store_id);
        Ok(())
    }

    /// Records that the leader of `term` conflicts with our committed entry at `index`. The peers are then asked
    /// whether this replica was left behind.
    pub async fn differs_from(&self, index: u64, term: u64) {
        self.contradicted_in.store(term, Ordering::Release);
        self.forked_at(index).await;
    }

    /// The first index at which another replica's log is known to differ from this one's.
    pub fn first_difference(&self) -> Option<u64> {
        Some(self.differs_from.load(Ordering::Acquire)).filter(|index| *index != u64::MAX)
    }

    /// Another replica has a different history at this index. The other members decide which of the two is left behind.
    pub async fn forked_at(&self, index: u64) {
        let is_news = self.differs_from.fetch_min(index, Ordering::AcqRel) > index;
        match self.is_left_behind.load(Ordering::Acquire) {
            true if is_news => self.persist_contradicted().await,
            true => {}
            false => self.doubt(),
        }
    }

    /// Permanently marks this replica as left behind, which preserves its data. Requires a majority's confirmation.
    async fn mark_left_behind(&self) {
        if self.is_left_behind.swap(true, Ordering::AcqRel) {
            return;
        }
        tracing::error!(
            "the cluster continued without entries that this replica committed: the replica is excluded and its data \
             directory is preserved"
        );
        self.persist_contradicted().await;
    }

    async fn persist_contradicted(&self) {
        let mut batch = Batch::default();
        let from = self.differs_from.load(Ordering::Acquire);
        batch.put(keys::CONTRADICTED.to_vec(), from.to_le_bytes().to_vec());
        if let Err(error) = self.store.write_as(Tree::Meta, batch, Durability::Synced).await {
            tracing::error!(%error, "cannot persist the left-behind state; it will be lost on restart");
        }
    }

    /// Whether this replica was left behind, or the leader of `term` conflicts with its committed entries.
    pub fn is_contradicted_in(&self, term: u64) -> bool {
        self.contradicted_from().is_some() || self.contradicted_in.load(Ordering::Acquire) == term
    }

    /// The first conflicting index, if this replica was left behind.
    pub fn contradicted_from(&self) -> Option<u64> {
        self.is_left_behind.load(Ordering::Acquire).then(|| self.differs_from.load(Ordering::Acquire))
    }

    /// The highest durable state reported for `replica`, directly or through the leader.
    pub fn had(&self, replica: ReplicaId) -> DurableState {
        self.durable_states().get(&replica).copied().unwrap_or_default()
    }

    /// Records the members' reported durable states. A recorded state never decreases.
    pub async fn remember(&self, members: &[Progress]) {
        let mut batch = Batch::default();
        {
            let mut all_had = self.durable_states();
            for Progress { replica, had, .. } in members.iter().filter(|member| member.replica != self.me) {
                let known = all_had.entry(*replica).or_default();
                if !had.is_in(*known) {
                    *known = known.and(*had);
                    batch.put(keys::had(*replica), known.to_bytes());
                }
            }
        }
        // No sync is needed: reports already lag by a second.
        if !batch.is_empty()
            && let Err(error) = self.store.write(Tree::Meta, batch).await
        {
            tracing::debug!(%error, "cannot persist peer log positions");
        }
    }

    /// Every data directory that is known, this replica's own included.
    pub fn all(&self) -> Vec<(ReplicaId, StoreId)> {
        let mut all = self.known().clone();
        all.insert(self.me, self.own_store);
        all.into_iter().collect()
    }

    /// Checks that a message is addressed to this store id; `None` matches any. One sender is not trusted, so a
    /// mismatch only makes this replica ask its peers whether it was wiped.
    pub fn check_addressee(&self, to_store: Option<StoreId>) -> Result<(), InboundError> {
        if to_store.is_none_or(|to_store| to_store == self.own_store) {
            return Ok(());
        }
        self.doubt();
        Err(InboundError::Wiped(wiped(self.me)))
    }

    /// Starts polling the peers about a possible eviction. Only the replies to these polls can confirm the eviction.
    pub fn doubt(&self) {
        *self.doubted.lock() = Some(Instant::now());
    }

    /// Stops this replica without further confirmation. The first reason is kept.
    pub fn stop(&self, why: Stop) {
        self.stop.send_if_modified(|stop| {
            let first = stop.is_none();
            stop.get_or_insert(why);
            first
        });
    }

    /// Records an eviction notice that member `by` returned when called at its own address.
    pub fn record_eviction_notice(&self, by: ReplicaId, why: Stop) {
        // Stop without waiting for a majority, because only the recovered replica knows that this cluster was
        // superseded.
        if matches!(why.reason, StopReason::Superseded(_)) {
            return self.stop(Stop { replica: self.me, ..why });
        }
        // A replica without committed entries cannot have been left behind.
        let has_nothing = || DurableState::committed_in(&self.store, None).is_ok_and(|had| had.last == (0, 0));
        let is_no_news = why.reason == StopReason::LeftBehind && (self.contradicted_from().is_some() || has_nothing());
        if why.replica != self.me || is_no_news {
            return;
        }
        let word = (why, Instant::now());
        let is_new = self.words.borrow().get(&by).is_none_or(|(before, _)| !before.reason.is_like(&word.0.reason));
        if is_new {
            tracing::warn!(by = u64::from(by), why = %word.0, "a peer reports that this replica must stop");
        }
        self.words.send_modify(|words| {
            words.retain(|_, (_, at)| at.elapsed() < NOTICE_LIFETIME);
            words.insert(by, word);
        });
    }

    /// Whether `peer` recently reported that this replica was removed.
    pub(crate) fn reports_removal(&self, peer: ReplicaId) -> bool {
        let reports = self.words.borrow();
        reports
            .get(&peer)
            .is_some_and(|(stop, at)| stop.reason == StopReason::Removed && at.elapsed() < NOTICE_LIFETIME)
    }

    /// Whether any peer recently reported that this replica must stop.
    pub fn is_doubted(&self) -> bool {
        let doubted = *self.doubted.lock();
        let reported = self.words.borrow().values().map(|(_, at)| *at).max();
        doubted.max(reported).is_some_and(|at| at.elapsed() < EVICTION_POLL_DURATION)
    }

    /// Stops this replica once `needed` of the `others` send eviction notices with the same reason. For `LeftBehind`,
    /// calls `disable_voting` instead. Never returns.
    pub async fn heed(
        &self,
        others: impl Fn(&StopReason) -> BTreeSet<ReplicaId>,
        needed: impl Fn(usize) -> usize,
        disable_voting: impl Fn(),
    ) {
        let mut words = self.words.subscribe();
        while words.changed().await.is_ok() {
            let mut said = words.borrow_and_update().clone();
            said.retain(|_, (_, at)| at.elapsed() < NOTICE_LIFETIME);
            let is_confirmed = |stop: &&Stop| {
                let others = others(&stop.reason);
                let agree =
                    others.iter().filter_map(|id| said.get(id)).filter(|(other, _)| other.reason.is_like(&stop.reason));
                agree.count() >= needed(others.len())
            };
            if let Some(stop) = said.values().map(|(stop, _)| stop).find(is_confirmed) {
                match stop.reason {
                    StopReason::LeftBehind => {
                        disable_voting();
                        self.mark_left_behind().await;
                    }
                    _ => self.stop(stop.clone()),
                }
            }
        }
    }

    /// Waits until this replica must stop, and returns the reason.
    pub async fn stopped(&self) -> Stop {
        let mut stop = self.stop.subscribe();
        let stop = stop.wait_for(Option::is_some).await.ok().and_then(|stop| stop.clone());
        // `self` owns the sender, so the wait cannot fail.
        let Some(stop) = stop else { return std::future::pending().await };
        if let StopReason::Superseded(successor) = &stop.reason {
            // Persist the successor cluster's id, because that cluster may be unreachable at the next startup.
            let mut batch = Batch::default();
            batch.put(keys::SUCCESSOR.to_vec(), successor.clone().into_bytes());
            if let Err(error) = self.store.write_as(Tree::Meta, batch, Durability::Synced).await {
                tracing::error!(%error, "cannot record that the cluster was superseded");
            }
        }
        stop
    }

    fn durable_states(&self) -> parking_lot::MutexGuard<'_, BTreeMap<ReplicaId, DurableState>> {
        self.had.lock()
    }

    fn refused(&self) -> parking_lot::MutexGuard<'_, BTreeSet<(ReplicaId, StoreId)>> {
        self.refused.lock()
    }

    fn known(&self) -> parking_lot::MutexGuard<'_, BTreeMap<ReplicaId, StoreId>> {
        self.known.lock()
    }
}

/// The eviction notice for a replica whose store id has changed.
pub fn wiped(replica: ReplicaId) -> Stop {
    Stop { replica, reason: StopReason::Wiped }
}
