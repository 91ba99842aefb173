//! Where a real thread waits for its turn.

use std::sync::atomic::{AtomicU32, Ordering};

use rustix::thread::futex;

const CLOSED: u32 = 0;
const OPEN: u32 = 1;
const CLOSED_FOREVER: u32 = 2;

#[derive(Debug, Default)]
pub(crate) struct Gate(AtomicU32);

impl Gate {
    pub(crate) fn open(&self) {
        self.set(OPEN);
    }

    pub(crate) fn close_forever(&self) {
        self.set(CLOSED_FOREVER);
    }

    fn set(&self, state: u32) {
        self.0.store(state, Ordering::Release);
        futex::wake(&self.0, futex::Flags::PRIVATE, 1).expect("the word is valid");
    }

    /// Waits until the gate is open, and closes it again.
    pub(crate) fn pass(&self) {
        loop {
            match self.0.swap(CLOSED, Ordering::Acquire) {
                OPEN => return,
                // An error means that the state has changed, or that a signal has arrived.
                CLOSED => drop(futex::wait(&self.0, futex::Flags::PRIVATE, CLOSED, None)),
                _ => break,
            }
        }
        // Thousands of threads that wait for a futex would slow down every other one.
        loop {
            // SAFETY: It has no preconditions.
            unsafe { libc::pause() };
        }
    }
}
