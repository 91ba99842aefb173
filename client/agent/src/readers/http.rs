//! HTTP client for status ports, with one request per connection and a response size limit.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::{Method, Request, header};
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use serde::de::DeserializeOwned;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_util::task::AbortOnDropHandle;

use super::budget::timed;
use super::tls;
use crate::source::{Secret, SourceSpec};

/// Response size limit: several times the metrics of a large TiKV.
const RESPONSE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Size limit for a profile, both before and after decompression.
pub(crate) const PROFILE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// The timeout of a request is the source's timeout divided by this, so that a hung request leaves time for the others.
const PARTS: u64 = 3;

/// How much of a response body is quoted in an error.
const EXCERPT_CHARS_MAX: usize = 200;

const CUSTOM_HEADERS: &str =
    "to send headers, run curl -fsS -H @HEADER_FILE URL in a command source with format = \"prometheus\"";

pub(crate) const GZIP_MAGIC: &[u8] = &[0x1f, 0x8b];

/// An HTTP client for one source.
#[derive(Debug)]
pub(crate) struct Http {
    host: String,
    port: u16,
    /// The prefix of every request path.
    base: String,
    /// The path and the query of the url itself.
    whole: String,
    /// Credentials from the URL or the `password` setting.
    user: Option<(String, Option<Secret>)>,
    /// Timeout per request.
    timeout: Duration,
    tls: Option<TlsClient>,
    /// A header that is sent as `true` with every request.
    flag: Option<&'static str>,
    /// Whether it fetches profiles, which are compressed and count toward the cost budget.
    reads_profiles: bool,
    response_bytes_max: usize,
    /// Whether errors name the request, whose path or query can be a secret.
    names_requests: bool,
}

#[derive(Clone)]
struct TlsClient(Arc<rustls::ClientConfig>);

impl std::fmt::Debug for TlsClient {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("TLS")
    }
}

#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    pub(crate) body: Bytes,
}

impl Answer {
    /// Parses the body of a successful response.
    pub(crate) fn json<T: DeserializeOwned>(&self) -> Result<T, String> {
        self.ok()?;
        serde_json::from_slice(&self.body)
            .map_err(|e| format!("response is not the expected JSON: {e}: {}", self.excerpt()))
    }

    pub(crate) fn ok(&self) -> Result<(), String> {
        let remedy = match self.status {
            200..300 => return Ok(()),
            401 => {
                "check the user and the password, set as url = \"https://USER@HOST/…\" and password = { file = \"PATH\" }"
            }
            403 => "check that the server allows this host and user, and any password",
            429 => "raise the source's interval, or the server's rate limit",
            502 | 504 => "check that the server behind this proxy is running",
            404 | 405 | 410 => "check the URL's path and port",
            400 => "check the URL and its parameters, and whether it needs https://",
            _ => "check that server's log",
        };
        let separator = if self.body.is_empty() { "" } else { ": " };
        Err(format!("status {}{separator}{}; {remedy}", self.status, self.excerpt()))
    }

    /// The start of the body, for error messages.
    pub(crate) fn excerpt(&self) -> String {
        String::from_utf8_lossy(&self.body).trim().chars().filter(|c| !c.is_control()).take(EXCERPT_CHARS_MAX).collect()
    }
}

impl Http {
    /// Creates a client for the source's URL.
    pub(crate) fn new(spec: &SourceSpec) -> Result<Self, String> {
        let url = url::Url::parse(spec.url()?)
            .map_err(|_| format!("invalid url for a {} source; use http://host:port", spec.kind))?;
        let tls = match url.scheme() {
            "http" if spec.tls != Default::default() => {
                return Err("tls is set, but the url is not encrypted; use https:// or remove tls".into());
            }
            "http" => None,
            "https" => Some(TlsClient(Arc::new(tls::client_config(&spec.tls, tls::Verify::Full)?))),
            _ => {
                return Err(format!(
                    "the url of a {} source must start with http:// or https://; use http://host:port",
                    spec.kind
                ));
            }
        };
        let host = url.host_str().ok_or("the url has no host")?.to_owned();
        let port = url.port_or_known_default().ok_or("the url has no port")?;
        let query = url.query().map(|query| format!("?{query}")).unwrap_or_default();
        let user = (!url.username().is_empty() || spec.password.is_some()).then(|| {
            let decoded = |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
            let inline = url.password().filter(|_| spec.password.is_none()).unwrap_or_default();
            let named = format!("{}:{}", decoded(url.username()), decoded(inline));
            (named, spec.password.clone())
        });
        Ok(Self {
            host,
            port,
            base: url.path().trim_end_matches('/').to_owned(),
            whole: format!("{}{query}", url.path()),
            user,
            timeout: Duration::from_millis(spec.timeout.as_millis() as u64 / PARTS),
            tls,
            flag: None,
            reads_profiles: false,
            response_bytes_max: RESPONSE_BYTES_MAX,
            names_requests: true,
        })
    }

