//! Requests to a destination. Files are read for each request, so secrets and certificates can be rotated.

use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use chrono::{DateTime, NaiveDateTime};
use reqwest::header::{CONTENT_TYPE, DATE, HeaderMap, HeaderName, RETRY_AFTER};
use reqwest::{Method, RequestBuilder, Response, StatusCode};
use serde_json::Value;
use tokio::time::Instant;
use tokio_rustls::rustls;
use tokio_rustls::rustls::CertificateError::{ExpiredContext, NotValidYetContext};
use unum_common::clock;
use unum_host::terminal;
use unum_proto::io_error;
use url::Url;

use crate::cluster::remote_clock::RemoteClock;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for the body of a successful response, which only serves as a diagnostic.
const BODY_TIMEOUT: Duration = Duration::from_millis(500);

/// The longest pause that a destination can request. A mistaken header must not hold back alerts for hours.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(600);

/// The maximum number of characters of an error response that are logged.
const RESPONSE_CHARS_MAX: usize = 200;

const RESPONSE_BYTES_MAX: usize = 16 * 1024 * 1024;
const FILE_BYTES_MAX: u64 = 4 * 1024 * 1024;

#[derive(Debug, Clone, PartialEq)]
pub(super) struct Endpoint {
    pub(super) address: Address,
    pub(super) credentials: Option<Credentials>,
    pub(super) ca_file: Option<PathBuf>,
}

#[derive(Clone, PartialEq)]
pub(super) enum Address {
    /// An Alertmanager's URL.
    Public(Url),
    /// A webhook's URL, which often contains its token.
    Secret(Url),
    /// A file that contains a webhook's URL.
    File(PathBuf),
}

impl fmt::Debug for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Public(url) => f.write_str(url.as_str()),
            Self::Secret(_) => f.write_str("(hidden)"),
            Self::File(path) => write!(f, "{}", path.display()),
        }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Credentials {
    Basic { user: String, password_file: PathBuf },
    Bearer { token_file: PathBuf },
}

#[derive(Debug, thiserror::Error)]
#[error("status {status}{}{body}; {}", if .body.is_empty() { "" } else { ": " }, status_remedy(*.status))]
pub(super) struct Rejected {
    pub(super) status: StatusCode,
    body: String,
    /// How long the destination asks to wait before the next request.
    pub(super) retry_after: Option<Duration>,
}

/// The time in a header, in microseconds. HTTP has one current date format and two obsolete ones.
fn date_us(headers: &HeaderMap, name: HeaderName) -> Option<i64> {
    let text = headers.get(name)?.to_str().ok()?;
    let obsolete = || {
        let formats = ["%A, %d-%b-%y %H:%M:%S GMT", "%a %b %e %H:%M:%S %Y"];
        formats.into_iter().find_map(|format| NaiveDateTime::parse_from_str(text, format).ok())
    };
    let time = DateTime::parse_from_rfc2822(text).ok().map(|time| time.naive_utc()).or_else(obsolete)?;
    Some(time.and_utc().timestamp_micros())
}

/// The pause in `Retry-After`. A date is compared with the response's `Date`, because the clocks may differ.
fn retry_after(headers: &HeaderMap, now_us: i64) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?;
    let pause = if !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) {
        text.parse().map_or(Duration::MAX, Duration::from_secs)
    } else {
        let pause_us = date_us(headers, RETRY_AFTER)?.saturating_sub(date_us(headers, DATE).unwrap_or(now_us));
        Duration::from_micros(u64::try_from(pause_us).ok()?)
    };
    Some(pause.min(RETRY_AFTER_MAX))
}

fn status_remedy(status: StatusCode) -> &'static str {
    match status.as_u16() {
        300..400 => "redirects are not followed, so use the final URL",
        401 | 403 => "check user and password_file, bearer_token_file (only the token), or the token in the URL",
        404 | 405 | 410 => "check the URL's path and port",
        400 | 415 | 422 => {
            "check the URL's scheme and the format: Slack and Mattermost need format = \"slack\", and services with \
             their own format, such as PagerDuty, need an Alertmanager in between"
        }
        429 => "the destination limits the rate of requests, so retry later",
        _ => "check the destination's log",
    }
}

