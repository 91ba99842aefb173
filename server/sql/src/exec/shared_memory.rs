//! The memory budget of all queries on a replica, and each user's share of it.
//!
//! A user may hold three quarters of the memory that other users leave free, so some always remains for the next user.
//! The share is seven eighths for a user's only query, and for a small query, which then still runs beside large ones.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock, Weak};

use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use unum_common::fair_share::share;
use unum_history::{Budget, Refused, Reservation};

/// The maximum memory of a query that counts as small. Small queries may use a larger share of the available memory.
const SMALL_QUERY_BYTES: usize = 1024 * 1024;

/// The maximum number of threads that read history files for one user. Without a limit, many concurrent queries could
/// each reserve part of the memory they need, and all would fail.
const USER_FILE_READS_MAX: usize = 2;

/// The memory that the queries of a replica hold together.
#[derive(Debug, Default)]
pub struct SharedMemory {
    /// The total bytes reserved by all queries. This lock also guards updates to the counters in `User` and `Account`.
    held: Mutex<usize>,
    max: AtomicUsize,
    users: Mutex<HashMap<String, Weak<User>>>,
}

/// The resources of one user's queries.
#[derive(Debug)]
struct User {
    held: AtomicUsize,
    file_reads: Arc<Semaphore>,
}

impl SharedMemory {
    /// Creates a budget of `bytes_max`.
    pub fn new(bytes_max: usize) -> Self {
        Self { max: AtomicUsize::new(bytes_max), ..Self::default() }
    }

    /// Changes the limit. Existing reservations stay valid.
    pub fn set_max(&self, bytes_max: usize) {
        self.max.store(bytes_max, Ordering::Relaxed);
    }

    /// The reserved bytes.
    pub fn bytes(&self) -> usize {
        *self.held.lock()
    }

    /// The limit in bytes.
    pub fn max(&self) -> usize {
        self.max.load(Ordering::Relaxed)
    }

    fn user(&self, name: &str) -> Arc<User> {
        let mut users = self.users.lock();
        users.get(name).and_then(Weak::upgrade).unwrap_or_else(|| {
            let user = Arc::new(User { held: 0.into(), file_reads: Arc::new(Semaphore::new(USER_FILE_READS_MAX)) });
            users.retain(|_, user| user.strong_count() > 0);
            users.insert(name.to_owned(), Arc::downgrade(&user));
            user
        })
    }
}

/// One query's part of the shared memory. It refuses all requests once the query has ended.
#[derive(Debug)]
pub(crate) struct Account {
    shared: Arc<SharedMemory>,
    /// Without a user, the query may use all free memory.
    user_name: Option<String>,
    /// Resolved on first use, because lookups reserve nothing.
    user: OnceLock<Arc<User>>,
    held: AtomicUsize,
    peak: AtomicUsize,
    ended: CancellationToken,
    reads_files_inline: AtomicBool,
}

impl Account {
    pub(super) fn new(shared: Arc<SharedMemory>, user_name: Option<String>, ended: CancellationToken) -> Arc<Self> {
        let (user, reads_files_inline) = (OnceLock::new(), AtomicBool::new(false));
        Arc::new(Self { shared, user_name, user, held: 0.into(), peak: 0.into(), ended, reads_files_inline })
    }

    /// Makes the query read and decode history on its own thread, and therefore at that thread's priority.
    pub(crate) fn read_files_inline(&self) {
        self.reads_files_inline.store(true, Ordering::Relaxed);
    }

    pub(crate) fn reads_files_inline(&self) -> bool {
        self.reads_files_inline.load(Ordering::Relaxed)
    }

    /// An empty reservation for scan buffers. They do not count against the limit of the query's operators.
    pub(crate) fn reservation(self: &Arc<Self>) -> Reservation {
        Reservation::new(Some(Arc::clone(self) as _))
    }

    /// The user's permits for reading history files.
    pub(crate) fn file_reads(&self) -> Arc<Semaphore> {
        Arc::clone(&self.user().file_reads)
    }

    /// Fails if the query has ended.
    pub(crate) fn check_running(&self) -> Result<(), Refused> {
        if self.ended.is_cancelled() { Err(Refused::Cancelled) } else { Ok(()) }
    }

    pub(super) fn bytes(&self) -> usize {
        self.held.load(Ordering::Relaxed)
    }

    pub(super) fn peak_bytes(&self) -> usize {
        self.peak.load(Ordering::Relaxed)
    }

    /// Records memory that is already allocated, even beyond the limit.
    pub(super) fn force(&self, bytes: usize) {
        self.add(&mut self.shared.held.lock(), bytes);
    }

    fn user(&self) -> &User {
        self.user.get_or_init(|| self.shared.user(self.user_name.as_deref().unwrap_or_default()))
    }

    fn add(&self, total: &mut usize, bytes: usize) {
        *total += bytes;
        self.user().held.fetch_add(bytes, Ordering::Relaxed);
        self.peak.fetch_max(self.held.fetch_add(bytes, Ordering::Relaxed) + bytes, Ordering::Relaxed);
    }
}

impl Budget for Account {
    fn reserve(&self, bytes: usize) -> Result<(), Refused> {
        self.check_running()?;
        let mut total = self.shared.held.lock();
        let (max, of_user, of_query) = (self.shared.max(), self.user().held.load(Ordering::Relaxed), self.bytes());
        let available = max.saturating_sub(*total - of_user);
        let is_favored = of_query == of_user || of_query.saturating_add(bytes) <= SMALL_QUERY_BYTES;
        let share = match self.user_name {
            None => available,
            Some(_) if is_favored => available - available / 8,
            Some(_) => share(available),
        };
        if bytes > share.saturating_sub(of_user) {
            return Err(Refused::Exhausted { used: *total, max, share });
        }
        self.add(&mut total, bytes);
        Ok(())
    }

    fn release(&self, bytes: usize) {
        let mut total = self.shared.held.lock();
        *total -= bytes;
        self.user().held.fetch_sub(bytes, Ordering::Relaxed);
        self.held.fetch_sub(bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1024 * 1024;

    #[test]
    fn each_user_leaves_memory_for_other_users_and_small_queries() {
        let shared = Arc::new(SharedMemory::new(128 * MIB));
        let reserve = |user: &str, mib: usize| {
            let mut memory = Account::new(Arc::clone(&shared), Some(user.into()), Default::default()).reservation();
            memory.resize(mib * MIB).map(|()| memory)
        };
        assert!(reserve("ann", 112).is_ok() && reserve("ann", 113).is_err());
        let ann = [48, 48].map(|mib| reserve("ann", mib).unwrap());
        let refused = Refused::Exhausted { used: 96 * MIB, max: 128 * MIB, share: 96 * MIB };
        assert_eq!(reserve("ann", 2).unwrap_err(), refused);
        assert!(reserve("ann", 1).is_ok());
        let bob = [12, 12].map(|mib| reserve("bob", mib).unwrap());
        assert!(reserve("bob", 2).is_err() && reserve("eve", 7).is_ok());
        drop((ann, bob));
        assert_eq!(shared.bytes(), 0);
    }
}
