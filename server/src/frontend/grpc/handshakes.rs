//! Pacing of TLS handshakes on the client port. `docs/design/load.md` gives the reasons.
//!
//! A handshake costs as much as many requests. If a whole fleet's handshakes ran at once, all would finish too late, and
//! established connections would time out behind them.

use std::collections::VecDeque;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use crate::frontend::connections::Connection;
use crate::frontend::tls::HandshakeTurn;

/// How many handshakes are in progress at once.
const TURNS_MAX: usize = 16;

/// How long a handshake counts as in progress. A client that stalls, or is far away, then delays no other.
const TURN_TIME_MAX: Duration = Duration::from_millis(250);

/// How long a handshake may wait to start. A publisher of the SDK then still has time to finish it.
const WAIT_MAX: Duration = Duration::from_secs(15);

/// How often a waiting connection is checked for a client that has given up.
const ABANDONED_INTERVAL: Duration = Duration::from_secs(1);

type Waiter = oneshot::Sender<HandshakeTurn>;

/// The queue of handshakes that have not started. Clones share it, and the port's connection limit bounds it.
#[derive(Debug, Clone)]
pub(super) struct Handshakes(mpsc::UnboundedSender<Waiter>);

impl Handshakes {
    pub(super) fn new() -> Self {
        let (queue, arrivals) = mpsc::unbounded_channel();
        tokio::spawn(give_turns(arrivals));
        Self(queue)
    }

    /// Waits until the handshake may start. Returns `None` if it has waited too long, or the client has given up.
    pub(super) async fn admit(&self, connection: &Connection) -> Option<HandshakeTurn> {
        let turn = self.wait(|| connection.is_abandoned()).await;
        if turn.is_none() {
            metrics::counter!("unum_overload_refusals_total", "call" => "handshake").increment(1);
        }
        turn
    }

    async fn wait(&self, is_abandoned: impl Fn() -> bool) -> Option<HandshakeTurn> {
        let (waiter, mut turn) = oneshot::channel();
        self.0.send(waiter).ok()?;
        let until = Instant::now() + WAIT_MAX;
        while Instant::now() < until && !is_abandoned() {
            if let Ok(turn) = timeout(ABANDONED_INTERVAL, &mut turn).await {
                return turn.ok().filter(|_| !is_abandoned());
            }
        }
        None
    }
}

/// Serves the newest waiter first. Queries and released agents give up after two seconds, so under overload the oldest
/// would do so during its handshake.
async fn give_turns(mut arrivals: mpsc::UnboundedReceiver<Waiter>) {
    let (mut waiting, mut turns) = (VecDeque::<Waiter>::new(), FuturesUnordered::new());
    loop {
        tokio::select! {
            arrival = arrivals.recv() => match arrival {
                Some(waiter) => waiting.push_back(waiter),
                None => return,
            },
            Some(_) = turns.next() => {}
        }
        while waiting.front().is_some_and(Waiter::is_closed) {
            waiting.pop_front();
        }
        while turns.len() < TURNS_MAX
            && let Some(newest) = waiting.pop_back()
        {
            let (turn, ended) = oneshot::channel();
            if newest.send(turn).is_ok() {
                turns.push(timeout(TURN_TIME_MAX, ended));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::frontend::connections::{Accepted, Bounds, Connections, MemberAddresses};

    #[tokio::test]
    async fn newest_waiters_start_when_stalled_handshakes_lose_their_turns() {
        let (handshakes, began) = (Handshakes::new(), Instant::now());
        let client = async |_| (handshakes.wait(|| false).await.unwrap(), began.elapsed());
        let starts = join_all((0..3 * TURNS_MAX).map(client)).await;
        let (oldest_waiter, newest_waiter) = (starts[TURNS_MAX].1, starts[3 * TURNS_MAX - 1].1);
        assert!(newest_waiter >= TURN_TIME_MAX, "{newest_waiter:?}");
        assert!(oldest_waiter >= 2 * TURN_TIME_MAX, "{oldest_waiter:?}");
    }

    #[tokio::test]
    async fn no_handshake_starts_for_a_client_that_has_left() {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(socket.local_addr().unwrap()).await.unwrap();
        client.write_all(&[0x16]).await.unwrap();
        let connections = Connections::new(socket, Bounds::of(8), MemberAddresses::default());
        let Accepted::Taken(connection) = connections.accept().await else { panic!("the port has free slots") };
        let handshakes = Handshakes::new();
        assert!(handshakes.admit(&connection).await.is_some());

        drop(client);
        let noticed = async { while handshakes.admit(&connection).await.is_some() {} };
        timeout(Duration::from_secs(60), noticed).await.unwrap();
    }
}
