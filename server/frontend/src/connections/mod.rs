//! Connection admission control: total and per-address limits.
//!
//! Each connection uses a file descriptor, so without limits one client could exhaust them with idle connections. When
//! no slot is free, the longest-idle connection is evicted. If none is idle, a connection from the client that holds
//! the most is evicted.
//!
//! Cluster members have reserved slots, so a leader can be elected even when clients hold all the others.
//!
//! A port can borrow the slots of another. A borrower evicts no other address's connection merely because it is idle.

mod acceptor;
mod peer;
mod socket;

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::task::AtomicWaker;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;
use unum_common::fair_share::share;

pub(crate) use self::acceptor::{Accepted, Connections, taken};
pub(crate) use self::peer::Peer;
pub(crate) use self::socket::Connection;

/// Extra slots reserved for members' addresses. Each member has several connections to every other.
pub(crate) const MEMBER_SLOTS: usize = 64;

/// The maximum number of IP addresses that `MemberAddresses` stores.
const MEMBER_ADDRESSES_MAX: usize = 64;

/// The IP addresses of cluster members. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct MemberAddresses(Arc<Mutex<BTreeSet<IpAddr>>>);

impl MemberAddresses {
    /// Records a member's address.
    pub(crate) fn add(&self, address: IpAddr) {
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

/// Idle time after which a connection may be evicted.
const IDLE: Duration = Duration::from_secs(10);

/// Maximum evicted connections that have not closed yet. They still use file descriptors.
const EVICTED_MAX: usize = 64;

/// Delay between unsuccessful scans for an idle connection, since there may be many to scan.
const SCAN_PAUSE: Duration = Duration::from_millis(100);

/// Minimum transfer that counts as activity. HTTP/2 keepalives are shorter.
const ACTIVITY_BYTES_MIN: usize = 32;

/// The overhead that TLS adds to a keepalive.
const RECORD_BYTES: usize = 22;

/// The open connections of the ports that share a limit. Like the file limit, the count is per process.
static SHARED_CONNECTIONS: AtomicUsize = AtomicUsize::new(0);

/// Connection state shared with the acceptor.
#[derive(Debug)]
struct Activity {
    address: IpAddr,
    /// Time of the last activity, in milliseconds since the acceptor started.
    last_ms: AtomicU64,
    /// Set when the connection must close.
    must_go: AtomicBool,
    waker: AtomicWaker,
}

impl Activity {
    /// Closes the connection, even if it has requests in progress.
    fn end(&self) {
        self.must_go.store(true, Ordering::Relaxed);
        self.waker.wake();
    }
}

/// Connection limits for a listener.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds {
    /// The total limit.
    pub all: usize,
    /// The per-address limit, which leaves slots for other clients.
    pub of_address: usize,
    /// Minimum bytes that count as activity rather than a keepalive.
    says_something: usize,
    /// The limit on [`SHARED_CONNECTIONS`], if the port counts toward them.
    shared: Option<usize>,
}

impl Bounds {
    /// Allows `all` connections, at most three quarters of them from one address.
    pub(crate) const fn of(all: usize) -> Self {
        Self { all, of_address: share(all), says_something: ACTIVITY_BYTES_MIN, shared: None }
    }

    /// Also limits the connections of all ports with such a limit together.
    pub(super) const fn sharing(self, together: usize) -> Self {
        Self { shared: Some(together), ..self }
    }

    /// Adjusts the activity threshold for TLS overhead.
    #[must_use]
    pub(crate) const fn encrypted(self) -> Self {
        Self { says_something: ACTIVITY_BYTES_MIN + RECORD_BYTES, ..self }
    }
}

/// The connection slots of a listener.
#[derive(Debug)]
struct Slots {
    bounds: Bounds,
    members: MemberAddresses,
    began: Instant,
    taken: Mutex<OccupiedSlots>,
}

/// The occupied slots.
#[derive(Debug, Default)]
struct OccupiedSlots {
    by_address: HashMap<IpAddr, usize>,
    all: HashMap<u64, Arc<Activity>>,
    next: u64,
    /// When a search for an idle connection last failed: among all addresses, and for a single one.
    looked: [Option<Instant>; 2],
    /// When the connections were last counted by address, and the highest count.
    busiest: Option<(Instant, usize)>,
}

impl OccupiedSlots {
    /// Evicts the longest-idle connection, optionally of one address. Returns whether there was one.
    fn make_room(&mut self, of: Option<IpAddr>, now_ms: u64) -> bool {
        let looked = &mut self.looked[usize::from(of.is_some())];
        if looked.is_some_and(|at| at.elapsed() < SCAN_PAUSE) {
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
            *looked = Some(Instant::now());
            return false;
        };
        longest.end();
        true
    }

