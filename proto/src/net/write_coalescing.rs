//! Write coalescing for HTTP/2 connections.
//!
//! h2 flushes after every frame of 256 bytes or more, so 64 concurrent calls cost 64 system calls. On a busy
//! connection, `poll_flush` therefore only wakes the connection's task. The task runs after the other ready tasks and
//! starts with a read, which writes everything that was buffered.
//!
//! This is weaker than the `AsyncWrite` contract: it needs a caller that polls for a read on every wake-up. An HTTP/2
//! connection does that to receive control frames. Do not use it for HTTP/1 or the MySQL protocol.

use std::io::{IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
#[cfg(feature = "full")]
use tonic::transport::server::Connected;

use crate::pki::tls::PeerTrust;

/// After this long without a write, the connection is considered idle and flushes immediately.
const IDLE_AFTER: Duration = Duration::from_micros(100);

/// The maximum number of buffered bytes.
const BUFFERED_BYTES_MAX: usize = 64 * 1024;

/// Writes of at least this size bypass the buffer, to avoid a copy.
const LARGE_BYTES: usize = 8 * 1024;

/// A socket wrapper that combines bursts of small writes.
#[derive(Debug)]
pub struct CoalescingStream<S> {
    stream: S,
    waiting: BytesMut,
    /// Whether the connection's task has been woken to write the buffered bytes.
    is_woken: bool,
    written: Option<Instant>,
    /// The revocation check for the peer of an outbound TLS connection.
    peer_trust: Option<PeerTrust>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> CoalescingStream<S> {
    /// Wraps a socket.
    pub fn new(stream: S) -> Self {
        Self { stream, waiting: BytesMut::new(), is_woken: false, written: None, peer_trust: None }
    }

    /// Fails reads once the peer's certificate is revoked.
    pub(super) fn checking(self, peer_trust: Option<PeerTrust>) -> Self {
        Self { peer_trust, ..self }
    }

    fn write_waiting(&mut self, context: &mut Context<'_>) -> Poll<Result<()>> {
        if self.waiting.is_empty() {
            return Poll::Ready(Ok(()));
        }
        while !self.waiting.is_empty() {
            let written = ready!(Pin::new(&mut self.stream).poll_write(context, &self.waiting))?;
            if written == 0 {
                return Poll::Ready(Err(std::io::ErrorKind::WriteZero.into()));
            }
            self.waiting.advance(written);
        }
        // Keep the allocation for the next writes.
        self.waiting.clear();
        self.is_woken = false;
        self.written = Some(Instant::now());
        Poll::Ready(Ok(()))
    }

    /// Drains the buffer if a write of this size would overflow or bypass it.
    fn make_room(&mut self, bytes: usize, context: &mut Context<'_>) -> Poll<Result<()>> {
        match self.waiting.len() + bytes > BUFFERED_BYTES_MAX || bytes >= LARGE_BYTES {
            true => self.write_waiting(context),
            false => Poll::Ready(Ok(())),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for CoalescingStream<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        self.peer_trust.as_mut().map_or(Ok(()), PeerTrust::check)?;
        let written = match self.write_waiting(context) {
            // A TLS stream has its own write buffer, which must also be flushed.
            Poll::Ready(Ok(())) => Pin::new(&mut self.stream).poll_flush(context),
            written => written,
        };
        match (Pin::new(&mut self.stream).poll_read(context, buffer), written) {
            // Report a write error only after reading everything that the peer sent before it disconnected.
            (Poll::Pending, Poll::Ready(Err(error))) => Poll::Ready(Err(error)),
            (read, _) => read,
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for CoalescingStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        ready!(self.make_room(bytes.len(), context))?;
        if bytes.len() >= LARGE_BYTES {
            return Pin::new(&mut self.stream).poll_write(context, bytes);
        }
        self.waiting.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let bytes = slices.iter().map(|slice| slice.len()).sum();
        ready!(self.make_room(bytes, context))?;
        if bytes >= LARGE_BYTES {
            return Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        }
        slices.iter().for_each(|slice| self.waiting.extend_from_slice(slice));
        Poll::Ready(Ok(bytes))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        if self.is_woken {
            return Poll::Ready(Ok(()));
        }
        if self.waiting.is_empty() {
            return Pin::new(&mut self.stream).poll_flush(context);
        }
        if self.written.is_none_or(|at| at.elapsed() > IDLE_AFTER) {
            ready!(self.write_waiting(context))?;
            // Free the buffer, so that mostly idle connections hold no memory.
            self.waiting = BytesMut::new();
            return Pin::new(&mut self.stream).poll_flush(context);
        }
        self.is_woken = true;
        context.waker().wake_by_ref();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        ready!(self.write_waiting(context))?;
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(feature = "full")]
impl<S: Connected> Connected for CoalescingStream<S> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> Self::ConnectInfo {
        self.stream.connect_info()
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, BufWriter, DuplexStream, duplex};

    use super::*;

    /// Polls for a read, as an HTTP/2 connection does on every wake-up, and expects no data.
    async fn read_nothing(socket: &mut CoalescingStream<DuplexStream>) {
        poll_fn(|context| {
            let mut room = [0; 8];
            assert!(Pin::new(&mut *socket).poll_read(context, &mut ReadBuf::new(&mut room)).is_pending());
            Poll::Ready(())
        })
        .await;
    }

    fn arrived(other: &mut DuplexStream) -> usize {
        let mut room = vec![0; 1024 * 1024];
        futures_now(other.read(&mut room)).unwrap_or(0)
    }

    /// Polls a future once and returns its value if it is ready.
    fn futures_now<T>(future: impl Future<Output = Result<T>>) -> Option<T> {
        match std::pin::pin!(future).poll(&mut Context::from_waker(std::task::Waker::noop())) {
            Poll::Ready(done) => Some(done.unwrap()),
            Poll::Pending => None,
        }
    }

    #[tokio::test]
    async fn burst_of_writes_is_flushed_by_the_next_read() {
        let (near, mut far) = duplex(1024 * 1024);
        let mut socket = CoalescingStream::new(near);
        socket.write_all(b"first").await.unwrap();
        socket.flush().await.unwrap();
        assert_eq!(arrived(&mut far), 5, "nobody wrote before it");
        // Keep the connection from appearing idle, however slowly the test runs.
        socket.written = Some(Instant::now() + Duration::from_secs(60));
        for _ in 0..3 {
            socket.write_all(b"more").await.unwrap();
            socket.flush().await.unwrap();
        }
        assert_eq!(arrived(&mut far), 0);
        read_nothing(&mut socket).await;
        assert_eq!(arrived(&mut far), 12);
    }

    /// `BufWriter` stands in for the buffering of a TLS stream.
    #[tokio::test]
    async fn inner_stream_buffer_is_flushed() {
        let (near, mut far) = duplex(1024 * 1024);
        let mut socket = CoalescingStream::new(BufWriter::with_capacity(1024 * 1024, near));
        for size in [LARGE_BYTES, 5] {
            socket.write_all(&vec![7; size]).await.unwrap();
            socket.flush().await.unwrap();
            socket.written = Some(Instant::now() + Duration::from_secs(60));
            if size < LARGE_BYTES {
                poll_fn(|context| {
                    let mut room = [0; 8];
                    assert!(Pin::new(&mut socket).poll_read(context, &mut ReadBuf::new(&mut room)).is_pending());
                    Poll::Ready(())
                })
                .await;
            }
            assert_eq!(arrived(&mut far), size);
        }
    }

    #[tokio::test]
    async fn writes_of_any_size_arrive_complete_and_in_order() {
        let (near, mut far) = duplex(1000);
        let reader = tokio::spawn(async move {
            let mut all = Vec::new();
            far.read_to_end(&mut all).await.unwrap();
            all
        });
        let mut socket = CoalescingStream::new(near);
        let mut expected = Vec::new();
        for (number, size) in
            [1, LARGE_BYTES, 7, 3 * BUFFERED_BYTES_MAX, 100, LARGE_BYTES - 1].repeat(20).iter().enumerate()
        {
            let bytes = vec![number as u8; *size];
            socket.write_all(&bytes).await.unwrap();
            socket.flush().await.unwrap();
            expected.extend(bytes);
        }
        socket.shutdown().await.unwrap();
        drop(socket);
        assert!(reader.await.unwrap() == expected, "what came is what was written");
    }
}
