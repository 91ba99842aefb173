//! How HTTP/2's frames go over a socket: all of one moment as one write.
//!
//! Of itself h2 flushes before a frame when the one before it has 256 bytes or more, and tokio runs a connection's task right after
//! each task that had something to say on it: 64 callers had 64 writes, each of which costs more than what it carries. So whoever
//! wrote a moment ago only wakes the connection's task again: it goes behind the tasks that are ready, and begins with a read, which
//! writes what has come together.
//!
//! Only for HTTP/2: a connection of HTTP/1 does not read before it waits.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use bytes::{Buf, BytesMut};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tonic::codegen::StdError;
use tonic::codegen::http::Uri;
use tonic::transport::server::Connected;
use tonic::transport::{Channel, Endpoint};
use tower::Service as _;

use crate::model::ReplicaId;
use crate::names::Resolver;
use crate::tls::{Certificates, StillBelieved};

/// The header that names a cluster: on a request the one that it is for, where that is known, on an answer the one that it is from.
pub const CLUSTER: &str = "unum-cluster";

/// Whoever has not written for so long is alone, and has nothing to wait for.
const COMPANY: Duration = Duration::from_micros(100);

/// Bytes that may wait for more.
const TOGETHER_BYTES_MAX: usize = 64 * 1024;

/// So many are not copied: they go by themselves.
const LARGE_BYTES: usize = 8 * 1024;

/// What is read at once of an encrypted answer: as many bytes as four of its records can have. rustls asks for 4 KiB at a time.
const READ_BYTES: usize = 64 * 1024;

/// Who connects, and to whom, where both sides show who they are.
#[derive(Debug, Clone)]
pub struct Secured {
    /// As whom it comes, and whom it believes.
    pub certificates: Certificates,
    /// Whom it wants to speak with; any replica if nobody is named.
    pub to: Option<ReplicaId>,
}

/// A connection to that endpoint, made when it is first used, and again when it breaks. The endpoint has no timeout for it of its own:
/// that one would hide that nobody was reached.
pub fn connect_lazy(endpoint: &Endpoint, timeout: Duration, secured: Option<Secured>) -> Channel {
    connect_lazy_or(endpoint, timeout, secured, |_| Vec::new())
}

/// The same for somebody who may have moved: where nobody is reached, `elsewhere` names other addresses of whoever had that `host:port`.
pub fn connect_lazy_or(
    endpoint: &Endpoint,
    timeout: Duration,
    secured: Option<Secured>,
    elsewhere: impl Fn(&str) -> Vec<String> + Send + Sync + 'static,
) -> Channel {
    let mut connector = HttpConnector::new_with_resolver(Resolver);
    connector.enforce_http(false);
    connector.set_connect_timeout(Some(timeout));
    // Every small message would wait 40 ms for a delayed acknowledgement.
    connector.set_nodelay(true);
    endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
        let others = uri.authority().map_or_else(Vec::new, |authority| elsewhere(authority.as_str()));
        let (mut connector, secured) = (connector.clone(), secured.clone());
        async move {
            let mut connected = connect(&mut connector, uri, secured.as_ref(), timeout).await;
            for other in others {
                if connected.is_err()
                    && let Ok(uri) = format!("http://{other}").parse()
                {
                    connected = connect(&mut connector, uri, secured.as_ref(), timeout).await;
                }
            }
            connected.map(|(stream, answerer)| TokioIo::new(Together { answerer, ..Together::new(stream) }))
        }
    }))
}

type Stream = Either<TcpStream, Box<TlsStream<BufReader<TcpStream>>>>;

async fn connect(
    connector: &mut HttpConnector<Resolver>,
    uri: Uri,
    secured: Option<&Secured>,
    timeout: Duration,
) -> std::result::Result<(Stream, Option<StillBelieved>), StdError> {
    let socket = connector.call(uri).await?.into_inner();
    let Some(Secured { certificates, to }) = secured else { return Ok((Either::Left(socket), None)) };
    let late = |_| Error::new(ErrorKind::TimedOut, "TLS handshake timed out");
    let socket = BufReader::with_capacity(READ_BYTES, socket);
    let stream = tokio::time::timeout(timeout, certificates.connect(*to, socket)).await.map_err(late)??;
    let answerer = certificates.answerer(&stream);
    Ok((Either::Right(Box::new(stream)), Some(answerer)))
}