    /// Evicts the least recently active connection of the address with the most connections, if that address has more
    /// than `own + 1`. Used when no connection is idle. Cluster members are exempt, and concurrent evictions are
    /// limited.
    fn share(&mut self, own: usize, members: &MemberAddresses) -> bool {
        // Without this, every rejection would scan all connections.
        if self.busiest.is_some_and(|(at, most)| at.elapsed() < SCAN_PAUSE && most <= own + 1) {
            return false;
        }
        let (mut staying, mut leaving) = (HashMap::<IpAddr, usize>::new(), 0);
        for one in self.all.values() {
            match one.must_go.load(Ordering::Relaxed) {
                true => leaving += 1,
                false => *staying.entry(one.address).or_default() += 1,
            }
        }
        staying.retain(|address, _| !members.has(*address));
        let busiest = staying.into_iter().max_by_key(|(_, count)| *count);
        self.busiest = Some((Instant::now(), busiest.map_or(0, |(_, most)| most)));
        let Some((address, most)) = busiest else { return false };
        let of_him = |one: &&Arc<Activity>| one.address == address && !one.must_go.load(Ordering::Relaxed);
        let longest = self.all.values().filter(of_him).min_by_key(|one| one.last_ms.load(Ordering::Relaxed));
        let Some(longest) = longest.filter(|_| most > own + 1 && leaving < EVICTED_MAX) else { return false };
        longest.end();
        true
    }
}

/// Whose connection may be closed to free a slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Evict {
    Nobody,
    /// An idle one of the same address, or one of an address that has more.
    OwnOrBusiest,
    /// Also an idle one of any address.
    AnyIdle,
}

impl Slots {
    fn new(bounds: Bounds, members: MemberAddresses) -> Arc<Self> {
        Arc::new(Self { bounds, members, began: Instant::now(), taken: Mutex::default() })
    }

    fn lock(&self) -> MutexGuard<'_, OccupiedSlots> {
        self.taken.lock()
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// Acquires a slot, or returns the reason for rejection.
    fn take(self: &Arc<Self>, address: IpAddr, evict: Evict) -> Result<Slot, String> {
        let mut taken = self.lock();
        let all = taken.all.len();
        let own = taken.by_address.get(&address).copied().unwrap_or(0);
        let more = if self.members.has(address) { MEMBER_SLOTS } else { 0 };
        let (all_max, of_address) = (self.bounds.all + more, self.bounds.of_address + more);
        let now_ms = self.now_ms();
        let shared_excess =
            self.bounds.shared.and_then(|together| SHARED_CONNECTIONS.load(Ordering::Relaxed).checked_sub(together));
        let idle_of = (evict == Evict::OwnOrBusiest).then_some(address);
        // Any excess consists of evicted connections that have not closed yet.
        if let Some(excess) = all.checked_sub(all_max).max(shared_excess)
            && (excess >= EVICTED_MAX
                || evict == Evict::Nobody
                || !(taken.make_room(idle_of, now_ms) || taken.share(own, &self.members)))
        {
            return Err(format!(
                "{all} connections are open, the maximum under the open file limit (ulimit -n); close unused ones, or \
                 raise the replica's limit"
            ));
        }
        if own >= of_address && (evict == Evict::Nobody || !taken.make_room(Some(address), now_ms)) {
            return Err(format!(
                "{own} connections from {address} are open, the maximum for one address; close unused ones, or \
                 raise the replica's open file limit"
            ));
        }
        taken.by_address.insert(address, own + 1);
        if self.bounds.shared.is_some() {
            SHARED_CONNECTIONS.fetch_add(1, Ordering::Relaxed);
        }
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
        Ok(Slot { slots: Arc::clone(self), number, activity })
    }

    /// Frees a slot, unless it is already free.
    fn release(&self, number: u64) {
        let mut taken = self.lock();
        let Some(activity) = taken.all.remove(&number) else { return };
        if self.bounds.shared.is_some() {
            SHARED_CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
        }
        if let Some(own) = taken.by_address.get_mut(&activity.address) {
            *own -= 1;
            if *own == 0 {
                taken.by_address.remove(&activity.address);
            }
        }
    }
}

/// A connection slot, released on drop.
#[derive(Debug)]
struct Slot {
    slots: Arc<Slots>,
    number: u64,
    activity: Arc<Activity>,
}

impl Slot {
    /// Records a read or write as activity unless it is as small as a keepalive.
    fn record_activity(&self, bytes: usize) {
        if bytes >= self.slots.bounds.says_something {
            self.activity.last_ms.store(self.slots.now_ms(), Ordering::Relaxed);
        }
    }

