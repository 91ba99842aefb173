//! TLS for accepted connections, when the replica has certificates. Attaches the caller's identity to requests.
//!
//! Certificate verification is in `unum_proto::pki::tls`.

use std::io::{Error, ErrorKind, Result};
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use hyper::Request;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::Sleep;
use tokio_rustls::Accept;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tonic::transport::server::{Connected, TcpConnectInfo};
use unum_common::log_throttle::LogThrottle;
use unum_proto::model::{Principal, Who};
use unum_proto::pki::tls::{Callers, Certificates, IdentityMap, Shown};

use super::connections::Connection;
use super::revocations::Revocations;

/// How long somebody stays whose certificate was revoked: long enough to hear it.
const REVOKED_STAYS: Duration = Duration::from_secs(5);

/// How long somebody may take to show who it is.
const SHOWN_WITHIN: Duration = Duration::from_secs(5);

/// A connection, encrypted or not.
pub(super) type Stream = Either<Connection, Box<TlsStream<Connection>>>;

/// A connection.
#[derive(Debug)]
pub struct Secured {
    state: State,
    caller: Caller,
}

enum State {
    /// Nothing is read or written before both sides have shown who they are.
    Shows(Box<Shows>),
    Open(Stream),
    Refused,
}

struct Shows {
    accept: Accept<Connection>,
    until: Pin<Box<Sleep>>,
    /// By what the other side's certificate is its own.
    naming: Arc<IdentityMap>,
}

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Shows(_) => "Shows",
            Self::Open(_) => "Open",
            Self::Refused => "Refused",
        })
    }
}

/// When the certificate of whoever sent a request was made, in microseconds since the epoch.
#[derive(Debug, Clone, Copy)]
pub struct MadeAt(pub i64);

/// Who is at the other end of a connection.
#[derive(Debug, Clone)]
pub struct Caller {
    at: TcpConnectInfo,
    /// Set before the first request comes, unless somebody shows it by a password.
    shown: Arc<OnceLock<Principal>>,
    /// Of a certificate that was shown.
    made_at: Arc<OnceLock<MadeAt>>,
    /// Where only replicas speak, nobody else gets so far.
    callers: Callers,
    revocations: Revocations,
}

impl Caller {
    /// The request with what is known of who sent it: where it is, and who. One without the second is nobody's.
    pub fn introduced<B>(mut request: Request<B>) -> Request<B> {
        let extensions = request.extensions_mut();
        if let Some(Self { at, shown, made_at, .. }) = extensions.remove::<Self>() {
            extensions.insert(at);
            if let Some(made_at) = made_at.get() {
                extensions.insert(*made_at);
            }
            if let Some(who) = shown.get() {
                extensions.insert(who.clone());
            }
        }
        request
    }
}

impl Secured {
    /// That connection of somebody who may be one of these.
    pub fn new(
        connection: Connection,
        certificates: Option<&Certificates>,
        callers: Callers,
        revocations: &Revocations,
    ) -> Self {
        let (at, revocations) = (connection.connect_info(), revocations.clone());
        let caller = Caller { at, shown: Arc::default(), made_at: Arc::default(), callers, revocations };
        let state = match certificates {
            None => {
                caller.is(Principal::Anybody);
                State::Open(Either::Left(connection))
            }
            Some(certificates) => match certificates.accept(callers, connection) {
                Some(accept) => {
                    let until = Box::pin(tokio::time::sleep(SHOWN_WITHIN));
                    State::Shows(Box::new(Shows { accept, until, naming: certificates.naming() }))
                }
                // A replica's own certificates are a replica's.
                None => State::Refused,
            },
        };
        Self { state, caller }
    }

