//! The receiving side of the peer protocol, called by `unum_frontend`.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use openraft::async_runtime::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, TransferLeaderRequest, VoteResponse};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use unum_proto::model::{ClusterId, ReplicaId};
use unum_proto::wire::{OwnsReply, OwnsRequest, RaftMessage};
use unum_storage::StoreId;

use super::channels::Destination;
use super::codec::{self, AppendReply, Candidacy, Message};
use super::error::InboundError;
use super::leader_check::Transfers;
use super::peer_client::PeerClient;
use super::roster::Roster;
use super::store_ids::Peers;
use super::validate::InvalidMessage;
use super::{leader_check, validate};
use crate::log::codec::log_id;
use crate::log::fingerprint::Fingerprint;
use crate::log::store::{LoggedTerms, StoredVote};
use crate::membership::eviction::{Stop, StopReason};
use crate::recovery::durable_state::DurableState;
use crate::recovery::vote_guard::VoteGuard;
use crate::snapshot::resume::PartialSnapshot;
use crate::state_machine::Raft;
use crate::types::{LogId, ReadIndex, TypeConfig, Vote};

/// How long a member has to confirm its store id. At startup, a member sends messages before it serves requests.
const STORE_ID_TIMEOUT: Duration = Duration::from_secs(1);

/// Delays the rejection of entries that conflict with committed ones, to throttle the leader's retries.
const CONTRADICTED_PAUSE: Duration = Duration::from_millis(200);

/// Checks the sender and content of peer messages, then passes them to Raft.
#[derive(Clone)]
pub struct Inbound {
    pub(super) raft: Raft,
    pub(super) known: LocalState,
    /// Allows one incoming Raft snapshot at a time, because each needs a temporary file and memory for a whole catalog
    /// state.
    pub(super) receiving: Arc<Semaphore>,
    pub(super) partial: PartialSnapshot,
    /// When the leader last sent entries or a heartbeat.
    heard: Arc<Mutex<Option<Instant>>>,
}

impl std::fmt::Debug for Inbound {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Inbound").field("me", &self.known.me).finish_non_exhaustive()
    }
}

/// The local state against which messages are validated.
#[derive(Clone)]
pub(crate) struct LocalState {
    pub cluster_id: ClusterId,
    pub me: ReplicaId,
    pub roster: Roster,
    /// The members' store ids.
    pub peers: Peers,
    /// The latest announced leadership transfer.
    pub transfers: Transfers,
    pub peer_client: PeerClient,
    pub stored_vote: StoredVote,
    pub logged_terms: LoggedTerms,
    /// Restricts participation after a possible rollback.
    pub standing: VoteGuard,
    /// Where raft snapshots are written while they are received.
    pub scratch: PathBuf,
    pub memory_limit_bytes: fn() -> u64,
}

impl Inbound {
    pub(crate) fn new(raft: Raft, known: LocalState) -> Self {
        let receiving = Arc::new(Semaphore::new(1));
        Self { raft, known, receiving, partial: PartialSnapshot::default(), heard: Arc::default() }
    }

    /// Whether the leader has sent entries or a heartbeat in the last `within`.
    pub(crate) fn has_leader_contact(&self, within: Duration) -> bool {
        let heard = *self.heard.lock();
        heard.is_some_and(|at| at.elapsed() < within)
    }

    /// Rejects messages from another cluster, and fences the cluster that this one replaced.
    pub fn check_cluster(&self, cluster_id: u64) -> Result<(), InboundError> {
        if cluster_id == self.known.cluster_id.get() {
            return Ok(());
        }
        if self.known.peers.predecessor().is_some_and(|predecessor| predecessor.get() == cluster_id) {
            self.known.peers.saw_old_cluster();
            let reason = StopReason::Superseded(self.known.cluster_id.to_string());
            return Err(InboundError::Superseded(Stop { replica: 0.into(), reason }));
        }
        let remedy = if self.known.peers.original().is_some_and(|original| original.get() == cluster_id) {
            self.known.peers.saw_old_cluster();
            crate::health::alarm::ORIGINAL_RUNNING
        } else {
            "check the peer addresses and whether the cluster was bootstrapped again"
        };
        Err(InboundError::Misdirected(format!(
            "a message for cluster {cluster_id:016x} reached replica {} of cluster {}; {remedy}",
            self.known.me, self.known.cluster_id,
        )))
    }

