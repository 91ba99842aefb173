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

use super::channels::{Channels, Purpose, To};
use super::roster::Member;
use crate::error::ProposeError;
use crate::health::alarm::{Alarm, AlarmKind};
use crate::health::progress::Progress;
use crate::log::codec;
use crate::log::fingerprint::Fingerprint;
use crate::membership::eviction::Stop;
use crate::recovery::durable_state::DurableState;
use crate::types::ReadIndex;

/// What a replica tells the leader of itself.
#[derive(Debug, Clone)]
pub struct Report {
    /// How far it is.
    pub progress: Progress,
    /// The data directory of each replica, as far as it knows.
    pub stores: Vec<(ReplicaId, StoreId)>,
    /// Where the others reach it, if its operator said so.
    pub addr: Option<Address>,
    /// An entry of its log, for comparison with the receiver's.
    pub fingerprint: Option<Fingerprint>,
}

/// What a member answers.
#[derive(Debug, Clone)]
pub struct ReportAnswer {
    /// How far all are. Only the leader knows: empty from any other.
    pub all: Vec<Progress>,
    /// The data directory of each replica, as far as it knows.
    pub stores: Vec<(ReplicaId, StoreId)>,
    /// Who is in the group, as far as it knows.
    pub members: Vec<Member>,
    /// What the reporter once had, as far as it remembers.
    pub had: DurableState,
    /// What it has itself.
    pub has: DurableState,
}

/// Why the other replica did not answer.
#[derive(Debug, Clone, thiserror::Error)]
pub enum PeerError {
    /// The request did not reach it, or it does not lead: nothing was done.
    #[error("{0}")]
    NotReached(String),
    /// It says that the request is wrong.
    #[error("{0}")]
    Refused(String),
    /// It may have been reached, and no answer came.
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

/// What is to end.
#[derive(Debug, Clone, Copy)]
pub struct Kill<'a> {
    /// The query, or the connection that it runs on.
    pub id: QueryId,
    /// If it is a connection, that ends, too.
    pub connection: bool,
    /// Only if it is this user's.
    pub only_of: Option<&'a str>,
}

/// What one replica asks others, most of it whoever leads.
#[derive(Debug, Clone)]
pub struct PeerClient {
    pub(super) cluster_id: ClusterId,
    pub(super) me: ReplicaId,
    pub(super) channels: Channels,
}

impl PeerClient {
    /// Links of replica `me` of that cluster.
    pub fn new(cluster_id: ClusterId, me: ReplicaId, channels: Channels) -> Self {
        Self { cluster_id, me, channels }
    }

    fn client(&self, to: To<'_>) -> Result<(ReplicaClient<Channel>, String), PeerError> {
        self.channels.client(to, Purpose::Leader).map_err(|e| PeerError::NotReached(format!("{}: {e}", to.addr)))
    }

    /// The index that a read must have applied, as the leader confirms it with a majority. The `term` is the
    /// one that this replica vouches for, read after all whom the round is for had come.
    pub async fn read_index(
        &self,
        to: To<'_>,
        round: u64,
        term: Option<u64>,
    ) -> Result<(ReadIndex, Option<Fingerprint>), PeerError> {
        let request = wire::ReadIndexRequest { cluster_id: self.cluster_id.get(), from: self.me.into(), round, term };
        let (mut client, addr) = self.client(to)?;
        let reply = client.read_index(request).await.map_err(|e| from_status(&addr, &e))?.into_inner();
        if reply.round != round {
            return Err(PeerError::NoAnswer(format!("{addr} answered round {} instead of {round}", reply.round)));
        }
        Ok((ReadIndex { index: reply.index, term: reply.term }, reply.fingerprint.map(Into::into)))
    }

    /// The term and the replica that it last voted for, or follows.
    pub async fn promised(&self, to: To<'_>, timeout: Duration) -> Result<(u64, ReplicaId), PeerError> {
        let request = wire::PromisedRequest { cluster_id: self.cluster_id.get() };
        let (mut client, addr) = self.client(to)?;
        let reply = in_time(&addr, timeout, client.promised(request)).await?;
        Ok((reply.term, reply.replica.into()))
    }

