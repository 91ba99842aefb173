//! A single query attempt at one endpoint.

use std::io::ErrorKind;
use std::num::NonZeroU64;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;
use unum_proto::model::limits::WAIT_MS_MAX;
use unum_proto::model::{Query, ResultFooter, ResultHeader};
use unum_proto::wire::{QueryReply, QueryRequest};

use super::arrow_result::Schemas;
use super::lookups::Answer;
use super::raw_result::{RawResult, Rows};
use super::replies::Replies;
use super::status::{late, to_attempt_at_statement};
use super::unplanned::Planning;
use super::{Endpoint, arrow_result};
use crate::Error;
use crate::attempt::{Attempt, Time};

/// Extra time that the client waits after the timeout, so that it receives the replica's timeout error, which names the
/// cause.
const GRACE: Duration = Duration::from_millis(300);

/// The shortest timeout to send: 0 selects the server's default.
const TIME_MIN: Duration = Duration::from_millis(1);

/// The memory limit for retrying a statement during which a replica died.
const MEMORY_AFTER_DEATH: NonZeroU64 = NonZeroU64::new(32 * 1024 * 1024).unwrap();

/// The maximum size of a result that the client accepts: four times a replica's default limit.
const RESULT_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// How long a dying process may still accept connections. The kernel can close its listener after its other sockets.
const REFUSAL_WAIT: Duration = Duration::from_secs(1);

/// The pause between connection probes.
const REFUSAL_PAUSE: Duration = Duration::from_millis(30);

/// The HTTP/2 connection preface, which a running replica answers immediately.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Runs a query at one endpoint. The result must begin within `time.share` and end within `time.rest`.
pub(crate) async fn execute(endpoint: &Endpoint, query: &Query, time: Time) -> Result<RawResult, Attempt> {
    match run(endpoint, query, time).await {
        Err(Attempt::Unknown(why)) if Box::pin(is_dead(&endpoint.addr)).await => Err(Attempt::Died(why)),
        done => done,
    }
}

/// Whether the replica's process has exited, as opposed to being unreachable.
pub(super) async fn is_dead(addr: &str) -> bool {
    let refused = async {
        loop {
            match TcpStream::connect(addr).await {
                // If the write fails, so does the read.
                Ok(mut stream) => {
                    let _ = stream.write_all(PREFACE).await;
                    if matches!(stream.read(&mut [0; 64]).await, Ok(1..)) {
                        return false;
                    }
                }
                // The listener closed before accepting, so the next probe will be refused.
                Err(error) if error.kind() == ErrorKind::ConnectionReset => {}
                Err(error) => return error.kind() == ErrorKind::ConnectionRefused,
            }
            tokio::time::sleep(REFUSAL_PAUSE).await;
        }
    };
    tokio::time::timeout(REFUSAL_WAIT, refused).await.unwrap_or(false)
}

async fn run(endpoint: &Endpoint, query: &Query, time: Time) -> Result<RawResult, Attempt> {
    let (channel, schemas, lookups) = (&endpoint.channel, &endpoint.schemas, &endpoint.lookups);
    let started = Instant::now();
    let answer = match time.after_death {
        // A replica died during an earlier attempt, so skip the lookup and use `Execute` with a lower memory limit.
        true => Answer::SentBack(None),
        false => {
            let lookup = pin!(lookups.ask(channel, schemas, query, time.share));
            tokio::time::timeout_at(started + time.share + GRACE, lookup)
                .await
                .map_err(|_| late(endpoint, time.share))?
        }
    };
    match answer {
        Answer::Found(result) => Ok(*result),
        Answer::Failed(status) => Err(to_attempt_at_statement(endpoint, &status, &query.sql)),
        // Boxed, because callers move this future several times, even for a lookup.
        Answer::SentBack(planning) => Box::pin(run_execute(endpoint, query, started, time, planning)).await,
    }
}

