//! The `unum.v1.Replica` service: Raft messages and other RPCs between replicas.

use std::net::SocketAddr;
use std::sync::Arc;

use futures::StreamExt;
use tonic::{Request, Response, Status, Streaming};
use unum_proto::model::{Address, DeltaPush, Principal, SchemasSeen, Who};
use unum_proto::wire;
use unum_raft::transport::error::InboundError;
use unum_raft::transport::{ForwardedWrite, Kill, Report, ReportAnswer, stores_from_wire, stores_to_wire};
use unum_raft::{Group, ReportError};
use unum_service::ingest::IngestService;
use unum_service::query::QueryService;

use super::authorization::principal;
use super::service::service;
use super::status::{from_inbound, from_invalid, from_propose};
use crate::connections::MemberAddresses;

#[derive(Debug)]
pub(super) struct ReplicaApi {
    pub group: Group,
    /// Handles pushes that other replicas forward.
    pub ingest: IngestService,
    /// For `KILL` requests and writes forwarded by other replicas.
    pub query: Arc<QueryService>,
    /// The addresses from which members have sent messages.
    pub members: MemberAddresses,
}

type Reply<T> = Result<Response<T>, Status>;

/// Checks that an authenticated peer is the replica that it claims to be.
pub(super) fn check_identity(who: &Principal, from: u64) -> Result<(), Status> {
    match who {
        Principal::Known(who) if *who != Who::Replica(from.into()) => {
            Err(Status::permission_denied(format!("{who} cannot send messages as replica {from}")))
        }
        Principal::Known(_) | Principal::Anybody => Ok(()),
        // Password logins are not valid on the peer port.
        Principal::LoggedIn { .. } => Err(Status::permission_denied(format!("{who} is not a replica"))),
    }
}

/// Verifies a request's sender, and returns its address and message.
fn verify_sender<T>(request: Request<T>, from: impl Fn(&T) -> u64) -> Result<(Option<SocketAddr>, T), Status> {
    check_identity(&principal(&request)?, from(request.get_ref()))?;
    Ok((request.remote_addr(), request.into_inner()))
}

impl ReplicaApi {
    /// Converts Raft's response. A sender that Raft accepts is recorded as a member.
    fn convert_response(
        &self,
        from: Option<SocketAddr>,
        answer: Result<wire::RaftMessage, InboundError>,
    ) -> Reply<wire::RaftMessage> {
        let answer = answer.map_err(from_inbound)?;
        if let Some(from) = from {
            self.members.add(from.ip());
        }
        Ok(Response::new(answer))
    }
}

service! {
    impl wire::replica_server::Replica => ReplicaApi;
    fn append_entries(wire::RaftMessage) -> wire::RaftMessage;
    fn vote(wire::RaftMessage) -> wire::RaftMessage;
    fn pre_vote(wire::RaftMessage) -> wire::RaftMessage;
    fn transfer_leader(wire::RaftMessage) -> wire::RaftMessage;
    fn install_snapshot(Streaming<wire::SnapshotPiece>) -> wire::RaftMessage;
    fn received(wire::ReceivedRequest) -> wire::ReceivedReply;
    fn read_index(wire::ReadIndexRequest) -> wire::ReadIndexReply;
    fn promised(wire::PromisedRequest) -> wire::PromisedReply;
    fn owns(wire::OwnsRequest) -> wire::OwnsReply;
    fn report(wire::ReportRequest) -> wire::ReportReply;
    fn propose(wire::ProposeRequest) -> wire::ProposeReply;
    fn kill(wire::KillRequest) -> wire::KillReply;
    fn write(wire::WriteRequest) -> wire::WriteReply;
    fn relay(wire::RelayRequest) -> wire::RelayReply;
}

impl ReplicaApi {
    async fn append_entries(&self, request: Request<wire::RaftMessage>) -> Reply<wire::RaftMessage> {
        let (at, message) = verify_sender(request, |message| message.from)?;
        self.convert_response(at, self.group.inbound().append_entries(message).await)
    }

    async fn vote(&self, request: Request<wire::RaftMessage>) -> Reply<wire::RaftMessage> {
        let (at, message) = verify_sender(request, |message| message.from)?;
        self.convert_response(at, self.group.inbound().vote(message).await)
    }

    async fn pre_vote(&self, request: Request<wire::RaftMessage>) -> Reply<wire::RaftMessage> {
        let (at, message) = verify_sender(request, |message| message.from)?;
        self.convert_response(at, self.group.inbound().pre_vote(message).await)
    }

    async fn transfer_leader(&self, request: Request<wire::RaftMessage>) -> Reply<wire::RaftMessage> {
        let (_, message) = verify_sender(request, |message| message.from)?;
        self.group.inbound().transfer_leader(message).await.map(Response::new).map_err(from_inbound)
    }

    async fn install_snapshot(&self, request: Request<Streaming<wire::SnapshotPiece>>) -> Reply<wire::RaftMessage> {
        let who = principal(&request)?;
        let pieces = request.into_inner().map(move |piece| {
            let piece = piece?;
            piece.message.iter().try_for_each(|message| check_identity(&who, message.from))?;
            Ok::<_, Status>(piece)
        });
        self.group.inbound().install_snapshot(pieces).await.map(Response::new).map_err(from_inbound)
    }

