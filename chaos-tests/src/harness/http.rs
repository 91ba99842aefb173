//! A blocking HTTP client that gives a test control of every header. It uses HTTP/1.0 to avoid chunked responses.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value as Json;

/// Long enough for a debug build to generate a report on a busy machine.
const READ_TIMEOUT: Duration = Duration::from_secs(180);

/// A plaintext HTTP client that sends the same headers with each request.
#[derive(Debug, Clone)]
pub struct Http {
    address: String,
    headers: Vec<(&'static str, String)>,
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
        Self { address: address.to_owned(), headers: vec![("Host", address.to_owned())] }
    }

    /// Sets a header, or removes it if the value is empty.
    pub fn with(&self, name: &'static str, value: &str) -> Self {
        let mut http = self.clone();
        http.headers.retain(|(other, _)| *other != name);
        http.headers.extend((!value.is_empty()).then(|| (name, value.to_owned())));
        http
    }

    /// Sends a request without reading the response.
    pub fn start(&self, method_and_path: &str, body: &str) -> Result<TcpStream> {
        let mut stream = TcpStream::connect(&self.address)?;
        stream.set_read_timeout(Some(READ_TIMEOUT))?;
        let headers: String = self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let request = format!("{method_and_path} HTTP/1.0\r\n{headers}Content-Length: {}\r\n\r\n{body}", body.len());
        stream.write_all(request.as_bytes())?;
        Ok(stream)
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
