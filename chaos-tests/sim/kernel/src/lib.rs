//! Runs unchanged threads, timers and sockets deterministically, in simulated time.
//!
//! A program that links this crate gets its own versions of some C library functions (`calls`). They behave as usual,
//! except on the threads that descend from [`run`]:
//!
//! - Only one of those threads runs at a time, until it blocks. The seed then chooses the next (`scheduler`).
//! - The clock stands still while a thread runs. When all are blocked, it jumps to the next timer or packet.
//! - TCP sockets exist only in memory (`network`), and no other kind can be opened.
//! - Random bytes come from the seed.
//!
//! Each thread belongs to a [`Process`], which can be paused or killed, and each process runs on a [`Host`].

#![cfg(all(target_os = "linux", target_env = "gnu"))]

mod caller;
mod calls;
mod descriptors;
mod fair_locks;
mod gate;
mod host;
mod kernel;
mod network;
mod process;
mod scheduler;

use std::panic::resume_unwind;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};

use self::caller::Caller;
pub use self::host::Host;
pub use self::network::Link;
pub use self::process::Process;

/// Runs `main` in a new simulation, on [`Host::FIRST`]. When it returns, the other threads stay blocked forever.
///
/// Equal seeds give equal runs, unless the code keeps state in statics. So give each run its own program.
pub fn run<T: Send>(seed: u64, main: impl FnOnce() -> T + Send) -> T {
    static ONE_AT_A_TIME: Mutex<()> = Mutex::new(());
    let _turn = ONE_AT_A_TIME.lock().unwrap_or_else(PoisonError::into_inner);

    let first_thread = || {
        make_switches_cheap();
        let _simulation = caller::begin(seed);
        fair_locks::disable();
        main()
    };
    std::thread::scope(|scope| scope.spawn(first_thread).join()).unwrap_or_else(|panic| resume_unwind(panic))
}

/// Threads inherit these settings.
fn make_switches_cheap() {
    // Waking a thread on another core takes several times as long.
    let mut cores = CpuSet::new();
    cores.set(sched_getcpu());
    sched_setaffinity(None, &cores).expect("a thread may use its present core");

    // A woken thread then does not preempt its waker, which is about to block. A refusal costs only speed.
    // SAFETY: The parameter is valid during the call.
    unsafe { libc::sched_setscheduler(0, libc::SCHED_BATCH, &libc::sched_param { sched_priority: 0 }) };
}

/// The time since the simulation began, or `None` outside one. Reading it has no effect on the run.
pub fn elapsed() -> Option<Duration> {
    Some(Caller::enter()?.kernel().scheduler.now())
}

/// A hash of every thread switch and every sent byte so far.
pub fn digest() -> u64 {
    Caller::expect().kernel().digest()
}
