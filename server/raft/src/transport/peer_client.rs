//! The client for Unum's own peer RPCs, such as ReadIndex, forwarded pushes and proposals, progress reports and `KILL`.

use std::time::Duration;

use tonic::transport::Channel;
use unum_proto::model::limits::MEMBERS_MAX;
use unum_proto::model::{
    Address, Build, ChangeRequest, ClusterId, DeltaPush, FeatureLevel, Push, PushOutcome, PushRetry, QueryId,
    ReplicaId, SchemasSent,
};
use unum_proto::wire::admin_client::AdminClient;
use unum_proto::wire::replica_client::ReplicaClient;
use unum_proto::wire::{self};
use unum_storage::StoreId;

use super::channels::{Channels, Destination, Purpose};
use super::roster::Member;
use crate::error::ProposeError;
use crate::health::alarm::{Alarm, AlarmKind};
use crate::health::progress::Progress;
use crate::log::codec;
use crate::log::fingerprint::Fingerprint;
use crate::membership::eviction::Stop;
use crate::recovery::durable_state::DurableState;
use crate::types::ReadIndex;

/// A replica's periodic report to a peer, usually the leader.
#[derive(Debug, Clone)]
pub struct Report {
    /// The sender's replication progress and health.
    pub progress: Progress,
    /// The store ids that the sender knows.
    pub stores: Vec<(ReplicaId, StoreId)>,
    /// The sender's advertised address, if the membership may need updating.
    pub addr: Option<Address>,
    /// An entry of its log, for comparison with the receiver's.
    pub fingerprint: Option<Fingerprint>,
}

/// The reply to a progress report.
#[derive(Debug, Clone)]
pub struct ReportAnswer {
    /// The progress of all replicas. Empty unless the responder is the leader.
    pub all: Vec<Progress>,
    /// The store ids that the responder knows.
    pub stores: Vec<(ReplicaId, StoreId)>,
    /// The membership in the responder's log.
    pub members: Vec<Member>,
    /// The reporter's durable state, as the responder remembers it.
    pub had: DurableState,
    /// The responder's own term and last log entry.
    pub has: DurableState,
}

/// Why a peer RPC failed.
#[derive(Debug, Clone, thiserror::Error)]
pub enum PeerError {
    /// The request had no effect: it was not delivered, or the peer is not the leader.
    #[error("{0}")]
    NotReached(String),
    /// The peer rejected the request.
    #[error("{0}")]
    Refused(String),
    /// No valid reply arrived. The request may have taken effect.
    #[error("{0}")]
    NoAnswer(String),
}

impl From<PeerError> for ProposeError {
    fn from(error: PeerError) -> Self {
        match error {
            PeerError::Refused(why) => Self::Refused(why),
            PeerError::NotReached(why) => Self::Unavailable(why),
            PeerError::NoAnswer(why) => Self::OutcomeUnknown(why),
        }
    }
}

/// The target of a `KILL` statement.
#[derive(Debug, Clone, Copy)]
pub struct Kill<'a> {
    /// The query, or the connection that it runs on.
    pub id: QueryId,
    /// Whether to close the connection too.
    pub connection: bool,
    /// If set, the target must belong to this user.
    pub only_of: Option<&'a str>,
}

/// The client for peer RPCs other than Raft's own messages.
#[derive(Debug, Clone)]
pub struct PeerClient {
    pub(super) cluster_id: ClusterId,
    pub(super) me: ReplicaId,
    pub(super) channels: Channels,
}

impl PeerClient {
    /// Creates the client for replica `me`.
    pub fn new(cluster_id: ClusterId, me: ReplicaId, channels: Channels) -> Self {
        Self { cluster_id, me, channels }
    }

    fn client(&self, to: Destination<'_>) -> Result<(ReplicaClient<Channel>, String), PeerError> {
        self.client_for(to, Purpose::Leader)
    }

    pub(super) fn client_for(
        &self,
        to: Destination<'_>,
        purpose: Purpose,
    ) -> Result<(ReplicaClient<Channel>, String), PeerError> {
        self.channels.client(to, purpose).map_err(|e| PeerError::NotReached(format!("{}: {e}", to.addr)))
    }

