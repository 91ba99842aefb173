//! Limits on partially received messages: a timeout for each, and a cap on their total size.
//!
//! Without them, a client could hold untracked memory by starting many messages and finishing none.

use std::collections::HashMap;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::{Buf, Bytes};
use hyper::Request;
use hyper::body::{Frame, SizeHint};
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, Sleep};
use tonic::Status;
use tonic::body::Body;
use tonic::transport::server::TcpConnectInfo;

/// How long a message may take from its first byte to its last.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Limit on the total bytes of partially received messages.
const OPEN_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The per-address limit, which leaves capacity for other clients.
const PER_ADDRESS_MAX: usize = OPEN_BYTES_MAX / 4;

/// The gRPC message prefix: a compression flag and the length.
const PREFIX_BYTES: usize = 5;

/// Bytes of partially received messages, by address. Clones share the counts.
#[derive(Debug, Clone, Default)]
pub(super) struct Uploads(Arc<Mutex<HashMap<Option<IpAddr>, usize>>>);

impl Uploads {
    /// Applies the byte budget and message timeout to a request's body.
    pub(super) fn watched(&self, request: Request<Body>) -> Request<Body> {
        let from = request.extensions().get::<TcpConnectInfo>();
        let address = from.and_then(TcpConnectInfo::remote_addr).map(|addr| addr.ip());
        let open = Open { uploads: self.clone(), address, bytes: 0 };
        request.map(|body| Body::new(Watched { body, message: Message::default(), open, until: None }))
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Option<IpAddr>, usize>> {
        self.0.lock()
    }
}

/// One partial message's share of the budget.
#[derive(Debug)]
struct Open {
    uploads: Uploads,
    address: Option<IpAddr>,
    bytes: usize,
}

impl Open {
    /// Updates the received byte count. Fails if it exceeds the budget.
    fn set(&mut self, bytes: usize) -> Result<(), Status> {
        if bytes == self.bytes {
            return Ok(());
        }
        let mut all = self.uploads.lock();
        let own = all.entry(self.address).or_default();
        *own = *own + bytes - self.bytes;
        let (grows, own) = (bytes > self.bytes, *own);
        self.bytes = bytes;
        if own == 0 {
            all.remove(&self.address);
        }
        match grows && (own > PER_ADDRESS_MAX || all.values().sum::<usize>() > OPEN_BYTES_MAX) {
            true => Err(Status::resource_exhausted("too many partially received messages; send fewer at a time")),
            false => Ok(()),
        }
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        // Releasing bytes cannot fail.
        let _ = self.set(0);
    }
}

/// The stream's position within the current message.
#[derive(Debug, Default)]
struct Message {
    prefix: [u8; PREFIX_BYTES],
    /// Bytes received, including the prefix. Zero between messages.
    came: usize,
}

impl Message {
    fn take(&mut self, mut data: &[u8]) {
        while !data.is_empty() {
            if self.came < PREFIX_BYTES {
                self.prefix[self.came] = data[0];
                self.came += 1;
                data.advance(1);
            } else {
                let taken = data.len().min(self.length() - self.came);
                self.came += taken;
                data.advance(taken);
            }
            if self.came >= PREFIX_BYTES && self.came == self.length() {
                self.came = 0;
            }
        }
    }

    fn length(&self) -> usize {
        let [_, length @ ..] = self.prefix;
        PREFIX_BYTES + u32::from_be_bytes(length) as usize
    }
}

/// A request body with a timeout for each message.
#[derive(Debug)]
struct Watched {
    body: Body,
    message: Message,
    open: Open,
    /// The deadline of the current message.
    until: Option<Pin<Box<Sleep>>>,
}

impl hyper::body::Body for Watched {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let frame = Pin::new(&mut self.body).poll_frame(context);
        if frame.is_pending() {
            if let Some(until) = &mut self.until {
                ready!(until.as_mut().poll(context));
                let why = format!("a message was not fully received within {} s", MESSAGE_TIMEOUT.as_secs());
                return Poll::Ready(Some(Err(Status::deadline_exceeded(why))));
            }
            return Poll::Pending;
        }
        let frame = ready!(frame);
        if let Some(Ok(frame)) = &frame
            && let Some(data) = frame.data_ref()
        {
            self.message.take(data);
            let came = self.message.came;
            match (came, &self.until) {
                (0, _) => self.until = None,
                (_, None) => self.until = Some(Box::pin(tokio::time::sleep_until(Instant::now() + MESSAGE_TIMEOUT))),
                (_, Some(_)) => {}
            }
            if let Err(too_many) = self.open.set(came) {
                return Poll::Ready(Some(Err(too_many)));
            }
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_boundaries_are_found_for_any_chunk_size() {
        // Messages of 3, 0 and 300 bytes, then a partial prefix.
        let stream = [&[0, 0, 0, 0, 3, 1, 2, 3, 0, 0, 0, 0, 0, 0, 0, 0, 1, 44][..], &[7; 300], &[0, 0, 0]].concat();
        for size in [1, 2, 7, 100, stream.len()] {
            let mut message = Message::default();
            stream.chunks(size).for_each(|chunk| message.take(chunk));
            assert_eq!(message.came, 3, "in chunks of {size}");
        }
    }

    #[test]
    fn finished_upload_releases_its_byte_budget() {
        let uploads = Uploads::default();
        let open = |address: [u8; 4]| Open { uploads: uploads.clone(), address: Some(address.into()), bytes: 0 };
        let (mut first, mut second) = (open([10, 0, 0, 1]), open([10, 0, 0, 2]));
        first.set(PER_ADDRESS_MAX).unwrap();
        open([10, 0, 0, 1]).set(1).unwrap_err();
        second.set(1).unwrap();
        first.set(0).unwrap();
        open([10, 0, 0, 1]).set(1).unwrap();
        drop((first, second));
        assert!(uploads.lock().is_empty());
    }
}