    /// Rejects messages addressed to another replica.
    pub fn check_me(&self, to: ReplicaId) -> Result<(), InboundError> {
        match self.known.me {
            me if me == to => Ok(()),
            me => Err(InboundError::Misdirected(format!(
                "a message for replica {to} reached replica {me}; check the peer addresses"
            ))),
        }
    }

    /// Decodes a Raft message after checking its cluster, sender, recipient and store ids.
    pub(super) async fn open<T: Message>(&self, message: &RaftMessage) -> Result<(ReplicaId, T), InboundError> {
        self.check_cluster(message.cluster_id)?;
        self.check_me(message.to.into())?;
        let from = ReplicaId::from(message.from);
        // A leader that was removed leads until its removal is committed.
        let is_known = from != self.known.me && (self.known.roster.votes(from).is_some() || self.follows(from));
        let Some(from_store) = StoreId::from_u64(message.from_store).filter(|_| is_known) else {
            self.known.roster.signal_unknown_sender();
            return Err(InboundError::Stranger(from));
        };
        self.known.peers.check_addressee(StoreId::from_u64(message.to_store))?;
        self.meet(from, from_store).await?;
        Ok((from, codec::decode(&message.body)?))
    }

    /// The term of the stored vote, or `None` while this replica is joining and its log has no membership.
    pub(super) fn known_term(&self) -> Option<u64> {
        self.known
            .stored_vote
            .vote()
            .map(|vote| vote.leader_id.term)
            .filter(|_| !self.known.roster.members().is_empty())
    }

    /// Whether the stored vote recognizes `leader` as elected.
    fn follows(&self, leader: ReplicaId) -> bool {
        self.known.stored_vote.vote().is_some_and(|vote| vote.committed && vote.leader_id.voted_for == leader)
    }

    /// Checks a member's store id. The first id is recorded permanently, so it is confirmed at the member's own
    /// address.
    pub async fn meet(&self, member: ReplicaId, store: StoreId) -> Result<(), InboundError> {
        let LocalState { peers, roster, peer_client, .. } = &self.known;
        if peers.store_of(member).is_none() {
            let addr = roster.addr(member).ok_or(InboundError::Stranger(member))?;
            match peer_client.owns(Destination { replica: member, addr: &addr }, store, STORE_ID_TIMEOUT).await {
                Ok(true) => {}
                Ok(false) => return Err(InvalidMessage(format!("replica {member} has another data directory")).into()),
                Err(error) => return Err(InboundError::Unconfirmed(member, error.to_string())),
            }
        }
        peers.admit(member, store).await
    }

    /// Whether a data directory is this replica's.
    pub fn owns(&self, request: OwnsRequest) -> Result<OwnsReply, InboundError> {
        self.check_cluster(request.cluster_id)?;
        let peers = &self.known.peers;
        let (owns, process) = (peers.own_store().get() == request.store, peers.process());
        if owns && ![0, process].contains(&request.process) {
            peers.saw_duplicate(self.known.me);
        }
        Ok(OwnsReply { owns, process })
    }

    /// This replica's current term and last log entry.
    pub(crate) fn has(&self) -> DurableState {
        DurableState { term: self.promised().0, last: self.known.logged_terms.last() }
    }

    /// Whether a peer's committed position `had` conflicts with the entries committed here.
    pub(crate) fn contradicts(&self, had: DurableState) -> bool {
        let Some(committed) = self.last_committed().filter(|_| had != DurableState::default()) else { return false };
        let last = log_id(had.last.0, had.last.1);
        // A later committed entry cannot have an earlier term.
        (last.index > committed.index && last < committed)
            || self.known.logged_terms.contradicted_by(std::iter::once(last), committed).is_some()
    }

