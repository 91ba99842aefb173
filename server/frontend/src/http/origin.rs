//! Protection against cross-site request forgery (CSRF).
//!
//! Any web page can make a browser send requests to a replica, including one that only listens on loopback. Browsers
//! label such requests with `Origin` or `Sec-Fetch-Site`, which pages cannot set. A page of another origin cannot add the
//! `Unum-Console` header either: that needs a CORS preflight, which no route grants.

use axum::http::HeaderName;
use axum::http::header::{HOST, ORIGIN};
use axum::http::request::Parts;
use axum::http::uri::Authority;

use super::problem::Problem;

/// The header that marks the console's requests.
pub(super) const CONSOLE: HeaderName = HeaderName::from_static("unum-console");

const FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");

/// What caused a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Initiator {
    /// A client without the headers of a browser.
    Program,
    /// A URL that a browser opened from its address bar, a bookmark or another application.
    Navigation,
    /// A same-origin request with the `Unum-Console` header.
    Console,
}

impl Initiator {
    /// Classifies a request, and rejects it if it comes from a page other than the console.
    pub(super) fn of(head: &Parts, is_tls: bool) -> Result<Self, Problem> {
        let header = |name| head.headers.get(name).map(|value| value.as_bytes());
        let is_own = |origin: &[u8]| {
            // Accept an `https` origin on a plaintext connection too, because a proxy may have terminated TLS.
            let authority = origin.strip_prefix(b"https://").or(origin.strip_prefix(b"http://").filter(|_| !is_tls));
            authority.is_some_and(|authority| authority.eq_ignore_ascii_case(host(head).as_bytes()))
        };
        match (head.headers.contains_key(CONSOLE), header(FETCH_SITE), header(ORIGIN)) {
            (false, None, None) => Ok(Self::Program),
            (false, Some(b"none"), None) => Ok(Self::Navigation),
            (true, None | Some(b"same-origin"), origin) if origin.is_none_or(is_own) => Ok(Self::Console),
            (true, None | Some(b"same-origin"), Some(origin)) => Err(Problem::forbidden(format!(
                "Origin {} does not match Host {}{}; a reverse proxy must pass the browser's Host header with its port",
                String::from_utf8_lossy(origin),
                host(head),
                if is_tls { " over HTTPS" } else { "" },
            ))),
            _ => Err(Problem::forbidden(
                "requests from browser pages other than this replica's console are rejected; call the API from a backend",
            )),
        }
    }
}

/// The host and port that a request is addressed to. Empty if it names none.
pub(super) fn host(head: &Parts) -> &str {
    let header = head.headers.get(HOST).and_then(|host| host.to_str().ok());
    header.or_else(|| head.uri.authority().map(Authority::as_str)).unwrap_or_default()
}
