//! The reply stream of `Query.Execute`.
//!
//! tonic copies each message into its buffer, where the rows are misaligned, so Arrow would copy them again. Here tonic
//! only starts the call. Messages are decoded from the HTTP/2 frames, which copies the rows once, to an allocation of
//! their own.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use bytes::{Buf, Bytes};
use futures::future::BoxFuture;
use prost::Message;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response, StatusCode};
use tonic::codegen::{Body as _, Service, StdError};
use tonic::{Code, Status};
use unum_proto::model::limits::MESSAGE_BYTES_MAX;
use unum_proto::wire::query_client::QueryClient;
use unum_proto::wire::{QueryReply, QueryRequest};

use super::channel::{Channel, lock};

/// The gRPC message prefix: a compression flag and the length.
const PREFIX_BYTES: usize = 5;

pub(super) struct Replies {
    body: Body,
    frames: Frames,
}

impl Replies {
    /// Sends a query and waits for the response headers.
    pub(super) async fn open(channel: Channel, request: QueryRequest) -> Result<Self, Status> {
        let detached = Arc::<Mutex<Option<Body>>>::default();
        let mut client = QueryClient::new(DetachBody { channel, body: Arc::clone(&detached) })
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);
        let mut response = client.execute(request).await?.into_inner();
        let body = lock(&detached).take();
        if body.is_none() {
            // tonic maps the HTTP error, such as a proxy's, to a status.
            response.message().await?;
        }
        Ok(Self { body: body.unwrap_or_default(), frames: Frames::default() })
    }

    /// Returns `None` when the stream ends without an error status. Only the footer shows that the result is complete.
    /// Cancel safe.
    pub(super) async fn message(&mut self) -> Result<Option<QueryReply>, Status> {
        loop {
            if let Some(reply) = self.frames.decode()? {
                return Ok(Some(reply));
            }
            let Some(frame) = poll_fn(|context| Pin::new(&mut self.body).poll_frame(context)).await else {
                return Ok(None);
            };
            match frame?.into_data() {
                Ok(data) => self.frames.push(data),
                Err(frame) => {
                    let status = frame.trailers_ref().and_then(Status::from_header_map);
                    return status.filter(|status| status.code() != Code::Ok).map_or(Ok(None), Err);
                }
            }
        }
    }
}

/// A channel that takes the body out of a successful HTTP response.
struct DetachBody {
    channel: Channel,
    body: Arc<Mutex<Option<Body>>>,
}

impl Service<Request<Body>> for DetachBody {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<'static, Result<Response<Body>, StdError>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        self.channel.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let (response, body) = (self.channel.call(request), Arc::clone(&self.body));
        Box::pin(async move {
            let mut response = response.await?;
            if response.status() == StatusCode::OK {
                *lock(&body) = Some(std::mem::take(response.body_mut()));
            }
            Ok(response)
        })
    }
}

/// Received data that has not been decoded.
#[derive(Default)]
struct Frames {
    /// The received chunks, in order. Empty chunks are never queued.
    queue: VecDeque<Bytes>,
    bytes: usize,
    /// The length of the next message, once its prefix has been consumed.
    message_bytes: Option<usize>,
}

impl Frames {
    fn push(&mut self, data: Bytes) {
        if !data.is_empty() {
            self.bytes += data.len();
            self.queue.push_back(data);
        }
    }

    /// Returns `None` if the next message is incomplete.
    fn decode(&mut self) -> Result<Option<QueryReply>, Status> {
        if self.message_bytes.is_none() && self.bytes >= PREFIX_BYTES {
            let (flag, length) = (self.get_u8(), self.get_u32() as usize);
            if flag != 0 {
                return Err(Status::internal(format!("a reply has the unsupported compression flag {flag}")));
            }
            if length > MESSAGE_BYTES_MAX {
                let why = format!("a reply is too large: it has {length} bytes, and the limit is {MESSAGE_BYTES_MAX}");
                return Err(Status::out_of_range(why));
            }
            self.message_bytes = Some(length);
        }
        let Some(length) = self.message_bytes.take_if(|length| *length <= self.bytes) else { return Ok(None) };
        QueryReply::decode(self.take(length)).map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}

impl Buf for Frames {
    fn remaining(&self) -> usize {
        self.bytes
    }

    fn chunk(&self) -> &[u8] {
        self.queue.front().map_or(&[], |frame| frame)
    }

    fn advance(&mut self, mut count: usize) {
        self.bytes -= count;
        while let Some(frame) = self.queue.front_mut() {
            if count < frame.len() {
                return frame.advance(count);
            }
            count -= frame.len();
            self.queue.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::wire::QueryFooter;

    use super::*;

    #[test]
    fn replies_decode_identically_at_any_frame_size() {
        let rows = QueryReply { arrow_stream: (0..=255).collect(), extra_time_ms: u32::MAX, ..QueryReply::default() };
        let sent = [rows.clone(), QueryReply::default(), QueryReply { footer: Some(QueryFooter::default()), ..rows }];
        let framed = |reply: &QueryReply| {
            [&[0][..], &(reply.encoded_len() as u32).to_be_bytes(), &reply.encode_to_vec()].concat()
        };
        let stream: Vec<u8> = sent.iter().flat_map(framed).collect();
        for size in 1..=stream.len() {
            let (mut frames, mut received) = (Frames::default(), Vec::new());
            for data in stream.chunks(size) {
                frames.push(Bytes::new());
                frames.push(Bytes::copy_from_slice(data));
                received.extend(std::iter::from_fn(|| frames.decode().unwrap()));
            }
            assert_eq!(received, sent, "frames of {size} bytes");
        }
    }

    #[test]
    fn compressed_oversized_and_malformed_replies_are_rejected() {
        for (data, code) in [
            (&[1, 0, 0, 0, 0][..], Code::Internal),
            (&[0, 0xff, 0, 0, 0], Code::OutOfRange),
            // The rows extend past the end of their message.
            (&[0, 0, 0, 0, 2, 0x12, 1, 0], Code::Internal),
        ] {
            let mut frames = Frames::default();
            frames.push(Bytes::copy_from_slice(data));
            assert_eq!(frames.decode().unwrap_err().code(), code, "{data:?}");
        }
    }
}
