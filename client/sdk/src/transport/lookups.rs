//! The fast path for point lookups, multiplexed over one stream per endpoint.
//!
//! A separate RPC would cost several times as much as the lookup itself. Only the replica can tell whether a statement
//! is a lookup. If it declines one, the client falls back to `Execute`. If the statement is not a lookup, the client
//! temporarily does so for all statements of the same shape; `unplanned` handles those that lack only a cached plan.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher};
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use arrow::datatypes::{DataType as ArrowType, Field, SchemaRef, TimeUnit};
use futures::Stream;
use prost::Message;
use tokio::sync::{mpsc, oneshot};
use tonic::{Code, Status};
use unum_proto::model::limits::{LOOKUP_BYTES_MAX, MESSAGE_BYTES_MAX};
use unum_proto::model::{Cells, DataType, Query, ResultFooter};
use unum_proto::net::diagnostic;
use unum_proto::wire::look_up_reply::Outcome;
use unum_proto::wire::query_client::QueryClient;
use unum_proto::wire::{FoundRows, LookUpReply, LookUpRequest, QueryRequest, SentBack};

use super::arrow_result::{Schemas, columns_of};
use super::channel::Channel;
use super::raw_result::{RawResult, Rows};
use super::unplanned::{Next, Planning, Unplanned};

/// Replicas never run a longer statement as a lookup.
const SQL_BYTES_MAX: usize = 1024;

/// How long to use `Execute` for a declined statement shape, or for all statements if the replica has no lookups.
const SENT_BACK_FOR: Duration = Duration::from_secs(10);

/// How long a caller waits for a concurrent `Execute` call to cache the plan, before calling `Execute` itself.
const PLAN_WAIT_MAX: Duration = Duration::from_millis(100);

/// The maximum number of lookup attempts per statement: one before the plan is cached, and one after.
const ATTEMPTS_MAX: usize = 2;

/// The maximum number of declined shapes that are remembered.
const KINDS_MAX: usize = 1024;

/// The maximum number of result schemas that a replica may register on one stream. Replicas use at most 64.
const COLUMNS_MAX: usize = 1024;

/// An endpoint's lookup stream and declined statement shapes. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Lookups(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    stream: Mutex<Option<Requests>>,
    /// When each declined shape may be tried again. Shape 0 stands for all statements.
    sent_back: Mutex<HashMap<u64, Instant>>,
    unplanned: Mutex<Unplanned>,
}

/// The outcome of trying a statement as a lookup.
pub(super) enum Answer {
    Found(Box<RawResult>),
    /// The caller must use `Execute`.
    SentBack(Option<Planning>),
    Failed(Status),
}

impl Lookups {
    /// Runs a statement as a lookup, if it may be one.
    pub(super) async fn ask(&self, channel: &Channel, schemas: &Schemas, query: &Query, time: Duration) -> Answer {
        let (kind, started, unplanned) = (kind(&query.sql), Instant::now(), &self.0.unplanned);
        if !may_be_lookup(&query.sql)
            || self.was_declined(0)
            || self.was_declined(kind)
            || lock(unplanned).take_skip(kind)
        {
            return Answer::SentBack(None);
        }
        let left = || time.saturating_sub(started.elapsed());
        for _ in 0..ATTEMPTS_MAX {
            if let Some(answer) = self.try_once(channel, schemas, query, kind, left()).await {
                lock(unplanned).forget(kind);
                return answer;
            }
            let mut planned = match lock(unplanned).record_miss(kind) {
                Next::Execute(planning) => return Answer::SentBack(planning),
                Next::Retry(planned) => planned,
            };
            // Wait at most a quarter of the remaining time, so that the caller can still fall back to `Execute`.
            if tokio::time::timeout(PLAN_WAIT_MAX.min(left() / 4), planned.changed()).await.is_err() {
                break;
            }
        }
        Answer::SentBack(None)
    }

    /// Returns `None` if the replica has no cached plan for the statement.
    async fn try_once(
        &self,
        channel: &Channel,
        schemas: &Schemas,
        query: &Query,
        kind: u64,
        time: Duration,
    ) -> Option<Answer> {
        let timeout_ms = u32::try_from(time.as_micros().div_ceil(1000)).unwrap_or(u32::MAX).max(1);
        // A read needs no change key.
        let request = QueryRequest { change_key: String::new(), timeout_ms, ..query.into() };
        // An oversized message would end the stream for all callers.
        if request.encoded_len() > LOOKUP_BYTES_MAX {
            return Some(Answer::SentBack(None));
        }
        Some(match self.stream(channel, schemas).ask(request).await {
            Ok(Reply::Found(found, columns)) => {
                let result = columns.read(*found).map(Box::new);
                result.map_or_else(|what| Answer::Failed(Status::internal(what)), Answer::Found)
            }
            Ok(Reply::SentBack(SentBack::OfAnotherKind)) => self.record_declined(kind),
            Ok(Reply::SentBack(_)) => return None,
            Err(status) if status.code() == Code::Unimplemented => self.record_declined(0),
            Err(status) => Answer::Failed(status),
        })
    }

