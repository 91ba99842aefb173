//! Fault injection: a debug build stops itself with SIGSTOP at the step that `UNUM_PLANTED_STOP` names.
//!
//! A test then kills the agent, or kills the database or a replica and continues the agent with SIGCONT. This follows
//! `unum_common::fault_injection`, on which client crates cannot depend.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::process::{Signal, getpid, kill_process};

/// Another thread may receive the signal, so this one must not run ahead meanwhile.
const DELIVERY_PAUSE: Duration = Duration::from_millis(100);

/// Stops the process the first time that it reaches the planted step.
pub(super) fn stop_if_planted(step: &str) {
    static HAS_STOPPED: AtomicBool = AtomicBool::new(false);
    if cfg!(debug_assertions)
        && std::env::var_os("UNUM_PLANTED_STOP").is_some_and(|planted| planted == step)
        && !HAS_STOPPED.swap(true, Ordering::Relaxed)
    {
        match kill_process(getpid(), Signal::STOP) {
            Ok(()) => std::thread::sleep(DELIVERY_PAUSE),
            Err(error) => tracing::error!(%error, step, "cannot stop at the planted step"),
        }
    }
}
