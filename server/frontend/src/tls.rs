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
use tokio::sync::oneshot;
use tokio::time::Sleep;
use tokio_rustls::FallibleAccept;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tonic::transport::server::{Connected, TcpConnectInfo};
use unum_common::log_throttle::LogThrottle;
use unum_proto::model::{Principal, Who};
use unum_proto::pki::tls::{Callers, Certificates, IdentityMap, PresentedCertificate};

use super::connections::{Connection, Peer};
use super::revocations::Revocations;

/// How long a connection with a revoked certificate stays open, so that the client can read the error.
const REVOKED_GRACE: Duration = Duration::from_secs(5);

/// The TLS handshake timeout.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a client has to read the alert that rejects its certificate.
const ALERT_GRACE: Duration = Duration::from_secs(1);

/// A connection, encrypted or not.
pub(super) type Stream = Either<Connection, Box<TlsStream<Connection>>>;

/// A connection that performs its TLS handshake, if any, on first use.
#[derive(Debug)]
pub(crate) struct Secured {
    state: State,
    caller: Caller,
}

enum State {
    /// The TLS handshake is in progress, so no application data can pass.
    Handshaking(Box<PendingHandshake>),
    Open(Stream),
    Refused,
}

struct PendingHandshake {
    accept: FallibleAccept<Connection>,
    until: Pin<Box<Sleep>>,
    /// Maps the peer's certificate to an identity.
    naming: Arc<IdentityMap>,
    turns: Vec<HandshakeTurn>,
}

/// A handshake's place among those in progress. Dropping it lets the next one start.
pub(super) type HandshakeTurn = oneshot::Sender<()>;

impl std::fmt::Debug for State {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Handshaking(_) => "Handshaking",
            Self::Open(_) => "Open",
            Self::Refused => "Refused",
        })
    }
}

/// The issue time of the caller's certificate, in microseconds since the epoch.
#[derive(Debug, Clone, Copy)]
pub(crate) struct IssuedAt(pub i64);

/// Who is at the other end of a connection.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    at: TcpConnectInfo,
    peer: Peer,
    /// Set before the first request, unless the client authenticates by password.
    principal: Arc<OnceLock<Principal>>,
    /// The issue time of the client's certificate.
    issued_at: Arc<OnceLock<IssuedAt>>,
    /// The kinds of caller allowed. The peer port admits only replicas.
    callers: Callers,
    revocations: Revocations,
}

impl Caller {
    /// Attaches the caller's address and principal to a request. A request without a principal is unauthenticated.
    pub(crate) fn attach_caller<B>(mut request: Request<B>) -> Request<B> {
        // Each extension costs every request an allocation.
        let needs_peer = request.uri().path() == "/unum.v1.Ingest/Presence";
        let extensions = request.extensions_mut();
        if let Some(Self { at, peer, principal, issued_at, .. }) = extensions.remove::<Self>() {
            extensions.insert(at);
            if needs_peer {
                extensions.insert(peer);
            }
            if let Some(issued_at) = issued_at.get() {
                extensions.insert(*issued_at);
            }
            if let Some(who) = principal.get() {
                extensions.insert(who.clone());
            }
        }
        request
    }
}

impl Secured {
    /// Wraps a connection that is restricted to `callers`.
    pub(crate) fn new(
        connection: Connection,
        certificates: Option<&Certificates>,
        callers: Callers,
        revocations: &Revocations,
    ) -> Self {
        let (at, revocations) = (connection.connect_info(), revocations.clone());
        let caller = Caller {
            at,
            peer: connection.peer(),
            principal: Arc::default(),
            issued_at: Arc::default(),
            callers,
            revocations,
        };
        let state = match certificates {
            None => {
                caller.is(Principal::Anybody);
                State::Open(Either::Left(connection))
            }
            Some(certificates) => match certificates.accept(callers, connection) {
                Some(accept) => {
                    let until = Box::pin(tokio::time::sleep(HANDSHAKE_TIMEOUT));
                    State::Handshaking(Box::new(PendingHandshake {
                        accept: accept.into_fallible(),
                        until,
                        naming: certificates.naming(),
                        turns: Vec::new(),
                    }))
                }
                // Not expected: a replica's certificates can always serve connections.
                None => State::Refused,
            },
        };
        Self { state, caller }
    }

    /// Keeps `turns` until the handshake has ended.
    pub(super) fn holding(mut self, turns: Vec<HandshakeTurn>) -> Self {
        if let State::Handshaking(handshake) = &mut self.state {
            handshake.turns = turns;
        }
        self
    }