    fn was_declined(&self, kind: u64) -> bool {
        lock(&self.0.sent_back).get(&kind).is_some_and(|until| Instant::now() < *until)
    }

    fn record_declined(&self, kind: u64) -> Answer {
        let mut sent_back = lock(&self.0.sent_back);
        if sent_back.len() >= KINDS_MAX {
            sent_back.clear();
        }
        sent_back.insert(kind, Instant::now() + SENT_BACK_FOR);
        Answer::SentBack(None)
    }

    /// Returns the open stream, or opens one.
    fn stream(&self, channel: &Channel, schemas: &Schemas) -> Requests {
        let mut stream = lock(&self.0.stream);
        match &*stream {
            Some(open) if open.is_open() => open.clone(),
            _ => stream.insert(Requests::open(channel.clone(), schemas.clone())).clone(),
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Poisoning can be ignored, because no code panics while holding the lock.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

fn may_be_lookup(sql: &str) -> bool {
    let begins = |word: &str| sql.get(..word.len()).is_some_and(|begin| begin.eq_ignore_ascii_case(word));
    sql.len() <= SQL_BYTES_MAX && begins("SELECT") && sql.contains('=')
}

/// Hashes a statement's shape: its text without digits and string literals.
fn kind(sql: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    for unquoted in sql.as_bytes().split(|byte| *byte == b'\'').step_by(2) {
        unquoted.split(u8::is_ascii_digit).for_each(|words| hasher.write(words));
    }
    hasher.finish()
}

/// The sending side of a lookup stream. The stream ends when the last clone is dropped.
#[derive(Debug, Clone)]
struct Requests {
    sender: mpsc::UnboundedSender<LookUpRequest>,
    waiting: Arc<Waiting>,
}

type Waiter = oneshot::Sender<Result<Reply, Status>>;

/// The callers that await a reply.
#[derive(Debug)]
struct Waiting {
    next: AtomicU64,
    /// The waiting callers by request ID, or the status that ended the stream.
    by_id: Mutex<Result<HashMap<u64, Waiter>, Status>>,
}

impl Default for Waiting {
    fn default() -> Self {
        Self { next: AtomicU64::new(0), by_id: Mutex::new(Ok(HashMap::new())) }
    }
}

#[derive(Debug)]
enum Reply {
    Found(Box<FoundRows>, Columns),
    SentBack(SentBack),
}

impl Requests {
    fn open(channel: Channel, schemas: Schemas) -> Self {
        let (sender, requests) = mpsc::unbounded_channel();
        let waiting = Arc::<Waiting>::default();
        tokio::spawn(run(channel, schemas, CoalescingStream { requests, has_waited: false }, Arc::clone(&waiting)));
        Self { sender, waiting }
    }

    fn is_open(&self) -> bool {
        !self.sender.is_closed() && lock(&self.waiting.by_id).is_ok()
    }

    async fn ask(&self, query: QueryRequest) -> Result<Reply, Status> {
        let id = self.waiting.next.fetch_add(1, Ordering::Relaxed);
        let (reply, replied) = oneshot::channel();
        match &mut *lock(&self.waiting.by_id) {
            Ok(by_id) => by_id.insert(id, reply),
            Err(over) => return Err(over.clone()),
        };
        let _forgotten = WaiterGuard { waiting: &self.waiting, id };
        // If the stream has ended, the waiter receives the cause.
        let _ = self.sender.send(LookUpRequest { id, query: Some(query) });
        replied.await.unwrap_or_else(|_| Err(stream_interrupted()))
    }
}

/// Unregisters a caller that stops waiting.
struct WaiterGuard<'a> {
    waiting: &'a Waiting,
    id: u64,
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        if let Ok(by_id) = &mut *lock(&self.waiting.by_id) {
            by_id.remove(&self.id);
        }
    }
}

/// A retryable status, which is safe because lookups have no side effects.
fn stream_interrupted() -> Status {
    Status::unavailable("the result stream was interrupted")
}

/// Yields to other tasks before the first request of a burst, so that concurrent requests share one write.
struct CoalescingStream {
    requests: mpsc::UnboundedReceiver<LookUpRequest>,
    has_waited: bool,
}

impl Stream for CoalescingStream {
    type Item = LookUpRequest;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<LookUpRequest>> {
        if !self.has_waited && !self.requests.is_empty() {
            self.has_waited = true;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let polled = self.requests.poll_recv(context);
        self.has_waited = polled.is_ready();
        polled
    }
}

/// Delivers replies to their callers until the stream ends.
async fn run(channel: Channel, schemas: Schemas, requests: CoalescingStream, waiting: Arc<Waiting>) {
    let mut end = End { waiting, why: stream_interrupted() };
    let over = replies(channel, &schemas, requests, &end.waiting).await.unwrap_or_else(|status| status);
    end.why = match over.code() {
        // UNAVAILABLE may state a retry delay.
        Code::Unimplemented | Code::Unavailable => over,
        // A transport error, whose source tells how the connection ended.
        _ if std::error::Error::source(&over).is_some() => over,
        // The error concerns the stream, not the pending statements, so report it as retryable.
        _ => Status::unavailable(over.message()),
    };
}

/// Fails all waiting callers when the stream's task ends, including on runtime shutdown.
struct End {
    waiting: Arc<Waiting>,
    why: Status,
}

impl Drop for End {
    fn drop(&mut self) {
        let left = std::mem::replace(&mut *lock(&self.waiting.by_id), Err(self.why.clone()));
        for reply in left.into_iter().flatten().map(|(_, reply)| reply) {
            // The caller may have stopped waiting.
            let _ = reply.send(Err(self.why.clone()));
        }
    }
}

/// Reads the replies. Both variants of the result hold the reason why the stream ended.
async fn replies(
    channel: Channel,
    schemas: &Schemas,
    requests: CoalescingStream,
    waiting: &Waiting,
) -> Result<Status, Status> {
    let mut client = QueryClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut replies = client.look_up(requests).await?.into_inner();
    let mut known = Vec::new();
    while let Some(LookUpReply { id, outcome }) = replies.message().await? {
        let reply = match outcome {
            Some(Outcome::Found(found)) => {
                let columns = columns(&found, &mut known, schemas).map_err(Status::internal)?;
                Ok(Reply::Found(Box::new(found), columns))
            }
            Some(Outcome::SentBack(why)) => Ok(Reply::SentBack(SentBack::try_from(why).unwrap_or_default())),
            Some(Outcome::Failure(failure)) => {
                let mut status = Status::new(Code::from_i32(failure.code), failure.message);
                if let Some(sent) = failure.diagnostic {
                    status = diagnostic::attach(status, sent);
                }
                Err(status)
            }
            None => Ok(Reply::SentBack(SentBack::Unspecified)),
        };
        let asked = lock(&waiting.by_id).as_mut().ok().and_then(|by_id| by_id.remove(&id));
        if let Some(asked) = asked {
            // The caller may have stopped waiting.
            let _ = asked.send(reply);
        }
    }
    Ok(stream_interrupted())
}

#[derive(Debug, Clone)]
struct Columns {
    schema: SchemaRef,
    types: Arc<[DataType]>,
}

/// Resolves a reply's schema number, first registering the schema if the reply includes one.
fn columns(found: &FoundRows, known: &mut Vec<Option<Columns>>, schemas: &Schemas) -> Result<Columns, String> {
    let number = found.columns as usize;
    if number >= COLUMNS_MAX {
        return Err(format!("result schema ID {number} is out of range"));
    }
    if known.len() <= number {
        known.resize(number + 1, None);
    }
    if !found.arrow_schema.is_empty() {
        let schema = columns_of(&found.arrow_schema, schemas).map_err(|e| e.to_string())?;
        let types = schema.fields().iter().map(|field| plain(field)).collect::<Option<_>>();
        let types = types.ok_or("unsupported column type in a lookup result")?;
        known[number] = Some(Columns { schema, types });
    }
    known[number].clone().ok_or_else(|| "the result has no schema".to_owned())
}

/// The column's catalog type, if it has one. All catalog columns are nullable.
fn plain(column: &Field) -> Option<DataType> {
    Some(match column.data_type() {
        _ if !column.is_nullable() => return None,
        ArrowType::Boolean => DataType::Bool,
        ArrowType::Int64 => DataType::Int64,
        ArrowType::UInt64 => DataType::UInt64,
        ArrowType::Float64 => DataType::Float64,
        ArrowType::Utf8 => DataType::Text,
        ArrowType::Binary => DataType::Bytes,
        ArrowType::Timestamp(TimeUnit::Microsecond, _) => DataType::Timestamp,
        _ => return None,
    })
}

impl Columns {
    fn read(self, found: FoundRows) -> Result<RawResult, String> {
        let header = found.header.ok_or("the result has no header")?.into();
        let footer = found.footer.ok_or("the result has no footer")?;
        let footer = ResultFooter::try_from(footer).map_err(|e| e.to_string())?;
        let cells = Cells::parse(found.values, &self.types, footer.rows).map_err(|e| e.to_string())?;
        Ok(RawResult { header, footer, schema: self.schema, rows: Rows::Cells(cells, self.types) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_that_differ_only_in_literals_have_the_same_shape() {
        let point = |value: &str| kind(&format!("SELECT * FROM t WHERE id = {value}"));
        assert_eq!(point("'a'"), point("'b''7'"));
        assert_eq!(point("1"), point("23"));
        assert_ne!(point("'a'"), kind("SELECT * FROM u WHERE id = 'a'"));
    }

    #[tokio::test]
    async fn concurrent_lookup_requests_are_coalesced_into_one_batch() {
        use futures::StreamExt;
        let (sender, requests) = mpsc::unbounded_channel();
        let mut together = CoalescingStream { requests, has_waited: false };
        let request = |id| LookUpRequest { id, query: None };
        sender.send(request(1)).unwrap();
        let second = sender.clone();
        tokio::spawn(async move { second.send(request(2)).unwrap() });
        assert_eq!(together.next().await.unwrap().id, 1);
        assert_eq!(futures::FutureExt::now_or_never(together.next()).unwrap().unwrap().id, 2);
        drop(sender);
        assert!(together.next().await.is_none());
    }
}
