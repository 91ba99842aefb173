//! The table of simulated file descriptors, and their edge-triggered registrations with epoll.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use crate::network::SocketId;
use crate::process::Process;

pub(crate) type Fd = libc::c_int;

/// Simulated descriptors are numbered from here, above all real ones. A number is never used again.
const FIRST_FD: Fd = 1 << 30;

/// What a descriptor refers to. Those that are no sockets are named by their first descriptor.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Object {
    Epoll(Fd),
    EventFd(Fd),
    Socket(SocketId),
}

/// The key of a registration: the object, the epoll instance, and the registered descriptor.
type Registration = (Object, Fd, Fd);

fn registrations_of(object: Object) -> RangeInclusive<Registration> {
    (object, 0, 0)..=(object, Fd::MAX, Fd::MAX)
}

#[derive(Debug, Default)]
pub(crate) struct Descriptors {
    opened: Fd,
    open: BTreeMap<Fd, (Object, Process)>,
    /// The number of descriptors of each object.
    references: BTreeMap<Object, usize>,
    tokens: BTreeMap<Registration, u64>,
    /// Each epoll instance's descriptors that have changed since it last reported them.
    ready: BTreeSet<(Fd, Fd)>,
}

impl Descriptors {
    /// Opens a descriptor for the object that `object` derives from its number.
    pub(crate) fn open(&mut self, process: Process, object: impl FnOnce(Fd) -> Object) -> Fd {
        let fd = FIRST_FD + self.opened;
        self.opened += 1;

        let object = object(fd);
        self.open.insert(fd, (object, process));
        *self.references.entry(object).or_default() += 1;
        fd
    }

    pub(crate) fn object(&self, fd: Fd) -> Option<Object> {
        self.open.get(&fd).map(|(object, _)| *object)
    }

    pub(crate) fn of_process(&self, process: Process) -> Vec<Fd> {
        self.open.iter().filter(|(_, (_, owner))| *owner == process).map(|(fd, _)| *fd).collect()
    }

    /// Returns the object if this was its last descriptor.
    pub(crate) fn close(&mut self, fd: Fd) -> Option<Object> {
        let (object, _) = self.open.remove(&fd)?;
        self.tokens.extract_if(registrations_of(object), |(.., registered), _| *registered == fd).for_each(drop);

        let references = self.references.get_mut(&object)?;
        *references -= 1;
        (*references == 0).then(|| self.references.remove(&object)).map(|_| object)
    }

    pub(crate) fn register(&mut self, registration: Registration, token: u64) {
        self.tokens.insert(registration, token);
    }

    pub(crate) fn deregister(&mut self, registration: Registration) {
        self.tokens.remove(&registration);
    }

    /// Queues an event with each epoll instance that watches `object`, and calls `wake` for it.
    pub(crate) fn mark_ready(&mut self, object: Object, mut wake: impl FnMut(Fd)) {
        for (&(_, epoll, fd), _) in self.tokens.range(registrations_of(object)) {
            self.ready.insert((epoll, fd));
            wake(epoll);
        }
    }

    /// Takes the next queued event that is still registered, and returns its object and token.
    pub(crate) fn pop_ready(&mut self, epoll: Fd) -> Option<(Object, u64)> {
        loop {
            let &(_, fd) = self.ready.range((epoll, 0)..=(epoll, Fd::MAX)).next()?;
            self.ready.remove(&(epoll, fd));
            if let Some(object) = self.object(fd)
                && let Some(token) = self.tokens.get(&(object, epoll, fd))
            {
                return Some((object, *token));
            }
        }
    }
}
