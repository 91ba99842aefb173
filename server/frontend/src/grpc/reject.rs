//! Rejection of gRPC connections: returns the reason to the client, then closes the connection.

use std::convert::Infallible;
use std::future::ready;
use std::io::Result;
use std::sync::Arc;
use std::time::Duration;

use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tonic::Status;
use tonic::body::Body;
use unum_proto::model::ReplicaId;
use unum_proto::pki::tls::{Callers, Certificates};

/// Maximum rejections in progress. Further connections are closed without an error message.
const REJECTIONS_MAX: usize = 64;

/// Time allowed for a rejected client to send a request and read the error.
const REJECTION_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends rejected connections the reason for their rejection.
#[derive(Debug, Clone)]
pub(super) struct Rejections {
    replica: ReplicaId,
    /// Rejections use the same TLS configuration as normal traffic.
    certificates: Option<Certificates>,
    callers: Callers,
    slots: Arc<Semaphore>,
}

impl Rejections {
    pub(super) fn new(replica: ReplicaId, certificates: Option<Certificates>, callers: Callers) -> Self {
        Self { replica, certificates, callers, slots: Arc::new(Semaphore::new(REJECTIONS_MAX)) }
    }

    /// Rejects a connection that exceeds the connection limit.
    pub(super) fn reject_over_limit(&self, stream: TcpStream, why: &str) {
        let message = format!("replica {} has too many connections: {why}; try another replica", self.replica);
        let status = Status::unavailable(message);
        match &self.certificates {
            None => self.reject(ready(Ok(stream)), status),
            Some(certificates) => {
                if let Some(shown) = certificates.accept(self.callers, stream) {
                    self.reject(shown, status);
                }
            }
        }
    }

    /// Rejects an unauthenticated connection.
    pub(super) fn reject_unauthenticated(&self, stream: TcpStream) {
        const MESSAGE: &str = "authentication required: pass --certs DIR or --profile NAME, or set UNUM_CERTS; \
                               for an agent, pass --enroll with a token from `unum token create --host NAME`";
        self.reject(ready(Ok(stream)), Status::unauthenticated(MESSAGE));
    }

    /// Rejects a local user who has no access.
    pub(super) fn reject_local_user(&self, stream: TcpStream, why: String) {
        self.reject(ready(Ok(stream)), Status::permission_denied(why));
    }

    /// Responds to every request with `status`.
    fn reject<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
        &self,
        stream: impl Future<Output = Result<S>> + Send + 'static,
        status: Status,
    ) {
        let Ok(slot) = Arc::clone(&self.slots).try_acquire_owned() else { return };
        tokio::spawn(async move {
            let answer = service_fn(move |_| {
                let status = status.clone();
                async move { Ok::<_, Infallible>(status.into_http::<Body>()) }
            });
            let server = http2::Builder::new(TokioExecutor::new());
            let told = async {
                if let Ok(stream) = stream.await {
                    // Errors do not matter on a rejected connection.
                    let _ = server.serve_connection(TokioIo::new(stream), answer).await;
                }
            };
            let _ = tokio::time::timeout(REJECTION_TIMEOUT, told).await;
            drop(slot);
        });
    }
}
