//! Threads, and the futex on which Rust's locks, channels and parking rest.

use std::ffi::{c_int, c_long, c_void};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, LazyLock};

use libc::{pthread_attr_t, pthread_key_t, pthread_t, timespec};
use rustix::io::Errno;

use super::time::{deadline_after, deadline_at};
use super::{Failure, Outcome, machine, real};
use crate::caller::{self, Caller, Woken};
use crate::fair_locks;
use crate::gate::Gate;
use crate::scheduler::Event;

pub(super) type Start = unsafe extern "C" fn(*mut c_void) -> *mut c_void;

struct NewThread {
    gate: Arc<Gate>,
    start: Start,
    argument: *mut c_void,
}

/// A key's destructor runs after those of Rust's thread-local values, which still belong to the simulation.
static EXIT_KEY: LazyLock<pthread_key_t> = LazyLock::new(|| {
    let mut key = 0;
    // SAFETY: `key` is a place for the result.
    assert_eq!(unsafe { libc::pthread_key_create(&raw mut key, Some(exit_thread)) }, 0, "no key is left");
    key
});

extern "C" fn exit_thread(_: *mut c_void) {
    // SAFETY: It has no preconditions.
    Caller::expect().exit(unsafe { libc::pthread_self() });
}

unsafe extern "C" fn run_thread(thread: *mut c_void) -> *mut c_void {
    // SAFETY: `pthread_create` has passed this box, and does not use it again.
    let NewThread { gate, start, argument } = *unsafe { Box::from_raw(thread.cast::<NewThread>()) };
    // SAFETY: The key exists. Its value is never read, and only has to differ from null.
    assert_eq!(unsafe { libc::pthread_setspecific(*EXIT_KEY, std::ptr::dangling()) }, 0, "out of memory");

    caller::admit(&gate);
    fair_locks::disable();
    // SAFETY: The thread's creator has asked for this call.
    unsafe { start(argument) }
}

pub(super) unsafe fn pthread_create(
    caller: &Caller,
    thread: *mut pthread_t,
    options: *const pthread_attr_t,
    start: Start,
    argument: *mut c_void,
) -> Outcome<c_int> {
    let gate = Arc::<Gate>::default();
    let new = Box::into_raw(Box::new(NewThread { gate: Arc::clone(&gate), start, argument }));
    // SAFETY: The caller's pointers are valid, and `run_thread` takes the box.
    let error = unsafe { real::pthread_create(thread, options, run_thread, new.cast()) };
    assert_eq!(error, 0, "the machine refuses another thread");

    let mut kernel = caller.kernel();
    let process = kernel.current_process();
    kernel.scheduler.add(process, gate);
    // SAFETY: The real function has written it.
    kernel.real_threads.insert(unsafe { *thread });
    Ok(0)
}

pub(super) fn pthread_join(caller: &Caller, thread: pthread_t, _output: *mut *mut c_void) -> Outcome<c_int> {
    if caller.kernel().real_threads.contains(&thread) {
        caller.wait(Event::Exit(thread), None);
    }
    // The real thread is about to end.
    Err(Failure::NotSimulated)
}

pub(super) fn sched_yield(caller: &Caller) -> Outcome<c_int> {
    caller.yield_now();
    Ok(0)
}

#[allow(clippy::too_many_arguments, reason = "a system call has six")]
pub(super) unsafe fn syscall(
    caller: &Caller,
    number: c_long,
    a: usize,
    b: usize,
    c: usize,
    d: usize,
    _e: usize,
    _f: usize,
) -> Outcome<c_long> {
    match number {
        // SAFETY: These are the arguments of that system call.
        libc::SYS_futex => unsafe { futex(caller, a as *mut u32, b as c_int, c as u32, d as *const timespec) },
        libc::SYS_getrandom => {
            // SAFETY: Likewise.
            unsafe { machine::getrandom(caller, a as *mut c_void, b, 0) }.map(|bytes| bytes as c_long)
        }
        _ => Err(Failure::NotSimulated),
    }
}

unsafe fn futex(
    caller: &Caller,
    word: *mut u32,
    operation: c_int,
    value: u32,
    timeout: *const timespec,
) -> Outcome<c_long> {
    let event = Event::Futex(word.addr());
    let deadline = match operation & !libc::FUTEX_PRIVATE_FLAG {
        libc::FUTEX_WAKE => return Ok(caller.kernel().scheduler.wake(event, value as usize) as c_long),
        // SAFETY: A wait's timeout is valid or null.
        libc::FUTEX_WAIT => unsafe { timeout.as_ref() }.map(|timeout| deadline_after(caller, timeout)),
        // SAFETY: Likewise.
        libc::FUTEX_WAIT_BITSET => unsafe { timeout.as_ref() }.map(deadline_at),
        other => panic!("the futex operation {other} is not simulated"),
    };

    // SAFETY: A wait's word is valid, and accessed only atomically.
    if unsafe { AtomicU32::from_ptr(word) }.load(Ordering::SeqCst) != value {
        return Err(Errno::AGAIN.into());
    }
    match caller.wait(event, deadline) {
        Woken::ByEvent => Ok(0),
        Woken::ByDeadline => Err(Errno::TIMEDOUT.into()),
    }
}