    /// Whether that data directory is the one of that replica.
    pub async fn owns(&self, to: To<'_>, store: StoreId, timeout: Duration) -> Result<bool, PeerError> {
        let request = wire::OwnsRequest { cluster_id: self.cluster_id.get(), store: store.get(), process: 0 };
        let (mut client, addr) = self.client(to)?;
        let reply = in_time(&addr, timeout, client.owns(request)).await?;
        Ok(reply.owns)
    }

    /// The process that runs on data directory `store` at exactly this address, if one responds. `own` is the caller's
    /// process if it runs on that directory too.
    pub async fn process_at(&self, addr: &str, store: StoreId, own: Option<u64>, timeout: Duration) -> Option<u64> {
        let request =
            wire::OwnsRequest { cluster_id: self.cluster_id.get(), store: store.get(), process: own.unwrap_or(0) };
        let mut client = ReplicaClient::new(self.channels.probe(addr, timeout).ok()?);
        let reply = in_time(addr, timeout, client.owns(request)).await.ok()?;
        reply.owns.then_some(reply.process)
    }

    /// The fencing notice of the replica at this address, whatever its ID, if its cluster superseded this one.
    pub(crate) async fn successor_at(&self, addr: &str, timeout: Duration) -> Option<Stop> {
        let request = wire::OwnsRequest { cluster_id: self.cluster_id.get(), ..Default::default() };
        let mut client = ReplicaClient::new(self.channels.probe(addr, timeout).ok()?);
        let status = tokio::time::timeout(timeout, client.owns(request)).await.ok()?.err()?;
        super::stop::from_status(&status).filter(|stop| matches!(stop.reason, crate::StopReason::Superseded(_)))
    }

    fn admin_client(&self, to: To<'_>) -> Result<(AdminClient<Channel>, String), PeerError> {
        let channel = self.channels.channel(to, Purpose::Leader);
        let (channel, addr) = channel.map_err(|e| PeerError::NotReached(format!("{}: {e}", to.addr)))?;
        Ok((AdminClient::new(channel), addr))
    }

    /// The binary that a member runs right now.
    pub async fn build(&self, to: To<'_>, timeout: Duration) -> Result<Build, PeerError> {
        let reply = self.status(to, timeout).await?;
        Ok(Build::new(reply.version, FeatureLevel::new(reply.feature_level_max)))
    }

    /// A member's own status.
    pub async fn status(&self, to: To<'_>, timeout: Duration) -> Result<wire::StatusReply, PeerError> {
        let (mut client, addr) = self.admin_client(to)?;
        let reply = in_time(&addr, timeout, client.status(wire::StatusRequest {})).await?;
        if (reply.cluster_id, reply.replica) != (self.cluster_id.get(), to.replica.into()) {
            return Err(PeerError::NotReached(format!("{addr} is not replica {} of this cluster", to.replica)));
        }
        Ok(reply)
    }

    /// Hands a change on to the leader; returns what was done.
    pub async fn change(&self, to: To<'_>, request: &ChangeRequest) -> Result<String, PeerError> {
        let (mut client, addr) = self.admin_client(to)?;
        let reply = client.change(wire::ChangeRequest::from(request)).await;
        let reply = reply.map_err(|status| match status.code() {
            // A grant was taken away meanwhile.
            tonic::Code::PermissionDenied => PeerError::Refused(status.message().to_owned()),
            _ => from_status(&addr, &status),
        })?;
        Ok(reply.into_inner().done)
    }

    /// Hands a command to the leader; returns the bytes of its outcome.
    pub async fn propose(&self, to: To<'_>, command: Vec<u8>) -> Result<Vec<u8>, PeerError> {
        let request = wire::ProposeRequest { cluster_id: self.cluster_id.get(), command };
        let (mut client, addr) = self.client(to)?;
        let reply = client.propose(request).await;
        Ok(reply.map_err(|e| from_status(&addr, &e))?.into_inner().outcome)
    }

    /// Ends what runs at that replica, which need not lead; says whether there was something.
    pub async fn kill(&self, to: To<'_>, kill: Kill<'_>, timeout: Duration) -> Result<bool, PeerError> {
        let request = wire::KillRequest {
            cluster_id: self.cluster_id.get(),
            query_id: kill.id.into(),
            only_of: kill.only_of.unwrap_or_default().to_owned(),
            connection: kill.connection,
        };
        let (mut client, addr) = self.client(to)?;
        let reply = in_time(&addr, timeout, client.kill(request)).await?;
        Ok(reply.killed)
    }

