//! The `Unum-Cluster` header, with which a client notices that another cluster has replaced the one that it knows.

use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use unum_proto::net::connector::CLUSTER;

use super::api::QueryApi;
use super::problem::Problem;
use super::request::drain;

/// Middleware that adds the cluster ID to every response, and rejects a request for another cluster unprocessed.
pub(super) async fn check(State(api): State<QueryApi>, request: Request, next: Next) -> Response {
    let own = api.log_ins.cluster_id().to_string();
    let other = request.headers().get(CLUSTER).filter(|meant| meant.as_bytes() != own.as_bytes());
    let other = other.map(|meant| String::from_utf8_lossy(meant.as_bytes()).into_owned());
    let mut response = match other {
        None => next.run(request).await,
        Some(meant) => {
            drain(request.into_body()).await;
            let why = format!(
                "the request is for cluster {meant}, but this is a replica of cluster {own}; check the endpoints"
            );
            Problem::wrong(why).with_status(StatusCode::MISDIRECTED_REQUEST).into_response()
        }
    };
    response.headers_mut().insert(CLUSTER, HeaderValue::from_str(&own).expect("digits"));
    response
}
