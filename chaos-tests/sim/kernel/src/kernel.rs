//! The state of a simulation, and the loop that advances it.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use std::time::Duration;

use rand::SeedableRng;
use rand::rngs::SmallRng;

use crate::descriptors::{Descriptors, Fd, Object};
use crate::gate::Gate;
use crate::host::Host;
use crate::network::Network;
use crate::process::Process;
use crate::scheduler::{Event, Scheduler};

/// The time that a thread's turn takes. Its length must not depend on what the thread does, because the work of some
/// libraries varies with memory addresses.
const TURN_TIME: Duration = Duration::from_micros(1);

#[derive(Debug)]
pub(crate) struct ProcessState {
    pub(crate) name: Arc<str>,
    pub(crate) host: Host,
    pub(crate) is_alive: bool,
}

#[derive(Debug)]
pub(crate) struct Kernel {
    pub(crate) scheduler: Scheduler,
    pub(crate) descriptors: Descriptors,
    pub(crate) network: Network,
    pub(crate) random: SmallRng,
    /// Indexed by [`Process`].
    pub(crate) processes: Vec<ProcessState>,
    /// The real threads that have not exited in the simulation.
    pub(crate) real_threads: BTreeSet<libc::pthread_t>,
    /// The real files that processes have open. Closing them releases their locks.
    pub(crate) files: BTreeMap<Fd, Process>,
    /// The error of each host's wall clock.
    pub(crate) clock_errors_ns: BTreeMap<Host, i64>,
    /// What the monotonic clock adds to its readings.
    pub(crate) monotonic_lead: Duration,
    pub(crate) digest: DefaultHasher,
}

impl Kernel {
    pub(crate) fn new(seed: u64) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        Self {
            scheduler: Scheduler::default(),
            descriptors: Descriptors::default(),
            network: Network::new(SmallRng::from_rng(&mut random)),
            random,
            processes: Vec::new(),
            real_threads: BTreeSet::new(),
            files: BTreeMap::new(),
            clock_errors_ns: BTreeMap::new(),
            monotonic_lead: Duration::ZERO,
            digest: DefaultHasher::new(),
        }
    }

    pub(crate) fn digest(&self) -> u64 {
        self.digest.finish()
    }

    pub(crate) fn add_process(&mut self, name: &str, host: Host) -> Process {
        self.processes.push(ProcessState { name: name.into(), host, is_alive: true });
        Process(self.processes.len() - 1)
    }

    pub(crate) fn current_process(&mut self) -> Process {
        self.scheduler.current().process
    }

    pub(crate) fn current_host(&mut self) -> Host {
        let process = self.current_process();
        self.processes[process.0].host
    }

    /// Advances time until a thread can run, makes that the current one, and returns its gate.
    pub(crate) fn next_thread(&mut self) -> Arc<Gate> {
        self.scheduler.advance_to(self.scheduler.now() + TURN_TIME);
        loop {
            self.network.deliver(self.scheduler.now());
            self.notify_changed_sockets();
            self.scheduler.wake_overdue();

            if let Some(thread) = self.scheduler.choose(&mut self.random) {
                (thread, self.scheduler.now()).hash(&mut self.digest);
                return Arc::clone(&self.scheduler.current().gate);
            }
            let next = [self.scheduler.next_deadline(), self.network.next_delivery()].into_iter().flatten().min();
            self.scheduler.advance_to(next.expect("deadlock: every thread waits without a deadline"));
        }
    }

    pub(crate) fn notify_changed_sockets(&mut self) {
        while let Some(socket) = self.network.pop_changed() {
            self.notify(Object::Socket(socket));
        }
    }

    /// Tells the pollers of an object that its state has changed.
    pub(crate) fn notify(&mut self, object: Object) {
        self.descriptors.mark_ready(object, |epoll| {
            self.scheduler.wake(Event::Epoll(epoll), 1);
        });
    }

    pub(crate) fn close(&mut self, fd: Fd) {
        if let Some(Object::Socket(socket)) = self.descriptors.close(fd) {
            self.network.close(socket, self.scheduler.now());
        }
    }

    /// Ends the threads of a process, except the running one, and closes its descriptors.
    pub(crate) fn kill(&mut self, process: Process) {
        self.processes[process.0].is_alive = false;
        self.scheduler.kill(process);

        for fd in self.descriptors.of_process(process) {
            self.close(fd);
        }
        for (fd, _) in self.files.extract_if(.., |_, owner| *owner == process) {
            // SAFETY: The descriptor is open, and the threads that could use it never run again.
            unsafe { libc::close(fd) };
        }
    }
}
