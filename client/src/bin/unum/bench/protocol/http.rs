//! A benchmark client for JSON over a persistent HTTP connection.

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1::SendRequest;
use hyper::{Request, header};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::json;
use tokio::net::TcpStream;
use unum_sdk::{Consistency, Error};

fn failed(error: impl std::fmt::Display) -> Error {
    Error::Refused(error.to_string())
}

/// Rows are parsed but not stored, because the gRPC client does not convert its values either.
#[derive(Deserialize)]
struct Answer {
    rows: Option<Vec<IgnoredAny>>,
    detail: Option<String>,
}

/// One connection.
#[derive(Debug)]
pub(crate) struct QueryClient {
    sender: SendRequest<Full<Bytes>>,
    host: String,
    consistency: Consistency,
}

impl QueryClient {
    pub(super) async fn connect((host, port): (&str, u16), consistency: Consistency) -> Result<Self, Error> {
        let refused =
            |why: &dyn std::fmt::Display| Error::Refused(format!("cannot connect to {host}:{port} over HTTP: {why}"));
        let stream = TcpStream::connect((host, port)).await.map_err(|why| refused(&why))?;
        stream.set_nodelay(true).map_err(|why| refused(&why))?;
        let connected = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (sender, connection) = connected.map_err(|why| refused(&why))?;
        // The task ends when the sender is dropped. Requests report its errors.
        tokio::spawn(connection);
        Ok(Self { sender, host: format!("{host}:{port}"), consistency })
    }

    pub(super) async fn ask(&mut self, sql: &str, value: Option<&str>) -> Result<usize, Error> {
        let asked = json!({"sql": sql, "params": value.as_slice(), "consistency": self.consistency.to_string()});
        let request = Request::post("/v1/query")
            .header(header::HOST, &self.host)
            .header(header::CONTENT_TYPE, "application/json")
            .body(Full::from(asked.to_string()))
            .map_err(failed)?;
        self.sender.ready().await.map_err(failed)?;
        let answer = self.sender.send_request(request).await.map_err(failed)?;
        let body = answer.into_body().collect().await.map_err(failed)?.to_bytes();
        let Answer { rows, detail } = serde_json::from_slice(&body).map_err(failed)?;
        let missing = || Error::Refused(detail.unwrap_or_else(|| "the response has no rows field".to_owned()));
        rows.map(|rows| rows.len()).ok_or_else(missing)
    }
}
