//! The `/v1/session` endpoint: the console's login and logout, and renewal of its cookie.

use std::time::Duration;

use axum::Router;
use axum::extract::{Extension, Request, State};
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, COOKIE, WWW_AUTHENTICATE};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use serde::Deserialize;
use serde_json::json;
use unum_proto::model::UserName;
use unum_service::auth::login::{Session, SessionToken};

use super::api::QueryApi;
use super::auth::{Caller, SEND_CREDENTIALS};
use super::cookie::SessionCookie;
use super::origin::{CONSOLE, Initiator};
use super::problem::Problem;
use super::request::{drain, json_body};

const BODY_BYTES_MAX: usize = 8 * 1024;
const EXAMPLE: &str = r#"{"user": "NAME", "password": "PASSWORD"}"#;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Credentials {
    user: String,
    password: String,
}

pub(super) fn routes(api: QueryApi) -> Router {
    Router::new().route("/v1/session", get(show).post(log_in).delete(log_out)).with_state(api)
}

impl QueryApi {
    fn cookie(&self, caller: &Caller) -> SessionCookie {
        SessionCookie { cluster: self.log_ins.cluster_id(), is_tls: caller.is_tls }
    }

    /// The session in a request's cookie, or why it is not valid. `None` without a cookie.
    pub(super) fn session(&self, caller: &Caller, headers: &HeaderMap) -> Option<Result<Session, String>> {
        self.cookie(caller).read(headers).map(|token| self.log_ins.session(&token))
    }

    /// Rejects requests that do not come from the console, so that other web pages cannot log a browser in or out.
    fn require_console(&self, caller: &Caller, head: &Parts) -> Result<(), Problem> {
        match self.check_origin(caller, head)? {
            Initiator::Console => Ok(()),
            Initiator::Program | Initiator::Navigation => Err(Problem::forbidden(format!(
                "sessions are for the console and require the header Unum-Console: 1; instead, {SEND_CREDENTIALS}"
            ))),
        }
    }

    fn describe_session(&self, user: Option<&UserName>) -> Response {
        let session = json!({
            "authentication": self.log_ins.is_needed(),
            "user": user.map(UserName::as_str),
            "replica": u64::from(self.log_ins.replica()),
        });
        ([(CONTENT_TYPE, "application/json"), (CACHE_CONTROL, "no-store")], format!("{session}\n")).into_response()
    }
}

async fn show(
    State(api): State<QueryApi>,
    Extension(caller): Extension<Caller>,
    head: Parts,
) -> Result<Response, Problem> {
    match api.admit(&caller, &head).await {
        Ok((principal, _)) => Ok(api.describe_session(principal.user())),
        Err(problem) if problem.is_unauthenticated() => Ok(api.describe_session(None)),
        Err(problem) => Err(problem),
    }
}

async fn log_in(
    State(api): State<QueryApi>,
    Extension(caller): Extension<Caller>,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    if let Err(problem) = api.require_console(&caller, &head) {
        drain(body).await;
        return Err(problem);
    }
    let Credentials { user, password } = json_body(&head, body, BODY_BYTES_MAX, EXAMPLE).await?;
    let (user, SessionToken { text, valid_for }) = api.log_ins.open_session(&user, password, &caller.host()).await?;
    Ok((api.cookie(&caller).write(&head.headers, &text, valid_for), api.describe_session(Some(&user))).into_response())
}

async fn log_out(
    State(api): State<QueryApi>,
    Extension(caller): Extension<Caller>,
    head: Parts,
) -> Result<Response, Problem> {
    api.require_console(&caller, &head)?;
    if let Some(Ok(session)) = api.session(&caller, &head.headers) {
        api.log_ins.close_session(&session).await;
    }
    Ok((StatusCode::NO_CONTENT, api.cookie(&caller).write(&head.headers, "", Duration::ZERO)).into_response())
}

/// Middleware that renews the session cookie after a successful POST from the console. Success implies that the request
/// passed the origin checks.
pub(super) async fn renew(
    State(api): State<QueryApi>,
    Extension(caller): Extension<Caller>,
    request: Request,
    next: Next,
) -> Response {
    let sent = request.headers();
    let has_cookie = request.method() == Method::POST && sent.contains_key(CONSOLE) && sent.contains_key(COOKIE);
    let sent = has_cookie.then(|| sent.clone());
    let mut response = next.run(request).await;
    // The session is verified again, because it may have ended during the request.
    if let Some(sent) = sent.filter(|_| response.status().is_success())
        && let Some(Ok(session)) = api.session(&caller, &sent)
        && let Some(SessionToken { text, valid_for }) = api.log_ins.renew_session(session)
    {
        response.headers_mut().extend(api.cookie(&caller).write(&sent, &text, valid_for));
    }
    response
}

/// Middleware that replaces the Basic challenge for the console, because it opens the browser's own password dialog.
pub(super) async fn without_password_dialog(request: Request, next: Next) -> Response {
    let is_console = request.headers().contains_key(CONSOLE);
    let mut response = next.run(request).await;
    if is_console && let Some(challenge) = response.headers_mut().get_mut(WWW_AUTHENTICATE) {
        *challenge = HeaderValue::from_static("Bearer realm=\"unum\"");
    }
    response
}
