//! Connection, stream and keepalive limits shared by all of a replica's gRPC servers.

use std::io::Result;
use std::time::Duration;

use futures::{Stream, StreamExt as _};
use tokio::runtime::Handle;
use tokio::task::coop::unconstrained;
use tonic::transport::Server;
use unum_common::run_queue;
use unum_proto::model::ReplicaId;
use unum_proto::net::write_coalescing::CoalescingStream;
use unum_proto::pki::tls::Callers;
use unum_service::ingest::PushDelays;

use super::handshakes::Handshakes;
use super::reject::Rejections;
use crate::connection_limits;
use crate::connections::{self, Connection, MemberAddresses};
use crate::listener::Listener;
use crate::revocations::Revocations;
use crate::tls::Secured;
use crate::wrong_protocol::{Opening, Protocol};

/// The role of a gRPC port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PortRole {
    /// The client port, where bootstrap is requested.
    Clients,
    /// The peer port, where replicas coordinate bootstrap.
    Peers,
}

/// Maximum concurrent requests per connection.
const STREAMS_PER_CONNECTION_MAX: u32 = 256;

/// Maximum streams that a peer may reset before it is disconnected. Bulk resets are cheap for it and costly for us.
const PENDING_RESETS_MAX: usize = 256;

/// Maximum streams that the replica resets for a peer's protocol errors before it disconnects the peer. This is h2's
/// default, which tonic turns off.
const LOCAL_RESETS_MAX: usize = 1024;

/// The silence before an HTTP/2 keepalive ping, and the time for its reply. A dead peer is detected after both.
const PEER_KEEPALIVE: (Duration, Duration) = (Duration::from_secs(10), Duration::from_secs(5));

/// The same for clients. The interval exceeds common push intervals, but not a proxy's usual idle timeout of a minute.
/// The timeout outlasts a backlog on either side, which reconnecting would only increase.
const CLIENT_KEEPALIVE: (Duration, Duration) = (Duration::from_secs(45), Duration::from_secs(20));

/// Returns the stream of accepted connections, with the port's connection limits and TLS settings applied.
pub(super) fn connections(
    listener: Listener,
    asks: PortRole,
    replica: ReplicaId,
    members: MemberAddresses,
    revocations: Revocations,
    delays: PushDelays,
) -> impl Stream<Item = Result<CoalescingStream<Secured>>> {
    let (callers, bounds) = match asks {
        PortRole::Peers => (Callers::Replicas, connection_limits::of_peers()),
        PortRole::Clients => (Callers::All, connection_limits::of_clients()),
    };
    let (certificates, local_users) = (listener.certificates(), listener.local_users());
    let bounds = if certificates.is_some() { bounds.encrypted() } else { bounds };
    let turned = Rejections::new(replica, certificates.clone(), callers);
    let without_place = turned.clone();
    let accepted = connections::taken(listener.connections(bounds, members), move |stream, why| {
        without_place.reject_over_limit(stream, &why);
    });
    let handshakes = (asks == PortRole::Clients).then(|| Handshakes::new(delays));
    let secured = move |connection: Result<Connection>| {
        let (certificates, turned, revocations) = (certificates.clone(), turned.clone(), revocations.clone());
        let handshakes = handshakes.clone();
        // During a flood, accepting uses up the task's whole budget, and no accepted connection would get any further.
        unconstrained(async move {
            let connection = connection.ok()?;
            match Opening::of(&connection).await.ok()? {
                Opening::Plain(protocol) => protocol.reject(connection, "gRPC").await,
                Opening::Silent => Protocol::MySql.reject(connection, "gRPC").await,
                Opening::Other if certificates.is_some() => turned.reject_unauthenticated(connection.into_stream()),
                Opening::Other | Opening::Tls => {
                    if let Err(why) = local_users.admit(&connection).await {
                        turned.reject_local_user(connection.into_stream(), why);
                        return None;
                    }
                    let is_costly = certificates.is_some() || run_queue::has_backlog(&Handle::current());
                    let turns = match &handshakes {
                        Some(handshakes) if is_costly => handshakes.admit(&connection).await?,
                        _ => Vec::new(),
                    };
                    let secured = Secured::new(connection, certificates.as_ref(), callers, &revocations);
                    return Some(Ok(CoalescingStream::new(secured.holding(turns))));
                }
            }
            None
        })
    };
    // Only the connection limit bounds the connections that are opening, so a stalled one blocks no others.
    accepted.map(secured).buffer_unordered(usize::MAX).filter_map(std::future::ready)
}

/// A server builder with these limits applied.
pub(super) fn limited(role: PortRole) -> Server {
    let (keepalive_interval, keepalive_timeout) = match role {
        PortRole::Peers => PEER_KEEPALIVE,
        PortRole::Clients => CLIENT_KEEPALIVE,
    };
    Server::builder()
        .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
        .http2_max_pending_accept_reset_streams(Some(PENDING_RESETS_MAX))
        .http2_max_local_error_reset_streams(Some(LOCAL_RESETS_MAX))
        .http2_keepalive_interval(Some(keepalive_interval))
        .http2_keepalive_timeout(Some(keepalive_timeout))
}
