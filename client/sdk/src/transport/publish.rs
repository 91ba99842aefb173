//! Publisher RPCs: registration, lease release and the push stream.

use std::time::Duration;

use futures::FutureExt as _;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Response, Status, Streaming};
use unum_proto::model::{
    DeltaPush, FeatureLevel, NodeKey, PushOutcome, Registered, Registration, RetryReason, SchemasSent, TableDelta,
};
use unum_proto::wire;

use super::shared_pushes::{Participant, client};
use super::status::{late, to_attempt};
use super::{Endpoint, Endpoints};
use crate::Error;
use crate::attempt::Attempt;

/// The maximum total size of a push's deltas on the shared stream. Larger pushes would delay other publishers and gain
/// little from sharing.
const SHARED_BYTES_MAX: usize = 2048;

/// Requests the lease on a node name.
pub(crate) async fn register(
    endpoint: &Endpoint,
    registration: &Registration,
    time: Duration,
) -> Result<Registered, Attempt> {
    let mut client = client(&endpoint.channel);
    let reply = answered(endpoint, time, client.register(wire::RegisterRequest::from(registration))).await?;

    // Such a cluster would show restricted tables to every reader, and reject built-in columns.
    let (level, needed) = (FeatureLevel::new(reply.feature_level), FeatureLevel::PUBLISHER_MIN);
    if level < needed {
        return Err(Attempt::Final(Error::Refused(format!(
            "the cluster is at feature level {level}, and this client needs level {needed}; run `unum upgrade finalize`"
        ))));
    }
    reply.into_registered().map_err(|invalid| Attempt::Final(Error::Protocol(invalid.to_string())))
}

/// What becomes of a node whose lease is released.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LeaseEnd {
    Release,
    Stop,
    Remove,
}

/// Releases the lease and returns whether `epoch` still held it. With `Remove`, returns whether the node is removed.
pub(crate) async fn release(
    endpoint: &Endpoint,
    node: &NodeKey,
    epoch: u64,
    end: LeaseEnd,
    time: Duration,
) -> Result<bool, Attempt> {
    let mut client = client(&endpoint.channel);
    let (remove, stopped) = (end == LeaseEnd::Remove, end == LeaseEnd::Stop);
    let request = wire::ReleaseRequest { node: Some(node.into()), epoch, remove, stopped };
    let reply = answered(endpoint, time, client.release(request)).await?;
    Ok(if remove { reply.removed } else { reply.released })
}

async fn answered<T>(
    endpoint: &Endpoint,
    time: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Attempt> {
    let reply = tokio::time::timeout(time, call).await.map_err(|_| late(endpoint, time))?;
    reply.map(Response::into_inner).map_err(|status| to_attempt(endpoint, &status))
}

/// An open push stream. It must be discarded after any error.
#[derive(Debug)]
pub(crate) struct PublishStream {
    pub(crate) endpoint: Endpoint,
    /// Whether a push has been answered on this stream.
    has_reply: bool,
    /// Whether the last reply rejected the push for its epoch.
    pub(crate) has_lost_lease: bool,
    pushes: mpsc::Sender<wire::Push>,
    replies: Streaming<wire::PushReply>,
    schemas: SchemasSent,
    shared: Participant,
}

impl PublishStream {
    /// Opens a stream. No push is sent yet, so a failure never leaves an outcome unknown.
    pub(crate) async fn open(endpoint: &Endpoint) -> Result<Self, Attempt> {
        let (pushes, outgoing) = mpsc::channel(1);
        let replies = client(&endpoint.channel)
            .publish(ReceiverStream::new(outgoing))
            .await
            .map_err(|status| match to_attempt(endpoint, &status) {
                Attempt::Unknown(why) => Attempt::Retry(why),
                other => other,
            })?
            .into_inner();
        Ok(Self {
            endpoint: endpoint.clone(),
            has_reply: false,
            has_lost_lease: false,
            pushes,
            replies,
            schemas: SchemasSent::default(),
            shared: endpoint.pushes.join(&endpoint.channel),
        })
    }

    /// Returns the stream unless it has closed. No replies are outstanding between pushes, so anything readable means
    /// that the stream has ended.
    pub(crate) fn still_open(mut self) -> Option<Self> {
        let ended = self.pushes.is_closed() || self.replies.message().now_or_never().is_some();
        (!ended).then_some(self)
    }

    /// Whether a push may use the connection's shared stream. This requires a reply on the publisher's own stream, so
    /// that an unauthorized publisher cannot keep breaking the shared stream.
    fn may_share(&self, DeltaPush { push, deltas, .. }: &DeltaPush) -> bool {
        self.has_reply
            && push.tables.is_empty()
            && (1..=SHARED_BYTES_MAX).contains(&deltas.iter().map(TableDelta::bytes_at_most).sum())
    }

    /// Sends one push and reads its reply, whose pace `endpoints` record.
    pub(crate) async fn push(&mut self, push: &DeltaPush, endpoints: &Endpoints) -> Result<PushOutcome, Attempt> {
        let addr = &self.endpoint.addr;
        let mut message = self.schemas.delta_push(push);
        message.compress_deltas();
        let reply = match self.may_share(push).then(|| self.shared.try_send(&mut message)).flatten() {
            Some(reply) => reply.await.ok().transpose(),
            None => {
                let sent = self.pushes.send(message).await;
                sent.map_err(|_| Attempt::Retry(format!("{addr}: the stream closed before the push was sent")))?;
                self.replies.message().await
            }
        };
        let (push, reply) = (&push.push, reply.map_err(|status| to_attempt(&self.endpoint, &status))?);
        let reply = reply
            .ok_or_else(|| Attempt::Unknown(format!("{addr}: the stream closed before the push was acknowledged")))?;
        if reply.sequence != push.sequence {
            let what = format!("{addr}: received a reply to push {}, expected {}", reply.sequence, push.sequence);
            return Err(Attempt::Final(Error::Protocol(what)));
        }
        self.has_reply = true;
        endpoints.with_link(|link| link.set_pace(f64::from(reply.pace_percent) / 100.0));
        self.has_lost_lease =
            matches!(&reply.result, Some(wire::push_reply::Result::Refused(refused)) if refused.lease_lost);
        match reply.into_result().map_err(|invalid| Attempt::Final(Error::Protocol(invalid.to_string())))? {
            Ok(outcome) => Ok(outcome),
            Err(retry) => {
                let why = format!("{addr}: {}", retry.message);
                let retry_after = Duration::from_millis(retry.retry_after_ms.into());
                Err(match retry.reason {
                    RetryReason::OutcomeUnknown => Attempt::Unknown(why),
                    RetryReason::NotWritten => Attempt::Busy { why, retry_after },
                    RetryReason::ResourceExhausted => Attempt::Overloaded { why, retry_after },
                })
            }
        }
    }
}