    /// Sends this header with the value `true` in every request.
    pub(crate) fn with_flag(self, header: &'static str) -> Self {
        Self { flag: Some(header), ..self }
    }

    /// A client for the profiles under `directory`. The URL may already name that directory, or a profile in it.
    pub(crate) fn for_profiles(self, directory: &str) -> Self {
        let prefix = self.base.split(directory).next().unwrap_or_default();
        let base = format!("{prefix}{directory}");
        Self { base, reads_profiles: true, ..self.with_limit(PROFILE_BYTES_MAX) }
    }

    /// Sets the size limit of a response.
    pub(crate) fn with_limit(self, response_bytes_max: usize) -> Self {
        Self { response_bytes_max, ..self }
    }

    /// Keeps the request's path and query out of errors.
    pub(crate) fn without_paths_in_errors(self) -> Self {
        Self { names_requests: false, ..self }
    }

    /// Lowers the timeout of each request to `limit`.
    pub(crate) fn within(self, limit: Duration) -> Self {
        Self { timeout: self.timeout.min(limit), ..self }
    }

    async fn metered<T>(&self, step: impl Future<Output = T>) -> T {
        if self.reads_profiles { timed(step).await } else { step.await }
    }

    /// Fetches the configured URL. As the source's only request, it needs no separate timeout.
    pub(crate) async fn page(&self) -> Result<Answer, String> {
        self.exchange(Method::GET, &self.whole, String::new()).await
    }

    pub(crate) async fn get(&self, path: &str) -> Result<Answer, String> {
        self.ask(Method::GET, path, String::new()).await
    }

    pub(crate) async fn post(&self, path: &str, json: &serde_json::Value) -> Result<Answer, String> {
        self.ask(Method::POST, path, json.to_string()).await
    }

    /// Posts one form field. Go servers read forms from the query string too.
    pub(crate) async fn post_field(&self, path: &str, name: &str, value: &str) -> Result<Answer, String> {
        let query = url::form_urlencoded::Serializer::new(String::new()).append_pair(name, value).finish();
        self.ask(Method::POST, &format!("{path}?{query}"), String::new()).await
    }

    /// Sends a request with a timeout. Dropping the future closes the connection.
    async fn ask(&self, method: Method, path: &str, body: String) -> Result<Answer, String> {
        let timed_out = format!("{method} {path}: no response within {}", humantime::format_duration(self.timeout));
        let path = format!("{}{path}", self.base);
        let exchange = self.exchange(method, &path, body);
        tokio::time::timeout(self.timeout, exchange).await.unwrap_or(Err(timed_out))
    }

