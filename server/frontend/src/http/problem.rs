//! HTTP errors as RFC 9457 problem details, with a diagnostic, the MySQL error number and the SQLSTATE.

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderValue, RETRY_AFTER, WWW_AUTHENTICATE};
use axum::http::{HeaderName, StatusCode};
use axum::response::{IntoResponse, Response};
use serde_json::json;
use unum_proto::model::{Diagnostic, DiagnosticCode as Code};
use unum_service::auth::login::LogInError;
use unum_service::query;

use crate::mysql::error::Failure;
use crate::overload;

/// The `Retry-After` of an overloaded replica. Clients ignore the usual value of 1 on a 503, which an election has too.
pub(super) fn overload_delay() -> HeaderValue {
    HeaderValue::from(overload::RETRY_AFTER_MS.end().div_ceil(1000))
}

/// An HTTP error, rendered as problem details.
#[derive(Debug)]
pub(super) struct Problem {
    status: StatusCode,
    /// The MySQL error number and the SQLSTATE.
    number: (u16, &'static [u8; 5]),
    diagnostic: Box<Diagnostic>,
    header: Option<(HeaderName, HeaderValue)>,
}

/// The code of a problem that only its status describes.
fn code_of(status: StatusCode) -> Code {
    match status {
        StatusCode::UNAUTHORIZED => Code::AuthenticationFailed,
        StatusCode::FORBIDDEN => Code::PermissionDenied,
        StatusCode::NOT_FOUND => Code::NotFound,
        StatusCode::REQUEST_TIMEOUT | StatusCode::GATEWAY_TIMEOUT => Code::Timeout,
        StatusCode::PAYLOAD_TOO_LARGE => Code::LimitExceeded,
        StatusCode::MISDIRECTED_REQUEST => Code::OtherCluster,
        StatusCode::TOO_MANY_REQUESTS => Code::Overloaded,
        StatusCode::SERVICE_UNAVAILABLE => Code::Unavailable,
        _ => Code::InvalidRequest,
    }
}

impl Problem {
    pub(super) fn new(status: StatusCode, failure: Failure) -> Self {
        let header = match status {
            StatusCode::UNAUTHORIZED => Some((WWW_AUTHENTICATE, "Basic realm=\"unum\", charset=\"UTF-8\"")),
            StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE => Some((RETRY_AFTER, "1")),
            _ => None,
        };
        let header = header.map(|(name, value)| (name, HeaderValue::from_static(value)));
        let diagnostic = Box::new(Diagnostic::new(code_of(status), failure.message));
        Self { status, number: (failure.code, failure.state), diagnostic, header }
    }

    /// An invalid request.
    pub(super) fn wrong(why: impl Into<String>) -> Self {
        query::Error::from(unum_sql::Error::Invalid(why.into())).into()
    }

    /// A request that was not processed, and must not be repeated at once.
    pub(super) fn overloaded(why: impl Into<String>) -> Self {
        Self::wrong(why)
            .with_status(StatusCode::SERVICE_UNAVAILABLE)
            .with_code(Code::Overloaded)
            .with_header(RETRY_AFTER, overload_delay())
    }

    /// A request that was not processed because a limit is reached.
    pub(super) fn too_many(why: impl Into<String>) -> Self {
        Self::wrong(why).with_status(StatusCode::TOO_MANY_REQUESTS)
    }

    /// Overrides the status and the code, for example for an oversized or slow request.
    pub(super) fn with_status(self, status: StatusCode) -> Self {
        let (code, state) = self.number;
        Self::new(status, Failure { code, state, message: self.diagnostic.to_string() })
    }

    pub(super) fn with_code(mut self, code: Code) -> Self {
        self.diagnostic.code = code;
        self
    }

    /// Adds a remedy that depends on how an invalid request was sent.
    pub(super) fn with_remedy(mut self, remedy: Option<&str>) -> Self {
        if let Some(remedy) = remedy.filter(|_| self.status.is_client_error()) {
            self.diagnostic.hint = Some(remedy.to_owned());
        }
        self
    }

