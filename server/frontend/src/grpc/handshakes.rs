//! Admission of new connections on the client port. `docs/design/load.md` gives the reasons.
//!
//! A handshake costs as much as many requests, even without TLS. If a whole fleet's handshakes ran at once, all would
//! finish too late, and established connections would time out behind them.

use std::collections::{HashMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};
use unum_common::run_queue;
use unum_service::ingest::PushDelays;

use crate::connections::Connection;
use crate::tls::HandshakeTurn;

/// How many handshakes are in progress at once, and for how long each counts. However clients stall, 640 start per
/// second. A turn also lasts until the tasks that wait at its end have run, so a busy replica admits fewer.
const TURNS_OF_PORT: (usize, Duration) = (64, Duration::from_millis(100));

/// The same for one address. A host that stalls its handshakes, or is overloaded itself, then delays only its own.
const TURNS_OF_ADDRESS: (usize, Duration) = (16, Duration::from_millis(250));

/// How long a handshake may wait to start. A publisher of the SDK then still has time to finish it.
const WAIT_MAX: Duration = Duration::from_secs(15);

/// How often a waiting connection is checked for a client that has given up.
const ABANDONED_INTERVAL: Duration = Duration::from_secs(1);

type Waiter = oneshot::Sender<HandshakeTurn>;

/// A client's address, or `None` for the whole port.
type Scope = Option<IpAddr>;

/// The queues of handshakes that have not started. Clones share them, and the port's connection limit bounds them.
#[derive(Debug, Clone)]
pub(super) struct Handshakes {
    queues: mpsc::UnboundedSender<(Scope, Waiter)>,
    delays: PushDelays,
}

impl Handshakes {
    pub(super) fn new(delays: PushDelays) -> Self {
        let (queues, arrivals) = mpsc::unbounded_channel();
        tokio::spawn(give_turns(arrivals));
        Self { queues, delays }
    }

    /// Waits until the handshake may start. Returns `None` if it has waited too long, or the client has given up.
    pub(super) async fn admit(&self, connection: &Connection) -> Option<Vec<HandshakeTurn>> {
        let began = Instant::now();
        let turns = self.wait(connection.address(), began + WAIT_MAX, || connection.is_abandoned()).await;
        if turns.is_none() && began.elapsed() >= ABANDONED_INTERVAL {
            metrics::counter!("unum_overload_refusals_total", "call" => "handshake").increment(1);
        }
        turns
    }

    async fn wait(
        &self,
        address: IpAddr,
        until: Instant,
        is_abandoned: impl Fn() -> bool,
    ) -> Option<Vec<HandshakeTurn>> {
        let (began, mut turns) = (Instant::now(), Vec::new());
        for scope in [Some(address), None] {
            let (waiter, mut turn) = oneshot::channel();
            self.queues.send((scope, waiter)).ok()?;
            loop {
                let given = timeout(ABANDONED_INTERVAL, &mut turn).await;
                if Instant::now() >= until || is_abandoned() {
                    return None;
                }
                if let Ok(turn) = given {
                    turns.push(turn.ok()?);
                    break;
                }
                // Without a backlog, the cause is a host that stalls, and a higher pace would not help.
                if run_queue::has_backlog(&Handle::current()) {
                    self.delays.record_waiting_connection(began.elapsed());
                }
            }
        }
        Some(turns)
    }
}

#[derive(Default)]
struct Queue {
    waiting: VecDeque<Waiter>,
    in_progress: usize,
}

