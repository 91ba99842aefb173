//! Cancels a session's query. Like libpq, it waits for the peer to close the connection that carries the request.
//! PgBouncer 1.18 exits if the client closes it first.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use futures::TryFutureExt;
use futures::future::MapOk;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, UnixStream};
use tokio_postgres::config::Host;
use tokio_postgres::tls::{ChannelBinding, MakeTlsConnect, TlsConnect, TlsStream};
use tokio_postgres::{CancelToken, Config, NoTls};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::either::Either;

use super::session::Session;
use crate::source::SourceError;

type Socket = Lingering<Either<TcpStream, UnixStream>>;

pub(super) async fn cancel(session: &Session, tls: Option<MakeRustlsConnect>) -> Result<(), SourceError> {
    let token = session.client().cancel_token();
    let Some(tls) = tls else { return send_plain(&token, &session.config).await };
    match send_encrypted(&token, &session.config, tls).await {
        // The login may have fallen back to plain text. The driver refuses this if TLS is required.
        Err(error) => send_plain(&token, &session.config).await.map_err(|_| error),
        Ok(()) => Ok(()),
    }
}

async fn send_plain(token: &CancelToken, config: &Config) -> Result<(), SourceError> {
    Ok(token.cancel_query_raw(connect(config).await?, NoTls).await?)
}

async fn send_encrypted(token: &CancelToken, config: &Config, mut tls: MakeRustlsConnect) -> Result<(), SourceError> {
    let name = if let [Host::Tcp(name)] = config.get_hosts() { name.as_str() } else { "" };
    let Ok(handshake) = MakeTlsConnect::<Socket>::make_tls_connect(&mut tls, name);
    Ok(token.cancel_query_raw(connect(config).await?, Lingering(handshake)).await?)
}

/// `config` has one host.
async fn connect(config: &Config) -> Result<Socket, String> {
    let connected = match (config.get_hostaddrs(), config.get_hosts(), config.get_ports()) {
        ([address], _, [port]) => TcpStream::connect((*address, *port)).await.map(Either::Left),
        (_, [Host::Tcp(name)], [port]) => TcpStream::connect((name.as_str(), *port)).await.map(Either::Left),
        (_, [Host::Unix(directory)], [port]) => {
            UnixStream::connect(directory.join(format!(".s.PGSQL.{port}"))).await.map(Either::Right)
        }
        _ => return Err("the session has no single host".into()),
    };
    connected.map(Lingering).map_err(|error| error.to_string())
}

/// A stream whose shutdown sends nothing, and waits for the peer's. Also a TLS handshake that yields such a stream.
struct Lingering<S>(S);

impl<S: AsyncRead + Unpin> AsyncRead for Lingering<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Lingering<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The peer never replies, so any result means that it is done. It may close without TLS's farewell.
        drop(ready!(self.poll_read(context, &mut ReadBuf::new(&mut [0]))));
        Poll::Ready(Ok(()))
    }
}

impl<S: TlsStream + Unpin> TlsStream for Lingering<S> {
    fn channel_binding(&self) -> ChannelBinding {
        self.0.channel_binding()
    }
}

impl<S, T: TlsConnect<S>> TlsConnect<S> for Lingering<T> {
    type Stream = Lingering<T::Stream>;
    type Error = T::Error;
    type Future = MapOk<T::Future, fn(T::Stream) -> Self::Stream>;

    fn connect(self, stream: S) -> Self::Future {
        self.0.connect(stream).map_ok(Lingering)
    }
}
