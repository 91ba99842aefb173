//! A simulated thread's access to the kernel, and the handover from one real thread to the next.

use std::cell::Cell;
use std::sync::{Arc, LazyLock, Mutex, MutexGuard};
use std::time::Duration;

use crate::gate::Gate;
use crate::host::Host;
use crate::kernel::Kernel;
use crate::scheduler::Event;

/// The lock is never contended, because only one simulated thread runs.
static KERNEL: LazyLock<Mutex<Kernel>> = LazyLock::new(|| Mutex::new(Kernel::new(0)));

thread_local! {
    /// Whether this thread's calls are simulated. Those that the kernel makes itself are not.
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
}

fn kernel() -> MutexGuard<'static, Kernel> {
    KERNEL.lock().expect("the kernel has not panicked")
}

/// Takes the first thread out of the simulation when dropped. No other thread gets a turn after that.
pub(crate) struct Simulation(());

impl Drop for Simulation {
    fn drop(&mut self) {
        IS_SIMULATED.set(false);
    }
}

/// Starts a simulation whose only thread is the calling one.
pub(crate) fn begin(seed: u64) -> Simulation {
    let mut new = Kernel::new(seed);
    let process = new.add_process("simulation", Host::FIRST);
    new.scheduler.add(process, Arc::default());
    new.next_thread();

    *kernel() = new;
    IS_SIMULATED.set(true);
    Simulation(())
}

/// Makes a new thread wait for its first turn.
pub(crate) fn admit(gate: &Gate) {
    gate.pass();
    IS_SIMULATED.set(true);
}

/// Whether a wait ended with its event or with its deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Woken {
    ByEvent,
    ByDeadline,
}

/// The running simulated thread, while it is inside the kernel.
pub(crate) struct Caller(());

impl Drop for Caller {
    fn drop(&mut self) {
        IS_SIMULATED.set(true);
    }
}

impl Caller {
    /// Returns `None` if this thread is not simulated, or is already inside the kernel.
    pub(crate) fn enter() -> Option<Self> {
        if IS_SIMULATED.replace(false) { Some(Self(())) } else { None }
    }

    pub(crate) fn expect() -> Self {
        Self::enter().expect("only a simulated thread controls the simulation")
    }

    pub(crate) fn kernel(&self) -> MutexGuard<'static, Kernel> {
        kernel()
    }

    pub(crate) fn wait(&self, event: Event, deadline: Option<Duration>) -> Woken {
        self.kernel().scheduler.block_current(event, deadline);
        self.switch();
        if self.kernel().scheduler.current().has_timed_out { Woken::ByDeadline } else { Woken::ByEvent }
    }

    pub(crate) fn yield_now(&self) {
        self.kernel().scheduler.yield_current();
        self.switch();
    }

    /// Lets other threads run until it is this one's turn again.
    fn switch(&self) {
        let mut kernel = self.kernel();
        let own = Arc::clone(&kernel.scheduler.current().gate);
        let next = kernel.next_thread();
        drop(kernel);

        if !Arc::ptr_eq(&own, &next) {
            next.open();
            own.pass();
        }
    }

    /// Takes this thread out of the simulation, and lets the next one run.
    pub(crate) fn exit(self, real_thread: libc::pthread_t) {
        let mut kernel = self.kernel();
        kernel.real_threads.remove(&real_thread);
        kernel.scheduler.remove_current();
        kernel.scheduler.wake(Event::Exit(real_thread), usize::MAX);
        let next = kernel.next_thread();
        drop(kernel);

        std::mem::forget(self);
        next.open();
    }
}
