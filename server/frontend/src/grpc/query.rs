//! The `unum.v1.Query` service: SQL execution.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt;
use futures::stream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use unum_proto::wire::{self, LookUpReply, LookUpRequest, QueryReply};
use unum_service::query::{Head, Part, Parts, QueryService, ResultStream, ResultTime};

use super::arrow_stream::{ArrowStream, EncodedSchemas};
use super::authorization::requester;
use super::replies::{Outbox, replies};
use super::service::{ResponseStream, service};
use super::{lookups, request, status, zero_copy};
use crate::reply_buffers::REPLY_BUFFERS;

/// Maximum rows per batch. Clients enforce this because NULL columns encode any row count in zero bytes.
const BATCH_ROWS_MAX: usize = 1 << 16;

/// Bytes of Arrow IPC in one message: well below the message limit.
pub(super) const PIECE_BYTES: usize = 512 * 1024;

/// Largest buffer that is split into messages without copying. An unread message keeps its whole buffer alive.
const UNCUT_BYTES_MAX: usize = 2 * PIECE_BYTES;

/// Results up to this size wait for the client without a timeout. Most lookups fit, and a connection has at most a few
/// hundred pending.
const UNWATCHED_BYTES_MAX: usize = 4 * 1024;

#[derive(Debug)]
pub(super) struct QueryApi {
    service: Arc<QueryService>,
    schemas: Arc<EncodedSchemas>,
    stop: CancellationToken,
}

impl QueryApi {
    pub(super) fn new(service: Arc<QueryService>, stop: CancellationToken) -> Self {
        Self { service, schemas: Arc::default(), stop }
    }
}

service! {
    impl wire::query_server::Query => QueryApi;
    type ExecuteStream = ResponseStream<QueryReply>;
    type LookUpStream = ResponseStream<LookUpReply>;
    fn look_up(Streaming<LookUpRequest>) -> ResponseStream<LookUpReply>;
    fn execute(wire::QueryRequest) -> ResponseStream<QueryReply>;
}

impl QueryApi {
    async fn look_up(
        &self,
        request: Request<Streaming<LookUpRequest>>,
    ) -> Result<Response<ResponseStream<LookUpReply>>, Status> {
        let requester = requester(&request)?;
        let (service, schemas) = (Arc::clone(&self.service), Arc::clone(&self.schemas));
        let replies = lookups::replies(service, schemas, requester, request.into_inner(), self.stop.clone());
        Ok(Response::new(replies.boxed()))
    }

    async fn execute(
        &self,
        request: Request<wire::QueryRequest>,
    ) -> Result<Response<ResponseStream<QueryReply>>, Status> {
        let requester = requester(&request)?;
        let query = request::query(request.into_inner(), &requester)?;
        let result = self.service.execute(query, requester).await.map_err(status::from_query)?;
        let (schemas, time) = (Arc::clone(&self.schemas), result.time());
        let (outbox, replies) = replies();
        // The task spawned in either branch ends when the client has read the result or disconnected, or at the time
        // limit.
        if result.is_whole() {
            let whole = whole(result, &schemas).await?;
            if bytes_of(&whole) <= UNWATCHED_BYTES_MAX {
                // There is nothing to wait for, so no task is needed.
                return Ok(Response::new(stream::iter(whole).map(Ok).boxed()));
            }
            tokio::spawn(async move {
                let sent = send_whole(whole, &outbox, &time).await;
                outbox.ended(sent);
            });
        } else {
            tokio::spawn(async move {
                let sent = send(result, &schemas, &outbox, &time).await;
                outbox.ended(sent);
            });
        }
        Ok(zero_copy::response(replies))
    }
}

/// Encodes a fully buffered result.
async fn whole(result: ResultStream, schemas: &EncodedSchemas) -> Result<VecDeque<QueryReply>, Status> {
    let (head, mut parts) = result.head().await.map_err(status::from_query)?;
    let mut pieces = Pieces::begin(head, schemas)?;
    while let Some(part) = parts.ready() {
        pieces.add(part)?;
    }
    Ok(pieces.ready)
}

fn bytes_of(replies: &VecDeque<QueryReply>) -> usize {
    replies.iter().map(|reply| reply.arrow_stream.len()).sum()
}

