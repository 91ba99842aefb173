//! The `unum.v1.LiveQuery` service, and the responses of all live queries over gRPC.
//!
//! Their messages are encoded once for all followers, so they bypass tonic's encoder: a response carries its real body
//! as an extension, which [`with_shared_body`] puts in place.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream};
use http_body_util::StreamBody;
use hyper::HeaderMap;
use hyper::body::Frame;
use parking_lot::Mutex;
use tonic::body::Body;
use tonic::{Request, Response, Status};
use unum_proto::model::Principal;
use unum_proto::wire;
use unum_service::auth::login::LogInService;
use unum_service::live;
use unum_service::live::{Encoding, Follower, LiveQueries};

use super::authorization::requester;
use super::live_encoding::VALUES;
use super::request;
use super::service::{ResponseStream, service};
use super::status::{from_invalid, from_watch};
use crate::credentials::Claim;

#[derive(Debug, Clone)]
pub(super) struct LiveQueryApi {
    pub(super) live: LiveQueries,
    pub(super) log_ins: LogInService,
}

service! {
    impl wire::live_query_server::LiveQuery => LiveQueryApi;
    type FollowStream = ResponseStream<wire::FollowReply>;
    fn follow(wire::FollowRequest) -> ResponseStream<wire::FollowReply>;
}

/// What the requests of both services have in common.
pub(super) struct Opening {
    pub(super) request: live::Request,
    /// Verify it again for each batch. Certificates need no such check: revocation or expiry closes the connection.
    pub(super) session_token: Option<String>,
}

impl Opening {
    pub(super) fn of<T>(
        call: &Request<T>,
        query: Option<wire::QueryRequest>,
        resume_token: &str,
    ) -> Result<Self, Status> {
        let requester = requester(call)?;
        let claim = Claim::of(call.metadata().get("authorization").map(|header| header.as_bytes()));
        let session_token = match (&requester.who, claim) {
            (Principal::LoggedIn { .. }, Ok(Claim::Token(token))) => Some(token),
            _ => None,
        };
        let query = query.ok_or_else(|| Status::invalid_argument("the request has no query; set it"))?;
        let query = request::query(query, &requester)?;
        let resume = (!resume_token.is_empty()).then(|| resume_token.parse()).transpose().map_err(from_invalid)?;
        Ok(Self { request: live::Request { query, requester, resume, interval: None }, session_token })
    }
}

impl LiveQueryApi {
    async fn follow(
        &self,
        mut request: Request<wire::FollowRequest>,
    ) -> Result<Response<ResponseStream<wire::FollowReply>>, Status> {
        let wire::FollowRequest { query, resume_token, only_stale } = std::mem::take(request.get_mut());
        let opening = Opening::of(&request, query, &resume_token)?;
        if !only_stale {
            return self.respond(opening, &VALUES).await;
        }
        let follower = self.live.read_without_quorum(opening.request, &VALUES).await.map_err(from_watch)?;
        Ok(self.response_of(follower, opening.session_token))
    }

    /// `encoding` must write messages of type `T`.
    pub(super) async fn respond<T: Send + 'static>(
        &self,
        Opening { request, session_token }: Opening,
        encoding: &'static Encoding,
    ) -> Result<Response<ResponseStream<T>>, Status> {
        let follower = self.live.follow(request, encoding).await.map_err(from_watch)?;
        Ok(self.response_of(follower, session_token))
    }

    fn response_of<T: Send + 'static>(
        &self,
        follower: Follower,
        session_token: Option<String>,
    ) -> Response<ResponseStream<T>> {
        let frames = Frames { follower, log_ins: self.log_ins.clone(), session_token };
        let body = Body::new(StreamBody::new(stream::try_unfold(Some(Box::new(frames)), Frames::step)));
        let mut response = Response::new(stream::empty().boxed());
        response.extensions_mut().insert(SharedBody(Arc::new(Mutex::new(body))));
        response
    }
}

struct Frames {
    follower: Follower,
    log_ins: LogInService,
    session_token: Option<String>,
}

/// `None` after the trailers.
type RemainingFrames = Option<Box<Frames>>;

impl Frames {
    async fn step(frames: RemainingFrames) -> Result<Option<(Frame<Bytes>, RemainingFrames)>, Status> {
        let Some(mut frames) = frames else { return Ok(None) };
        Ok(Some(match frames.next_piece().await {
            Ok(piece) => (Frame::data(piece), Some(frames)),
            Err(status) => {
                let mut trailers = HeaderMap::new();
                status.add_header(&mut trailers)?;
                (Frame::trailers(trailers), None)
            }
        }))
    }

    async fn next_piece(&mut self) -> Result<Bytes, Status> {
        let starts_batch = self.follower.is_between_batches();
        let piece = self.follower.next_piece().await.map_err(from_watch)?;
        if starts_batch && let Some(token) = &self.session_token {
            self.log_ins.verify_token(token).map_err(Status::unauthenticated)?;
        }
        Ok(piece)
    }
}

#[derive(Clone)]
struct SharedBody(Arc<Mutex<Body>>);

/// Gives a live query's response its body, and leaves other responses unchanged.
pub(super) fn with_shared_body(mut response: hyper::Response<Body>) -> hyper::Response<Body> {
    if let Some(SharedBody(body)) = response.extensions_mut().remove() {
        std::mem::swap(response.body_mut(), &mut body.lock());
    }
    response
}
