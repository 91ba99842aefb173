//! `unum.v1.Query/LookUp`: many small queries multiplexed on one stream.
//!
//! One task runs all statements of a stream, and results that are ready together share one write. A separate RPC per
//! statement would cost several times as much as the lookup itself.

use std::pin::{Pin, pin};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt};
use parking_lot::Mutex;
use prost::Message;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};
use unum_proto::model::Query;
use unum_proto::model::limits::LOOKUP_BYTES_MAX;
use unum_proto::net::{diagnostic, error_number};
use unum_proto::wire::look_up_reply::Outcome;
use unum_proto::wire::{Failure, FoundRows, LookUpReply, LookUpRequest, SentBack};
use unum_service::auth::principal::Requester;
use unum_service::query::{Answer, Error, Found, QueryService};
use unum_sql::running::{Running, scope};

use super::arrow_stream::EncodedSchemas;
use super::{request, status};

/// Maximum concurrent lookups per stream. Further requests stay unread.
const LOOKUPS_MAX: usize = 256;

/// Maximum numbered schemas per stream.
const COLUMNS_MAX: usize = 64;

/// How long a client may leave pending output unread.
const WRITE_STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// How often to check for a stalled reader.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// Answers the statements of a stream until it ends, or the replica stops.
pub(super) fn replies(
    service: Arc<QueryService>,
    schemas: Arc<EncodedSchemas>,
    requester: Requester,
    requests: Streaming<LookUpRequest>,
    stop: CancellationToken,
) -> impl Stream<Item = Result<LookUpReply, Status>> + Send {
    let (requester, mut columns) = (Arc::new(requester), SentColumns::default());
    let answered = requests
        .take_until(stop.cancelled_owned())
        .map(move |request| {
            let asked = request.map(|request| DecodedRequest::of(request, &requester));
            answer(Arc::clone(&service), Arc::clone(&requester), asked)
        })
        .buffer_unordered(LOOKUPS_MAX);
    let replies = answered.map(move |answered| {
        let (id, answer) = answered?;
        let outcome = match answer {
            Ok(Answer::Found(found)) => Outcome::Found(columns.found(found, &schemas)?),
            Ok(Answer::Other) => Outcome::SentBack(SentBack::OfAnotherKind.into()),
            Ok(Answer::NotNow) => Outcome::SentBack(SentBack::Unspecified.into()),
            Err(failed) => Outcome::Failure(Failure {
                code: failed.code().into(),
                message: failed.message().to_owned(),
                error_number: error_number::of(&failed),
                diagnostic: diagnostic::of(&failed),
            }),
        };
        Ok(LookUpReply { id, outcome: Some(outcome) })
    });
    Replies::watched(replies.boxed())
}

/// A decoded request. `query` is `None` if it cannot be a lookup.
struct DecodedRequest {
    id: u64,
    query: Option<Result<Query, Status>>,
}

impl DecodedRequest {
    fn of(request: LookUpRequest, requester: &Requester) -> Self {
        let small = request.query.filter(|query| query.encoded_len() <= LOOKUP_BYTES_MAX);
        let query = small.map(|query| request::query(query, requester));
        Self { id: request.id, query }
    }
}

async fn answer(
    service: Arc<QueryService>,
    requester: Arc<Requester>,
    asked: Result<DecodedRequest, Status>,
) -> Result<(u64, Result<Answer, Status>), Status> {
    let DecodedRequest { id, query } = asked.map_err(status::of_stream)?;
    let answer = match query {
        None => Ok(Answer::Other),
        Some(Err(invalid)) => Err(invalid),
        Some(Ok(query)) => {
            // Passing the future itself would store and copy it twice.
            let lookup = pin!(service.look_up(query, &requester));
            scope(Running::default(), lookup).await.map_err(|error: Error| status::from_query(error))
        }
    };
    Ok((id, answer))
}

/// The schemas sent on a stream, indexed by number. When it is full, the oldest number is reused.
#[derive(Default)]
struct SentColumns {
    sent: Vec<SchemaRef>,
    next: usize,
}