    /// Tells a member how far this replica is; returns what it knows of all, or why this one must not go on.
    pub async fn report(
        &self,
        to: To<'_>,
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

    /// Hands pushes to the leader; one result per push, in order.
    pub async fn relay<'a>(
        &self,
        to: To<'_>,
        pushes: impl ExactSizeIterator<Item = &'a Push>,
        timeout: Duration,
    ) -> Result<Vec<Result<PushOutcome, PushRetry>>, PeerError> {
        let mut schemas = SchemasSent::default();
        self.relay_encoded(to, pushes.map(|push| schemas.push(push)).collect(), timeout).await
    }

    /// Like [`Self::relay`], for pushes that may have deltas.
    pub async fn relay_with_deltas<'a>(
        &self,
        to: To<'_>,
        pushes: impl Iterator<Item = &'a DeltaPush>,
        timeout: Duration,
    ) -> Result<Vec<Result<PushOutcome, PushRetry>>, PeerError> {
        let mut schemas = SchemasSent::default();
        self.relay_encoded(to, pushes.map(|push| schemas.delta_push(push)).collect(), timeout).await
    }

    async fn relay_encoded(
        &self,
        to: To<'_>,
        pushes: Vec<wire::Push>,
        timeout: Duration,
    ) -> Result<Vec<Result<PushOutcome, PushRetry>>, PeerError> {
        let pushes_sent = pushes.len();
        let request = wire::RelayRequest { cluster_id: self.cluster_id.get(), from: self.me.into(), pushes };
        let (mut client, addr) = self.client(to)?;
        let replies = in_time(&addr, timeout, client.relay(request)).await?.replies;
        if replies.len() != pushes_sent {
            return Err(PeerError::NoAnswer(format!("{addr} answered {} of {pushes_sent} pushes", replies.len())));
        }
        let results = replies.into_iter().map(wire::PushReply::into_result);
        results.collect::<Result<_, _>>().map_err(|e| PeerError::NoAnswer(format!("{addr}: {e}")))
    }
}

/// Known data directories on their way.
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
        // One that is not known here says nothing.
        let alarms = alarms.into_iter().take(ALARMS_MAX).filter_map(alarm).collect();
        Self { replica: replica.into(), last_log, revision, state_hash, member_at, had, alarms, catalog_bytes_max }
    }
}

/// More than a replica can have to say: each kind once, and each member.
const ALARMS_MAX: usize = AlarmKind::ALL.len() + MEMBERS_MAX;

/// Both names of each kind.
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

/// What somebody at `addr` answers within that time.
pub(super) async fn in_time<T>(
    addr: &str,
    timeout: Duration,
    asked: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
) -> Result<T, PeerError> {
    let reply = tokio::time::timeout(timeout, asked).await;
    let late = |_| PeerError::NoAnswer(format!("{addr} did not answer within {} ms", timeout.as_millis()));
    reply.map_err(late)?.map(tonic::Response::into_inner).map_err(|e| from_status(addr, &e))
}

fn from_status(addr: &str, status: &tonic::Status) -> PeerError {
    let what = format!("{addr}: {}", innermost(status));
    match status.code() {
        tonic::Code::FailedPrecondition | tonic::Code::NotFound => PeerError::NotReached(what),
        tonic::Code::Unavailable if was_not_sent(status) => PeerError::NotReached(what),
        tonic::Code::InvalidArgument => PeerError::Refused(status.message().to_owned()),
        _ => PeerError::NoAnswer(what),
    }
}

/// What broke a connection, which the status itself does not say; or the message of a status that was sent.
fn innermost(status: &tonic::Status) -> String {
    let mut source = std::error::Error::source(status);
    let mut message = status.message().to_owned();
    while let Some(error) = source {
        message = error.to_string();
        source = error.source();
    }
    message
}

/// Whether there was no connection to send on, or the receiver itself says that it took nothing in. Any other failure
/// of a connection may have come after the request.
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
