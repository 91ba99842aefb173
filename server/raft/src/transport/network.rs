//! The network client through which openraft sends its messages to peers.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, VoteRequest, VoteResponse,
};
use openraft::{BasicNode, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use tonic::transport::Channel;
use unum_common::log_throttle::LogThrottle;
use unum_proto::model::{ClusterId, ReplicaId};
use unum_proto::wire::replica_client::ReplicaClient;
use unum_proto::wire::{RaftMessage, ReceivedRequest, SnapshotPart, SnapshotPiece};
use unum_storage::StoreId;

use super::channels::{Channels, Destination, Purpose};
use super::codec::{self, AppendReply, Candidacy, Message};
use super::leader_check::Transfers;
use super::store_ids::Peers;
use super::{commit_notices, stop, validate};
use crate::log::store::LoggedTerms;
use crate::snapshot::format::{Content, RaftSnapshot, Shipped};
use crate::snapshot::log_pin::LogPins;
use crate::types::{TypeConfig, Vote};

type RpcError = RPCError<TypeConfig>;

/// How long a follower may take to write one message's entries. Allows for several consecutive 100 ms disk stalls.
const APPEND_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a snapshot transfer or its installation may go without progress. There is no overall timeout.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);

/// The timeout for asking the receiver where to resume a transfer.
const RECEIVED_TIMEOUT: Duration = Duration::from_secs(10);

/// The chunk size of a snapshot transfer, which bounds the data resent after an interruption.
const SNAPSHOT_PIECE_BYTES: usize = 64 * 1024;

/// Makes the clients to other replicas.
#[derive(Debug, Clone)]
pub struct Network {
    cluster_id: ClusterId,
    me: ReplicaId,
    channels: Channels,
    peers: Peers,
    transfers: Transfers,
    sending: LogPins,
    log: LoggedTerms,
}

impl Network {
    /// Creates the client factory for replica `me`.
    pub fn new(
        cluster_id: ClusterId,
        me: ReplicaId,
        channels: Channels,
        peers: Peers,
        transfers: Transfers,
        sending: LogPins,
        log: LoggedTerms,
    ) -> Self {
        Self { cluster_id, me, channels, peers, transfers, sending, log }
    }

