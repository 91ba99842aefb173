//! Outbound gRPC connections: lazy connect, fallback addresses and the TLS handshake.

use std::io::{Error, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tokio_util::task::AbortOnDropHandle;
use tonic::codegen::StdError;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};
use tower::Service as _;

use super::write_coalescing::CoalescingStream;
use crate::model::ReplicaId;
use crate::net::resolver::Resolver;
use crate::pki::tls::{Certificates, PeerTrust};

/// The header with the cluster ID: the intended cluster in a request, if known, and the responding cluster in a reply.
pub const CLUSTER: &str = "unum-cluster";

/// The read buffer size for TLS connections: four full TLS records. Unbuffered, rustls reads only 4 KiB at a time.
const READ_BYTES: usize = 64 * 1024;

/// How long a client waits to learn whether its certificate was accepted, before it sends its request anyway.
const ACCEPTANCE_WAIT: Duration = Duration::from_millis(200);

/// TLS settings for an outbound connection.
#[derive(Debug, Clone)]
pub struct Secured {
    /// The caller's credentials and trusted CAs.
    pub certificates: Certificates,
    /// The expected replica, or `None` to accept any replica.
    pub to: Option<ReplicaId>,
}

/// Creates a channel that connects on first use and reconnects after a failure. Do not set a connect timeout on
/// `endpoint`: its error would hide that no connection was established.
pub fn connect_lazy(endpoint: &Endpoint, timeout: Duration, secured: Option<Secured>) -> Channel {
    connect_lazy_or(endpoint, timeout, secured, |_| Vec::new())
}

/// Is called with each new socket, and returns the timeout of its TLS handshake.
type OnConnect = Arc<dyn Fn(&TcpStream) -> Duration + Send + Sync>;

/// Like [`connect_lazy`]. `on_connect` sees each new socket, and returns the timeout of its TLS handshake.
#[doc(hidden)]
pub fn connect_lazy_observed(
    endpoint: &Endpoint,
    timeout: Duration,
    on_connect: impl Fn(&TcpStream) -> Duration + Send + Sync + 'static,
    secured: Option<Secured>,
) -> Channel {
    channel(endpoint, timeout, Arc::new(on_connect), secured, |_| Vec::new())
}

/// Like [`connect_lazy`], for a peer that may have moved. If connecting fails, tries the addresses that `elsewhere`
/// returns for the endpoint's `host:port`.
pub fn connect_lazy_or(
    endpoint: &Endpoint,
    timeout: Duration,
    secured: Option<Secured>,
    elsewhere: impl Fn(&str) -> Vec<String> + Send + Sync + 'static,
) -> Channel {
    channel(endpoint, timeout, Arc::new(move |_| timeout), secured, elsewhere)
}

fn channel(
    endpoint: &Endpoint,
    timeout: Duration,
    on_connect: OnConnect,
    secured: Option<Secured>,
    elsewhere: impl Fn(&str) -> Vec<String> + Send + Sync + 'static,
) -> Channel {
    let mut connector = HttpConnector::new_with_resolver(Resolver);
    connector.enforce_http(false);
    connector.set_connect_timeout(Some(timeout));
    // With Nagle's algorithm, every small message would wait 40 ms for a delayed ACK.
    connector.set_nodelay(true);
    endpoint.connect_with_connector_lazy(tower::service_fn(move |uri: Uri| {
        let others = uri.authority().map_or_else(Vec::new, |authority| elsewhere(authority.as_str()));
        let (mut connector, secured, on_connect) = (connector.clone(), secured.clone(), Arc::clone(&on_connect));
        async move {
            let mut connected = connect(&mut connector, uri, secured.as_ref(), &on_connect).await;
            for other in others {
                if connected.is_err()
                    && let Ok(uri) = format!("http://{other}").parse()
                {
                    connected = connect(&mut connector, uri, secured.as_ref(), &on_connect).await;
                }
            }
            connected.map(|(stream, peer_trust)| TokioIo::new(CoalescingStream::new(stream).checking(peer_trust)))
        }
    }))
}

type Stream = Either<TcpStream, Box<TlsStream<BufReader<TcpStream>>>>;

async fn connect(
    connector: &mut HttpConnector<Resolver>,
    uri: Uri,
    secured: Option<&Secured>,
    on_connect: &OnConnect,
) -> std::result::Result<(Stream, Option<PeerTrust>), StdError> {
    let socket = connector.call(uri).await?.into_inner();
    let handshake_timeout = on_connect(&socket);
    let Some(secured) = secured else { return Ok((Either::Left(socket), None)) };
    // A channel polls this future only while a request waits. A replica must not have to wait for the next request.
    AbortOnDropHandle::new(tokio::spawn(handshake(socket, secured.clone(), handshake_timeout))).await?
}

async fn handshake(
    socket: TcpStream,
    Secured { certificates, to }: Secured,
    timeout: Duration,
) -> std::result::Result<(Stream, Option<PeerTrust>), StdError> {
    let late = |_| Error::new(ErrorKind::TimedOut, "TLS handshake timed out");
    let socket = BufReader::with_capacity(READ_BYTES, socket);
    let mut stream = tokio::time::timeout(timeout, certificates.connect(to, socket)).await.map_err(late)??;
    // In TLS 1.3, a rejection arrives after the client's handshake, and hyper discards it unless a request is in flight.
    // A replica that accepts the certificate sends its HTTP/2 settings at once. Peers reconnect, so they need not wait.
    if to.is_none()
        && let Ok(Err(rejection)) = tokio::time::timeout(ACCEPTANCE_WAIT, stream.fill_buf()).await
    {
        return Err(rejection.into());
    }
    let peer_trust = certificates.server_identities(&stream);
    Ok((Either::Right(Box::new(stream)), Some(peer_trust)))
}