impl SentColumns {
    fn found(&mut self, found: Found, schemas: &EncodedSchemas) -> Result<FoundRows, Status> {
        let schema = &found.head.schema;
        let (columns, arrow_schema) = match self.sent.iter().position(|sent| Arc::ptr_eq(sent, schema)) {
            Some(known) => (known, Bytes::new()),
            None => (self.number(schema), schemas.get(schema)?),
        };
        Ok(FoundRows {
            header: Some(found.head.header.into()),
            footer: Some(found.footer.into()),
            columns: columns as u32,
            arrow_schema,
            values: found.cells,
        })
    }

    fn number(&mut self, schema: &SchemaRef) -> usize {
        if self.sent.len() < COLUMNS_MAX {
            self.sent.push(Arc::clone(schema));
            return self.sent.len() - 1;
        }
        let number = self.next;
        self.next = (number + 1) % COLUMNS_MAX;
        self.sent[number] = Arc::clone(schema);
        number
    }
}

type ReplyStream = BoxStream<'static, Result<LookUpReply, Status>>;

/// A reply stream that is dropped, with its producer, if the client stops reading.
struct Replies(Arc<Mutex<Watched>>);

struct Watched {
    /// `None` once the stream has been dropped.
    replies: Option<ReplyStream>,
    asking: PollTracker,
}

/// Tracks polling to detect a stalled reader.
#[derive(Debug, Default)]
struct PollTracker {
    /// When the latest reply was yielded. `None` once the transport is known to have sent that reply.
    waits_since: Option<Instant>,
    /// Whether a poll has found the stream empty since the latest reply. The transport then sends the collected replies
    /// together, and polls again only after they are sent.
    is_collected: bool,
}

impl PollTracker {
    fn polled(&mut self, is_there: bool, now: Instant) {
        if is_there {
            *self = Self { waits_since: Some(now), is_collected: false };
        } else if std::mem::replace(&mut self.is_collected, true) {
            self.waits_since = None;
        }
    }

    fn is_over(&self, now: Instant) -> bool {
        self.waits_since.is_some_and(|since| now.duration_since(since) >= WRITE_STALL_TIMEOUT)
    }
}

impl Replies {
    fn watched(replies: ReplyStream) -> Self {
        let watched = Arc::new(Mutex::new(Watched { replies: Some(replies), asking: PollTracker::default() }));
        tokio::spawn(watch(Arc::downgrade(&watched)));
        Self(watched)
    }
}

async fn watch(watched: Weak<Mutex<Watched>>) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Some(watched) = watched.upgrade() else { return };
        let mut watched = watched.lock();
        if watched.asking.is_over(Instant::now()) {
            watched.replies = None;
            return;
        }
    }
}

impl Stream for Replies {
    type Item = Result<LookUpReply, Status>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let mut watched = self.0.lock();
        let Some(replies) = &mut watched.replies else {
            let why = format!("the client read no reply for {} s", WRITE_STALL_TIMEOUT.as_secs());
            return Poll::Ready(Some(Err(Status::deadline_exceeded(why))));
        };
        let polled = replies.poll_next_unpin(context);
        watched.asking.polled(polled.is_ready(), Instant::now());
        polled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Mimics tonic and hyper, which batch all ready replies and do not poll while the batch is unsent.
    #[test]
    fn stalled_reader_is_detected_when_polling_stops() {
        let (mut asked, start) = (PollTracker::default(), Instant::now());
        let collected =
            |asked: &mut PollTracker| [true, true, false].iter().for_each(|is_there| asked.polled(*is_there, start));
        collected(&mut asked);
        assert!(!asked.is_over(start + WRITE_STALL_TIMEOUT / 2));
        assert!(asked.is_over(start + WRITE_STALL_TIMEOUT));
        // The batch was sent and no reply is pending.
        asked.polled(false, start);
        assert!(!asked.is_over(start + WRITE_STALL_TIMEOUT));
        collected(&mut asked);
        assert!(asked.is_over(start + WRITE_STALL_TIMEOUT));
    }
}