    /// The stream, when both sides have shown who they are.
    fn open(&mut self, context: &mut Context<'_>) -> Poll<Result<Pin<&mut Stream>>> {
        if let State::Shows(shows) = &mut self.state {
            let Shows { accept, until, naming } = shows.as_mut();
            let shown = match Pin::new(accept).poll(context) {
                Poll::Pending => {
                    ready!(until.as_mut().poll(context));
                    Err(Error::new(ErrorKind::TimedOut, "TLS handshake timed out"))
                }
                Poll::Ready(shown) => shown,
            };
            match shown.and_then(|stream| Ok((self.caller.take(&stream, naming)?, stream))) {
                Ok(((), stream)) => self.state = State::Open(Either::Right(Box::new(stream))),
                Err(error) => {
                    self.state = State::Refused;
                    self.caller.refused(&error);
                    return Poll::Ready(Err(error));
                }
            }
        }
        match &mut self.state {
            State::Open(stream) => Poll::Ready(Ok(Pin::new(stream))),
            State::Shows(_) | State::Refused => Poll::Ready(Err(ErrorKind::NotConnected.into())),
        }
    }
}

/// The same of a connection that MySQL or HTTP/1.1 is spoken on; and who its other side is, if it shows a certificate.
pub(super) async fn secure(
    connection: Connection,
    certificates: &Certificates,
    revocations: &Revocations,
) -> Result<(TlsStream<Connection>, Option<Principal>)> {
    let (at, callers, revocations) = (connection.connect_info(), Callers::All, revocations.clone());
    let caller = Caller { at, shown: Arc::default(), made_at: Arc::default(), callers, revocations };
    let accept = certificates.accept_without_protocol(connection).ok_or(ErrorKind::NotConnected)?;
    let late = |_| Error::new(ErrorKind::TimedOut, "TLS handshake timed out");
    let stream = tokio::time::timeout(SHOWN_WITHIN, accept).await.map_err(late)??;
    caller.take(&stream, &certificates.naming())?;
    Ok((stream, caller.shown.get().cloned()))
}

impl Caller {
    /// Takes over what the other side has shown.
    fn take(&self, stream: &TlsStream<Connection>, naming: &IdentityMap) -> Result<()> {
        // Somebody who has a password shows none. Where replicas speak he does not get so far.
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let shown = naming.shown(chain).map_err(|invalid| Error::other(invalid.to_string()))?;
        let Some(Shown { who, made_at_us }) = shown.first().cloned() else { return Ok(()) };
        let validity = naming.validity(chain).map_err(|invalid| Error::other(invalid.to_string()))?;
        let believes =
            |one: &Shown| self.revocations.believes(&one.who, one.made_at_us, validity, stream.get_ref().0.ender());
        // All are looked at: each may be revoked later.
        let is_believed = !shown.iter().map(believes).collect::<Vec<_>>().contains(&false);
        if is_believed {
            // It is set once.
            let _ = self.made_at.set(MadeAt(made_at_us));
            self.is(Principal::Known(who));
        } else if self.callers == Callers::Replicas {
            return Err(Error::other(format!("the certificate of {who} was revoked")));
        } else if !matches!(who, Who::User(_)) {
            // Whoever shows one that was revoked has shown nothing, and hears so when he asks. He may have another one by now: that is read for a
            // new connection. A user may have a password besides, by which he stays.
            let connection = stream.get_ref().0.ender();
            tokio::spawn(async move {
                tokio::time::sleep(REVOKED_STAYS).await;
                connection.end();
            });
        }
        Ok(())
    }

    fn is(&self, who: Principal) {
        // It is set once.
        let _ = self.shown.set(who);
    }

    fn refused(&self, error: &Error) {
        static LOG: LogThrottle = LogThrottle::new();
        // Who only looks whether somebody listens says nothing.
        if error.kind() == ErrorKind::UnexpectedEof {
            return;
        }
        metrics::counter!("unum_connections_refused_total").increment(1);
        if let Some(before) = LOG.now() {
            let from = self.at.remote_addr().map_or_else(String::new, |from| from.to_string());
            tracing::warn!(from, before, "connection rejected: {error}");
        }
    }
}

impl AsyncRead for Secured {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        ready!(self.open(context))?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Secured {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        ready!(self.open(context))?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[std::io::IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        ready!(self.open(context))?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        // Both kinds of streams are.
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        ready!(self.open(context))?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        match &mut self.state {
            State::Open(stream) => Pin::new(stream).poll_shutdown(context),
            // Dropping it ends it.
            State::Shows(_) | State::Refused => Poll::Ready(Ok(())),
        }
    }
}

impl Connected for Secured {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}
