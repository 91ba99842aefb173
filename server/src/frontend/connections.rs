//! Connection admission control: total and per-address limits, and timeouts for clients that do not send or read.
//!
//! Each connection uses a file descriptor, so without limits one client could exhaust them with idle connections. When
//! no slot is free, the longest-idle connection is evicted. If none is idle, a connection from the client that holds
//! the most is evicted.
//!
//! Cluster members have reserved slots, so a leader can be elected even when clients hold all the others.

use std::collections::{BTreeSet, HashMap};
use std::io::{Error, ErrorKind, Result};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::Stream;
use futures::task::AtomicWaker;
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, Sleep};
use tonic::transport::server::{Connected, TcpConnectInfo};
use unum_common::fair_share::share;
use unum_common::log_throttle::LogThrottle;

/// How long a connection may take to say what it wants.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(5);

/// The bytes that this takes: HTTP/2's preface and the head of its first frame.
const FIRST_BYTES: usize = 24 + 9;

/// How long somebody may take nothing of what is there for him.
const TAKES_NOTHING_TIMEOUT: Duration = Duration::from_secs(30);

/// How long nothing is accepted when the system has no room for another one.
const PAUSE: Duration = Duration::from_millis(100);

/// Places beyond the others, for addresses of members: each member has some connections to each other one.
pub const OF_MEMBERS: usize = 64;

/// Addresses of members that are remembered.
const MEMBER_ADDRESSES_MAX: usize = 64;

/// From which addresses members speak. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct MemberAddresses(Arc<Mutex<BTreeSet<IpAddr>>>);

impl MemberAddresses {
    /// A member is there.
    pub fn add(&self, address: IpAddr) {
        let mut known = self.lock();
        if known.len() < MEMBER_ADDRESSES_MAX {
            known.insert(address.to_canonical());
        }
    }

    fn has(&self, address: IpAddr) -> bool {
        self.lock().contains(&address.to_canonical())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<IpAddr>> {
        self.0.lock()
    }
}

/// How long a connection is silent before another one may have its place.
const IDLE: Duration = Duration::from_secs(10);

/// Connections that were sent away and have not ended yet: they are files as well.
const LEAVING_MAX: usize = 64;

/// After a look that found none, nobody looks again for so long: there may be many.
const LOOK_PAUSE: Duration = Duration::from_millis(100);

/// Bytes that are more than signs of life: HTTP/2's are shorter …
const SAYS_SOMETHING: usize = 32;

/// … and so many longer where they are encrypted.
const RECORD_BYTES: usize = 22;

/// What is known of a connection from outside.
#[derive(Debug)]
struct Activity {
    address: IpAddr,
    /// Milliseconds from the first connection to when this one last said something.
    last_ms: AtomicU64,
    /// Another one has its place.
    must_go: AtomicBool,
    waker: AtomicWaker,
}

impl Activity {
    /// Sends the connection away.
    fn end(&self) {
        self.must_go.store(true, Ordering::Relaxed);
        self.waker.wake();
    }
}

/// How many there may be.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    /// Of all.
    pub all: usize,
    /// Of one address: others find room.
    pub of_address: usize,
    /// So many bytes at a time are more than a sign of life.
    says_something: usize,
}

impl Bounds {
    /// Of so many, no address has more than three quarters.
    pub const fn of(all: usize) -> Self {
        Self { all, of_address: share(all), says_something: SAYS_SOMETHING }
    }

    /// The same of connections that are encrypted.
    #[must_use]
    pub const fn encrypted(self) -> Self {
        Self { says_something: SAYS_SOMETHING + RECORD_BYTES, ..self }
    }
}

/// The connections that there are.
#[derive(Debug)]
struct Places {
    bounds: Bounds,
    members: MemberAddresses,
    began: Instant,
    taken: Mutex<Taken>,
}

/// The places that are taken.
#[derive(Debug, Default)]
struct Taken {
    by_address: HashMap<IpAddr, usize>,
    all: HashMap<u64, Arc<Activity>>,
    next: u64,
    looked: Option<Instant>,
}

impl Taken {
    /// Sends away whoever has said nothing for the longest, of one address or of all; says whether there was one.
    fn make_room(&mut self, of: Option<IpAddr>, now_ms: u64) -> bool {
        if self.looked.is_some_and(|at| at.elapsed() < LOOK_PAUSE) {
            return false;
        }
        let is_idle = |one: &&Arc<Activity>| {
            let idle_ms = now_ms.saturating_sub(one.last_ms.load(Ordering::Relaxed));
            u128::from(idle_ms) >= IDLE.as_millis()
                && !one.must_go.load(Ordering::Relaxed)
                && of.is_none_or(|address| one.address == address)
        };
        let longest = self.all.values().filter(is_idle).min_by_key(|one| one.last_ms.load(Ordering::Relaxed));
        let Some(longest) = longest else {
            self.looked = Some(Instant::now());
            return false;
        };
        longest.end();
        true
    }