/// A socket whose writes of one moment go together.
#[derive(Debug)]
pub struct Together<S> {
    stream: S,
    waiting: BytesMut,
    /// The connection's task was woken for what waits.
    is_woken: bool,
    written: Option<Instant>,
    /// Where the other side has shown who it is.
    answerer: Option<StillBelieved>,
}

impl<S: AsyncRead + AsyncWrite + Unpin> Together<S> {
    /// Over that socket.
    pub fn new(stream: S) -> Self {
        Self { stream, waiting: BytesMut::new(), is_woken: false, written: None, answerer: None }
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
        // Its whole room again.
        self.waiting.clear();
        self.is_woken = false;
        self.written = Some(Instant::now());
        Poll::Ready(Ok(()))
    }

    /// Makes room for so many bytes, or for what is to go by itself.
    fn make_room(&mut self, bytes: usize, context: &mut Context<'_>) -> Poll<Result<()>> {
        match self.waiting.len() + bytes > TOGETHER_BYTES_MAX || bytes >= LARGE_BYTES {
            true => self.write_waiting(context),
            false => Poll::Ready(Ok(())),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Together<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        self.answerer.as_mut().map_or(Ok(()), StillBelieved::check)?;
        let written = match self.write_waiting(context) {
            // A socket that encrypts may hold back what was written to it.
            Poll::Ready(Ok(())) => Pin::new(&mut self.stream).poll_flush(context),
            written => written,
        };
        match (Pin::new(&mut self.stream).poll_read(context, buffer), written) {
            // Whoever went away has said things before.
            (Poll::Pending, Poll::Ready(Err(error))) => Poll::Ready(Err(error)),
            (read, _) => read,
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Together<S> {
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
        if self.written.is_none_or(|at| at.elapsed() > COMPANY) {
            ready!(self.write_waiting(context))?;
            // Whoever writes seldom holds no memory meanwhile.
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

impl<S: Connected> Connected for Together<S> {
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

    /// What a connection does each time it is woken: it reads until there is nothing.
    async fn read_nothing(socket: &mut Together<DuplexStream>) {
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

    /// The value of what is ready.
    fn futures_now<T>(future: impl Future<Output = Result<T>>) -> Option<T> {
        match std::pin::pin!(future).poll(&mut Context::from_waker(std::task::Waker::noop())) {
            Poll::Ready(done) => Some(done.unwrap()),
            Poll::Pending => None,
        }
    }

    #[tokio::test]
    async fn what_is_written_in_company_goes_with_the_next_read() {
        let (near, mut far) = duplex(1024 * 1024);
        let mut socket = Together::new(near);
        socket.write_all(b"first").await.unwrap();
        socket.flush().await.unwrap();
        assert_eq!(arrived(&mut far), 5, "nobody wrote before it");
        // However long this took until here.
        socket.written = Some(Instant::now() + Duration::from_secs(60));
        for _ in 0..3 {
            socket.write_all(b"more").await.unwrap();
            socket.flush().await.unwrap();
        }
        assert_eq!(arrived(&mut far), 0);
        read_nothing(&mut socket).await;
        assert_eq!(arrived(&mut far), 12);
    }

    /// As a socket does that encrypts.
    #[tokio::test]
    async fn what_the_socket_holds_back_is_flushed() {
        let (near, mut far) = duplex(1024 * 1024);
        let mut socket = Together::new(BufWriter::with_capacity(1024 * 1024, near));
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
    async fn nothing_is_lost_or_swapped_whatever_its_size() {
        let (near, mut far) = duplex(1000);
        let reader = tokio::spawn(async move {
            let mut all = Vec::new();
            far.read_to_end(&mut all).await.unwrap();
            all
        });
        let mut socket = Together::new(near);
        let mut expected = Vec::new();
        for (number, size) in
            [1, LARGE_BYTES, 7, 3 * TOGETHER_BYTES_MAX, 100, LARGE_BYTES - 1].repeat(20).iter().enumerate()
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