    /// Requests a read index from the leader. `term` enables the fast path. It must be read from the stored vote after
    /// all of the round's queries have arrived.
    pub async fn read_index(
        &self,
        to: Destination<'_>,
        round: u64,
        term: Option<u64>,
    ) -> Result<(ReadIndex, Option<Fingerprint>), PeerError> {
        let request = wire::ReadIndexRequest { cluster_id: self.cluster_id.get(), from: self.me.into(), round, term };
        let (mut client, addr) = self.client_for(to, Purpose::Read)?;
        let reply = client.read_index(request).await.map_err(|e| from_status(&addr, &e))?.into_inner();
        if reply.round != round {
            return Err(PeerError::NoAnswer(format!("{addr} answered round {} instead of {round}", reply.round)));
        }
        Ok((ReadIndex { index: reply.index, term: reply.term }, reply.fingerprint.map(Into::into)))
    }

    /// A peer's current term, and the replica that it voted for or follows.
    pub async fn promised(&self, to: Destination<'_>, timeout: Duration) -> Result<(u64, ReplicaId), PeerError> {
        let request = wire::PromisedRequest { cluster_id: self.cluster_id.get() };
        let (mut client, addr) = self.client(to)?;
        let reply = with_timeout(&addr, timeout, client.promised(request)).await?;
        Ok((reply.term, reply.replica.into()))
    }

    /// Asks a peer whether `store` is its store id.
    pub async fn owns(&self, to: Destination<'_>, store: StoreId, timeout: Duration) -> Result<bool, PeerError> {
        let request = wire::OwnsRequest { cluster_id: self.cluster_id.get(), store: store.get(), process: 0 };
        let (mut client, addr) = self.client(to)?;
        let reply = with_timeout(&addr, timeout, client.owns(request)).await?;
        Ok(reply.owns)
    }

    /// Returns the random id of the process at exactly `addr`, if it responds and has the store id `store`. `own` is
    /// the caller's process id, if the caller has the same store id.
    pub async fn process_at(&self, addr: &str, store: StoreId, own: Option<u64>, timeout: Duration) -> Option<u64> {
        let request =
            wire::OwnsRequest { cluster_id: self.cluster_id.get(), store: store.get(), process: own.unwrap_or(0) };
        let mut client = ReplicaClient::new(self.channels.probe(addr, timeout).ok()?);
        let reply = with_timeout(addr, timeout, client.owns(request)).await.ok()?;
        reply.owns.then_some(reply.process)
    }

    /// The fencing notice of the replica at this address, whatever its ID, if its cluster superseded this one.
    pub(crate) async fn successor_at(&self, addr: &str, timeout: Duration) -> Option<Stop> {
        let request = wire::OwnsRequest { cluster_id: self.cluster_id.get(), ..Default::default() };
        let mut client = ReplicaClient::new(self.channels.probe(addr, timeout).ok()?);
        let status = tokio::time::timeout(timeout, client.owns(request)).await.ok()?.err()?;
        super::stop::from_status(&status).filter(|stop| matches!(stop.reason, crate::StopReason::Superseded(_)))
    }

    fn admin_client(&self, to: Destination<'_>) -> Result<(AdminClient<Channel>, String), PeerError> {
        let channel = self.channels.channel(to, Purpose::Leader);
        let (channel, addr) = channel.map_err(|e| PeerError::NotReached(format!("{}: {e}", to.addr)))?;
        Ok((AdminClient::new(channel), addr))
    }

    /// The binary that a member runs right now.
    pub async fn build(&self, to: Destination<'_>, timeout: Duration) -> Result<Build, PeerError> {
        let reply = self.status(to, timeout).await?;
        Ok(Build::new(reply.version, FeatureLevel::new(reply.feature_level_max)))
    }

    /// A member's own status.
    pub async fn status(&self, to: Destination<'_>, timeout: Duration) -> Result<wire::StatusReply, PeerError> {
        let (mut client, addr) = self.admin_client(to)?;
        let reply = with_timeout(&addr, timeout, client.status(wire::StatusRequest {})).await?;
        if (reply.cluster_id, reply.replica) != (self.cluster_id.get(), to.replica.into()) {
            return Err(PeerError::NotReached(format!("{addr} is not replica {} of this cluster", to.replica)));
        }
        Ok(reply)
    }

