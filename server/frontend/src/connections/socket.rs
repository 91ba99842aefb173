//! An admitted connection, with timeouts for clients that do not send or read.

use std::io::{Error, ErrorKind, Result};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf, Ready};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep};
use tonic::transport::server::{Connected, TcpConnectInfo};

use super::{Bounds, CloseHandle, Evict, MemberAddresses, Peer, Slot, SlotHandle, Slots};

/// Timeout for a new connection's first bytes.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(5);

/// Bytes required within that timeout: the HTTP/2 preface and the first frame header.
const FIRST_BYTES: usize = 24 + 9;

/// How long a client may leave pending output unread.
const WRITE_STALL_TIMEOUT: Duration = Duration::from_secs(30);

/// A connection that times out if the peer sends nothing initially or stops reading.
#[derive(Debug)]
pub(crate) struct Connection {
    stream: TcpStream,
    /// Bytes received toward `FIRST_BYTES`.
    first: usize,
    until: Pin<Box<Sleep>>,
    /// Whether a write is blocked.
    is_full: bool,
    slot: Slot,
    peer: Peer,
}

impl Connection {
    /// Peeks at the first bytes. Fails if the connection times out or is evicted first.
    pub(crate) async fn peek(&self, first: &mut [u8]) -> Result<usize> {
        let peek = std::future::poll_fn(|context| match self.stream.poll_peek(context, &mut ReadBuf::new(first)) {
            Poll::Pending if self.slot.poll_evicted(context) => Poll::Ready(Err(ErrorKind::ConnectionAborted.into())),
            peeked => peeked,
        });
        tokio::time::timeout(FIRST_BYTES_TIMEOUT, peek).await?
    }

    /// The client's address.
    pub(crate) fn address(&self) -> IpAddr {
        self.slot.activity.address
    }

    /// Whether the connection was evicted, or the client is known to have closed it, even if its data is still unread.
    pub(crate) fn is_abandoned(&self) -> bool {
        let ready = self.stream.ready(Interest::READABLE).now_or_never();
        self.slot.activity.must_go.load(Ordering::Relaxed)
            || ready.is_some_and(|ready| ready.is_ok_and(Ready::is_read_closed))
    }

    /// Returns a handle that can close this connection.
    pub(crate) fn close_handle(&self) -> CloseHandle {
        CloseHandle(Arc::downgrade(&self.slot.activity))
    }

    /// Returns a handle that can exchange this connection's slot.
    pub(crate) fn slot_handle(&self) -> SlotHandle {
        let Slot { slots, number, activity } = &self.slot;
        SlotHandle {
            slots: Arc::clone(slots),
            number: *number,
            address: activity.address,
            activity: Arc::downgrade(activity),
            peer: self.peer(),
        }
    }

    pub(crate) fn peer(&self) -> Peer {
        self.peer.clone()
    }

    /// Releases the slot and returns the socket.
    pub(crate) fn into_stream(self) -> TcpStream {
        self.stream
    }

    /// Wraps a connection that was rejected, in order to answer it. The caller must limit their number.
    pub(crate) fn over_limit(stream: TcpStream) -> Result<Self> {
        let slot = Slots::new(Bounds::of(1), MemberAddresses::default()).take(stream.peer_addr()?.ip(), Evict::Nobody);
        Ok(Self::new(stream, slot.map_err(Error::other)?))
    }

    pub(super) fn new(stream: TcpStream, slot: Slot) -> Self {
        let until = Box::pin(tokio::time::sleep(FIRST_BYTES_TIMEOUT));
        Self { peer: Peer::at(stream.peer_addr().ok()), stream, first: 0, until, is_full: false, slot }
    }

    /// Applies the timeout for blocked writes.
    fn takes<T>(&mut self, written: Poll<Result<T>>, context: &mut Context<'_>) -> Poll<Result<T>> {
        if let Poll::Ready(Err(error)) = &written {
            self.peer.record_error(error);
        }
        if written.is_ready() {
            self.is_full = false;
            return written;
        }
        if !self.is_full {
            self.is_full = true;
            self.until.as_mut().reset(Instant::now() + WRITE_STALL_TIMEOUT);
        }
        match self.until.as_mut().poll(context) {
            Poll::Ready(()) => {
                Poll::Ready(Err(Error::new(ErrorKind::TimedOut, "timed out waiting for the peer to read data")))
            }
            Poll::Pending => Poll::Pending,
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        match &read {
            Poll::Ready(Ok(())) if buffer.filled().len() == before && buffer.remaining() > 0 => {
                self.peer.record_close()
            }
            Poll::Ready(Err(error)) => self.peer.record_error(error),
            _ => {}
        }
        self.slot.record_activity(buffer.filled().len() - before);
        if read.is_pending() && self.slot.poll_evicted(context) {
            return Poll::Ready(Err(Error::new(
                ErrorKind::TimedOut,
                "connection closed to free its slot, or because its credentials are no longer valid",
            )));
        }
        if self.first < FIRST_BYTES {
            self.first += buffer.filled().len() - before;
            if read.is_pending() && !self.is_full && self.until.as_mut().poll(context).is_ready() {
                return Poll::Ready(Err(Error::new(
                    ErrorKind::TimedOut,
                    "timed out waiting for the peer to send data",
                )));
            }
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.slot.record_activity(bytes.len());
        self.takes(written, context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[std::io::IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.slot.record_activity(slices.iter().map(|slice| slice.len()).sum());
        self.takes(written, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl Connected for Connection {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        self.stream.connect_info()
    }
}