    fn peer(&self, target: ReplicaId, node: &BasicNode, purpose: Purpose) -> Peer {
        Peer { network: self.clone(), target, addr: node.addr.clone(), purpose }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Peer;

    async fn new_client(&mut self, target: ReplicaId, node: &BasicNode) -> Peer {
        self.peer(target, node, Purpose::Log)
    }

    async fn new_heartbeat_client(&mut self, target: ReplicaId, node: &BasicNode) -> Peer {
        self.peer(target, node, Purpose::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: ReplicaId, node: &BasicNode) -> Peer {
        self.peer(target, node, Purpose::Snapshot)
    }
}

/// A client to one replica for one purpose.
#[derive(Debug)]
pub struct Peer {
    network: Network,
    target: ReplicaId,
    /// The target's address when this client was created.
    addr: String,
    purpose: Purpose,
}

impl Peer {
    fn message<T: Message>(&self, body: &T) -> RaftMessage {
        RaftMessage {
            cluster_id: self.network.cluster_id.get(),
            to: self.target.into(),
            body: codec::encode(body),
            from: self.network.me.into(),
            from_store: self.network.peers.own_store().get(),
            to_store: self.network.peers.store_of(self.target).map_or(0, StoreId::get),
            fingerprints: Vec::new(),
        }
    }

    /// Returns a client and its target address.
    fn client(&self) -> Result<(ReplicaClient<Channel>, String), RpcError> {
        // A diverged replica must not send Raft messages. It may have been elected before it detected the divergence,
        // and its heartbeats would keep the other members from electing a leader.
        if self.network.peers.contradicted_from().is_some() {
            return Err(Unreachable::from_string("this replica was left behind").into());
        }
        let client = self.network.channels.client(Destination { replica: self.target, addr: &self.addr }, self.purpose);
        client.map_err(|e| Unreachable::from_string(format!("{}: {e}", self.addr)).into())
    }

    /// Sends one message within `timeout` and reads the answer.
    async fn call<Q: Message, A: Message, F>(
        &self,
        action: RPCTypes,
        timeout: Duration,
        request: &Q,
        send: impl FnOnce(ReplicaClient<Channel>, RaftMessage) -> F,
    ) -> Result<A, RpcError>
    where
        F: Future<Output = Result<tonic::Response<RaftMessage>, tonic::Status>>,
    {
        let (client, at) = self.client()?;
        let sent = send(client, self.message(request));
        let reply = tokio::time::timeout(timeout, sent)
            .await
            .map_err(|_| Timeout { action, id: self.network.me, target: self.target, timeout })?
            .map_err(|status| self.failed(status, &at))?;
        self.decode(reply.into_inner()).await
    }

    async fn decode<A: Message>(&self, reply: RaftMessage) -> Result<A, RpcError> {
        // Reject replies from a wiped replica.
        if let Some(from_store) = StoreId::from_u64(reply.from_store) {
            self.network.peers.admit(self.target, from_store).await.map_err(Unreachable::from_string)?;
        }
        codec::decode(&reply.body).map_err(|e| NetworkError::from_string(e).into())
    }

    /// Rejects an implausible term in a reply, because Raft would adopt it permanently.
    fn check_vote(&self, sent: &Vote, answered: &Vote) -> Result<(), RpcError> {
        validate::vote(answered, Some(sent.leader_id.term)).map_err(|untrue| self.invalid_response(untrue.to_string()))
    }

    /// The number of bytes that the target kept from an interrupted snapshot transfer.
    async fn received(&self, client: &mut ReplicaClient<Channel>, content: u64, at: &str) -> Result<u64, RpcError> {
        let (cluster_id, from) = (self.network.cluster_id.get(), self.network.me.into());
        let asked = client.received(ReceivedRequest { cluster_id, content, from });
        let late = |_| Timeout {
            action: RPCTypes::InstallSnapshot,
            id: self.network.me,
            target: self.target,
            timeout: RECEIVED_TIMEOUT,
        };
        let reply = tokio::time::timeout(RECEIVED_TIMEOUT, asked).await.map_err(late)?;
        Ok(reply.map_err(|status| self.failed(status, at))?.into_inner().bytes)
    }

    fn invalid_response(&self, what: String) -> RpcError {
        static LOG: LogThrottle = LogThrottle::new();
        if let Some(left_out) = LOG.now() {
            tracing::warn!(replica = u64::from(self.target), what, left_out, "invalid peer response");
        }
        NetworkError::from_string(format!("replica {}: {what}", self.target)).into()
    }

    fn failed(&self, status: tonic::Status, at: &str) -> RpcError {
        if status.code() == tonic::Code::NotFound {
            self.network.channels.is_not_at(self.target, at);
        }
        // The eviction notice may concern this replica or the receiver. `record_eviction_notice` ignores a notice about
        // the receiver.
        if let Some(stop) = stop::from_status(&status) {
            self.network.peers.record_eviction_notice(self.target, stop);
        }
        from_status(status)
    }
}

fn from_status(status: tonic::Status) -> RpcError {
    match status.code() {
        tonic::Code::Unavailable => Unreachable::from_string(status).into(),
        _ => NetworkError::from_string(status).into(),
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = RaftSnapshot;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<AppendResult<TypeConfig>, RpcError> {
        // Ending the stream lets the leader purge its log. openraft then sends the follower a snapshot.
        if request.entries.first().is_some_and(|first| self.network.sending.is_released(first.log_id.index)) {
            return Err(Unreachable::from_string("the follower lags too far behind, and needs a snapshot").into());
        }

        // openraft suggests the heartbeat interval as the timeout of every RPC, which would treat a disk stall as a
        // dead replica.
        let timeout = match self.purpose {
            Purpose::Heartbeat => option.hard_ttl(),
            _ => APPEND_TIMEOUT,
        };
        let referenced = [request.prev_log_id, request.leader_commit].into_iter().flatten();
        let fingerprints = referenced.filter_map(|id| self.network.log.fingerprint(id)).map(Into::into).collect();
        let answer: AppendReply = self
            .call(RPCTypes::AppendEntries, timeout, &request, |mut client, message| async move {
                client.append_entries(RaftMessage { fingerprints, ..message }).await
            })
            .await?;
        if let AppendReply::HigherVote(vote) = &answer {
            self.check_vote(&request.vote, vote)?;
        }
        answer.result_of(&request).map_err(|why| self.invalid_response(why))
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<TypeConfig>, RpcError>>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + openraft::OptionalSend + Unpin + 'static,
    {
        let requests =
            commit_notices::coalesced(requests, |request| request.entries.is_empty(), commit_notices::HOLD_MAX);
        stream_append_sequential(self, requests.boxed(), option)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let vote = |mut client: ReplicaClient<Channel>, message| async move { client.vote(message).await };
        let answer: VoteResponse<TypeConfig> =
            self.call(RPCTypes::Vote, option.hard_ttl(), &Candidacy::from(&request), vote).await?;
        self.check_vote(&request.vote, &answer.vote)?;
        Ok(answer)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let vote = |mut client: ReplicaClient<Channel>, message| async move { client.pre_vote(message).await };
        let answer: VoteResponse<TypeConfig> =
            self.call(RPCTypes::Vote, option.hard_ttl(), &Candidacy::from(&request), vote).await?;
        self.check_vote(&request.vote, &answer.vote)?;
        Ok(answer)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Shipped,
        cancel: impl Future<Output = ReplicationClosed> + openraft::OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let (mut client, at) = self.client()?;
        let content = snapshot.snapshot.content;
        let from = self.received(&mut client, content.id(), &at).await?.min(content.bytes());
        // Pin the log that the receiver will need after the snapshot.
        let transfer = self.network.sending.begin(snapshot.meta.last_log_id.map_or(0, |last| last.index));
        let taken = Arc::new(AtomicU64::new(0));
        let pieces = pieces(self.message(&(vote, snapshot.meta)), content, from, Arc::clone(&taken));
        let sent = client.install_snapshot(pieces);
        let timed_out = Timeout {
            action: RPCTypes::InstallSnapshot,
            id: self.network.me,
            target: self.target,
            timeout: STALL_TIMEOUT,
        };
        let reply = tokio::select! {
            closed = cancel => return Err(closed.into()),
            () = stalls(&taken) => return Err(timed_out.into()),
            () = transfer.given_up() => return Err(timed_out.into()),
            reply = sent => reply.map_err(|status| self.failed(status, &at))?,
        };
        let answer: SnapshotResponse<TypeConfig> = self.decode(reply.into_inner()).await?;
        self.check_vote(&vote, &answer.vote)?;
        Ok(answer)
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<openraft::raft::TransferLeaderResponse<TypeConfig>, RpcError> {
        // Record the transfer here too, so that this replica honors the target's vote request.
        self.network.transfers.transferred(&request);
        self.call(RPCTypes::TransferLeader, option.hard_ttl(), &request, |mut client, message| async move {
            client.transfer_leader(message).await
        })
        .await
    }
}

/// Returns once the chunk counter has not advanced for `STALL_TIMEOUT`. A slow link alone does not trigger this.
async fn stalls(taken: &AtomicU64) {
    let mut before = None;
    loop {
        let now = taken.load(Ordering::Relaxed);
        if before.replace(now) == Some(now) {
            return;
        }
        tokio::time::sleep(STALL_TIMEOUT).await;
    }
}

/// Streams the header, then checksummed chunks from offset `from`. A read error ends the stream early, which the
/// receiver detects.
fn pieces(
    message: RaftMessage,
    content: Arc<Content>,
    from: u64,
    taken: Arc<AtomicU64>,
) -> impl Stream<Item = SnapshotPiece> + Send + 'static {
    let part = SnapshotPart { content: content.id(), from, bytes: content.bytes() };
    let first = SnapshotPiece { message: Some(message), data: Vec::new(), crc32: 0, part: Some(part) };
    let data = futures::stream::unfold(from, move |at| {
        taken.fetch_add(1, Ordering::Relaxed);
        let content = Arc::clone(&content);
        let read = tokio::task::spawn_blocking(move || content.read_at(at, SNAPSHOT_PIECE_BYTES));
        async move {
            let data = match read.await.map_err(io::Error::other).flatten() {
                Ok(data) => data,
                Err(error) => {
                    tracing::error!(%error, at, "a raft snapshot cannot be read");
                    return None;
                }
            };
            let next = at + data.len() as u64;
            let piece =
                |data: Vec<u8>| SnapshotPiece { message: None, crc32: crc32fast::hash(&data), data, part: None };
            (!data.is_empty()).then(|| (piece(data), next))
        }
    });
    futures::stream::once(async { first }).chain(data)
}