    /// Forwards an administrative change to the leader and returns its result message.
    pub async fn change(&self, to: Destination<'_>, request: &ChangeRequest) -> Result<String, PeerError> {
        let (mut client, addr) = self.admin_client(to)?;
        let reply = client.change(wire::ChangeRequest::from(request)).await;
        let reply = reply.map_err(|status| match status.code() {
            // The privilege was revoked after the local check.
            tonic::Code::PermissionDenied => PeerError::Refused(status.message().to_owned()),
            _ => from_status(&addr, &status),
        })?;
        Ok(reply.into_inner().done)
    }

    /// Forwards an encoded command to the leader and returns the encoded outcome.
    pub async fn propose(&self, to: Destination<'_>, command: Vec<u8>) -> Result<Vec<u8>, PeerError> {
        let request = wire::ProposeRequest { cluster_id: self.cluster_id.get(), command };
        let (mut client, addr) = self.client_for(to, Purpose::Forward)?;
        let reply = client.propose(request).await;
        Ok(reply.map_err(|e| from_status(&addr, &e))?.into_inner().outcome)
    }

    /// Kills a query or connection on any replica. Returns whether one was killed.
    pub async fn kill(&self, to: Destination<'_>, kill: Kill<'_>, timeout: Duration) -> Result<bool, PeerError> {
        let request = wire::KillRequest {
            cluster_id: self.cluster_id.get(),
            query_id: kill.id.into(),
            only_of: kill.only_of.unwrap_or_default().to_owned(),
            connection: kill.connection,
        };
        let (mut client, addr) = self.client(to)?;
        let reply = with_timeout(&addr, timeout, client.kill(request)).await?;
        Ok(reply.killed)
    }

    /// Sends a progress report. The inner error is an eviction notice.
    pub async fn report(
        &self,
        to: Destination<'_>,
        report: Report,
        timeout: Duration,
    ) -> Result<Result<ReportAnswer, Stop>, PeerError> {
        let request = wire::ReportRequest {
            cluster_id: self.cluster_id.get(),
            progress: Some(report.progress.into()),
            stores: stores_to_wire(report.stores),
            addr: report.addr.map_or_else(String::new, |addr| addr.to_string()),
            to: to.replica.into(),
            fingerprint: report.fingerprint.map(Into::into),
        };
        let (mut client, addr) = self.client(to)?;
        let reply = tokio::time::timeout(timeout, client.report(request))
            .await
            .map_err(|_| PeerError::NoAnswer(format!("{addr} did not answer within {} ms", timeout.as_millis())))?;
        if let Some(stop) = reply.as_ref().err().and_then(super::stop::from_status) {
            return Ok(Err(stop));
        }
        let reply = reply
            .map_err(|e| {
                if e.code() == tonic::Code::NotFound {
                    self.channels.is_not_at(to.replica, &addr);
                }
                from_status(&addr, &e)
            })?
            .into_inner();
        Ok(match reply.stop {
            None => Ok(ReportAnswer {
                all: reply.progress.into_iter().map(Into::into).collect(),
                stores: stores_from_wire(reply.stores),
                members: reply.members.into_iter().map(Into::into).collect(),
                had: reply.had.map(Into::into).unwrap_or_default(),
                has: reply.has.map(Into::into).unwrap_or_default(),
            }),
            Some(stop) => Err(stop.into()),
        })
    }

    /// Forwards pushes to the leader. Returns one result per push, in order.
    pub async fn relay<'a>(
        &self,
        to: Destination<'_>,
        pushes: impl ExactSizeIterator<Item = &'a Push>,
        timeout: Duration,
    ) -> Result<Vec<Result<PushOutcome, PushRetry>>, PeerError> {
        let mut schemas = SchemasSent::default();
        self.relay_encoded(to, pushes.map(|push| schemas.push(push)).collect(), timeout).await
    }

    /// Like [`Self::relay`], for pushes that may have deltas.
    pub async fn relay_with_deltas<'a>(
        &self,
        to: Destination<'_>,
        pushes: impl Iterator<Item = &'a DeltaPush>,
        timeout: Duration,
    ) -> Result<Vec<Result<PushOutcome, PushRetry>>, PeerError> {
        let mut schemas = SchemasSent::default();
        self.relay_encoded(to, pushes.map(|push| schemas.delta_push(push)).collect(), timeout).await
    }

    async fn relay_encoded(
        &self,
        to: Destination<'_>,
        pushes: Vec<wire::Push>,
        timeout: Duration,
    ) -> Result<Vec<Result<PushOutcome, PushRetry>>, PeerError> {
        let pushes_sent = pushes.len();
        let request = wire::RelayRequest { cluster_id: self.cluster_id.get(), from: self.me.into(), pushes };
        let (mut client, addr) = self.client_for(to, Purpose::Forward)?;
        let replies = with_timeout(&addr, timeout, client.relay(request)).await?.replies;
        if replies.len() != pushes_sent {
            return Err(PeerError::NoAnswer(format!("{addr} answered {} of {pushes_sent} pushes", replies.len())));
        }
        let results = replies.into_iter().map(wire::PushReply::into_result);
        results.collect::<Result<_, _>>().map_err(|e| PeerError::NoAnswer(format!("{addr}: {e}")))
    }
}

