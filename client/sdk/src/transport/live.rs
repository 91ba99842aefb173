//! One stream of a live query from one replica.

use std::time::Duration;

use prost::Message;
use tokio::time::timeout;
use tonic::{Code, Streaming};
use unum_proto::model::Query;
use unum_proto::wire::live_query_client::LiveQueryClient;
use unum_proto::wire::{FollowReply, FollowRequest};

use super::Endpoint;
use super::status::{late, to_attempt_at_query};
use crate::Error;
use crate::attempt::{Attempt, Time};

/// The maximum size of a batch that the client accepts. A replica sends about half of this at most.
const BATCH_BYTES_MAX: usize = 64 * 1024 * 1024;

#[derive(Debug)]
pub(crate) struct LiveStream {
    pub(crate) endpoint: Endpoint,
    sql: String,
    replies: Streaming<FollowReply>,
    silence_max: Duration,
}

impl LiveStream {
    /// Returns when the replica has passed a read barrier.
    pub(crate) async fn open(
        endpoint: Endpoint,
        query: &Query,
        resume_token: &str,
        time: Time,
    ) -> Result<Self, Attempt> {
        let request =
            FollowRequest { query: Some(query.into()), resume_token: resume_token.to_owned(), only_stale: false };
        Self::request(endpoint, query, request, time).await
    }

    /// Opens a stream with one batch, which a replica without a quorum reads from its own state.
    pub(crate) async fn open_stale(endpoint: Endpoint, query: &Query, time: Time) -> Result<Self, Attempt> {
        let request = FollowRequest { query: Some(query.into()), resume_token: String::new(), only_stale: true };
        Self::request(endpoint, query, request, time).await
    }

    async fn request(endpoint: Endpoint, query: &Query, request: FollowRequest, time: Time) -> Result<Self, Attempt> {
        let mut client = LiveQueryClient::new(endpoint.channel.clone()).max_decoding_message_size(BATCH_BYTES_MAX);
        match timeout(time.share, client.follow(request)).await {
            Ok(Ok(replies)) => {
                Ok(Self { endpoint, sql: query.sql.clone(), replies: replies.into_inner(), silence_max: time.rest })
            }
            Ok(Err(status)) => Err(to_attempt_at_query(&endpoint, &status, &query.sql)),
            Err(_) => Err(late(&endpoint, time.share)),
        }
    }

    /// Returns the replies of the next batch, merged. The stream must be discarded if the call is cancelled.
    pub(crate) async fn next(&mut self) -> Result<FollowReply, Attempt> {
        let addr = &self.endpoint.addr;
        let mut merged = FollowReply::default();
        let mut bytes = 0;
        loop {
            let reply = match timeout(self.silence_max, self.replies.message()).await {
                Ok(Ok(Some(reply))) => reply,
                Ok(Ok(None)) => return Err(Attempt::Retry(format!("{addr}: the live query was interrupted"))),
                // The session token has expired. A new stream logs in again.
                Ok(Err(status)) if status.code() == Code::Unauthenticated => {
                    return Err(Attempt::Retry(format!("{addr}: {}", status.message())));
                }
                Ok(Err(status)) => return Err(to_attempt_at_query(&self.endpoint, &status, &self.sql)),
                Err(_) => return Err(late(&self.endpoint, self.silence_max)),
            };
            bytes += reply.encoded_len();
            if bytes > BATCH_BYTES_MAX {
                return Err(Attempt::Final(Error::Protocol(format!(
                    "{addr}: a batch exceeds {BATCH_BYTES_MAX} bytes"
                ))));
            }
            merged.columns.extend(reply.columns);
            merged.removed.extend(reply.removed);
            merged.added.extend(reply.added);
            merged.diagnostics.extend(reply.diagnostics);
            if let Some(batch) = reply.batch {
                self.silence_max = Duration::from_millis(batch.next_within_ms.into());
                return Ok(FollowReply { batch: Some(batch), ..merged });
            }
        }
    }
}