    async fn received(&self, request: Request<wire::ReceivedRequest>) -> Reply<wire::ReceivedReply> {
        let (_, wire::ReceivedRequest { cluster_id, content, from }) = verify_sender(request, |request| request.from)?;
        self.group.inbound().check_cluster(cluster_id).map_err(from_inbound)?;
        let bytes = self.group.inbound().received(from.into(), content).map_err(from_inbound)?;
        Ok(Response::new(wire::ReceivedReply { bytes }))
    }

    async fn read_index(&self, request: Request<wire::ReadIndexRequest>) -> Reply<wire::ReadIndexReply> {
        let (_, request) = verify_sender(request, |request| request.from)?;
        let wire::ReadIndexRequest { cluster_id, from, round, term } = request;
        self.group.inbound().check_cluster(cluster_id).map_err(from_inbound)?;
        let read = self.group.read_index_for(from.into(), term).await.map_err(from_propose)?;
        let fingerprint = self.group.inbound().fingerprint(read).map(Into::into);
        Ok(Response::new(wire::ReadIndexReply { round, index: read.index, term: read.term, fingerprint }))
    }

    async fn promised(&self, request: Request<wire::PromisedRequest>) -> Reply<wire::PromisedReply> {
        self.group.inbound().check_cluster(request.into_inner().cluster_id).map_err(from_inbound)?;
        let (term, replica) = self.group.inbound().promised();
        Ok(Response::new(wire::PromisedReply { term, replica: replica.into() }))
    }

    async fn owns(&self, request: Request<wire::OwnsRequest>) -> Reply<wire::OwnsReply> {
        self.group.inbound().owns(request.into_inner()).map(Response::new).map_err(from_inbound)
    }

    async fn report(&self, request: Request<wire::ReportRequest>) -> Reply<wire::ReportReply> {
        let (_, request) = verify_sender(request, |request| request.progress.as_ref().map_or(0, |own| own.replica))?;
        let wire::ReportRequest { cluster_id, progress, stores, addr, to, fingerprint } = request;
        self.group.inbound().check_cluster(cluster_id).map_err(from_inbound)?;
        if to != 0 {
            self.group.inbound().check_me(to.into()).map_err(from_inbound)?;
        }
        let progress = progress.ok_or_else(|| Status::invalid_argument("the report has no progress; set it"))?;
        let addr = (!addr.is_empty()).then(|| Address::of_peer(&addr)).transpose().map_err(from_invalid)?;
        let report = Report {
            progress: progress.into(),
            stores: stores_from_wire(stores),
            addr,
            fingerprint: fingerprint.map(Into::into),
        };
        match self.group.report(report).await {
            Ok(ReportAnswer { all, stores, members, had, has }) => {
                let progress = all.into_iter().map(Into::into).collect();
                let members = members.into_iter().map(Into::into).collect();
                let (stores, had, has) = (stores_to_wire(stores), Some(had.into()), Some(has.into()));
                Ok(Response::new(wire::ReportReply { progress, stop: None, stores, members, had, has }))
            }
            Err(ReportError::MustStop(stop)) => {
                Ok(Response::new(wire::ReportReply { stop: Some((&stop).into()), ..Default::default() }))
            }
            Err(ReportError::NotLeader(error)) => Err(from_propose(error)),
        }
    }

    async fn propose(&self, request: Request<wire::ProposeRequest>) -> Reply<wire::ProposeReply> {
        let wire::ProposeRequest { cluster_id, command } = request.into_inner();
        self.group.inbound().check_cluster(cluster_id).map_err(from_inbound)?;
        let outcome = self.group.propose_encoded(&command).await.map_err(from_propose)?;
        Ok(Response::new(wire::ProposeReply { outcome }))
    }

    async fn kill(&self, request: Request<wire::KillRequest>) -> Reply<wire::KillReply> {
        let wire::KillRequest { cluster_id, query_id, only_of, connection } = request.into_inner();
        self.group.inbound().check_cluster(cluster_id).map_err(from_inbound)?;
        let only_of = Some(only_of.as_str()).filter(|user| !user.is_empty());
        let killed = self.query.kill_here(Kill { id: query_id.into(), connection, only_of });
        Ok(Response::new(wire::KillReply { killed }))
    }

    async fn write(&self, request: Request<wire::WriteRequest>) -> Reply<wire::WriteReply> {
        self.group.inbound().check_cluster(request.get_ref().cluster_id).map_err(from_inbound)?;
        let caller = principal(&request)?;
        let mut write = ForwardedWrite::try_from(request.into_inner()).map_err(from_invalid)?;
        // With authentication, no client is anybody.
        if write.who == Principal::Anybody {
            write.who = caller;
        }
        Ok(Response::new(self.query.write_forwarded(write).await.map_err(from_propose)?.into()))
    }

    async fn relay(&self, request: Request<wire::RelayRequest>) -> Reply<wire::RelayReply> {
        let (_, wire::RelayRequest { cluster_id, pushes, .. }) = verify_sender(request, |request| request.from)?;
        self.group.inbound().check_cluster(cluster_id).map_err(from_inbound)?;
        let mut schemas = SchemasSeen::default();
        let pushes: Vec<DeltaPush> = pushes
            .into_iter()
            .map(|push| schemas.relayed_push(push))
            .collect::<Result<_, _>>()
            .map_err(from_invalid)?;
        let sequences: Vec<u64> = pushes.iter().map(|push| push.push.sequence).collect();
        let outcomes = self.ingest.relayed(pushes).await.map_err(from_propose)?;
        let replies = sequences.into_iter().zip(outcomes).map(|(seq, outcome)| wire::PushReply::new(seq, outcome));
        Ok(Response::new(wire::RelayReply { replies: replies.collect() }))
    }
}