async fn run_execute(
    endpoint: &Endpoint,
    query: &Query,
    started: Instant,
    time: Time,
    planning: Option<Planning>,
) -> Result<RawResult, Attempt> {
    let left = |time: Duration| time.saturating_sub(started.elapsed()).max(TIME_MIN);
    let memory_bytes_max = time.after_death.then_some(MEMORY_AFTER_DEATH);
    let query = Query { timeout: left(time.rest), memory_bytes_max, ..query.clone() };
    // The response begins once the replica has passed the read barrier and planned the statement.
    let opening = Replies::open(endpoint.channel.clone(), QueryRequest::from(&query));
    let opened = tokio::time::timeout(left(time.share) + GRACE, opening).await;
    drop(planning);
    let replies = opened
        .map_err(|_| late(endpoint, time.share))?
        .map_err(|status| to_attempt_at_statement(endpoint, &status, &query.sql))?;
    // Only a statement with a WAIT clause may extend the caller's timeout.
    let may_wait = query.sql.to_ascii_lowercase().contains("wait");
    let mut receiver = Receiver { endpoint, sql: &query.sql, replies, deadline: started + time.rest + GRACE, may_wait };
    match receiver.receive().await {
        Some(received) => received,
        None => Err(late(endpoint, receiver.deadline - started - GRACE)),
    }
}

/// A result that is being received.
struct Receiver<'a> {
    endpoint: &'a Endpoint,
    sql: &'a str,
    replies: Replies,
    deadline: Instant,
    /// Whether the replica may still extend the deadline, which it can do once.
    may_wait: bool,
}

impl Receiver<'_> {
    /// Receives the complete result. Returns `None` at the deadline.
    async fn receive(&mut self) -> Option<Result<RawResult, Attempt>> {
        let mut parts = Parts::default();
        loop {
            // `timeout_at` never expires while replies keep arriving.
            if Instant::now() >= self.deadline {
                return None;
            }
            let reply = match tokio::time::timeout_at(self.deadline, self.replies.message()).await.ok()? {
                Ok(Some(reply)) => reply,
                // The stream ended without a footer, as when a replica is killed.
                Ok(None) => {
                    return Some(Err(Attempt::Unknown(format!(
                        "{}: the result stream was interrupted",
                        self.endpoint.addr
                    ))));
                }
                Err(status) => return Some(Err(to_attempt_at_statement(self.endpoint, &status, self.sql))),
            };
            // A WAIT clause extends the deadline.
            if reply.extra_time_ms > 0 && std::mem::take(&mut self.may_wait) {
                self.deadline += Duration::from_millis(u64::from(reply.extra_time_ms).min(WAIT_MS_MAX));
            }
            match parts.add(reply, &self.endpoint.schemas) {
                Ok(None) => {}
                Ok(Some(result)) => {
                    // Read the trailers, because dropping an unfinished stream resets it. The result is complete
                    // regardless.
                    let _ = tokio::time::timeout(GRACE, self.replies.message()).await;
                    return Some(Ok(result));
                }
                Err(what) => {
                    return Some(Err(Attempt::Final(Error::Protocol(format!("{}: {what}", self.endpoint.addr)))));
                }
            }
        }
    }
}

/// The parts of a result received so far.
#[derive(Default)]
struct Parts {
    header: Option<ResultHeader>,
    /// Decodes a result that spans several replies.
    pieces: arrow_result::Pieces,
    bytes: usize,
}

impl Parts {
    /// Adds a reply, and returns the result if it is now complete.
    fn add(&mut self, reply: QueryReply, schemas: &Schemas) -> Result<Option<RawResult>, String> {
        let QueryReply { header, arrow_stream, footer, .. } = reply;
        let first = self.header.is_none();
        if let Some(wire) = header {
            self.header = Some(wire.into());
        }
        let (whole, buffer) = match (first, &footer) {
            (true, Some(_)) => (Some(arrow_stream), Bytes::new()),
            _ => (None, arrow_stream),
        };
        self.bytes += buffer.len();
        if self.bytes > RESULT_BYTES_MAX {
            return Err(format!("the result exceeds {RESULT_BYTES_MAX} bytes; select fewer rows or columns"));
        }
        self.pieces.add(&buffer).map_err(|e| e.to_string())?;
        let Some(wire) = footer else { return Ok(None) };
        let header = self.header.ok_or("the result has no header")?;
        let footer = ResultFooter::try_from(wire).map_err(|e| e.to_string())?;
        let (schema, batches) = match whole {
            Some(stream) => arrow_result::decode(stream, schemas).map_err(|e| e.to_string())?,
            None => self.pieces.end().map_err(|e| e.to_string())?,
        };
        Ok(Some(RawResult { header, footer, schema, rows: Rows::Batches(batches) }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn probe_reports_a_replica_as_dead_if_its_listener_closes_during_the_probe() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let mut look = pin!(is_dead(&addr));
        // The kernel has completed the connection, but the probe has not been polled since.
        assert!(futures::poll!(&mut look).is_pending());
        drop(listener);
        assert!(look.await);
    }
}
