//! Connection setup for peers, with timeouts and keepalive.
//!
//! Requests that a replica makes as a client, to join or to publish its own tables, use the SDK's dialer instead.

use std::time::Duration;

use tonic::transport::{Channel, Endpoint};
use unum_proto::model::ReplicaId;
use unum_proto::net::connector;
use unum_proto::net::connector::Secured;
use unum_proto::pki::tls::Certificates;

/// The timeout for connecting to a peer. It is short so that an unresponsive address does not delay an election.
pub(super) const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

/// The interval between keepalive pings. Without them, a half-open connection hangs for minutes until TCP times out.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Debug, Clone)]
pub(super) struct Dialer {
    /// Enables mutual TLS.
    pub certificates: Option<Certificates>,
}

impl Dialer {
    /// A lazy, self-reconnecting channel to that replica, or to any replica, at `host:port`. It runs on the current
    /// runtime, and closes when a ping is unanswered for `keepalive_timeout`. `elsewhere` lists fallback addresses.
    pub(super) fn channel(
        &self,
        (to, addr): (Option<ReplicaId>, &str),
        (connect_timeout, keepalive_timeout): (Duration, Duration),
        elsewhere: impl Fn(&str) -> Vec<String> + Send + Sync + 'static,
    ) -> Result<Channel, tonic::transport::Error> {
        let endpoint = Endpoint::from_shared(format!("http://{addr}"))?
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(keepalive_timeout)
            .keep_alive_while_idle(true);
        let secured = self.certificates.clone().map(|certificates| Secured { certificates, to });
        Ok(connector::connect_lazy_or(&endpoint, connect_timeout, secured, elsewhere))
    }
}
