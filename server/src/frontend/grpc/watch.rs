//! The `unum.v1.QueryWatch` service.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status};
use unum_proto::model::{Diagnostic, Principal};
use unum_proto::wire::{self, WatchReply};

use super::arrow_stream::{ArrowStream, EncodedSchemas};
use super::authorization::requester;
use super::query::PIECE_BYTES;
use super::replies::{Outbox, Replies, replies};
use super::request;
use super::service::service;
use super::status::{from_invalid, from_watch};
use crate::frontend::credentials::Claim;
use crate::service::auth::login::LogInService;
use crate::service::query::QueryService;
use crate::service::watch::{self, Batch, Interval, ResumeToken, Watch};

#[derive(Debug, Clone)]
pub(super) struct WatchApi {
    pub(super) queries: Arc<QueryService>,
    pub(super) log_ins: LogInService,
    pub(super) schemas: Arc<EncodedSchemas>,
    /// Ends the streams at shutdown.
    pub(super) stop: CancellationToken,
}

service! {
    impl wire::query_watch_server::QueryWatch => WatchApi;
    type WatchStream = Replies<WatchReply>;
    fn watch(wire::WatchRequest) -> Replies<WatchReply>;
}

impl WatchApi {
    async fn watch(&self, request: Request<wire::WatchRequest>) -> Result<Response<Replies<WatchReply>>, Status> {
        let requester = requester(&request)?;
        let claim = Claim::of(request.metadata().get("authorization").map(|header| header.as_bytes()));
        let session_token = match (&requester.who, claim) {
            (Principal::LoggedIn { .. }, Ok(Claim::Token(token))) => Some(token),
            _ => None,
        };
        let wire::WatchRequest { query, interval_ms, resume_token } = request.into_inner();
        let query = query.ok_or_else(|| Status::invalid_argument("the request has no query; set it"))?;
        let resume = (!resume_token.is_empty()).then(|| resume_token.parse::<ResumeToken>());
        let request = watch::Request {
            query: request::query(query, &requester)?,
            interval: Interval::from_ms((interval_ms != 0).then_some(interval_ms)).map_err(from_invalid)?,
            resume: resume.transpose().map_err(from_invalid)?,
        };
        let opened = Watch::open(Arc::clone(&self.queries), request, requester, self.stop.clone()).await;
        let (watch, api, (outbox, replies)) = (opened.map_err(from_watch)?, self.clone(), replies());
        tokio::spawn(async move {
            let sent = tokio::select! {
                sent = api.send_batches(watch, session_token.as_deref(), &outbox) => sent,
                gone = outbox.abandoned() => Err(gone),
            };
            outbox.ended(sent);
        });
        Ok(Response::new(replies))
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
            // Recheck the token for each batch. Certificates need no check here: revocation or expiry closes the
            // connection.
            if let Some(token) = session_token {
                self.log_ins.verify_token(token).map_err(Status::unauthenticated)?;
            }
            watch.deliver(self.send(batch, &watch.diagnostics, outbox)).await.map_err(from_watch)??;
        }
    }

    async fn send(&self, batch: Batch, diagnostics: &[Diagnostic], outbox: &Outbox<WatchReply>) -> Result<(), Status> {
        let Batch { header, footer, is_snapshot, rows, token, next_within } = batch;
        let mut encoded = Vec::new();
        if is_snapshot || !rows.counts().is_empty() {
            let mut stream = ArrowStream::begin(rows.rows().schema_ref(), &self.schemas, &mut encoded)?;
            stream.write(rows.rows(), &mut encoded)?;
            stream.end(&mut encoded);
        }
        let batch = wire::WatchBatch {
            header: Some(header.into()),
            footer: Some(wire::QueryFooter::new(footer, diagnostics.to_vec())),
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