    /// Drives the handshake and returns the stream once it completes.
    fn open(&mut self, context: &mut Context<'_>) -> Poll<Result<Pin<&mut Stream>>> {
        if let State::Handshaking(handshake) = &mut self.state {
            let PendingHandshake { accept, until, naming, .. } = handshake.as_mut();
            let accepted = match Pin::new(accept).poll(context) {
                Poll::Pending => {
                    ready!(until.as_mut().poll(context));
                    Err(Error::new(ErrorKind::TimedOut, "TLS handshake timed out"))
                }
                Poll::Ready(accepted) => accepted.map_err(close_rejected),
            };
            match accepted.and_then(|stream| Ok((self.caller.take(&stream, naming)?, stream))) {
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
            State::Handshaking(_) | State::Refused => Poll::Ready(Err(ErrorKind::NotConnected.into())),
        }
    }
}

/// Closes a connection after a failed handshake. With TLS 1.3, a client whose certificate is rejected is already sending
/// its request. Discard that first, or the client would see a connection reset instead of the alert.
fn close_rejected((error, mut connection): (Error, Connection)) -> Error {
    if let Some(tokio_rustls::rustls::Error::InvalidCertificate(_)) =
        error.get_ref().and_then(|inner| inner.downcast_ref())
    {
        let discard = async move { tokio::io::copy(&mut connection, &mut tokio::io::sink()).await };
        tokio::spawn(tokio::time::timeout(ALERT_GRACE, discard));
    }
    error
}

/// Logs the failures that a client or proxy sees only as a TLS alert.
fn log_handshake_failure(error: &Error) {
    static LOG: LogThrottle = LogThrottle::new();
    let remedy = match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(tokio_rustls::rustls::Error::PeerIncompatible(_)) => {
            "enable TLS 1.3 in the client or proxy (nginx: proxy_ssl_protocols TLSv1.3)"
        }
        Some(tokio_rustls::rustls::Error::InvalidCertificate(_)) => {
            "use a valid client certificate from this cluster's CA, or a password without a certificate"
        }
        _ => return,
    };
    if let Some(before) = LOG.now() {
        tracing::warn!(before, "HTTP or MySQL connection rejected: {error}; {remedy}");
    }
}

/// Performs the TLS handshake for MySQL or HTTP/1.1. Also returns the client certificate's identity, if any.
pub(super) async fn secure(
    connection: Connection,
    certificates: &Certificates,
    revocations: &Revocations,
) -> Result<(TlsStream<Connection>, Option<Principal>)> {
    let (at, callers, revocations) = (connection.connect_info(), Callers::All, revocations.clone());
    let caller = Caller {
        at,
        peer: connection.peer(),
        principal: Arc::default(),
        issued_at: Arc::default(),
        callers,
        revocations,
    };
    let accept = certificates.accept_without_protocol(connection).ok_or(ErrorKind::NotConnected)?;
    let late = |_| Error::new(ErrorKind::TimedOut, "TLS handshake timed out");
    let stream = tokio::time::timeout(HANDSHAKE_TIMEOUT, accept.into_fallible())
        .await
        .map_err(late)?
        .map_err(close_rejected)
        .inspect_err(log_handshake_failure)?;
    caller.take(&stream, &certificates.naming())?;
    Ok((stream, caller.principal.get().cloned()))
}

impl Caller {
    /// Records the identity from the peer's certificate chain.
    fn take(&self, stream: &TlsStream<Connection>, naming: &IdentityMap) -> Result<()> {
        // Password clients present no certificate. On the peer port, the handshake has already rejected them.
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let presented = naming.shown(chain).map_err(|invalid| Error::other(invalid.to_string()))?;
        let Some(PresentedCertificate { who, made_at_us }) = presented.first().cloned() else { return Ok(()) };
        let validity = naming.validity(chain).map_err(|invalid| Error::other(invalid.to_string()))?;
        let is_valid = |one: &PresentedCertificate| {
            self.revocations.check_and_track(&one.who, one.made_at_us, validity, stream.get_ref().0.close_handle())
        };
        // Do not short-circuit: each certificate must be tracked for later revocation.
        let is_trusted = !presented.iter().map(is_valid).collect::<Vec<_>>().contains(&false);
        if is_trusted {
            // This is set only once, so it cannot fail.
            let _ = self.issued_at.set(IssuedAt(made_at_us));
            self.is(Principal::Known(who));
        } else if self.callers == Callers::Replicas {
            return Err(Error::other(format!("the certificate of {who} was revoked")));
        } else if !matches!(who, Who::User(_)) {
            // A client with a revoked certificate stays unauthenticated, so its requests fail. Close the connection
            // soon, so that the client reconnects with any renewed certificate. Users' connections stay open, because a
            // user may still log in with a password.
            let connection = stream.get_ref().0.close_handle();
            tokio::spawn(async move {
                tokio::time::sleep(REVOKED_GRACE).await;
                connection.end();
            });
        }
        Ok(())
    }

    fn is(&self, who: Principal) {
        // This is set only once, so it cannot fail.
        let _ = self.principal.set(who);
    }

    fn refused(&self, error: &Error) {
        static LOG: LogThrottle = LogThrottle::new();
        // Ignore port probes, which close without sending data.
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
        // Both stream types support vectored writes.
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        ready!(self.open(context))?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        match &mut self.state {
            State::Open(stream) => Pin::new(stream).poll_shutdown(context),
            // Dropping the connection closes it.
            State::Handshaking(_) | State::Refused => Poll::Ready(Ok(())),
        }
    }
}

impl Connected for Secured {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}
