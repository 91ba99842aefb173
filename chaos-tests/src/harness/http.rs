//! An HTTP client that gives a test control of every header.
//!
//! The blocking calls use HTTP/1.0, so the server sends whole responses. [`Http::open`] uses HTTP/1.1, so it can stream.

use std::fmt;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value as Json;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};

/// The default request timeout. It is long enough for a debug build to generate a report on a busy machine.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(180);

/// A plaintext HTTP client that sends the same headers with each request.
#[derive(Debug, Clone)]
pub struct Http {
    address: String,
    headers: Vec<(&'static str, String)>,
    timeout: Duration,
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    /// The status line and the headers.
    pub head: String,
    pub body: Vec<u8>,
}

impl Http {
    pub fn new(address: &str) -> Self {
        Self { address: address.to_owned(), headers: vec![("Host", address.to_owned())], timeout: DEFAULT_TIMEOUT }
    }

    /// Sets a header, or removes it if the value is empty.
    pub fn with(&self, name: &'static str, value: &str) -> Self {
        let mut http = self.clone();
        http.headers.retain(|(other, _)| *other != name);
        http.headers.extend((!value.is_empty()).then(|| (name, value.to_owned())));
        http
    }

    /// Limits how long the blocking calls wait for the connection and for each read.
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    fn request(&self, method_and_path: &str, version: &str, body: &str) -> String {
        let headers: String = self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        format!("{method_and_path} {version}\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len())
    }

    /// Sends a request without reading the response.
    pub fn start(&self, method_and_path: &str, body: &str) -> Result<TcpStream> {
        let mut stream = TcpStream::connect_timeout(&self.address.parse()?, self.timeout)?;
        stream.set_read_timeout(Some(self.timeout))?;
        stream.write_all(self.request(method_and_path, "HTTP/1.0", body).as_bytes())?;
        Ok(stream)
    }

    /// Sends a request and returns the head and the body separately, without waiting for a chunked body.
    pub async fn open(&self, method_and_path: &str, body: &str) -> Result<(Response, Body)> {
        let mut stream = BufReader::new(tokio::net::TcpStream::connect(&self.address).await?);
        stream.write_all(self.request(method_and_path, "HTTP/1.1", body).as_bytes()).await?;
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            ensure!(stream.read_line(&mut head).await? > 0, "incomplete HTTP response: {head:?}");
        }
        let response = Response::parse(head.as_bytes())?;
        let mut unread = vec![0; response.header("content-length").map_or(Ok(0), str::parse)?];
        stream.read_exact(&mut unread).await?;
        let has_chunks = response.header("transfer-encoding") == Some("chunked");
        Ok((response, Body { stream, unread, has_chunks }))
    }

    pub fn send(&self, method_and_path: &str, body: &str) -> Result<Response> {
        let mut bytes = Vec::new();
        self.start(method_and_path, body)?.read_to_end(&mut bytes)?;
        Response::parse(&bytes)
    }

    /// Runs a statement and returns the HTTP status code.
    pub fn status(&self, sql: &str) -> Result<u16> {
        Ok(self.send("POST /v1/query", sql)?.status)
    }
}

impl Response {
    pub fn parse(bytes: &[u8]) -> Result<Self> {
        let end = bytes.windows(4).position(|window| window == b"\r\n\r\n").context("incomplete HTTP response")?;
        let head = String::from_utf8(bytes[..end].to_vec())?;
        Ok(Self {
            status: head.split(' ').nth(1).context("no status")?.parse()?,
            head,
            body: bytes[end + 4..].to_vec(),
        })
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    pub fn json(&self) -> Result<Json> {
        serde_json::from_slice(&self.body).with_context(|| self.text())
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// The name and value of the cookie that the response sets.
    pub fn cookie(&self) -> Result<String> {
        let cookie = self.header("set-cookie").with_context(|| format!("no cookie: {} {}", self.head, self.text()))?;
        Ok(cookie.split(';').next().unwrap_or_default().to_owned())
    }
}

impl fmt::Display for Response {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}\n\n{}", self.head, self.text())
    }
}

/// A response body that is read as it arrives.
#[derive(Debug)]
pub struct Body {
    stream: BufReader<tokio::net::TcpStream>,
    unread: Vec<u8>,
    has_chunks: bool,
}

impl Body {
    /// The next line without its newline, or `None` once the body or the connection has ended.
    pub async fn line(&mut self) -> Result<Option<String>> {
        while !self.unread.contains(&b'\n') && self.has_chunks && !self.stream.fill_buf().await?.is_empty() {
            self.read_chunk().await?;
        }
        let end = self.unread.iter().position(|byte| *byte == b'\n').map_or(self.unread.len(), |at| at + 1);
        let line = String::from_utf8(self.unread.drain(..end).collect())?;
        Ok((end > 0).then(|| line.trim_end_matches('\n').to_owned()))
    }

    /// The rest of the body. Fails if it is truncated.
    pub async fn bytes(mut self) -> Result<Vec<u8>> {
        while self.has_chunks {
            self.read_chunk().await?;
        }
        Ok(self.unread)
    }

    async fn read_chunk(&mut self) -> Result<()> {
        let mut size = String::new();
        self.stream.read_line(&mut size).await?;
        let size = usize::from_str_radix(size.trim_end(), 16).context("invalid chunk size")?;
        let mut chunk = vec![0; size + "\r\n".len()];
        self.stream.read_exact(&mut chunk).await?;
        self.unread.extend_from_slice(&chunk[..size]);
        self.has_chunks = size > 0;
        Ok(())
    }
}