/// Converts store ids to their protobuf form.
pub fn stores_to_wire(stores: Vec<(ReplicaId, StoreId)>) -> Vec<wire::KnownStore> {
    stores
        .into_iter()
        .map(|(replica, store)| wire::KnownStore { replica: replica.into(), store: store.get() })
        .collect()
}

/// The inverse of [`stores_to_wire`].
pub fn stores_from_wire(stores: Vec<wire::KnownStore>) -> Vec<(ReplicaId, StoreId)> {
    stores.into_iter().filter_map(|known| Some((known.replica.into(), StoreId::from_u64(known.store)?))).collect()
}

impl From<Member> for wire::KnownMember {
    fn from(Member { replica, addr, votes }: Member) -> Self {
        Self { replica: replica.into(), addr, votes }
    }
}

impl From<wire::KnownMember> for Member {
    fn from(wire::KnownMember { replica, addr, votes }: wire::KnownMember) -> Self {
        Self { replica: replica.into(), addr, votes }
    }
}

impl From<Fingerprint> for wire::Fingerprint {
    fn from(Fingerprint { id, hash }: Fingerprint) -> Self {
        Self { term: codec::term(&id), index: id.index, hash }
    }
}

impl From<wire::Fingerprint> for Fingerprint {
    fn from(wire::Fingerprint { term, index, hash }: wire::Fingerprint) -> Self {
        Self { id: codec::log_id(term, index), hash }
    }
}

impl From<DurableState> for wire::Had {
    fn from(DurableState { term, last: (last_term, last_index) }: DurableState) -> Self {
        Self { term, last_term, last_index }
    }
}

impl From<wire::Had> for DurableState {
    fn from(wire::Had { term, last_term, last_index }: wire::Had) -> Self {
        Self { term, last: (last_term, last_index) }
    }
}

impl From<Progress> for wire::Progress {
    fn from(progress: Progress) -> Self {
        let Progress { replica, last_log, revision, state_hash, member_at, had, alarms, catalog_bytes_max } = progress;
        let (had, alarms) = (Some(had.into()), alarms.into_iter().map(Into::into).collect());
        Self { replica: replica.into(), last_log, revision, state_hash, member_at, had, alarms, catalog_bytes_max }
    }
}

impl From<wire::Progress> for Progress {
    fn from(wire: wire::Progress) -> Self {
        let wire::Progress { replica, last_log, revision, state_hash, member_at, had, alarms, catalog_bytes_max } =
            wire;
        let had = had.map(Into::into).unwrap_or_default();
        // Ignore alarm kinds from newer versions.
        let alarms = alarms.into_iter().take(ALARMS_MAX).filter_map(alarm).collect();
        Self { replica: replica.into(), last_log, revision, state_hash, member_at, had, alarms, catalog_bytes_max }
    }
}

/// The maximum number of alarms in a report: one per kind, plus one per unreachable member.
const ALARMS_MAX: usize = AlarmKind::ALL.len() + MEMBERS_MAX;