    /// Whether the connection was evicted. Registers the task to be woken on eviction.
    fn poll_evicted(&self, context: &Context<'_>) -> bool {
        self.activity.waker.register(context.waker());
        self.activity.must_go.load(Ordering::Relaxed)
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.slots.release(self.number);
    }
}

/// A listener's slots, for the long-lived connections of another port. Empty until that listener accepts connections.
#[derive(Debug, Clone, Default)]
pub struct SharedSlots(Arc<OnceLock<Arc<Slots>>>);

/// Lets a request move its connection under the limits of another port.
#[derive(Debug, Clone)]
pub(super) struct SlotHandle {
    slots: Arc<Slots>,
    number: u64,
    address: IpAddr,
    activity: Weak<Activity>,
    pub(super) peer: Peer,
}

impl SlotHandle {
    /// Exchanges the slot for one of `other`, or returns the reason for rejection. The connection counts as idle there,
    /// and must not serve another request. The future holds the new slot until it is evicted.
    pub(super) fn move_to(&self, other: &SharedSlots) -> Result<impl Future<Output = ()> + Send + use<>, String> {
        self.exchange(other, Evict::AnyIdle)
    }

    /// Like [`Self::move_to`], for a connection that is not worth closing another for.
    pub(super) fn move_to_free(&self, other: &SharedSlots) -> Result<impl Future<Output = ()> + Send + use<>, String> {
        self.exchange(other, Evict::Nobody)
    }

    fn exchange(&self, other: &SharedSlots, evict: Evict) -> Result<impl Future<Output = ()> + Send + use<>, String> {
        let slots = other.0.get().ok_or_else(|| "the replica is starting; retry".to_owned())?;
        let slot = slots.take(self.address, evict)?;
        self.slots.release(self.number);
        Ok(std::future::poll_fn(
            move |context| if slot.poll_evicted(context) { Poll::Ready(()) } else { Poll::Pending },
        ))
    }

    /// Whether the connection has closed or was told to.
    pub(super) fn is_closing(&self) -> bool {
        self.activity.upgrade().is_none_or(|activity| activity.must_go.load(Ordering::Relaxed))
    }
}

/// A weak handle for closing a connection from another task.
#[derive(Debug, Clone)]
pub(crate) struct CloseHandle(Weak<Activity>);

impl CloseHandle {
    /// Closes the connection, even if it has requests in progress.
    pub(crate) fn end(&self) {
        if let Some(activity) = self.0.upgrade() {
            activity.end();
        }
    }

    /// Whether the connection has closed.
    pub(crate) fn has_ended(&self) -> bool {
        self.0.strong_count() == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn slots(bounds: Bounds) -> Arc<Slots> {
        Slots::new(bounds, MemberAddresses::default())
    }

    /// Connects from a new address each time, until a connection is rejected.
    fn fill(slots: &Arc<Slots>) -> Vec<Slot> {
        (1..=u8::MAX).map_while(|host| slots.take([10, 0, 0, host].into(), Evict::AnyIdle).ok()).collect()
    }

    #[test]
    fn borrower_does_not_evict_the_idle_connections_of_others() {
        let (mut slots, address) = (slots(Bounds::of(8)), IpAddr::from([10, 0, 1, 1]));
        Arc::get_mut(&mut slots).unwrap().began -= IDLE;
        let nodes = Vec::from_iter((1..=8).map(|host| slots.take([10, 0, 0, host].into(), Evict::Nobody).unwrap()));
        nodes.iter().for_each(|slot| slot.activity.last_ms.store(0, Ordering::Relaxed));
        let evicted = || nodes.iter().filter(|slot| slot.activity.must_go.load(Ordering::Relaxed)).count();
        assert!(slots.take(address, Evict::OwnOrBusiest).is_err() && evicted() == 0);
        assert!(slots.take(address, Evict::AnyIdle).is_ok() && evicted() == 1);
    }

    #[test]
    fn port_can_use_the_shared_slots_that_another_leaves_free() {
        let (grpc, mysql) = (slots(Bounds::of(9).sharing(10)), slots(Bounds::of(4).sharing(10)));
        let (of_grpc, of_mysql) = (fill(&grpc), fill(&mysql));
        assert_eq!((of_grpc.len(), of_mysql.len()), (9, 1));
        drop((of_grpc, of_mysql));
        let (of_mysql, of_grpc) = (fill(&mysql), fill(&grpc));
        assert_eq!((of_grpc.len(), of_mysql.len()), (6, 4));
    }
}
