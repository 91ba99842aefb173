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
use super::option_names::OptionNames;
use super::status::connect_failure;
use crate::Error;

/// The default connection timeout. It keeps an unreachable address from consuming the whole timeout of a call.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The interval between keepalive pings. Without them, a half-open connection hangs until TCP gives up, minutes later.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum HTTP/2 frame size. A result chunk fits in one frame, instead of sixteen at the default size.
const FRAME_BYTES_MAX: u32 = 512 * 1024;

/// The settings with which a client opens connections.
#[derive(Debug, Clone)]
pub(crate) struct Dialer {
    pub(crate) connect_timeout: Duration,
    /// The TLS credentials, or `None` for plaintext connections.
    pub(crate) certificates: Option<Certificates>,
    /// The credentials for password authentication, if it is used.
    pub(crate) log_in: Option<LogIn>,
    /// The only cluster to use, if the caller specified one.
    pub(crate) cluster_id: Option<ClusterId>,
    pub(crate) option_names: &'static OptionNames,
}

impl Default for Dialer {
    fn default() -> Self {
        Self {
            connect_timeout: CONNECT_TIMEOUT,
            certificates: None,
            log_in: None,
            cluster_id: None,
            option_names: OptionNames::OF_COMMAND,
        }
    }
}

impl Dialer {
    /// Creates a channel that connects on first use and reconnects after a failure.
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

    /// Checks that `addr` (`host:port`) accepts a TCP connection.
    pub(crate) async fn probe(&self, addr: &str) -> Result<(), String> {
        let connect = async {
            let found = tokio::net::lookup_host(addr).await.map_err(|error| format!("{error}; check the host name"))?;
            let found: Vec<_> = found.collect();
            tokio::net::TcpStream::connect(&found[..])
                .await
                .map(drop)
                .map_err(|error| connect_failure(addr, &error, self.option_names))
        };
        let connected = tokio::time::timeout(self.connect_timeout, connect).await;
        connected.map_err(|_| "the connection timed out; check the address and the firewall".to_owned())?
    }
}