    async fn exchange(&self, method: Method, path: &str, body: String) -> Result<Answer, String> {
        let prefix = if self.names_requests { format!("{method} {path}: ") } else { String::new() };
        let request_error = |why: &dyn std::fmt::Display| format!("{prefix}{why}");
        let bare = self.host.trim_matches(['[', ']']);
        // The budget takes the time to connect for the network delay.
        let stream = self.metered(TcpStream::connect((bare, self.port))).await.map_err(|e| request_error(&e))?;
        let mut request = Request::builder().method(&method).uri(path);
        if let Some(flag) = self.flag {
            request = request.header(flag, "true");
        }
        if let Some((named, secret)) = &self.user {
            let password = match secret {
                Some(secret) => secret.clone().now().await?,
                None => String::new(),
            };
            let basic = base64::engine::general_purpose::STANDARD.encode(format!("{named}{password}"));
            request = request.header(header::AUTHORIZATION, format!("Basic {basic}"));
        }
        if method != Method::GET {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        // Some proxies do not match a virtual host that includes the default port.
        let is_default_port = self.port == if self.tls.is_some() { 443 } else { 80 };
        let host = if is_default_port { self.host.clone() } else { format!("{}:{}", self.host, self.port) };
        let request = request
            .header(header::HOST, host)
            .header(header::USER_AGENT, "unum-agent")
            .header(header::ACCEPT, "*/*")
            .header(header::ACCEPT_ENCODING, "identity")
            .header(header::CONNECTION, "close")
            .body(Full::new(Bytes::from(body)))
            .map_err(|e| request_error(&e))?;
        let answer = match &self.tls {
            None => self.metered(exchange(TokioIo::new(stream), request, self)).await,
            Some(TlsClient(config)) => {
                let name = ServerName::try_from(bare.to_owned()).map_err(|e| request_error(&e))?;
                let stream = TlsConnector::from(Arc::clone(config))
                    .connect(name, stream)
                    .await
                    .map_err(|e| request_error(&e))?;
                self.metered(exchange(TokioIo::new(stream), request, self)).await
            }
        };
        answer.map_err(|why| request_error(&why))
    }
}

/// The error with its causes. With TLS 1.3, a server rejects a client only after the handshake, as a "connection error".
fn describe(error: &hyper::Error) -> String {
    let causes = std::iter::successors(Some(error as &dyn std::error::Error), |error| (*error).source());
    let text = causes.map(ToString::to_string).collect::<Vec<_>>().join(": ");
    if ["CertificateRequired", "BadCertificate", "UnknownCA"].iter().any(|alert| text.ends_with(alert)) {
        return format!("{text}; set cert and key to a client certificate that the server accepts");
    }
    text
}

async fn exchange<S>(stream: S, request: Request<Full<Bytes>>, client: &Http) -> Result<Answer, String>
where
    S: hyper::rt::Read + hyper::rt::Write + Unpin + Send + 'static,
{
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await.map_err(|e| e.to_string())?;
    let _connection = AbortOnDropHandle::new(tokio::spawn(async move {
        // The request reports connection errors.
        let _ = connection.await;
    }));
    let answer = sender.send_request(request).await.map_err(|e| describe(&e))?;
    let status = answer.status().as_u16();
    // Following a redirect would send the credentials to an address that was not configured.
    if let Some(location) = answer.headers().get(header::LOCATION).filter(|_| answer.status().is_redirection()) {
        let location = String::from_utf8_lossy(location.as_bytes());
        let target: String = location.chars().take_while(|c| *c != '?').take(EXCERPT_CHARS_MAX).collect();
        return Err(format!(
            "status {status}: redirected to {target}; use that address as the url, unless it is a login page"
        ));
    }
    let challenges = answer.headers().get_all(header::WWW_AUTHENTICATE);
    let offers = |scheme: &[u8]| challenges.iter().any(|value| value.as_bytes().starts_with(scheme));
    if status == 401 && offers(b"Bearer") && !offers(b"Basic") {
        return Err(format!("status 401: the server requires a bearer token; {CUSTOM_HEADERS}"));
    }
    let body = Limited::new(answer.into_body(), client.response_bytes_max)
        .collect()
        .await
        .map_err(|e| format!("cannot read the response: {e}"))?;
    let body = body.to_bytes();
    if status == 200 && !client.reads_profiles && body.starts_with(GZIP_MAGIC) {
        return Err(
            "the response is compressed; disable that, or run curl -fsS --compressed URL in a command source".into()
        );
    }
    Ok(Answer { status, body })
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
    use tokio::net::TcpListener;

    use super::*;
    use crate::source::Kind;

    /// Returns the request's head, and the result of receiving `response`.
    async fn fetch(response: &[u8]) -> (String, Result<(), String>) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = Some(format!("http://u:old@{}", listener.local_addr().unwrap()));
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "p").unwrap();
        let password = Some(Secret::File(file.path().into()));
        let http = Http::new(&SourceSpec { url, password, ..SourceSpec::new(Kind::Prometheus) }).unwrap();
        let serve = async {
            let (mut stream, mut head) = (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            stream.write_all(response).await.unwrap();
            head
        };
        tokio::join!(serve, async { http.page().await?.ok() })
    }

    #[tokio::test]
    async fn get_has_the_usual_headers_and_only_the_configured_password() {
        let (head, result) = fetch(b"HTTP/1.0 200 OK\r\n\r\nup 1").await;
        assert!(["user-agent:", "accept:", "Basic dTpw\r"].iter().all(|text| head.contains(text)), "{head}");
        assert!(result.is_ok() && !head.contains("content-type"), "{head}");
    }

    #[tokio::test]
    async fn unusable_responses_get_their_own_remedy() {
        for (response, remedy) in [
            (&b"HTTP/1.0 401 No\r\nWWW-Authenticate: Bearer\r\n\r\n"[..], "bearer token"),
            (b"HTTP/1.0 401 No\r\n\r\n", "USER@HOST"),
            (b"HTTP/1.0 403 No\r\n\r\n", "allows this host"),
            (b"HTTP/1.0 200 OK\r\n\r\n\x1f\x8b", "--compressed"),
        ] {
            let why = fetch(response).await.1.unwrap_err();
            assert!(why.contains(remedy), "{why}");
        }
    }
}