/// Explains a successful response whose body suggests a failure, as those of many chat services do.
fn disguised_failure(body: &str, url: &Url) -> Option<String> {
    let lowercase = body.trim_start().to_lowercase();
    if lowercase.starts_with("<!doctype html") || lowercase.starts_with("<html") {
        return Some("a web page; check that the URL is the webhook's, and not a login or channel page".to_owned());
    }
    let has_failed = match serde_json::from_str::<Value>(body) {
        Ok(json) => {
            json["ok"] == false
                || json["success"] == false
                || json["errcode"].as_i64().is_some_and(|code| code != 0)
                || json["code"].as_i64().is_some_and(|code| code >= 400)
        }
        Err(_) => lowercase.contains("delivery failed"),
    };
    has_failed.then(|| {
        format!(
            "{:.RESPONSE_CHARS_MAX$}; Slack needs an incoming webhook's URL instead of a bot token, and services with \
             their own format need an Alertmanager or an adapter in between",
            terminal::shown(&without_tokens(body.trim(), url))
        )
    })
}

/// Explains a request that got no response.
fn unanswered(error: reqwest::Error) -> anyhow::Error {
    let is_unreachable = error.is_connect() || error.is_timeout();
    let error = anyhow::Error::new(error.without_url());
    let remedy = match error.chain().find_map(tls_error) {
        Some(rustls::Error::InvalidMessage(_)) => {
            "this port does not use TLS, so choose the HTTPS port, or use http:// on a trusted network"
        }
        Some(rustls::Error::InvalidCertificate(ExpiredContext { .. } | NotValidYetContext { .. })) => {
            "check this host's clock, and renew the destination's certificate"
        }
        Some(rustls::Error::InvalidCertificate(_)) => {
            "set ca_file to the destination's CA certificate, and use a host name that its certificate lists"
        }
        Some(rustls::Error::AlertReceived(rustls::AlertDescription::CertificateRequired)) => {
            "client certificates are unsupported, so let the destination accept password_file or bearer_token_file"
        }
        // The type of this error is private.
        _ if error.chain().any(|cause| cause.to_string().starts_with("tunnel error")) => {
            "the proxy in HTTPS_PROXY or ALL_PROXY did not connect, so check its address, credentials and rules, or \
             list an internal destination in NO_PROXY"
        }
        _ if is_unreachable => "check the URL's host and port, the firewall, and that the destination is running",
        _ => "check the URL's port, and whether it needs https://",
    };
    anyhow!("{error:#}; {remedy}")
}

/// Unwraps nested I/O errors, whose `source` skips the error that they contain.
fn tls_error<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a rustls::Error> {
    error.downcast_ref().or_else(|| tls_error(error.downcast_ref::<std::io::Error>()?.get_ref()?))
}

pub(super) fn parse_url(text: &str) -> Option<Url> {
    // The parser would silently join several lines.
    let is_one_line = !text.trim().contains(['\r', '\n']);
    Url::parse(text.trim()).ok().filter(|url| is_one_line && matches!(url.scheme(), "http" | "https"))
}

fn read(path: &Path) -> anyhow::Result<String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    read.map_err(|e| anyhow!("cannot read {}: {}", path.display(), io_error::explain_at(path, &e)))?;
    ensure!(bytes.len() as u64 <= FILE_BYTES_MAX, "{} exceeds {FILE_BYTES_MAX} bytes", path.display());
    let text = unum_proto::text::decode(&bytes).map_err(|e| anyhow!("cannot read {}: {e}", path.display()))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Reads the file that the setting `key` names.
