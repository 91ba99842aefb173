//! A single query attempt at one endpoint.

use std::io::ErrorKind;
use std::num::NonZeroU64;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tonic::Streaming;
use unum_proto::model::limits::{MESSAGE_BYTES_MAX, WAIT_MS_MAX};
use unum_proto::model::{Query, ResultFooter, ResultHeader};
use unum_proto::net::error_number;
use unum_proto::wire::query_client::QueryClient;
use unum_proto::wire::{QueryReply, QueryRequest};

use super::arrow_result::Schemas;
use super::lookups::Answer;
use super::raw_result::{RawResult, Rows};
use super::status::to_attempt_at_statement;
use super::{Endpoint, arrow_result};
use crate::Error;
use crate::retry::{Attempt, Time};

/// A replica gives up by itself and says why; only if that does not come, the client does.
const GRACE: Duration = Duration::from_millis(300);

/// What a request can say at least: 0 would ask for the server's default.
const TIME_MIN: Duration = Duration::from_millis(1);

/// What a statement may take of a replica when another one died under it.
const MEMORY_AFTER_DEATH: NonZeroU64 = NonZeroU64::new(32 * 1024 * 1024).unwrap();

/// Bytes of a result. A replica sends a quarter of it unless it is told otherwise.
const RESULT_BYTES_MAX: usize = 1024 * 1024 * 1024;

/// How long a busy system takes to say that nobody listens: it ends a process's connections before it ends what listens.
const REFUSAL_WAIT: Duration = Duration::from_secs(1);

/// Between two looks at that.
const REFUSAL_PAUSE: Duration = Duration::from_millis(30);

/// What a connection of HTTP/2 begins with. A replica that lives answers at once.
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Runs a query at one endpoint: the result must begin within the share of time, and then has all the rest of it.
///
/// `number` is set to the MySQL error number of this attempt, or 0.
pub(crate) async fn execute(
    endpoint: &Endpoint,
    query: &Query,
    time: Time,
    number: &AtomicU32,
) -> Result<RawResult, Attempt> {
    number.store(0, Ordering::Relaxed);
    match run(endpoint, query, time, number).await {
        Err(Attempt::Unknown(why)) if is_dead(&endpoint.addr).await => Err(Attempt::Died(why)),
        done => done,
    }
}

fn failed(endpoint: &Endpoint, status: &tonic::Status, number: &AtomicU32) -> Attempt {
    number.store(error_number::of(status), Ordering::Relaxed);
    to_attempt_at_statement(&endpoint.addr, status)
}

/// Whether the process is gone, and not only the way to it.
pub(super) async fn is_dead(addr: &str) -> bool {
    let refused = async {
        loop {
            match TcpStream::connect(addr).await {
                // What it cannot write it does not read either.
                Ok(mut stream) => {
                    let _ = stream.write_all(PREFACE).await;
                    if matches!(stream.read(&mut [0; 64]).await, Ok(1..)) {
                        return false;
                    }
                }
                // What listened ended before it took the connection: the next look is refused.
                Err(error) if error.kind() == ErrorKind::ConnectionReset => {}
                Err(error) => return error.kind() == ErrorKind::ConnectionRefused,
            }
            tokio::time::sleep(REFUSAL_PAUSE).await;
        }
    };
    tokio::time::timeout(REFUSAL_WAIT, refused).await.unwrap_or(false)
}

