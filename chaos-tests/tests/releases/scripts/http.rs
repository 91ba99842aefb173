//! A client for the replica's HTTP API, and a listener that stands in for Alertmanager.

use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use arrow::datatypes::DataType;
use arrow::ipc::reader::StreamReader;
use arrow::util::display::{ArrayFormatter, FormatOptions};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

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
    let mut stream = BufReader::new(TcpStream::connect(address).await?);
    let request =
        format!("{method} {path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await?;

    let head = read_head(&mut stream).await?;
    let content_type = header(&head, "content-type").unwrap_or_default();
    let body = read_body(&mut stream, &head).await?;
    let body = match content_type {
        "application/vnd.apache.arrow.stream" => decode_arrow(&body)?,
        _ => String::from_utf8(body)?,
    };
    Ok(Response { head: format!("{} {content_type}\n", head.split(' ').nth(1).context("no status code")?), body })
}

/// Appends each alert that it receives to a file, as a line of JSON. Returns only after an error.
pub(super) async fn receive_alerts(listener: TcpListener, file: PathBuf) -> anyhow::Result<()> {
    loop {
        receive_request(listener.accept().await?.0, &file).await?;
    }
}

async fn receive_request(stream: TcpStream, file: &Path) -> anyhow::Result<()> {
    let mut stream = BufReader::new(stream);
    let head = read_head(&mut stream).await?;
    ensure!(head.starts_with("POST /api/v2/alerts "), "unexpected request: {head}");
    let alerts: Vec<serde_json::Value> = serde_json::from_slice(&read_body(&mut stream, &head).await?)?;
    let lines: String = alerts.iter().map(|alert| format!("{alert}\n")).collect();
    std::fs::File::options().create(true).append(true).open(file)?.write_all(lines.as_bytes())?;
    Ok(stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\nConnection: close\r\n\r\n").await?)
}

async fn read_head(stream: &mut BufReader<TcpStream>) -> anyhow::Result<String> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        ensure!(stream.read_line(&mut head).await? > 0, "incomplete HTTP message: {head:?}");
    }
    Ok(head)
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    let mut headers = head.lines().filter_map(|line| line.split_once(": "));
    headers.find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value)
}

async fn read_body(stream: &mut BufReader<TcpStream>, head: &str) -> anyhow::Result<Vec<u8>> {
    if let Some(length) = header(head, "content-length") {
        let mut body = vec![0; length.parse()?];
        stream.read_exact(&mut body).await?;
        return Ok(body);
    }
    let is_events = header(head, "content-type").is_some_and(|media| media.starts_with("text/event-stream"));
    let mut body = Vec::new();
    loop {
        let mut size = String::new();
        stream.read_line(&mut size).await?;
        let size = usize::from_str_radix(size.trim_end(), 16).context("invalid chunk size")?;
        let mut chunk = vec![0; size + "\r\n".len()];
        stream.read_exact(&mut chunk).await?;
        body.extend_from_slice(&chunk[..size]);
        if size == 0 || (is_events && body.ends_with(b"\n\n")) {
            return Ok(body);
        }
    }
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
