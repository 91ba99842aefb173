//! Pacing of TLS handshakes on the client port.
//!
//! A handshake costs as much as many requests, and the SDK abandons it after two seconds. If a whole fleet's handshakes
//! ran at once, all would finish too late, and established connections would time out behind them.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;

use crate::frontend::connections::Connection;

/// How many handshakes start before the other ready tasks get their turn.
const STARTS_PER_TURN: usize = 16;

/// How long a handshake may wait to start. The client then still has time to finish it.
const WAIT_MAX: Duration = Duration::from_secs(1);

/// The queue of handshakes that have not started. Clones share it.
#[derive(Debug, Clone)]
pub(super) struct Handshakes(Arc<Semaphore>);

impl Handshakes {
    pub(super) fn new() -> Self {
        Self(Arc::new(Semaphore::new(STARTS_PER_TURN)))
    }

    /// Waits until the handshake may start. Returns false if it has waited too long, or the client has given up.
    pub(super) async fn admit(&self, connection: &Connection) -> bool {
        let Ok(Ok(_permit)) = tokio::time::timeout(WAIT_MAX, self.0.acquire()).await else {
            metrics::counter!("unum_overload_refusals_total", "call" => "handshake").increment(1);
            return false;
        };
        // The permit lasts for this turn only, so a client that stalls its handshake delays no other.
        tokio::task::yield_now().await;
        !connection.is_abandoned()
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::frontend::connections::{Accepted, Bounds, Connections, MemberAddresses};

    #[tokio::test]
    async fn handshake_starts_only_in_its_turn_and_while_the_client_waits() {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(socket.local_addr().unwrap()).await.unwrap();
        client.write_all(&[0x16]).await.unwrap();
        let connections = Connections::new(socket, Bounds::of(8), MemberAddresses::default());
        let Accepted::Taken(connection) = connections.accept().await else { panic!("the port has free slots") };
        let handshakes = Handshakes::new();

        let all_permits = handshakes.0.acquire_many(STARTS_PER_TURN as u32).await.unwrap();
        assert!(!handshakes.admit(&connection).await);
        drop(all_permits);
        assert!(handshakes.admit(&connection).await);

        drop(client);
        let noticed = async { while handshakes.admit(&connection).await {} };
        tokio::time::timeout(Duration::from_secs(60), noticed).await.unwrap();
    }
}