    /// The fingerprint that this replica includes in its progress reports.
    pub(crate) fn reported_fingerprint(&self, had: DurableState) -> Option<Fingerprint> {
        let log = &self.known.logged_terms;
        let disputed = self.known.peers.first_difference().and_then(|index| log.fingerprint_at(index));
        disputed.or_else(|| log.fingerprint(log_id(had.last.0, had.last.1)))
    }

    /// Whether the entry that a peer reported shows that its log has diverged from this replica's. `had` is the peer's
    /// durable state: a different term matters only if both replicas have committed that index.
    pub(crate) fn disputes(&self, reported: Fingerprint, had: DurableState) -> bool {
        let log = &self.known.logged_terms;
        let contradicted = |committed| log.contradicted_by(std::iter::once(reported.id), committed);
        log.is_forked_at(reported)
            || (reported.id.index <= had.last.1 && self.last_committed().and_then(contradicted).is_some())
    }

    /// The fingerprint of the entry at a read index.
    pub fn fingerprint(&self, read: ReadIndex) -> Option<Fingerprint> {
        self.known.logged_terms.fingerprint(log_id(read.term, read.index))
    }

    /// The current term, and the replica that this one voted for or follows in it.
    pub fn promised(&self) -> (u64, ReplicaId) {
        self.known.stored_vote.vote().map_or((0, 0.into()), |vote| (vote.leader_id.term, vote.leader_id.voted_for))
    }

    /// Verifies a claim to lead a new term against the membership and the other voters.
    pub(super) async fn check_leader(&self, from: ReplicaId, vote: &Vote) -> Result<(), InboundError> {
        // Only a new term needs confirmation. Raft itself checks the others against the stored vote.
        if vote.leader_id.term <= self.promised().0 {
            return Ok(());
        }
        let LocalState { roster, me, peer_client, .. } = &self.known;
        if roster.votes(from) != Some(true) && !self.follows(from) {
            roster.signal_unknown_sender();
            return Err(InvalidMessage(format!("replica {from} claims leadership but is not a known voter")).into());
        }
        let addr = roster.addr(from).ok_or(InboundError::Stranger(from))?;
        let votes_here = roster.votes(*me) == Some(true);
        match leader_check::is_elected(
            vote,
            Destination { replica: from, addr: &addr },
            roster.others([*me, from]),
            votes_here,
            peer_client,
        )
        .await
        {
            true => Ok(()),
            false => {
                let term = vote.leader_id.term;
                Err(InvalidMessage(format!(
                    "replica {from} claims leadership in term {term}, but no other replica confirms it"
                ))
                .into())
            }
        }
    }

    /// The last entry of the log that is known to be committed.
    pub(crate) fn committed_in_log(&self) -> Option<LogId> {
        self.known.logged_terms.committed()
    }

    pub(super) fn last_committed(&self) -> Option<LogId> {
        self.raft.metrics().borrow_watched().local_committed
    }

    pub(super) fn reply<T: Message, E: std::fmt::Display>(
        &self,
        result: Result<T, E>,
    ) -> Result<RaftMessage, InboundError> {
        let body = codec::encode(&result.map_err(|e| InboundError::Raft(e.to_string()))?);
        let (from, from_store) = (self.known.me, self.known.peers.own_store().get());
        Ok(RaftMessage {
            cluster_id: self.known.cluster_id.get(),
            to: 0,
            body,
            from: from.into(),
            from_store,
            to_store: 0,
            fingerprints: Vec::new(),
        })
    }