fn read_secret(key: &str, path: &Path) -> anyhow::Result<String> {
    ensure!(
        !path.metadata().is_err_and(|e| io_error::may_be_secret(path, &e)),
        "{key} {} does not exist; put the secret in a file, and specify its absolute path",
        io_error::HIDDEN_NAME
    );
    read(path)
}

impl Endpoint {
    /// Builds a request to this endpoint. Blocks on file reads.
    fn request(&self, method: Method, query: &[(String, String)]) -> anyhow::Result<RequestBuilder> {
        let mut url = match &self.address {
            Address::Public(url) | Address::Secret(url) => url.clone(),
            Address::File(path) => parse_url(&read_secret("url_file", path)?)
                .with_context(|| format!("{} must contain one HTTP or HTTPS URL", path.display()))?,
        };
        for (name, value) in query {
            url.query_pairs_mut().append_pair(name, value);
        }
        let has_tls = url.scheme() == "https";
        unum_proto::pki::tls::install_provider();
        let mut client = reqwest::Client::builder()
            .timeout(REQUEST_TIMEOUT)
            .user_agent(concat!("unumd/", env!("CARGO_PKG_VERSION")))
            .redirect(reqwest::redirect::Policy::none());
        // Allow a proxy only for HTTPS webhooks. Chat services often require a proxy, but without TLS the proxy would
        // see the secret URL.
        if !has_tls || matches!(self.address, Address::Public(_)) {
            client = client.no_proxy();
        }
        if let Some(path) = &self.ca_file {
            let bundle =
                reqwest::Certificate::from_pem_bundle(read(path)?.as_bytes()).ok().filter(|all| !all.is_empty());
            let bundle = bundle.with_context(|| {
                format!("{} contains no PEM certificate; set ca_file to a CA certificate", path.display())
            })?;
            client = client.tls_certs_only(bundle);
        } else if !has_tls {
            // Plain HTTP must work on a host without CA certificates.
            client = client.tls_certs_only([]);
        }
        let request = client
            .build()
            .context("cannot set up HTTPS; install the ca-certificates package, or set ca_file")?
            .request(method, url);
        Ok(match &self.credentials {
            None => request,
            Some(Credentials::Basic { user, password_file }) => {
                request.basic_auth(user, Some(read_secret("password_file", password_file)?))
            }
            Some(Credentials::Bearer { token_file }) => {
                let token = read_secret("bearer_token_file", token_file)?;
                ensure!(!token.contains('\n'), "{} has several lines; keep only the token", token_file.display());
                request.bearer_auth(token)
            }
        })
    }
}

/// An HTTP client for one destination. Its errors never contain the URL, which may be secret.
pub(super) struct Client {
    endpoint: Endpoint,
    /// Why the last successful POST may have been dropped nevertheless.
    pub(super) suspicion: Option<String>,
    /// The destination's clock, read from the `Date` header of the last successful response.
    pub(super) clock: Option<RemoteClock>,
    pub(super) has_responded: bool,
}

impl Client {
    pub(super) fn new(endpoint: &Endpoint) -> Self {
        Self { endpoint: endpoint.clone(), suspicion: None, clock: None, has_responded: false }
    }

    pub(super) async fn post(&mut self, body: &Value) -> anyhow::Result<()> {
        let sent = self
            .send(Method::POST, &[], |request| request.header(CONTENT_TYPE, "application/json").body(body.to_string()))
            .await;
        metrics::counter!("unum_notifications_total", "outcome" => if sent.is_ok() { "delivered" } else { "failed" })
            .increment(1);
        let mut response = sent?;
        // The status alone decides about a retry, because a misread body would repeat a delivered alert forever.
        if let Ok(Ok(start)) = tokio::time::timeout(BODY_TIMEOUT, response.chunk()).await {
            let failure = disguised_failure(&String::from_utf8_lossy(&start.unwrap_or_default()), response.url());
            self.suspicion =
                failure.map(|why| format!("the alert may have been dropped: status {} with {why}", response.status()));
        }
        Ok(())
    }

