//! Outbound gRPC connections: lazy connect, fallback addresses and the TLS handshake.

use std::io::{Error, ErrorKind};
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use tokio::io::BufReader;
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tonic::codegen::StdError;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};
use tower::Service as _;

use super::write_coalescing::CoalescingStream;
use crate::model::ReplicaId;
use crate::net::resolver::Resolver;
use crate::pki::tls::{Certificates, PeerTrust};

/// The header that names a cluster: on a request the one that it is for, where that is known, on an answer the one that it is from.
pub const CLUSTER: &str = "unum-cluster";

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
            connected.map(|(stream, answerer)| TokioIo::new(CoalescingStream::new(stream).checking(answerer)))
        }
    }))
}

type Stream = Either<TcpStream, Box<TlsStream<BufReader<TcpStream>>>>;

async fn connect(
    connector: &mut HttpConnector<Resolver>,
    uri: Uri,
    secured: Option<&Secured>,
    timeout: Duration,
) -> std::result::Result<(Stream, Option<PeerTrust>), StdError> {
    let socket = connector.call(uri).await?.into_inner();
    let Some(Secured { certificates, to }) = secured else { return Ok((Either::Left(socket), None)) };
    let late = |_| Error::new(ErrorKind::TimedOut, "TLS handshake timed out");
    let socket = BufReader::with_capacity(READ_BYTES, socket);
    let stream = tokio::time::timeout(timeout, certificates.connect(*to, socket)).await.map_err(late)??;
    let answerer = certificates.answerer(&stream);
    Ok((Either::Right(Box::new(stream)), Some(answerer)))
}
