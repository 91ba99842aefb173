//! The requests and headers of server-sent events.

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName};
use axum::http::request::Parts;
use unum_service::auth::principal::Requester;
use unum_service::live::{self, ResumeToken};

use super::api::QueryApi;
use super::auth::Caller;
use super::problem::Problem;
use super::request::{ParsedRequest, drain};
use super::response::Format;

const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// Keeps nginx from buffering the events.
pub(super) const ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

pub(super) const HEADERS: [(HeaderName, &str); 3] =
    [(CONTENT_TYPE, "text/event-stream"), (CACHE_CONTROL, "no-store"), (ACCEL_BUFFERING, "no")];

/// Authenticates and parses a request.
pub(super) async fn read_request(
    api: &QueryApi,
    caller: &Caller,
    head: &Parts,
    body: Body,
) -> Result<(Requester, ParsedRequest), Problem> {
    let (who, user) = match api.admit(caller, head).await {
        Ok(admitted) => admitted,
        Err(refused) => {
            drain(body).await;
            return Err(refused);
        }
    };
    let request = ParsedRequest::read(head, body, user).await?;
    if request.format != Format::Json {
        let path = head.uri.path();
        return Err(Problem::wrong(format!(
            "{path} sends only JSON events; omit format, and accept text/event-stream"
        )));
    }
    Ok((Requester { who, host: caller.host(), connection: None, keeps_session: false }, request))
}

pub(super) fn resume_token(headers: &HeaderMap) -> Result<Option<ResumeToken>, live::Error> {
    let header = headers.get(LAST_EVENT_ID).filter(|header| !header.is_empty());
    Ok(header.map(|header| String::from_utf8_lossy(header.as_bytes()).parse::<ResumeToken>()).transpose()?)
}

pub(super) fn error(problem: &Problem) -> Vec<u8> {
    [&b"event: error\ndata: "[..], &problem.to_json(), b"\n"].concat()
}