async fn run(endpoint: &Endpoint, query: &Query, time: Time, number: &AtomicU32) -> Result<RawResult, Attempt> {
    let Endpoint { channel, schemas, lookups, .. } = endpoint;
    let started = Instant::now();
    // What a replica died under is told so.
    let lookup = if time.after_death { None } else { Some(lookups.ask(channel, schemas, query, time.share)) };
    // Only a replica knows whether the statement changes something, and this one has not said what it did.
    let late =
        |time: Duration| Attempt::Unknown(format!("{}: no answer within {} ms", endpoint.addr, time.as_millis()));
    let answer = match lookup {
        Some(answer) => tokio::time::timeout(time.share + GRACE, answer).await.map_err(|_| late(time.share))?,
        None => Answer::SentBack(None),
    };
    let planning = match answer {
        Answer::Found(result) => return Ok(*result),
        Answer::Failed(status) => return Err(failed(endpoint, &status, number)),
        Answer::SentBack(planning) => planning,
    };
    let left = |time: Duration| time.saturating_sub(started.elapsed()).max(TIME_MIN);
    let memory_bytes_max = time.after_death.then_some(MEMORY_AFTER_DEATH);
    let query = Query { timeout: left(time.rest), memory_bytes_max, ..query.clone() };
    let begun =
        tokio::time::timeout(left(time.share) + GRACE, begin(endpoint, QueryRequest::from(&query), number)).await;
    drop(planning);
    let replies = begun.unwrap_or_else(|_| Err(late(time.share)))?;
    // WAIT asks for more time than its caller gives it; no other statement may.
    let may_wait = query.sql.to_ascii_lowercase().contains("wait");
    let mut receiver = Receiver { endpoint, replies, deadline: started + time.rest + GRACE, may_wait };
    match receiver.receive(number).await {
        Some(received) => received,
        None => Err(late(receiver.deadline - started - GRACE)),
    }
}

/// Comes back when the replica has a fresh state and a plan.
async fn begin(
    endpoint: &Endpoint,
    request: QueryRequest,
    number: &AtomicU32,
) -> Result<Streaming<QueryReply>, Attempt> {
    let mut client = QueryClient::new(endpoint.channel.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let begun = client.execute(request).await.map_err(|status| failed(endpoint, &status, number))?;
    Ok(begun.into_inner())
}

/// A result on its way.
struct Receiver<'a> {
    endpoint: &'a Endpoint,
    replies: Streaming<QueryReply>,
    deadline: Instant,
    /// Whether the statement may be given more time: once.
    may_wait: bool,
}

impl Receiver<'_> {
    /// All of the result; none if it is not there in time.
    async fn receive(&mut self, number: &AtomicU32) -> Option<Result<RawResult, Attempt>> {
        let mut parts = Parts::default();
        loop {
            // Where there is always another reply, the timeout below never looks at the time.
            if Instant::now() >= self.deadline {
                return None;
            }
            let reply = match tokio::time::timeout_at(self.deadline, self.replies.message()).await.ok()? {
                Ok(Some(reply)) => reply,
                // The stream broke off, as when a replica is killed.
                Ok(None) => {
                    return Some(Err(Attempt::Unknown(format!(
                        "{}: the result stream was interrupted",
                        self.endpoint.addr
                    ))));
                }
                Err(status) => return Some(Err(failed(self.endpoint, &status, number))),
            };
            // The statement asks for more time than its caller gave it: WAIT.
            if reply.extra_time_ms > 0 && std::mem::take(&mut self.may_wait) {
                self.deadline += Duration::from_millis(u64::from(reply.extra_time_ms).min(WAIT_MS_MAX));
            }
            match parts.add(reply, &self.endpoint.schemas) {
                Ok(None) => {}
                Ok(Some(result)) => {
                    // To the end of the stream, which is with it: one that is dropped before is reset, a frame each way. The
                    // result is whole whatever comes.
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

/// What came of a result so far.
#[derive(Default)]
struct Parts {
    header: Option<ResultHeader>,
    /// For a result of several replies.
    pieces: arrow_result::Pieces,
    bytes: usize,
}

impl Parts {
    /// The whole result, if this is the last of it.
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
    use std::pin::pin;

    use super::*;

    #[tokio::test]
    async fn what_ends_while_one_connects_is_dead() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let addr = listener.local_addr().unwrap().to_string();
        let mut look = pin!(is_dead(&addr));
        // It is connected, and has not seen it.
        assert!(futures::poll!(&mut look).is_pending());
        drop(listener);
        assert!(look.await);
    }
}