    /// The same for somebody who has `own` connections, where none is silent: whoever has the most gives one away, if he has more.
    /// Members have their places for themselves, and only so many are on their way out at a time.
    fn share(&mut self, own: usize, members: &MemberAddresses) -> bool {
        let (mut staying, mut leaving) = (HashMap::<IpAddr, usize>::new(), 0);
        for one in self.all.values() {
            match one.must_go.load(Ordering::Relaxed) {
                true => leaving += 1,
                false => *staying.entry(one.address).or_default() += 1,
            }
        }
        staying.retain(|address, _| !members.has(*address));
        let Some((address, most)) = staying.into_iter().max_by_key(|(_, count)| *count) else { return false };
        let of_him = |one: &&Arc<Activity>| one.address == address && !one.must_go.load(Ordering::Relaxed);
        let longest = self.all.values().filter(of_him).min_by_key(|one| one.last_ms.load(Ordering::Relaxed));
        let Some(longest) = longest.filter(|_| most > own + 1 && leaving < LEAVING_MAX) else { return false };
        longest.end();
        true
    }
}

impl Places {
    fn lock(&self) -> MutexGuard<'_, Taken> {
        self.taken.lock()
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// A place; or why there is none.
    fn take(self: &Arc<Self>, address: IpAddr) -> std::result::Result<Place, String> {
        let mut taken = self.lock();
        let all = taken.all.len();
        let own = taken.by_address.get(&address).copied().unwrap_or(0);
        let more = if self.members.has(address) { OF_MEMBERS } else { 0 };
        let (all_max, of_address) = (self.bounds.all + more, self.bounds.of_address + more);
        let now_ms = self.now_ms();
        if all >= all_max && !taken.make_room(None, now_ms) && !taken.share(own, &self.members) {
            return Err(format!("{all} connections are open, the maximum under the open file limit (ulimit -n)"));
        }
        if own >= of_address && !taken.make_room(Some(address), now_ms) {
            return Err(format!("{own} connections from {address} are open, the maximum for one address"));
        }
        taken.by_address.insert(address, own + 1);
        let activity = Activity {
            address,
            last_ms: AtomicU64::new(now_ms),
            must_go: AtomicBool::new(false),
            waker: AtomicWaker::new(),
        };
        let activity = Arc::new(activity);
        let number = taken.next;
        taken.next += 1;
        taken.all.insert(number, Arc::clone(&activity));
        Ok(Place { places: Arc::clone(self), number, activity })
    }
}

/// A place of a connection, as long as it is there.
#[derive(Debug)]
struct Place {
    places: Arc<Places>,
    number: u64,
    activity: Arc<Activity>,
}

impl Place {
    /// Something came, or went.
    fn says(&self, bytes: usize) {
        if bytes >= self.places.bounds.says_something {
            self.activity.last_ms.store(self.places.now_ms(), Ordering::Relaxed);
        }
    }

    /// Whether another connection has this place. It is told when that comes to be.
    fn must_go(&self, context: &Context<'_>) -> bool {
        self.activity.waker.register(context.waker());
        self.activity.must_go.load(Ordering::Relaxed)
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut taken = self.places.lock();
        taken.all.remove(&self.number);
        if let Some(own) = taken.by_address.get_mut(&self.activity.address) {
            *own -= 1;
            if *own == 0 {
                taken.by_address.remove(&self.activity.address);
            }
        }
    }
}

/// What came to a socket.
#[derive(Debug)]
pub enum Came {
    /// A connection with a place.
    Taken(Connection),
    /// One for which there is none, and why.
    Turned(TcpStream, String),
}

/// Accepts connections.
#[derive(Debug)]
pub struct Connections {
    socket: TcpListener,
    places: Arc<Places>,
    refusals: LogThrottle,
    failures: LogThrottle,
}

impl Connections {
    /// Those of a socket.
    pub fn new(socket: TcpListener, bounds: Bounds, members: MemberAddresses) -> Self {
        let places = Arc::new(Places { bounds, members, began: Instant::now(), taken: Mutex::default() });
        Self { socket, places, refusals: LogThrottle::new(), failures: LogThrottle::new() }
    }

