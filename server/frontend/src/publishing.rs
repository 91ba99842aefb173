//! The publisher protocol on wire messages. The gRPC and HTTP frontends add only their framing and error codes.

use futures::stream::{self, BoxStream};
use unum_proto::model::{ConfigReports, DeltaPush, Invalid, NodeKey, Principal, PushRetry, Registration, RetryReason};
use unum_proto::pki::sealed_secret::SealingKey;
use unum_proto::wire;
use unum_raft::{Group, ProposeError};
use unum_service::ingest::IngestService;
use unum_service::ingest::registration::PublisherService;
use unum_service::node_config::{ConfigService, WatchCursor};
use unum_service::presence::{PresenceService, StreamId, WatchedStream};

use super::connections::Peer;
use super::overload;

/// The calls of `unum.v1.Ingest`, `Tables`, `Config` and `Settings`. Each authorizes its caller for the node.
#[derive(Debug, Clone)]
pub struct Publishing {
    ingest: IngestService,
    publishers: PublisherService,
    config: ConfigService,
    presence: PresenceService,
}

/// Keep it for as long as its stream is open.
#[derive(Debug)]
pub(super) struct Presence {
    stream: WatchedStream,
    peer: Peer,
}

impl Drop for Presence {
    fn drop(&mut self) {
        if self.peer.has_closed() {
            self.stream.closed_by_node();
        }
    }
}

impl Publishing {
    pub fn new(group: Group, ingest: IngestService, config: ConfigService, presence: PresenceService) -> Self {
        Self { publishers: PublisherService::new(group, ingest.limits()), ingest, config, presence }
    }

    /// Checks that `who` may still act as the node.
    pub(super) async fn permit(&self, who: &Principal, node: &NodeKey) -> Result<(), ProposeError> {
        self.config.permit(who, node).await
    }

    pub(super) async fn register(
        &self,
        who: &Principal,
        request: wire::RegisterRequest,
    ) -> Result<wire::RegisterReply, ProposeError> {
        let registration = Registration::try_from(request).map_err(refused)?;
        let reply = wire::RegisterReply::new(self.publishers.register_as(who, registration).await?);
        Ok(wire::RegisterReply { feature_level: self.ingest.feature_level().get(), ..reply })
    }

    /// Ingests a decoded push. An invalid push gets a reply, like a rejected one.
    pub(super) async fn publish(
        &self,
        who: &Principal,
        address: &str,
        sequence: u64,
        push: Result<DeltaPush, Invalid>,
    ) -> Result<wire::PushReply, ProposeError> {
        let lease = push.as_ref().ok().map(|DeltaPush { push, .. }| (push.node.key.clone(), push.epoch));
        let mut reply = wire::PushReply::new(sequence, self.ingest.push_as(who, push, address).await?);
        reply.feature_level = self.ingest.feature_level().get();
        reply.pace_percent = self.pace_percent();
        if let (Some(wire::push_reply::Result::Refused(refusal)), Some((node, epoch))) = (&mut reply.result, lease) {
            // Boxed to keep the future of every push small.
            refusal.lease_lost = Box::pin(self.publishers.is_lost(&node, epoch)).await;
        }
        Ok(reply)
    }

    pub(super) fn pace_percent(&self) -> u32 {
        self.ingest.pace_percent()
    }

    /// The reply to a push that was shed.
    pub(super) fn overloaded(&self, sequence: u64, retry_after_ms: u32) -> wire::PushReply {
        metrics::counter!("unum_pushes_refused_total", "reason" => "ResourceExhausted").increment(1);
        let retry =
            PushRetry { message: overload::MESSAGE.to_owned(), retry_after_ms, reason: RetryReason::ResourceExhausted };
        wire::PushReply {
            feature_level: self.ingest.feature_level().get(),
            pace_percent: self.pace_percent(),
            ..wire::PushReply::new(sequence, Err(retry))
        }
    }

    pub(super) async fn release(
        &self,
        who: &Principal,
        request: wire::ReleaseRequest,
    ) -> Result<wire::ReleaseReply, ProposeError> {
        let (node, epoch) = (node_key(request.node)?, request.epoch);
        if request.remove {
            let removed = self.publishers.remove_as(who, &node, epoch).await?;
            return Ok(wire::ReleaseReply { released: removed, removed });
        }
        let released = match request.stopped {
            true => self.publishers.stop_as(who, node, epoch).await?,
            false => self.publishers.release_as(who, node, epoch).await?,
        };
        Ok(wire::ReleaseReply { released, removed: false })
    }

    /// Opens a presence stream that comes from `peer`. Returns `None` if it is not watched.
    pub(super) async fn presence(
        &self,
        who: &Principal,
        request: wire::PresenceRequest,
        peer: Peer,
    ) -> Result<Option<Presence>, ProposeError> {
        let wire::PresenceRequest { node, epoch, stream: number, local_address } = request;
        let invalid = |_| refused(Invalid::new("local_address is not a socket address", "use IP:PORT or [IP]:PORT"));
        let is_direct = peer.is_at(local_address.parse().map_err(invalid)?);
        if number == 0 {
            return Err(refused(Invalid::new("the stream's number is 0", "start at 1")));
        }
        let stream = self.presence.open(who, StreamId { node: node_key(node)?, epoch, number }, is_direct).await?;
        Ok(stream.map(|stream| Presence { stream, peer }))
    }

