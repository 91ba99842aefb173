//! Connection setup: timeouts, keepalive, HTTP/2 frame size and TLS.
//!
//! Apart from failure probes, the SDK opens all its sockets here.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::net::TcpStream;
use tonic::transport::{Channel, Uri};
use unum_proto::model::ClusterId;
use unum_proto::net::connector;
use unum_proto::net::connector::Secured;
use unum_proto::pki::tls::Certificates;

use super::channel::lock;
use super::login::LogIn;
use super::option_names::OptionNames;
use super::status::connect_failure;

/// The default connection timeout. It keeps an unreachable address from consuming the whole timeout of a call.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The handshake timeout while no replica can be reached. It outlasts a replica's queue of TLS handshakes, because a
/// fleet that keeps abandoning its handshakes never gets connected.
const PATIENT_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(20);

/// The bounds of the silence before a keepalive ping.
const KEEPALIVE_INTERVAL_MIN: Duration = Duration::from_secs(5);
const KEEPALIVE_INTERVAL_MAX: Duration = Duration::from_secs(60);

const QUERY_KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Longer than for queries, because a fleet that reconnects makes a slow replica slower.
const PUBLISHER_KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);

/// The maximum HTTP/2 frame size. A result chunk fits in one frame, instead of sixteen at the default size.
const FRAME_BYTES_MAX: u32 = 512 * 1024;

/// When a connection with open streams is pinged. Without pings, a half-open one hangs for minutes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Keepalive {
    /// The silence before a ping.
    interval: Duration,
    timeout: Duration,
}

impl Keepalive {
    pub(super) const OF_QUERIES: Self = Self { interval: KEEPALIVE_INTERVAL_MIN, timeout: QUERY_KEEPALIVE_TIMEOUT };

    /// A publisher that pushes three times per TTL gets replies often enough to need no pings.
    pub(super) fn of_publisher(ttl: Duration) -> Self {
        let interval = (ttl / 2).clamp(KEEPALIVE_INTERVAL_MIN, KEEPALIVE_INTERVAL_MAX);
        Self { interval, timeout: PUBLISHER_KEEPALIVE_TIMEOUT }
    }

    /// The TTL for which the interval was chosen, within the interval's bounds.
    pub(super) fn ttl(self) -> Duration {
        2 * self.interval
    }
}

/// The address of a channel's latest socket.
pub(super) type LocalAddress = Arc<Mutex<Option<SocketAddr>>>;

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
    /// Sees each new socket.
    pub(crate) on_socket: fn(&TcpStream),
}

impl Default for Dialer {
    fn default() -> Self {
        Self {
            connect_timeout: CONNECT_TIMEOUT,
            certificates: None,
            log_in: None,
            cluster_id: None,
            option_names: OptionNames::OF_COMMAND,
            on_socket: |_| {},
        }
    }
}

impl Dialer {
    /// Creates a channel that connects on first use and reconnects after a failure. While `is_patient` is set, it waits
    /// longer for TLS handshakes.
    pub(super) fn channel(
        &self,
        uri: Uri,
        keepalive: Keepalive,
        is_patient: Arc<AtomicBool>,
        local_address: LocalAddress,
    ) -> Channel {
        let endpoint = tonic::transport::Endpoint::from(uri)
            .max_frame_size(FRAME_BYTES_MAX)
            .http2_keep_alive_interval(keepalive.interval)
            .keep_alive_timeout(keepalive.timeout)
            .keep_alive_while_idle(false);
        let secured = self.certificates.clone().map(|certificates| Secured { certificates, to: None });
        let timeout = self.connect_timeout;
        let on_socket = self.on_socket;
        let on_connect = move |socket: &TcpStream| {
            on_socket(socket);
            *lock(&local_address) = socket.local_addr().ok();
            if is_patient.load(Ordering::Relaxed) { timeout.max(PATIENT_HANDSHAKE_TIMEOUT) } else { timeout }
        };
        connector::connect_lazy_observed(&endpoint, timeout, on_connect, secured)
    }

    /// Checks that `addr` (`host:port`) accepts a TCP connection.
    pub(crate) async fn probe(&self, addr: &str) -> Result<(), String> {
        let connect = async {
            let found = tokio::net::lookup_host(addr).await.map_err(|error| format!("{error}; check the host name"))?;
            let found: Vec<_> = found.collect();
            TcpStream::connect(&found[..])
                .await
                .map(drop)
                .map_err(|error| connect_failure(addr, &error, self.option_names))
        };
        let connected = tokio::time::timeout(self.connect_timeout, connect).await;
        connected.map_err(|_| "the connection timed out; check the address and the firewall".to_owned())?
    }
}
