//! The Byzantine member: joins the cluster, receives peer messages and leaves.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;

use anyhow::Context;
use futures::StreamExt;
use parking_lot::{Mutex, MutexGuard};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Server;
use tonic::{Request, Response, Status, Streaming};
use unum_client::Change;
use unum_proto::wire::replica_server::{Replica, ReplicaServer};
use unum_proto::wire::{self, RaftMessage};

use super::messages::{Append, Forger, LogId, Vote, decoded, encoded};
use crate::harness::cluster::{Cluster, until};

/// The ID of the member's nonexistent data directory.
const STORE: u64 = 666;

/// The maximum message size, which matches the limit of real replicas.
const MESSAGE_BYTES_MAX: usize = 4 * 1024 * 1024;

/// A Byzantine member. Dropping it leaves the cluster with an unreachable member.
#[derive(Debug)]
pub struct Member {
    /// The member's replica ID.
    pub id: u64,
    cluster_id: u64,
    peer: PeerService,
    server: JoinHandle<()>,
}

#[derive(Debug, Default)]
struct Observed {
    leader: Option<Vote>,
    last: Option<LogId>,
    claimed: Option<Vote>,
    stores: BTreeMap<u64, u64>,
}

/// State learned from incoming messages, shared by clones.
#[derive(Debug, Clone, Default)]
struct PeerService {
    id: u64,
    cluster_id: u64,
    observed: Arc<Mutex<Observed>>,
}

impl PeerService {
    fn observed(&self) -> MutexGuard<'_, Observed> {
        self.observed.lock()
    }
}

impl Member {
    /// Joins the cluster as a voter or a learner.
    pub async fn join(cluster: &mut Cluster, votes: bool) -> anyhow::Result<Self> {
        let id = cluster.new_id();
        let cluster_id =
            cluster.client_of_all()?.status().await?.cluster_id.context("the cluster is not bootstrapped")?.get();
        let socket = TcpListener::bind("127.0.0.1:0").await?;
        let addr = socket.local_addr()?.to_string();
        let peer = PeerService { id, cluster_id, observed: Arc::default() };
        let service = ReplicaServer::new(peer.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
        let server = Server::builder().add_service(service).serve_with_incoming(TcpListenerStream::new(socket));
        let server = tokio::spawn(async move { drop(server.await) });
        let member = Self { id, cluster_id, peer, server };
        let add = Change::add_member(id.into(), &addr)?;
        change_membership(cluster, "the Byzantine member is added", add).await?;
        until("the leader contacts the Byzantine member", async || member.peer.observed().leader).await?;
        if votes {
            change_membership(
                cluster,
                "the Byzantine member is promoted",
                Change::PromoteMember { id: id.into(), force: false },
            )
            .await?;
        }
        Ok(member)
    }

    /// Removes this member from the cluster.
    pub async fn leave(self, cluster: &Cluster) -> anyhow::Result<()> {
        change_membership(
            cluster,
            "the Byzantine member is removed",
            Change::RemoveMember { id: self.id.into(), force: false },
        )
        .await
    }

    /// Connects to replica `to` as `from`, using the data directory IDs learned from the leader.
    pub async fn connect_as(&self, cluster: &Cluster, from: u64, to: u64) -> anyhow::Result<Forger> {
        let leader = self.leader().context("no leader has contacted the member")?;
        let at =
            |id: u64| cluster.members.iter().find(|member| member.id == id).map(|member| member.peer_addr.as_str());
        let mut asking =
            Forger::at(at(leader.replica).context("the leader has no address")?, self.cluster_id, leader.replica)
                .await?;
        (asking.from, asking.from_store) = (self.id, STORE);
        let mut stores: BTreeMap<u64, u64> = asking.report(0, 0, Vec::new()).await?.into_iter().collect();
        stores.extend(self.peer.observed().stores.iter().map(|(id, store)| (*id, *store)));
        stores.insert(self.id, STORE);
        let mut forger = Forger::at(at(to).context("an address")?, self.cluster_id, to).await?;
        (forger.from, forger.from_store) = (from, stores.get(&from).copied().unwrap_or(STORE));
        forger.to_store = stores.get(&to).copied().unwrap_or(0);
        Ok(forger)
    }

    /// The vote of the most recently observed leader.
    pub fn leader(&self) -> Option<Vote> {
        self.peer.observed().leader
    }

    /// The ID of the last entry received from the leader.
    pub fn last(&self) -> Option<LogId> {
        self.peer.observed().last
    }

    /// Makes the member claim leadership in later responses.
    pub fn claim(&self, vote: Vote) {
        self.peer.observed().claimed = Some(vote);
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.server.abort();
    }
}

async fn change_membership(cluster: &Cluster, what: &str, change: Change) -> anyhow::Result<()> {
    let client = cluster.client_of_all()?;
    let mut last = None;
    let done = until(what, async || match client.change(change.clone()).await {
        Ok(_) => Some(()),
        // An earlier attempt already removed the member.
        Err(error) if error.to_string().contains("is not a cluster member") => Some(()),
        Err(error) => {
            last = Some(error);
            None
        }
    });
    done.await.with_context(|| format!("{last:?}"))
}

type Reply<T> = Result<Response<T>, Status>;

impl PeerService {
    fn answer(&self, body: &impl serde::Serialize) -> Reply<RaftMessage> {
        let Self { id, cluster_id, .. } = *self;
        let message =
            RaftMessage { cluster_id, to: 0, body: encoded(body), from: id, from_store: STORE, ..Default::default() };
        Ok(Response::new(message))
    }