/// Serves the newest waiter first. Queries and released agents give up after two seconds, so under overload the oldest
/// would do so during its handshake.
async fn give_turns(mut arrivals: mpsc::UnboundedReceiver<(Scope, Waiter)>) {
    let (mut queues, mut turns) = (HashMap::<Scope, Queue>::new(), FuturesUnordered::new());
    loop {
        let (scope, arrival): (Scope, Option<Waiter>) = tokio::select! {
            arrival = arrivals.recv() => match arrival {
                Some((scope, waiter)) => (scope, Some(waiter)),
                None => return,
            },
            Some(scope) = turns.next() => (scope, None),
        };
        let queue = queues.entry(scope).or_default();
        match arrival {
            Some(waiter) => queue.waiting.push_back(waiter),
            None => queue.in_progress -= 1,
        }
        while queue.waiting.front().is_some_and(Waiter::is_closed) {
            queue.waiting.pop_front();
        }
        let (turns_max, time_max) = if scope.is_some() { TURNS_OF_ADDRESS } else { TURNS_OF_PORT };
        while queue.in_progress < turns_max
            && let Some(newest) = queue.waiting.pop_back()
        {
            let (turn, ended) = oneshot::channel();
            if newest.send(turn).is_ok() {
                queue.in_progress += 1;
                turns.push(async move {
                    // Either outcome ends the handshake's time.
                    let _ = timeout(time_max, ended).await;
                    if scope.is_none() {
                        run_queue::delay(&Handle::current()).await;
                    }
                    scope
                });
            }
        }
        if queue.in_progress == 0 {
            queues.remove(&scope);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::io::AsyncWriteExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;
    use crate::connections::{Accepted, Bounds, Connections, MemberAddresses};

    /// When each of these clients gets its turns, if they arrive in this order and all stall.
    async fn starts(hosts: impl Iterator<Item = u8>) -> Vec<Duration> {
        let (handshakes, began) = (&Handshakes::new(PushDelays::default()), Instant::now());
        let client = |host: u8| async move {
            let turns = handshakes.wait(IpAddr::from([127, 0, 0, host]), began + WAIT_MAX, || false).await;
            (turns.unwrap(), began.elapsed())
        };
        join_all(hosts.map(client)).await.into_iter().map(|(_, start)| start).collect()
    }

    #[tokio::test]
    async fn newest_waiters_start_when_stalled_handshakes_lose_their_turns() {
        let (count, time) = TURNS_OF_PORT;
        let starts = starts((0..=u8::MAX).take(3 * count)).await;
        assert!(starts.iter().filter(|start| **start >= time).count() >= 2 * count, "{starts:?}");
        assert!(starts[count + count / 2] > starts[3 * count - 1], "{starts:?}");
    }

    #[tokio::test]
    async fn stalling_host_delays_only_its_own_handshakes() {
        let (count, time) = TURNS_OF_ADDRESS;
        let starts =
            starts(std::iter::repeat_n(1, 2 * count).chain([2]).chain(std::iter::repeat_n(1, 4 * count))).await;
        assert!(starts[count] >= 5 * time, "{starts:?}");
        assert!(starts[2 * count] < starts[6 * count], "{starts:?}");
    }

    #[tokio::test]
    async fn waiting_handshakes_count_as_delay_only_on_a_busy_replica() {
        for is_busy in [false, true] {
            // Nothing gives turns.
            let (queues, _arrivals) = mpsc::unbounded_channel();
            let handshakes = Handshakes { queues, delays: PushDelays::default() };
            let (runtime, began) = (Handle::current(), Instant::now());
            // It is asked just before the backlog is, so no task runs in between.
            let is_abandoned = || {
                let tasks = if is_busy { run_queue::BACKLOG_TASKS_MIN } else { 0 };
                let fill = || (0..tasks).for_each(|_| drop(runtime.spawn(async {})));
                std::thread::scope(|scope| drop(scope.spawn(fill)));
                false
            };
            let waiting = handshakes.wait(IpAddr::from([127, 0, 0, 1]), began + WAIT_MAX, is_abandoned);
            assert!(timeout(ABANDONED_INTERVAL * 3 / 2, waiting).await.is_err());
            assert_eq!(handshakes.delays.take_mean(Duration::ZERO) >= ABANDONED_INTERVAL, is_busy);
        }
    }

    #[tokio::test]
    async fn no_handshake_starts_after_its_time_limit() {
        let (handshakes, (count, time)) = (Handshakes::new(PushDelays::default()), TURNS_OF_ADDRESS);
        let until = Instant::now() + time / 2;
        let turns = join_all((0..=count).map(|_| handshakes.wait(IpAddr::from([127, 0, 0, 1]), until, || false))).await;
        assert!(turns[count].is_none());
    }

    #[tokio::test]
    async fn no_handshake_starts_for_a_client_that_has_left() {
        let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(socket.local_addr().unwrap()).await.unwrap();
        client.write_all(&[0x16]).await.unwrap();
        let connections = Connections::new(socket, Bounds::of(8), MemberAddresses::default());
        let Accepted::Taken(connection) = connections.accept().await else { panic!("the port has free slots") };
        let handshakes = Handshakes::new(PushDelays::default());
        assert!(handshakes.admit(&connection).await.is_some());

        drop(client);
        let noticed = async { while handshakes.admit(&connection).await.is_some() {} };
        timeout(Duration::from_secs(60), noticed).await.unwrap();
    }
}
