//! The fan-out baseline: querying every node directly instead of through Unum.
//!
//! Each node is a loopback gRPC endpoint that returns its own row. A client connects to all nodes, queries them
//! concurrently and waits for the slowest, so a hung node costs it the full timeout.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Float64Array, RecordBatch, StringArray, TimestampMicrosecondArray, UInt64Array};
use futures::future::join_all;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::Instant;
use unum_client::serve_stub;
use unum_sdk::{Client, Error, TableSnapshot, Value};

use super::args::BenchArgs;
use super::clients::check_open_files;
use super::load::{Measured, Recorder};

/// How long a fan-out waits for each node.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Runs fan-outs repeatedly, counting each as one operation. `hanging` endpoints accept calls but never respond. Their
/// absence from a result is not an error, because a fan-out cannot do better.
pub(super) async fn run(args: &BenchArgs, row: &TableSnapshot) -> Result<Measured, Error> {
    let BenchArgs { nodes, hanging, clients, .. } = *args;
    let local =
        |e: std::io::Error| Error::Refused(format!("cannot open {nodes} loopback endpoints: {e}; reduce --nodes"));
    // A listener and both ends of a connection.
    check_open_files(&format!("{nodes} endpoints"), 3 * u64::from(nodes))?;
    let rows = to_batch(row);
    let mut endpoints = JoinSet::new();
    let mut connections = Vec::new();
    for number in 0..nodes {
        let listener = TcpListener::bind("127.0.0.1:0").await.map_err(local)?;
        connections
            .push(Client::builder([listener.local_addr().map_err(local)?.to_string()]).timeout(TIMEOUT).build()?);
        endpoints.spawn(serve_stub(listener, (number >= hanging).then(|| rows.clone())));
    }
    // Connect before timing starts, as Unum's clients do.
    fan_out(&connections).await;
    let period = args.period();
    let recorder = Recorder::new(period);
    let task = |_| {
        let (connections, recorder) = (connections.clone(), recorder.clone());
        tokio::spawn(async move {
            while Instant::now() < period.end {
                let asked = Instant::now();
                let answered = fan_out(&connections).await;
                let enough = match answered >= nodes - hanging {
                    true => Ok(()),
                    false => Err(Error::Protocol(format!("{answered} of {nodes} endpoints answered"))),
                };
                recorder.add(asked, enough);
            }
        })
    };
    let tasks = (0..clients).map(task).collect();
    Ok(recorder.sum(tasks).await)
}

/// One row as a node's own gRPC service would send it.
fn to_batch(table: &TableSnapshot) -> RecordBatch {
    let columns = table.schema.columns.iter().zip(&table.rows[0]).map(|(column, value)| {
        let array: ArrayRef = match value {
            Value::Float64(number) => Arc::new(Float64Array::from(vec![*number])),
            Value::UInt64(number) => Arc::new(UInt64Array::from(vec![*number])),
            Value::Timestamp(micros) => Arc::new(TimestampMicrosecondArray::from(vec![*micros])),
            Value::Text(text) => Arc::new(StringArray::from(vec![text.as_str()])),
            _ => Arc::new(StringArray::new_null(1)),
        };
        (column.name.as_str().to_owned(), array)
    });
    RecordBatch::try_from_iter(columns).expect("columns of one row each")
}

/// Queries all endpoints concurrently and returns how many responded.
async fn fan_out(connections: &[Client]) -> u32 {
    let answers = join_all(connections.iter().map(|client| client.query("SELECT * FROM node_info"))).await;
    answers.into_iter().filter(Result::is_ok).count() as u32
}