    /// Handles AppendEntries, including heartbeats. Never lets a leader overwrite committed entries.
    pub async fn append_entries(&self, message: RaftMessage) -> Result<RaftMessage, InboundError> {
        let (from, request) = self.open::<AppendEntriesRequest<TypeConfig>>(&message).await?;
        if let Err(higher) = self.known.standing.follows(request.vote.leader_id.term, self.has())? {
            return self.reply(Ok::<_, String>(AppendReply::HigherVote(higher)));
        }
        validate::append(&request, from, self.known_term())?;
        // A deposed leader may legitimately have conflicting entries. Raft replies to it with the newer vote.
        let is_old = request.vote.leader_id.term < self.promised().0;
        if let Some(committed) = self.last_committed().filter(|_| !is_old) {
            let ids = request.prev_log_id.into_iter().chain(request.entries.iter().map(|entry| entry.log_id));
            let log = &self.known.logged_terms;
            let resent =
                request.entries.iter().filter(|entry| log.fingerprint(entry.log_id).is_some()).map(Fingerprint::of);
            let fingerprints = message.fingerprints.iter().map(|sent| Fingerprint::from(*sent)).chain(resent);
            let forked = fingerprints.filter(|sent| log.is_forked_at(*sent)).map(|sent| sent.id).min();
            if let Some(wrong) = log.contradicted_by(ids, committed).into_iter().chain(forked).min() {
                // Keep our committed entries, which may be the only copy. A majority of peers must confirm that the
                // cluster continued without them.
                let is_elected = self.check_leader(from, &request.vote).await.is_ok();
                let term = request.vote.leader_id.term;
                if is_elected && (forked.is_some() || term > self.promised().0 || self.follows(from)) {
                    self.known.peers.differs_from(wrong.index, term).await;
                    // Make the leader backtrack, which reveals the first index at which the logs differ.
                    if request.prev_log_id == Some(wrong) {
                        return self.reply(Ok::<_, String>(AppendReply::Conflict));
                    }
                    // The leader retries immediately, so slow it down.
                    tokio::time::sleep(CONTRADICTED_PAUSE).await;
                }
                return Err(InvalidMessage(format!("log entry {wrong} conflicts with a committed entry")).into());
            }
        }
        self.check_leader(from, &request.vote).await?;
        if !is_old {
            *self.heard.lock() = Some(Instant::now());
        }
        let last = codec::last_log_id(&request);
        self.reply(self.raft.append_entries(request).await.map(|result| AppendReply::new(result, last)))
    }

    /// Handles RequestVote.
    pub async fn vote(&self, message: RaftMessage) -> Result<RaftMessage, InboundError> {
        let Candidacy { mut request, follows_transfer } = self.open_candidacy(&message).await?;
        if let Err(given) = self.known.standing.votes(&request, self.has())? {
            return self.reply(Ok::<_, String>(self.denied(given)));
        }
        // A transfer overrides the leader's lease, so honor the flag only if the leader announced it.
        if follows_transfer {
            request.leadership_transfer_from = self.known.transfers.announcer(request.vote.leader_id.voted_for).await;
        }
        self.reply(self.raft.vote(request).await)
    }

    /// Handles a pre-vote, with which a candidate checks that it could win before it increments its term.
    pub async fn pre_vote(&self, message: RaftMessage) -> Result<RaftMessage, InboundError> {
        let request = self.open_candidacy(&message).await?.request;
        if let Err(given) = self.known.standing.votes(&request, self.has())? {
            return self.reply(Ok::<_, String>(self.denied(given)));
        }
        self.reply(self.raft.pre_vote(request).await)
    }

    fn denied(&self, given: Vote) -> VoteResponse<TypeConfig> {
        let (term, index) = self.has().last;
        VoteResponse::new(given, Some(log_id(term, index)), false)
    }

    async fn open_candidacy(&self, message: &RaftMessage) -> Result<Candidacy, InboundError> {
        let (from, candidacy) = self.open::<Candidacy>(message).await?;
        validate::candidacy(&candidacy.request, from, self.known_term())?;
        Ok(candidacy)
    }

    /// Handles the leader's announcement of a transfer to this or another replica.
    pub async fn transfer_leader(&self, message: RaftMessage) -> Result<RaftMessage, InboundError> {
        let (from, request) = self.open::<TransferLeaderRequest<TypeConfig>>(&message).await?;
        validate::transfer(&request, from, self.known_term())?;
        // The target would campaign immediately, even with its election timer disabled.
        if *request.to_node_id() == self.known.me && !self.known.standing.may_campaign(self.has()) {
            return Err(InboundError::Returning("it cannot become leader until it has caught up".into()));
        }
        if self.known.stored_vote.vote().as_ref() == Some(request.from_leader()) {
            self.known.transfers.transferred(&request);
        }
        self.reply(self.raft.handle_transfer_leader(request).await)
    }
}