    /// Streams a node's desired values. The stream ends only with an error.
    pub(super) async fn watch(
        &self,
        who: Principal,
        request: wire::ConfigWatchRequest,
    ) -> Result<BoxStream<'static, Result<wire::ConfigDesired, ProposeError>>, ProposeError> {
        let wire::ConfigWatchRequest { node, sealing_key, in_memory, reverts } = request;
        let node = node_key(node)?;
        self.config.permit(&who, &node).await?;
        let cursor = WatchCursor::of(who.clone(), parse_key(&sealing_key)?);
        let cursor = if in_memory { cursor.with_settled() } else { cursor };
        let cursor = if reverts { cursor.with_unconfirmed() } else { cursor };
        let watch = ConfigWatch { service: self.config.clone(), who, node, cursor };
        Ok(Box::pin(stream::try_unfold(watch, ConfigWatch::next)))
    }

    pub(super) async fn text_columns(
        &self,
        who: &Principal,
        request: wire::TextColumnsRequest,
    ) -> Result<wire::TextColumnsReply, ProposeError> {
        self.permit(who, &node_key(request.node)?).await?;
        Ok(wire::TextColumnsReply { columns: self.ingest.text_columns(&request.table, request.columns).await? })
    }

    pub(super) async fn describe(
        &self,
        who: &Principal,
        request: wire::DescribeRequest,
    ) -> Result<wire::DescribeReply, ProposeError> {
        let node = node_key(request.node)?;
        self.permit(who, &node).await?;
        Ok(self.ingest.stored_table(&node, &request.table.parse().map_err(refused)?).await?.into())
    }

    pub(super) async fn read_settings(
        &self,
        who: &Principal,
        request: wire::SettingsRequest,
    ) -> Result<wire::SettingsReply, ProposeError> {
        let node = node_key(request.node)?;
        self.config.permit(who, &node).await?;
        let (revision, values, missing) =
            self.config.read(&node, &request.keys, parse_key(&request.sealing_key)?).await?;
        Ok(wire::SettingsReply { revision, values: values.into_iter().map(Into::into).collect(), missing })
    }

    pub(super) async fn report(
        &self,
        who: &Principal,
        mut request: wire::ConfigReportRequest,
    ) -> Result<(), ProposeError> {
        let details =
            request.reports.iter_mut().map(|report| report.details.take().unwrap_or_default().into()).collect();
        let reports = ConfigReports::try_from(request).map_err(refused)?;
        self.config.permit(who, &reports.node).await?;
        self.config.report_with(reports, details).await
    }
}

/// Empty bytes mean that the node has no key.
fn parse_key(bytes: &[u8]) -> Result<Option<SealingKey>, ProposeError> {
    (!bytes.is_empty()).then(|| SealingKey::try_from(bytes)).transpose().map_err(refused)
}

struct ConfigWatch {
    service: ConfigService,
    who: Principal,
    node: NodeKey,
    cursor: WatchCursor,
}

impl ConfigWatch {
    async fn next(mut self) -> Result<Option<(wire::ConfigDesired, Self)>, ProposeError> {
        let (revision, values) = self.service.next_for_stream(&self.node, &mut self.cursor).await?;
        // Permission may have been revoked while the stream was idle.
        self.service.permit(&self.who, &self.node).await?;
        let values = values.into_iter().map(|value| {
            let undone = self.service.undone_by(&self.node, &value);
            wire::ConfigDesiredValue {
                removes_override: self.service.removes_override(&self.node, &value),
                undoes: undone.map(|(change, _)| change.into()),
                may_be_unapplied: undone.is_some_and(|(_, was_reported)| !was_reported),
                ..value.into()
            }
        });
        let settled = self.cursor.settled();
        let desired = wire::ConfigDesired {
            revision,
            values: values.collect(),
            settled: settled.unwrap_or_default().iter().cloned().map(Into::into).collect(),
            complete: settled.is_some() && self.cursor.process.has_settings,
            epoch: self.cursor.process.epoch,
            feature_level: self.service.feature_level().get(),
            unconfirmed: self.cursor.unconfirmed().iter().copied().map(u64::from).collect(),
            confirm_within_s: self.service.confirm_within_s(&self.node),
        };
        Ok(Some((desired, self)))
    }
}

fn node_key(node: Option<wire::NodeKey>) -> Result<NodeKey, ProposeError> {
    node.ok_or_else(|| Invalid::new("the message has no node key", "set it"))
        .and_then(NodeKey::try_from)
        .map_err(refused)
}

fn refused(invalid: Invalid) -> ProposeError {
    ProposeError::Refused(invalid.to_string())
}
