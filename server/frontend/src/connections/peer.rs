//! The other end of a connection, for a presence stream.

use std::io::{Error, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Clones share what is known of it, and can outlive the connection.
#[derive(Debug, Clone)]
pub(crate) struct Peer(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    address: Option<SocketAddr>,
    has_closed: AtomicBool,
}

impl Peer {
    pub(super) fn at(address: Option<SocketAddr>) -> Self {
        Self(Arc::new(Shared { address, has_closed: AtomicBool::new(false) }))
    }

    /// Whether the connection comes from this socket, so that no proxy is in between.
    pub(crate) fn is_at(&self, socket: SocketAddr) -> bool {
        self.0
            .address
            .is_some_and(|own| (own.ip().to_canonical(), own.port()) == (socket.ip().to_canonical(), socket.port()))
    }

    /// Whether the peer has closed the connection. It is false after a timeout, or if the replica has.
    pub(crate) fn has_closed(&self) -> bool {
        self.0.has_closed.load(Ordering::Relaxed)
    }

    pub(super) fn record_close(&self) {
        self.0.has_closed.store(true, Ordering::Relaxed);
    }

    pub(super) fn record_error(&self, error: &Error) {
        if matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) {
            self.record_close();
        }
    }
}