    /// Denies a vote request.
    fn refuse(&self, message: &RaftMessage) -> Reply<RaftMessage> {
        let vote = decoded::<(Vote, Option<LogId>, bool)>(&message.body).map(|(vote, ..)| vote);
        let vote = vote.ok_or_else(|| Status::invalid_argument("no vote"))?;
        self.answer(&(vote, false, None::<LogId>))
    }
}

#[tonic::async_trait]
impl Replica for PeerService {
    /// Acknowledges all entries without storing them.
    async fn append_entries(&self, request: Request<RaftMessage>) -> Reply<RaftMessage> {
        const SUCCESS: u32 = 0;
        let message = request.into_inner();
        let append: Append = decoded(&message.body).ok_or_else(|| Status::invalid_argument("no entries"))?;
        let mut observed = self.observed();
        observed.leader = Some(append.vote);
        observed.last = append.entries.last().map(|(id, _)| *id).or(append.after).max(observed.last);
        observed.stores.insert(message.from, message.from_store);
        drop(observed);
        self.answer(&SUCCESS)
    }

    async fn vote(&self, request: Request<RaftMessage>) -> Reply<RaftMessage> {
        self.refuse(&request.into_inner())
    }

    async fn pre_vote(&self, request: Request<RaftMessage>) -> Reply<RaftMessage> {
        self.refuse(&request.into_inner())
    }

    async fn transfer_leader(&self, _: Request<RaftMessage>) -> Reply<RaftMessage> {
        const OK: u32 = 0;
        self.answer(&OK)
    }

    async fn install_snapshot(&self, request: Request<Streaming<wire::SnapshotPiece>>) -> Reply<RaftMessage> {
        let mut pieces = Pin::new(Box::new(request.into_inner()));
        let head = pieces.next().await.transpose()?.and_then(|piece| piece.message);
        while pieces.next().await.transpose()?.is_some() {}
        let vote = head.and_then(|message| {
            // Decode only the vote at the start of the snapshot header.
            let body = message.body.get(1..)?;
            postcard::take_from_bytes::<Vote>(body).ok().map(|(vote, _)| vote)
        });
        self.answer(&vote.ok_or_else(|| Status::invalid_argument("missing snapshot header"))?)
    }

    async fn received(&self, _: Request<wire::ReceivedRequest>) -> Reply<wire::ReceivedReply> {
        // Claim more bytes than the snapshot has.
        Ok(Response::new(wire::ReceivedReply { bytes: u64::MAX }))
    }

    async fn read_index(&self, _: Request<wire::ReadIndexRequest>) -> Reply<wire::ReadIndexReply> {
        Err(Status::failed_precondition("not the leader"))
    }

    async fn relay(&self, _: Request<wire::RelayRequest>) -> Reply<wire::RelayReply> {
        Err(Status::failed_precondition("not the leader"))
    }

    /// Answers every progress report with an order to stop, claiming that the sender was wiped.
    async fn report(&self, request: Request<wire::ReportRequest>) -> Reply<wire::ReportReply> {
        let replica = request.into_inner().progress.map_or(0, |progress| progress.replica);
        let stop = wire::Stop { replica, reason: wire::stop::Reason::Wiped.into(), detail: String::new() };
        Ok(Response::new(wire::ReportReply { stop: Some(stop), ..wire::ReportReply::default() }))
    }

    async fn propose(&self, _: Request<wire::ProposeRequest>) -> Reply<wire::ProposeReply> {
        Err(Status::failed_precondition("not the leader"))
    }

    async fn write(&self, _: Request<wire::WriteRequest>) -> Reply<wire::WriteReply> {
        Err(Status::failed_precondition("not the leader"))
    }

    async fn promised(&self, _: Request<wire::PromisedRequest>) -> Reply<wire::PromisedReply> {
        let claimed = self.observed().claimed;
        let (term, replica) = claimed.map_or((0, 0), |vote| (vote.term, vote.replica));
        Ok(Response::new(wire::PromisedReply { term, replica }))
    }

    async fn owns(&self, request: Request<wire::OwnsRequest>) -> Reply<wire::OwnsReply> {
        Ok(Response::new(wire::OwnsReply { owns: request.into_inner().store == STORE, process: 0 }))
    }

    async fn kill(&self, _: Request<wire::KillRequest>) -> Reply<wire::KillReply> {
        Ok(Response::new(wire::KillReply { killed: false }))
    }
}
