//! A client for the replica's HTTP API, and a listener that stands in for Alertmanager and a webhook.

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use arrow::datatypes::DataType;
use arrow::ipc::reader::StreamReader;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use axum::http::{Method, Uri};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use unum_chaos_tests::harness::http::{Body, Http};

pub(super) struct Response {
    /// The status code and the content type.
    pub head: String,
    /// For Arrow, the decoded columns. For server-sent events, the first event.
    pub body: String,
}

/// Sends `METHOD PATH [BODY]`.
pub(super) async fn send(address: &str, request: &str) -> anyhow::Result<Response> {
    let (method, rest) = request.split_once(' ').context("a request needs a method and a path")?;
    let (path, body) = rest.split_once(' ').unwrap_or((rest, ""));
    let (head, body) = Http::new(address).open(&format!("{method} {path}"), body).await?;
    let content_type = head.header("content-type").unwrap_or_default();
    let body = match content_type {
        "application/vnd.apache.arrow.stream" => decode_arrow(&body.bytes().await?)?,
        media if media.starts_with("text/event-stream") => first_event(body).await?,
        _ => String::from_utf8(body.bytes().await?)?,
    };
    Ok(Response { head: format!("{} {content_type}\n", head.status), body })
}

async fn first_event(mut body: Body) -> anyhow::Result<String> {
    let mut event = String::new();
    while !event.ends_with("\n\n") {
        event += &body.line().await?.context("the stream ended before its first event")?;
        event.push('\n');
    }
    Ok(event)
}

/// Appends each alert that it receives to a file in `dir`, as a line of JSON. Returns only after an error.
pub(super) async fn receive_alerts(listener: TcpListener, dir: PathBuf) -> anyhow::Result<()> {
    let (sender, mut errors) = mpsc::unbounded_channel();
    let handle = move |method: Method, uri: Uri, body: String| async move {
        if let Err(error) = append_alerts(&format!("{method} {uri}"), &body, &dir) {
            sender.send(error).expect("the listener is running");
        }
    };
    tokio::select! {
        served = axum::serve(listener, axum::Router::new().fallback(handle)).into_future() => Ok(served?),
        Some(error) = errors.recv() => Err(error),
    }
}

fn append_alerts(request: &str, body: &str, dir: &Path) -> anyhow::Result<()> {
    let (file, alerts): (_, Vec<serde_json::Value>) = match request {
        "POST /api/v2/alerts" => ("alerts.ndjson", serde_json::from_str(body)?),
        "POST /webhook" => ("webhook.ndjson", vec![serde_json::from_str(body)?]),
        _ => bail!("unexpected request: {request}"),
    };
    let lines: String = alerts.iter().map(|alert| format!("{alert}\n")).collect();
    Ok(std::fs::File::options().create(true).append(true).open(dir.join(file))?.write_all(lines.as_bytes())?)
}

/// One line per column, with its name, type and values. The bytes of the stream depend on Arrow's version.
fn decode_arrow(stream: &[u8]) -> anyhow::Result<String> {
    let reader = StreamReader::try_new(stream, None)?;
    let schema = reader.schema();
    let rows = arrow::compute::concat_batches(&schema, &reader.collect::<Result<Vec<_>, _>>()?)?;
    let mut text = String::new();
    for (field, column) in schema.fields().iter().zip(rows.columns()) {
        let data_type = match field.data_type() {
            DataType::Timestamp(unit, zone) => format!("Timestamp({unit:?}, {zone:?})"),
            other => format!("{other:?}"),
        };
        let options = FormatOptions::new().with_null("(null)");
        let formatter = ArrayFormatter::try_new(column, &options)?;
        let values = (0..rows.num_rows()).map(|row| formatter.value(row).try_to_string());
        let values = serde_json::to_string(&values.collect::<Result<Vec<_>, _>>()?)?;
        text += &format!("{}: {data_type} {values}\n", field.name());
    }
    Ok(text)
}
