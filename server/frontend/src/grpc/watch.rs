//! The `unum.v1.QueryWatch` service.

use std::sync::Arc;

use futures::StreamExt;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use unum_proto::wire::{self, WatchReply};
use unum_service::query::QueryService;
use unum_service::watch::{self, Batch, Interval, Watch};

use super::arrow_stream::{ArrowStream, EncodedSchemas};
use super::live_encoding::ARROW;
use super::live_query::{LiveQueryApi, Opening};
use super::query::PIECE_BYTES;
use super::replies::{Outbox, replies};
use super::service::{ResponseStream, service};
use super::status::{from_invalid, from_watch};

#[derive(Debug, Clone)]
pub(super) struct WatchApi {
    pub(super) queries: Arc<QueryService>,
    pub(super) live: LiveQueryApi,
    pub(super) schemas: Arc<EncodedSchemas>,
    /// Ends the streams at shutdown.
    pub(super) stop: CancellationToken,
}

service! {
    impl wire::query_watch_server::QueryWatch => WatchApi;
    type WatchStream = ResponseStream<WatchReply>;
    fn watch(wire::WatchRequest) -> ResponseStream<WatchReply>;
}

impl WatchApi {
    async fn watch(
        &self,
        mut request: Request<wire::WatchRequest>,
    ) -> Result<Response<ResponseStream<WatchReply>>, Status> {
        let wire::WatchRequest { query, interval_ms, resume_token, on_change } = std::mem::take(request.get_mut());
        let opening = Opening::of(&request, query, &resume_token)?;
        if on_change {
            return self.live.respond(opening, &ARROW).await;
        }
        let Opening { query, requester, resume, session_token } = opening;
        let interval = Interval::from_ms((interval_ms != 0).then_some(interval_ms)).map_err(from_invalid)?;
        let request = watch::Request { query, interval, resume };
        let opened = Watch::open(Arc::clone(&self.queries), request, requester, self.stop.clone()).await;
        let (watch, api, (outbox, replies)) = (opened.map_err(from_watch)?, self.clone(), replies());
        tokio::spawn(async move {
            let sent = tokio::select! {
                sent = api.send_batches(watch, session_token.as_deref(), &outbox) => sent,
                gone = outbox.abandoned() => Err(gone),
            };
            outbox.ended(sent);
        });
        Ok(Response::new(replies.boxed()))
    }
}

impl WatchApi {
    /// Sends the watch's batches to the client until an error occurs. Never returns `Ok`.
    async fn send_batches(
        &self,
        mut watch: Watch,
        session_token: Option<&str>,
        outbox: &Outbox<WatchReply>,
    ) -> Result<(), Status> {
        loop {
            let batch = watch.next().await.map_err(from_watch)?;
            if let Some(token) = session_token {
                self.live.log_ins.verify_token(token).map_err(Status::unauthenticated)?;
            }
            watch.deliver(self.send(batch, outbox)).await.map_err(from_watch)??;
        }
    }

    async fn send(&self, batch: Batch, outbox: &Outbox<WatchReply>) -> Result<(), Status> {
        let Batch { header, footer, is_snapshot, rows, token, next_within } = batch;
        let has_rows = is_snapshot || !rows.counts().is_empty();
        let encoded = if has_rows { ArrowStream::of_batch(rows.rows(), &self.schemas)? } else { Vec::new() };
        let batch = wire::WatchBatch {
            header: Some(header.into()),
            footer: Some(footer.into()),
            is_snapshot,
            counts: rows.counts().to_vec(),
            resume_token: token.to_string(),
            next_within_ms: u32::try_from(next_within.as_millis()).unwrap_or(u32::MAX),
        };
        drop(rows);
        let mut pieces = encoded.chunks(PIECE_BYTES);
        let last = pieces.next_back().unwrap_or_default();
        for piece in pieces {
            outbox.put(WatchReply { arrow_stream: piece.to_vec(), batch: None }).await?;
        }
        outbox.put(WatchReply { arrow_stream: last.to_vec(), batch: Some(batch) }).await?;
        outbox.taken().await
    }
}
