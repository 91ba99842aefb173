//! One watch stream from one replica.

use std::time::Duration;

use tokio::time::timeout;
use tonic::{Code, Status, Streaming};
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::model::{Query, ResultFooter, ResultHeader};
use unum_proto::wire;
use unum_proto::wire::query_watch_client::QueryWatchClient;

use super::Endpoint;
use super::arrow_result::Pieces;
use super::query::is_dead;
use super::status::{late, to_attempt_at_query};
use crate::Error;
use crate::attempt::{Attempt, Time};
use crate::multiset::Multiset;

/// Extra time for the replica's own timeout error to arrive.
const GRACE: Duration = Duration::from_millis(300);

/// The maximum size of a batch that the client accepts. A replica sends at most a quarter of this.
const BATCH_BYTES_MAX: usize = 128 * 1024 * 1024;

/// The rows of a batch.
#[derive(Debug)]
pub(crate) enum Update {
    Snapshot(Multiset),
    Changes(Multiset),
    Unchanged,
}

/// A batch as received.
#[derive(Debug)]
pub(crate) struct RawBatch {
    pub(crate) header: ResultHeader,
    pub(crate) footer: ResultFooter,
    pub(crate) update: Update,
    pub(crate) resume_token: String,
}

/// An open stream. Its methods set `last` to what the replica reports about a failure.
#[derive(Debug)]
pub(crate) struct WatchStream {
    endpoint: Endpoint,
    sql: String,
    replies: Streaming<wire::WatchReply>,
    silence_max: Duration,
}

impl WatchStream {
    /// Returns when the replica has passed a read barrier.
    pub(crate) async fn open(
        endpoint: Endpoint,
        (query, interval): (&Query, Option<Duration>),
        resume_token: &str,
        time: Time,
    ) -> Result<Self, Attempt> {
        let request = wire::WatchRequest {
            query: Some(query.into()),
            // 0 selects the default.
            interval_ms: interval.map_or(0, |interval| u32::try_from(interval.as_millis()).unwrap_or(u32::MAX).max(1)),
            on_change: interval.is_none(),
            resume_token: resume_token.to_owned(),
        };
        let mut client = QueryWatchClient::new(endpoint.channel.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        match timeout(time.share + GRACE, client.watch(request)).await {
            Ok(Ok(replies)) => {
                Ok(Self { endpoint, sql: query.sql.clone(), replies: replies.into_inner(), silence_max: time.rest })
            }
            Ok(Err(status)) => Err(to_attempt_at_query(&endpoint, &status, &query.sql)),
            Err(_) => Err(late(&endpoint, time.share)),
        }
    }

    /// Returns the next complete batch.
    pub(crate) async fn next(&mut self) -> Result<RawBatch, Attempt> {
        match self.receive().await {
            // Report the replica's exit, so that the retry loop can stop a query that crashes one replica after
            // another.
            Err(Attempt::Unknown(why)) if is_dead(&self.endpoint.addr).await => Err(Attempt::Died(why)),
            received => received,
        }
    }

    /// The failure for a reply that breaks the protocol.
    pub(crate) fn malformed(&self, why: impl std::fmt::Display) -> Attempt {
        Attempt::Final(Error::Protocol(format!("{}: {why}", self.endpoint.addr)))
    }

    async fn receive(&mut self) -> Result<RawBatch, Attempt> {
        let (mut pieces, mut bytes) = (Pieces::default(), 0);
        loop {
            let reply = match timeout(self.silence_max + GRACE, self.replies.message()).await {
                Ok(Ok(Some(reply))) => reply,
                Ok(Ok(None)) => {
                    return Err(Attempt::Unknown(format!("{}: the watch was interrupted", self.endpoint.addr)));
                }
                Ok(Err(status)) => return Err(self.failed(&status)),
                Err(_) => return Err(late(&self.endpoint, self.silence_max)),
            };
            bytes += reply.arrow_stream.len();
            if bytes > BATCH_BYTES_MAX {
                return Err(self.malformed(format!("a watch batch exceeds {BATCH_BYTES_MAX} bytes")));
            }
            pieces.add(&reply.arrow_stream).map_err(|error| self.malformed(error))?;
            if let Some(batch) = reply.batch {
                self.silence_max = Duration::from_millis(batch.next_within_ms.into());
                return decode(batch, pieces).map_err(|why| self.malformed(why));
            }
        }
    }

    fn failed(&self, status: &Status) -> Attempt {
        match status.code() {
            // The session token has expired. A new stream logs in again.
            Code::Unauthenticated => Attempt::Retry(format!("{}: {}", self.endpoint.addr, status.message())),
            _ => to_attempt_at_query(&self.endpoint, status, &self.sql),
        }
    }
}

fn decode(batch: wire::WatchBatch, mut pieces: Pieces) -> Result<RawBatch, String> {
    let header = batch.header.ok_or("a watch batch has no header")?.into();
    let footer = batch.footer.ok_or("a watch batch has no footer")?;
    let footer = ResultFooter::try_from(footer).map_err(|error| error.to_string())?;
    let update = if batch.is_snapshot || !batch.counts.is_empty() {
        let rows = pieces.end().and_then(|(schema, rows)| Multiset::new(&schema, &rows, &batch.counts));
        let rows = rows.map_err(|error| error.to_string())?;
        if batch.is_snapshot { Update::Snapshot(rows) } else { Update::Changes(rows) }
    } else {
        Update::Unchanged
    };
    Ok(RawBatch { header, footer, update, resume_token: batch.resume_token })
}
