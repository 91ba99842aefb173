//! Connection setup: timeouts, keepalive, HTTP/2 frame size and TLS.
//!
//! Apart from failure probes, the SDK opens all its sockets here.

use std::time::Duration;

use tonic::transport::Channel;
use unum_proto::model::{Address, ClusterId};
use unum_proto::net::connector;
use unum_proto::net::connector::Secured;
use unum_proto::pki::tls::Certificates;

use super::login::LogIn;
use crate::Error;

/// A dead address must not use up the caller's time.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Without keepalive a half-open connection hangs until TCP gives up, minutes later.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Bytes that a replica may send at a time: a piece of a result. By default it would be sixteen of them.
const FRAME_BYTES_MAX: u32 = 512 * 1024;

/// Makes connections.
#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    /// How long a connection may take to be made.
    pub(crate) connect_timeout: Duration,
    /// Both sides show who they are, if there are any.
    pub(crate) certificates: Option<Certificates>,
    /// Who asks, if he has a password.
    pub(crate) log_in: Option<LogIn>,
    /// The only cluster to use, if the caller specified one.
    pub(crate) cluster_id: Option<ClusterId>,
}

impl Default for Dialer {
    fn default() -> Self {
        Self { connect_timeout: CONNECT_TIMEOUT, certificates: None, log_in: None, cluster_id: None }
    }
}

impl Dialer {
    /// A connection that is made when it is first used, and made again when it breaks.
    pub(crate) fn channel(&self, addr: &Address) -> Result<Channel, Error> {
        let endpoint = tonic::transport::Endpoint::from_shared(format!("http://{addr}"))
            .map_err(|e| Error::Refused(format!("invalid endpoint {addr}: {e}")))?
            .max_frame_size(FRAME_BYTES_MAX)
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true);
        let secured = self.certificates.clone().map(|certificates| Secured { certificates, to: None });
        Ok(connector::connect_lazy(&endpoint, self.connect_timeout, secured))
    }

    /// Whether somebody listens at `host:port`; an error says why not.
    pub(crate) async fn probe(&self, addr: &str) -> Result<(), String> {
        let connected = tokio::time::timeout(self.connect_timeout, tokio::net::TcpStream::connect(addr)).await;
        connected.map_err(|_| "the connection timed out".to_owned())?.map(drop).map_err(|e| e.to_string())
    }
}