    pub(super) fn with_header(self, name: HeaderName, value: HeaderValue) -> Self {
        Self { header: Some((name, value)), ..self }
    }

    /// An authentication failure.
    pub(super) fn authentication_failed(why: impl Into<String>) -> Self {
        Self::new(StatusCode::UNAUTHORIZED, Failure { code: 1045, state: b"28000", message: why.into() })
    }

    /// An authorization failure.
    pub(super) fn forbidden(why: impl Into<String>) -> Self {
        Self::new(StatusCode::FORBIDDEN, Failure { code: 1142, state: b"42000", message: why.into() })
    }

    /// Whether the request lacks valid credentials.
    pub(super) fn is_unauthenticated(&self) -> bool {
        self.status == StatusCode::UNAUTHORIZED
    }

    /// Serializes the problem as one line of JSON.
    pub(super) fn to_json(&self) -> Vec<u8> {
        let (code, state) = self.number;
        let said = json!({
            "type": "about:blank",
            "title": self.status.canonical_reason(),
            "status": self.status.as_u16(),
            "detail": self.diagnostic.to_string(),
            "code": code,
            "sqlstate": String::from_utf8_lossy(state),
            "diagnostic": self.diagnostic,
        });
        format!("{said}\n").into_bytes()
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let mut response = (self.status, self.to_json()).into_response();
        let headers = response.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/problem+json"));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.extend(self.header);
        response
    }
}

impl From<LogInError> for Problem {
    fn from(error: LogInError) -> Self {
        let status = match error {
            LogInError::Wrong | LogInError::NotNeeded => StatusCode::UNAUTHORIZED,
            LogInError::Busy => StatusCode::TOO_MANY_REQUESTS,
            LogInError::Barrier(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Self::new(status, error.into())
    }
}

impl From<unum_sql::Error> for Problem {
    fn from(error: unum_sql::Error) -> Self {
        query::Error::from(error).into()
    }
}

impl From<query::Error> for Problem {
    fn from(error: query::Error) -> Self {
        let status = match &error {
            query::Error::Sql(unum_sql::Error::Denied(_) | unum_sql::Error::ReadsOnly(_)) => StatusCode::FORBIDDEN,
            query::Error::Sql(unum_sql::Error::Internal(_)) => StatusCode::INTERNAL_SERVER_ERROR,
            query::Error::Sql(unum_sql::Error::Unknown(unum_sql::Named::Session, _)) => StatusCode::NOT_FOUND,
            query::Error::Sql(error) if error.is_unavailable() => StatusCode::SERVICE_UNAVAILABLE,
            query::Error::Sql(unum_sql::Error::Wrong(unum_sql::ErrorKind::DuplicateKey, _)) => StatusCode::CONFLICT,
            query::Error::Sql(_) => StatusCode::BAD_REQUEST,
            query::Error::NoQuery(_) => StatusCode::NOT_FOUND,
            query::Error::Killed(_)
            | query::Error::Gone
            | query::Error::ChangeEnded(_)
            | query::Error::ChangeFailed(_)
            | query::Error::ChangePending(_)
            | query::Error::ChangeRefused(_) => StatusCode::CONFLICT,
            query::Error::TooMany(_) => StatusCode::TOO_MANY_REQUESTS,
            query::Error::Barrier(_)
            | query::Error::NoLeader(_)
            | query::Error::OverMemory(_)
            | query::Error::Stopping { .. }
            | query::Error::KillFailed { .. } => StatusCode::SERVICE_UNAVAILABLE,
            query::Error::Deadline(_)
            | query::Error::Interrupted(_)
            | query::Error::ChangeUnknown(_)
            | query::Error::KillUnknown(_) => StatusCode::GATEWAY_TIMEOUT,
        };
        let diagnostic = Box::new(error.diagnostic());
        Self { diagnostic, ..Self::new(status, error.into()) }
    }
}