/// Maps each alarm kind to its protobuf value.
const ALARM_KINDS: [(AlarmKind, wire::alarm::Kind); AlarmKind::ALL.len()] = [
    (AlarmKind::DiskFull, wire::alarm::Kind::DiskFull),
    (AlarmKind::SlowDisk, wire::alarm::Kind::SlowDisk),
    (AlarmKind::CatalogFull, wire::alarm::Kind::CatalogFull),
    (AlarmKind::Silent, wire::alarm::Kind::Silent),
    (AlarmKind::NoLeader, wire::alarm::Kind::NoLeader),
    (AlarmKind::FromThePast, wire::alarm::Kind::FromThePast),
    (AlarmKind::Copied, wire::alarm::Kind::Copied),
    (AlarmKind::LeftBehind, wire::alarm::Kind::LeftBehind),
    (AlarmKind::Insecure, wire::alarm::Kind::Insecure),
    (AlarmKind::CertificateEnds, wire::alarm::Kind::CertificateEnds),
    (AlarmKind::DuplicateReplica, wire::alarm::Kind::DuplicateReplica),
    (AlarmKind::PeerLatency, wire::alarm::Kind::PeerLatency),
    (AlarmKind::Overloaded, wire::alarm::Kind::Overloaded),
    (AlarmKind::NoSigner, wire::alarm::Kind::NoSigner),
    (AlarmKind::HistorySkipped, wire::alarm::Kind::HistorySkipped),
    (AlarmKind::HistoryIncomplete, wire::alarm::Kind::HistoryIncomplete),
    (AlarmKind::NotificationsFailing, wire::alarm::Kind::NotificationsFailing),
    (AlarmKind::HistoryLost, wire::alarm::Kind::HistoryLost),
    (AlarmKind::HistoryRetention, wire::alarm::Kind::HistoryRetention),
    (AlarmKind::RuleFailing, wire::alarm::Kind::RuleFailing),
    (AlarmKind::RuleTruncated, wire::alarm::Kind::RuleTruncated),
    (AlarmKind::RuleStalled, wire::alarm::Kind::RuleStalled),
    (AlarmKind::NotificationsDiffer, wire::alarm::Kind::NotificationsDiffer),
    (AlarmKind::ClockOffset, wire::alarm::Kind::ClockOffset),
    (AlarmKind::OldClusterRunning, wire::alarm::Kind::OldClusterRunning),
    (AlarmKind::HistoryBehind, wire::alarm::Kind::HistoryBehind),
    (AlarmKind::GuardLate, wire::alarm::Kind::GuardLate),
];

impl From<Alarm> for wire::Alarm {
    fn from(Alarm { kind, value }: Alarm) -> Self {
        let known = ALARM_KINDS.iter().find(|(own, _)| *own == kind);
        Self { kind: known.map_or(0, |(_, wire)| (*wire).into()), value }
    }
}

fn alarm(wire: wire::Alarm) -> Option<Alarm> {
    let (kind, _) = ALARM_KINDS.iter().find(|(_, known)| *known == wire.kind())?;
    Some(Alarm { kind: *kind, value: wire.value })
}

/// Awaits an RPC with a timeout and classifies its errors.
pub(super) async fn with_timeout<T>(
    addr: &str,
    timeout: Duration,
    asked: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
) -> Result<T, PeerError> {
    let reply = tokio::time::timeout(timeout, asked).await;
    let late = |_| PeerError::NoAnswer(format!("{addr} did not answer within {} ms", timeout.as_millis()));
    reply.map_err(late)?.map(tonic::Response::into_inner).map_err(|e| from_status(addr, &e))
}

pub(super) fn from_status(addr: &str, status: &tonic::Status) -> PeerError {
    let what = format!("{addr}: {}", innermost(status));
    match status.code() {
        tonic::Code::FailedPrecondition | tonic::Code::NotFound => PeerError::NotReached(what),
        tonic::Code::Unavailable if was_not_sent(status) => PeerError::NotReached(what),
        tonic::Code::InvalidArgument => PeerError::Refused(status.message().to_owned()),
        _ => PeerError::NoAnswer(what),
    }
}

/// The root cause of a transport error, which the status omits, or else the status message.
fn innermost(status: &tonic::Status) -> String {
    let mut source = std::error::Error::source(status);
    let mut message = status.message().to_owned();
    while let Some(error) = source {
        message = error.to_string();
        source = error.source();
    }
    message
}

/// Whether the request certainly had no effect: connecting failed, or the peer itself returned the status. Other
/// transport errors can occur after delivery.
fn was_not_sent(status: &tonic::Status) -> bool {
    let mut source = std::error::Error::source(status);
    if source.is_none() {
        return true;
    }
    while let Some(error) = source {
        if error.downcast_ref::<tonic::ConnectError>().is_some() {
            return true;
        }
        source = error.source();
    }
    false
}
