//! A gRPC channel pinned to one cluster: the configured one, or else the first to serve a request successfully.
//!
//! After a new bootstrap or a restore, the same addresses serve a cluster with a different ID, nodes and revisions.
//! Requests and responses therefore carry the cluster ID, and replicas reject requests for another cluster.

use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::task::{Context, Poll, ready};

use futures::FutureExt;
use futures::future::{BoxFuture, Either};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::http::header::AUTHORIZATION;
use tonic::codegen::http::{HeaderValue, Request, Response};
use tonic::codegen::{Service, StdError};
use unum_proto::model::ClusterId;
use unum_proto::net::connector::CLUSTER;

use super::login::LogIn;

/// The gRPC status header, and its value for an authentication failure.
const STATUS: &str = "grpc-status";
const UNAUTHENTICATED: &[u8] = b"16";

/// The response came from a cluster other than the pinned one.
#[derive(Debug, thiserror::Error)]
#[error(
    "the replica belongs to cluster {of}, but this client is pinned to cluster {known}; to switch clusters, restart \
     the client and update --cluster-id if it is set"
)]
pub(super) struct OtherCluster {
    of: String,
    known: String,
}

/// The replica rejected the session token without running the request. The token has been discarded, so a retry logs in
/// again.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct TokenRejected(String);

/// The ID of the pinned cluster, once it is known. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct PinnedCluster(Arc<OnceLock<HeaderValue>>);

impl PinnedCluster {
    /// Pinned to `cluster`, or else to the first cluster that serves a request.
    pub(super) fn new(cluster: Option<ClusterId>) -> Self {
        let header = |id: ClusterId| HeaderValue::from_str(&id.to_string()).expect("hexadecimal digits");
        Self(Arc::new(cluster.map(header).map_or_else(OnceLock::new, OnceLock::from)))
    }
}

/// The cluster ID of an address's latest response before pinning. It outlives the connections to that address.
pub(super) type SeenCluster = Arc<Mutex<Option<HeaderValue>>>;

/// A connection that is used for one cluster only.
#[derive(Debug, Clone)]
pub(crate) struct Channel {
    channel: tonic::transport::Channel,
    /// The pinned cluster, or `None` if this channel accepts any cluster.
    known: Option<PinnedCluster>,
    seen: SeenCluster,
    /// The credentials for password authentication, if it is used.
    log_in: Option<LogIn>,
}

impl Channel {
    pub(super) fn new(
        channel: tonic::transport::Channel,
        known: PinnedCluster,
        seen: SeenCluster,
        log_in: Option<LogIn>,
    ) -> Self {
        Self { channel, known: Some(known), seen, log_in }
    }

    /// Pins the client to this replica's cluster. Call it only after a successful request, because an error may come
    /// from a stray replica of another cluster.
    pub(crate) fn pin_cluster(&self) {
        if let Some(PinnedCluster(known)) = &self.known
            && known.get().is_none()
            && let Some(seen) = lock(&self.seen).clone()
        {
            // A concurrent request may have pinned the cluster first.
            let _ = known.set(seen);
        }
    }

    /// Whether a replica of a bootstrapped cluster has responded at this address.
    pub(super) fn has_answered(&self) -> bool {
        lock(&self.seen).is_some()
    }

    /// Whether a response comes from a cluster other than the pinned one.
    fn is_from_other_cluster(&self, answer: &Response<Body>) -> bool {
        let known = self.known.as_ref().and_then(|known| known.0.get());
        known.is_some_and(|known| answer.headers().get(CLUSTER).is_some_and(|of| of != known))
    }

    /// Returns an unpinned copy of the channel, for finding out which cluster an endpoint serves.
    pub(super) fn unpinned(&self) -> Self {
        Self { known: None, ..self.clone() }
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = Answer;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        self.channel.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, mut request: Request<Body>) -> Answer {
        if let Some(known) = self.known.as_ref().and_then(|known| known.0.get()) {
            request.headers_mut().insert(CLUSTER, known.clone());
        }
        let answer = match self.log_in.clone() {
            None => Either::Left(self.channel.call(request)),
            Some(log_in) => Either::Right(logged_in(log_in, self.channel.clone(), request).boxed()),
        };
        Answer { answer, of: self.clone() }
    }
}

/// Sends a request with a session token, logging in first if necessary.
async fn logged_in(
    log_in: LogIn,
    mut channel: tonic::transport::Channel,
    mut request: Request<Body>,
) -> Result<Response<Body>, StdError> {
    let shown = log_in.shown(channel.clone()).await?;
    request.headers_mut().insert(AUTHORIZATION, shown.clone());
    poll_fn(|context| channel.poll_ready(context)).await?;
    let answer = channel.call(request).await?;
    if is_token_rejected(&answer) {
        log_in.forget(&shown);
    }
    Ok(answer)
}

/// Whether the replica rejected the request's credentials.
fn is_token_rejected(answer: &Response<Body>) -> bool {
    answer.headers().get(STATUS).is_some_and(|status| status.as_bytes() == UNAUTHENTICATED)
}

type ChannelFuture = <tonic::transport::Channel as Service<Request<Body>>>::Future;

/// A pending response, whose cluster ID is checked on arrival.
pub(crate) struct Answer {
    answer: Either<ChannelFuture, BoxFuture<'static, Result<Response<Body>, StdError>>>,
    of: Channel,
}

pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Poisoning can be ignored, because no code panics while holding the lock.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Future for Answer {
    type Output = Result<Response<Body>, StdError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let answer = match &mut self.answer {
            Either::Left(answer) => ready!(Pin::new(answer).poll(context))?,
            Either::Right(answer) => ready!(answer.as_mut().poll(context))?,
        };
        let text = |id: &HeaderValue| String::from_utf8_lossy(id.as_bytes()).into_owned();
        if self.of.log_in.is_some() && is_token_rejected(&answer) && !self.of.is_from_other_cluster(&answer) {
            let why = Status::from_header_map(answer.headers()).map_or_else(String::new, |s| s.message().to_owned());
            return Poll::Ready(Err(TokenRejected(why).into()));
        }
        // A replica has no cluster ID before bootstrap.
        let Some(of) = answer.headers().get(CLUSTER) else { return Poll::Ready(Ok(answer)) };
        let Some(PinnedCluster(known)) = &self.of.known else { return Poll::Ready(Ok(answer)) };
        match known.get() {
            Some(known) if known != of => Poll::Ready(Err(OtherCluster { of: text(of), known: text(known) }.into())),
            Some(_) => Poll::Ready(Ok(answer)),
            None => {
                *lock(&self.of.seen) = Some(of.clone());
                Poll::Ready(Ok(answer))
            }
        }
    }
}
