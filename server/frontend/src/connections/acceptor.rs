//! Accepts connections, and gives each a slot.

use std::io::{ErrorKind, Result};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use tokio::net::{TcpListener, TcpStream};
use unum_common::log_throttle::LogThrottle;

use super::{Bounds, Connection, Evict, MemberAddresses, SharedSlots, Slot, Slots};

/// Delay after `accept` fails for lack of system resources.
const PAUSE: Duration = Duration::from_millis(100);

/// The result of accepting a connection.
#[derive(Debug)]
pub(crate) enum Accepted {
    /// The connection was given a slot.
    Taken(Connection),
    /// The connection was rejected for this reason.
    Turned(TcpStream, String),
}

/// Accepts connections.
#[derive(Debug)]
pub(crate) struct Connections {
    socket: TcpListener,
    slots: Arc<Slots>,
    /// The slots to use when all of the port's own are taken.
    lender: SharedSlots,
    refusals: LogThrottle,
    failures: LogThrottle,
}

impl Connections {
    /// Accepts from `socket` within `bounds`.
    pub(crate) fn new(socket: TcpListener, bounds: Bounds, members: MemberAddresses) -> Self {
        let (slots, lender) = (Slots::new(bounds, members), SharedSlots::default());
        Self { socket, slots, lender, refusals: LogThrottle::new(), failures: LogThrottle::new() }
    }

    pub(crate) fn borrowing_from(self, lender: SharedSlots) -> Self {
        Self { lender, ..self }
    }

    /// Whether a connection has one of this port's own slots.
    pub(crate) fn owns(&self, connection: &Connection) -> bool {
        Arc::ptr_eq(&connection.slot_handle().slots, &self.slots)
    }

    /// Lets another port use these slots.
    pub(crate) fn share_slots(&self, shared: &SharedSlots) {
        shared.0.get_or_init(|| Arc::clone(&self.slots));
    }

    /// Accepts the next connection, retrying while system resources are exhausted.
    pub(crate) async fn accept(&self) -> Accepted {
        loop {
            match self.socket.accept().await {
                Ok((stream, from)) => return self.assign_slot(stream, from),
                // The client disconnected before being accepted.
                Err(error) if error.kind() == ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    if let Some(before) = self.failures.now() {
                        tracing::error!(%error, before, "cannot accept connections; raise the open file limit (ulimit -n)");
                    }
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    fn take_slot(&self, address: IpAddr) -> std::result::Result<Slot, String> {
        let Some(lender) = self.lender.0.get() else { return self.slots.take(address, Evict::AnyIdle) };
        self.slots
            .take(address, Evict::Nobody)
            .or_else(|_| lender.take(address, Evict::OwnOrBusiest))
            .or_else(|why| self.slots.take(address, Evict::AnyIdle).map_err(|_| why))
    }

    fn assign_slot(&self, stream: TcpStream, from: SocketAddr) -> Accepted {
        // Disable Nagle's algorithm, or every small reply would wait 40 ms for a delayed ACK.
        let _ = stream.set_nodelay(true);
        match self.take_slot(from.ip()) {
            Ok(slot) => Accepted::Taken(Connection::new(stream, slot)),
            Err(why) => {
                metrics::counter!("unum_connections_refused_total").increment(1);
                if let Some(before) = self.refusals.now() {
                    tracing::warn!(%from, before, "connection rejected: {why}");
                }
                Accepted::Turned(stream, why)
            }
        }
    }
}

/// Streams admitted connections and passes rejected ones to `turned`.
pub(crate) fn taken(
    connections: Connections,
    turned: impl Fn(TcpStream, String),
) -> impl Stream<Item = Result<Connection>> {
    futures::stream::unfold((connections, turned), async |(connections, turned)| {
        loop {
            match connections.accept().await {
                Accepted::Taken(connection) => return Some((Ok(connection), (connections, turned))),
                Accepted::Turned(stream, why) => turned(stream, why),
            }
        }
    })
}
