//! Zero-copy transmission of encoded rows.
//!
//! tonic copies every message into its own buffer, which dominates the cost of a large result. Here tonic encodes each
//! message without its rows and the response body appends them, which is valid because protobuf accepts fields in any
//! order.
//!
//! Every response built by `response` must pass through `filled` and must not be compressed.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{BufMut, Bytes, BytesMut};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use hyper::body::Frame;
use parking_lot::{Mutex, MutexGuard};
use tonic::body::Body;
use tonic::{Response, Status};
use unum_proto::wire::QueryReply;

/// The gRPC message prefix: a compression flag and the length.
const HEAD_BYTES: usize = 5;

/// The protobuf key of `QueryReply.arrow_stream`: field 2, length-delimited.
const ROWS_KEY: u8 = (2 << 3) | 2;

/// Maximum encoded size of the protobuf key and length prefix of `QueryReply.arrow_stream`.
const FIELD_BYTES_MAX: usize = 11;

/// The rows of the message that was written last.
#[derive(Debug, Clone, Default)]
struct Rows(Arc<Mutex<Option<Bytes>>>);

impl Rows {
    fn lock(&self) -> MutexGuard<'_, Option<Bytes>> {
        self.0.lock()
    }
}

/// Builds a response with the rows detached. [`filled`] puts them back.
pub(super) fn response(
    replies: impl Stream<Item = Result<QueryReply, Status>> + Send + 'static,
) -> Response<BoxStream<'static, Result<QueryReply, Status>>> {
    let (rows, mut replies) = (Rows::default(), Box::pin(replies));
    let apart = rows.clone();
    let without_rows = stream::poll_fn(move |context| {
        // Yield one message at a time: on `Pending`, tonic flushes its buffer and then polls again.
        if apart.lock().is_some() {
            return Poll::Pending;
        }
        let mut reply = ready!(replies.as_mut().poll_next(context));
        if let Some(Ok(reply)) = &mut reply {
            *apart.lock() = Some(std::mem::take(&mut reply.arrow_stream));
        }
        Poll::Ready(reply)
    });
    let mut response = Response::new(without_rows.boxed());
    response.extensions_mut().insert(rows);
    response
}

/// Reinserts any detached rows into the response body.
pub(super) fn filled(mut response: hyper::Response<Body>) -> hyper::Response<Body> {
    match response.extensions_mut().remove::<Rows>() {
        Some(rows) => response.map(|body| Body::new(Filled { body, rows, next: None })),
        None => response,
    }
}

struct Filled {
    body: Body,
    rows: Rows,
    /// The rows of the message whose prefix was just sent.
    next: Option<Bytes>,
}

impl hyper::body::Body for Filled {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        if let Some(rows) = self.next.take() {
            return Poll::Ready(Some(Ok(Frame::data(rows))));
        }
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        let rows = self.rows.lock().take().filter(|rows| !rows.is_empty());
        Poll::Ready(match (frame, rows) {
            (Some(Ok(frame)), Some(rows)) if frame.is_data() => {
                let beginning = frame.map_data(|message| beginning(&message, rows.len()));
                self.next = Some(rows);
                Some(Ok(beginning))
            }
            (frame, _) => frame,
        })
    }
}

/// Encodes the part of a message that precedes `rows` bytes of row data.
fn beginning(message: &[u8], rows: usize) -> Bytes {
    let mut all = BytesMut::with_capacity(message.len() + FIELD_BYTES_MAX);
    all.put_slice(message);
    all.put_u8(ROWS_KEY);
    prost::encode_length_delimiter(rows, &mut all).expect("there is room");
    // Row chunks are far smaller than `u32::MAX`.
    let length = u32::try_from(all.len() - HEAD_BYTES + rows).unwrap_or(u32::MAX);
    all[1..HEAD_BYTES].copy_from_slice(&length.to_be_bytes());
    all.freeze()
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use unum_proto::wire::{QueryFooter, QueryHeader};

    use super::*;

    #[test]
    fn reply_with_appended_rows_decodes_unchanged() {
        for (header, footer, rows) in [(true, true, 1), (true, false, 70_000), (false, true, 300), (false, false, 127)]
        {
            let reply = QueryReply {
                header: header.then_some(QueryHeader { revision: 7, replica: 2, nodes_up: 1, nodes_total: 3 }),
                arrow_stream: vec![7; rows].into(),
                footer: footer.then(QueryFooter::default),
                extra_time_ms: 0,
            };
            let without = QueryReply { arrow_stream: Bytes::new(), ..reply.clone() }.encode_to_vec();
            let written = [&[0, 0, 0, 0, without.len() as u8], &without[..]].concat();
            let sent = [&beginning(&written, rows)[..], &reply.arrow_stream].concat();
            assert_eq!(sent[..HEAD_BYTES], [&[0][..], &(sent.len() as u32 - 5).to_be_bytes()].concat());
            assert_eq!(QueryReply::decode(&sent[HEAD_BYTES..]).unwrap(), reply);
        }
    }
}