    pub(super) async fn get(&mut self, query: &[(&str, &str)]) -> anyhow::Result<Vec<u8>> {
        let (mut response, mut body) = (self.send(Method::GET, query, |request| request).await?, Vec::new());
        while let Some(chunk) = response.chunk().await.map_err(reqwest::Error::without_url)? {
            body.extend_from_slice(&chunk);
            ensure!(body.len() <= RESPONSE_BYTES_MAX, "the response exceeds {RESPONSE_BYTES_MAX} bytes");
        }
        Ok(body)
    }

    async fn send(
        &mut self,
        method: Method,
        query: &[(&str, &str)],
        complete: impl FnOnce(RequestBuilder) -> RequestBuilder,
    ) -> anyhow::Result<Response> {
        let endpoint = self.endpoint.clone();
        let query: Vec<_> = query.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let request = tokio::task::spawn_blocking(move || endpoint.request(method, &query)).await??;
        let started = Instant::now();
        let mut response = complete(request).send().await.map_err(unanswered)?;
        let status = response.status();
        if !status.is_success() {
            let start = response.chunk().await.ok().flatten().unwrap_or_default();
            let body = without_tokens(&String::from_utf8_lossy(&start), response.url());
            let body = format!("{:.RESPONSE_CHARS_MAX$}", body.trim());
            return Err(Rejected { status, body, retry_after: retry_after(response.headers(), clock::now_us()) }.into());
        }
        let sent_at_us = date_us(response.headers(), DATE);
        self.clock = sent_at_us.map(|at_us| RemoteClock::new(at_us, started.elapsed() + Duration::from_secs(1)));
        self.has_responded = true;
        Ok(response)
    }
}

/// Removes the secret parts of `url` from `text`, because error pages often quote the request path.
fn without_tokens(text: &str, url: &Url) -> String {
    const TOKEN_BYTES_MIN: usize = 7;
    let parts = url[url::Position::BeforePath..].split(['/', '?', '&', '=']);
    parts.filter(|part| part.len() >= TOKEN_BYTES_MIN).fold(text.to_owned(), |text, token| text.replace(token, "***"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_a_bounded_number_of_seconds_or_a_date() {
        // 1994-11-06 08:49:00 UTC.
        let now_us = 784_111_740_000_000;
        for (text, date, expected_s) in [
            ("30", None, Some(30)),
            ("99999999999999999999999", None, Some(600)),
            ("Sun, 06 Nov 1994 08:49:37 GMT", None, Some(37)),
            ("Sunday, 06-Nov-94 08:49:37 GMT", None, Some(37)),
            ("Sun Nov  6 08:49:37 1994", None, Some(37)),
            ("Sun, 06 Nov 1994 09:00:05 GMT", Some("Sun, 06 Nov 1994 09:00:00 GMT"), Some(5)),
            ("Sun, 06 Nov 1994 08:00:00 GMT", None, None),
            ("-1", None, None),
            ("", None, None),
        ] {
            let mut headers = HeaderMap::new();
            headers.insert(RETRY_AFTER, text.parse().unwrap());
            if let Some(date) = date {
                headers.insert(DATE, str::parse(date).unwrap());
            }
            assert_eq!(retry_after(&headers, now_us), expected_s.map(Duration::from_secs), "{text}");
        }
    }

    #[test]
    fn disguised_failures_are_reported_without_the_token() {
        let url = parse_url("https://chat.example/secret-token").unwrap();
        for body in
            [r#"{"ok":false}"#, r#"{"errcode":1}"#, r#"{"code":19002}"#, "<html>", "delivery failed: secret-token"]
        {
            assert!(!disguised_failure(body, &url).expect(body).contains("secret-token"));
        }
        for body in ["", "ok", "1", r#"{"ok":true}"#, r#"{"errcode":0}"#, r#"{"code":200}"#] {
            assert_eq!(disguised_failure(body, &url), None);
        }
    }
}