/// Sends the replies and waits until the client has consumed them.
async fn send_whole(
    replies: VecDeque<QueryReply>,
    outbox: &Outbox<QueryReply>,
    time: &ResultTime,
) -> Result<(), Status> {
    let sent = async {
        for reply in replies {
            outbox.put(reply).await?;
        }
        outbox.taken().await
    };
    tokio::select! {
        sent = sent => sent,
        error = time.over() => Err(status::from_query(error)),
    }
}

async fn send(
    result: ResultStream,
    schemas: &EncodedSchemas,
    outbox: &Outbox<QueryReply>,
    time: &ResultTime,
) -> Result<(), Status> {
    let extra_time = time.extra();
    if !extra_time.is_zero() {
        let extra_time_ms = extra_time.as_millis().try_into().unwrap_or(u32::MAX);
        outbox.put(QueryReply { extra_time_ms, ..QueryReply::default() }).await?;
    }
    let (head, mut parts) = tokio::select! {
        head = result.head() => head.map_err(status::from_query)?,
        gone = outbox.abandoned() => return Err(gone),
    };
    let mut pieces = Pieces::begin(head, schemas)?;
    loop {
        // Flush buffered output before waiting.
        pieces.flush();
        while let Some(message) = pieces.ready.pop_front() {
            reply(&parts, outbox, message).await?;
        }
        if pieces.ended {
            return send_whole(VecDeque::new(), outbox, time).await;
        }
        let part = tokio::select! {
            part = parts.next() => part.map_err(status::from_query)?,
            // Detect a disconnect even before rows arrive. Dropping the result cancels the query.
            gone = outbox.abandoned() => return Err(gone),
        };
        pieces.add(part)?;
    }
}

/// Encodes a result in as few messages as its size allows.
struct Pieces {
    stream: ArrowStream,
    header: Option<wire::QueryHeader>,
    /// Encoded rows not yet assigned to a message.
    bytes: Vec<u8>,
    ready: VecDeque<QueryReply>,
    ended: bool,
}

impl Pieces {
    fn begin(head: Head, schemas: &EncodedSchemas) -> Result<Self, Status> {
        let mut bytes = Vec::new();
        let stream = ArrowStream::begin(&head.schema, schemas, &mut bytes)?;
        Ok(Self { stream, header: Some(head.header.into()), bytes, ready: VecDeque::new(), ended: false })
    }

    fn add(&mut self, part: Part) -> Result<(), Status> {
        match part {
            Part::Rows(batch) if batch.num_rows() <= BATCH_ROWS_MAX => self.stream.write(&batch, &mut self.bytes)?,
            Part::Rows(batch) => {
                for start in (0..batch.num_rows()).step_by(BATCH_ROWS_MAX) {
                    let rows = batch.slice(start, BATCH_ROWS_MAX.min(batch.num_rows() - start));
                    self.stream.write(&rows, &mut self.bytes)?;
                }
            }
            Part::End(footer) => {
                self.stream.end(&mut self.bytes);
                self.flush();
                if let Some(last) = self.ready.back_mut() {
                    last.footer = Some(footer.into());
                }
                self.ended = true;
            }
        }
        Ok(())
    }

    /// Turns all buffered data into messages.
    fn flush(&mut self) {
        let mut bytes = REPLY_BUFFERS.freeze(std::mem::take(&mut self.bytes));
        let is_large = bytes.len() > UNCUT_BYTES_MAX;
        while self.header.is_some() || !bytes.is_empty() {
            let mut arrow_stream = bytes.split_to(PIECE_BYTES.min(bytes.len()));
            if is_large {
                arrow_stream = Bytes::copy_from_slice(&arrow_stream);
            }
            self.ready.push_back(QueryReply { header: self.header.take(), arrow_stream, ..QueryReply::default() });
        }
    }
}

/// Sends a reply, waiting for a slow client until the query is cancelled or times out.
async fn reply(parts: &Parts, outbox: &Outbox<QueryReply>, message: QueryReply) -> Result<(), Status> {
    tokio::select! {
        biased;
        sent = outbox.put(message) => sent,
        error = parts.cut_short() => Err(status::from_query(error)),
    }
}