    /// The next one. It waits while the system has no room.
    pub async fn accept(&self) -> Came {
        loop {
            match self.socket.accept().await {
                Ok((stream, from)) => return self.seat(stream, from),
                // Gone before it was taken.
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

    fn seat(&self, stream: TcpStream, from: SocketAddr) -> Came {
        // Every small reply would wait 40 ms for a delayed acknowledgement.
        let _ = stream.set_nodelay(true);
        match self.places.take(from.ip()) {
            Ok(place) => Came::Taken(Connection::new(stream, place)),
            Err(why) => {
                metrics::counter!("unum_connections_refused_total").increment(1);
                if let Some(before) = self.refusals.now() {
                    tracing::warn!(%from, before, "connection rejected: {why}");
                }
                Came::Turned(stream, why)
            }
        }
    }
}

/// Ends a connection from elsewhere. It does not keep it.
#[derive(Debug, Clone)]
pub struct Ender(Weak<Activity>);

impl Ender {
    /// The connection ends, whatever is on it.
    pub fn end(&self) {
        if let Some(activity) = self.0.upgrade() {
            activity.end();
        }
    }

    /// Whether it has ended.
    pub fn has_ended(&self) -> bool {
        self.0.strong_count() == 0
    }
}

/// A connection. It ends by itself when its other side says nothing at first, or takes nothing.
#[derive(Debug)]
pub struct Connection {
    stream: TcpStream,
    /// Bytes that came, up to the first.
    first: usize,
    until: Pin<Box<Sleep>>,
    /// Whether a write waits.
    is_full: bool,
    place: Place,
}

/// What a connection of TLS begins with: a record of its handshake.
const TLS_HANDSHAKE: u8 = 0x16;

impl Connection {
    /// Whether the other side wants to show who it is. It says something first, or goes.
    pub(super) async fn begins_with_tls(&self) -> Result<bool> {
        let mut first = [0];
        let late = |_| Error::new(ErrorKind::TimedOut, "timed out waiting for the peer to send data");
        let read = tokio::time::timeout(FIRST_BYTES_TIMEOUT, self.stream.peek(&mut first)).await.map_err(late)??;
        if read == 0 { Err(ErrorKind::UnexpectedEof.into()) } else { Ok(first[0] == TLS_HANDSHAKE) }
    }

    /// Ends it from elsewhere.
    pub(super) fn ender(&self) -> Ender {
        Ender(Arc::downgrade(&self.place.activity))
    }

    /// The socket, which has no place from now on.
    pub(super) fn into_stream(self) -> TcpStream {
        self.stream
    }

    fn new(stream: TcpStream, place: Place) -> Self {
        let until = Box::pin(tokio::time::sleep(FIRST_BYTES_TIMEOUT));
        Self { stream, first: 0, until, is_full: false, place }
    }

    /// Notes whether the other side takes what is written to it.
    fn takes<T>(&mut self, written: Poll<Result<T>>, context: &mut Context<'_>) -> Poll<Result<T>> {
        if written.is_ready() {
            self.is_full = false;
            return written;
        }
        if !self.is_full {
            self.is_full = true;
            self.until.as_mut().reset(Instant::now() + TAKES_NOTHING_TIMEOUT);
        }
        match self.until.as_mut().poll(context) {
            Poll::Ready(()) => {
                Poll::Ready(Err(Error::new(ErrorKind::TimedOut, "timed out waiting for the peer to read data")))
            }
            Poll::Pending => Poll::Pending,
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.place.says(buffer.filled().len() - before);
        if read.is_pending() && self.place.must_go(context) {
            return Poll::Ready(Err(Error::new(
                ErrorKind::TimedOut,
                "connection closed to free its slot, or because its credentials are no longer valid",
            )));
        }
        if self.first < FIRST_BYTES {
            self.first += buffer.filled().len() - before;
            if read.is_pending() && !self.is_full && self.until.as_mut().poll(context).is_ready() {
                return Poll::Ready(Err(Error::new(
                    ErrorKind::TimedOut,
                    "timed out waiting for the peer to send data",
                )));
            }
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.place.says(bytes.len());
        self.takes(written, context)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[std::io::IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.place.says(slices.iter().map(|slice| slice.len()).sum());
        self.takes(written, context)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl Connected for Connection {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        self.stream.connect_info()
    }
}

/// All that get a place, one after the other; `turned` has the others.
pub fn taken(connections: Connections, turned: impl Fn(TcpStream, String)) -> impl Stream<Item = Result<Connection>> {
    futures::stream::unfold((connections, turned), async |(connections, turned)| {
        loop {
            match connections.accept().await {
                Came::Taken(connection) => return Some((Ok(connection), (connections, turned))),
                Came::Turned(stream, why) => turned(stream, why),
            }
        }
    })
}
