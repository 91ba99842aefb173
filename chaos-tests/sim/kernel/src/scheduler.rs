//! The clock, and which threads can run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rand::Rng;

use crate::descriptors::Fd;
use crate::gate::Gate;
use crate::process::Process;

pub(crate) type ThreadId = u64;

/// What a blocked thread waits for, besides its deadline.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Event {
    Futex(usize),
    Epoll(Fd),
    Exit(libc::pthread_t),
    Nothing,
}

#[derive(Debug)]
pub(crate) struct Thread {
    pub(crate) process: Process,
    pub(crate) gate: Arc<Gate>,
    /// Whether its last wait ended with the deadline.
    pub(crate) has_timed_out: bool,
    blocked_on: Option<(Event, Option<Duration>)>,
}

#[derive(Debug, Default)]
pub(crate) struct Scheduler {
    now: Duration,
    current: ThreadId,
    last_id: ThreadId,
    threads: BTreeMap<ThreadId, Thread>,
    runnable: Vec<ThreadId>,
    waiting: BTreeSet<(Event, ThreadId)>,
    deadlines: BTreeSet<(Duration, ThreadId)>,
    /// The paused processes, each with its threads that could otherwise run.
    paused: BTreeMap<Process, Vec<ThreadId>>,
}

impl Scheduler {
    pub(crate) fn now(&self) -> Duration {
        self.now
    }

    pub(crate) fn advance_to(&mut self, time: Duration) {
        self.now = self.now.max(time);
    }

    pub(crate) fn current(&mut self) -> &mut Thread {
        self.threads.get_mut(&self.current).expect("the running thread exists")
    }

    /// Adds a runnable thread.
    pub(crate) fn add(&mut self, process: Process, gate: Arc<Gate>) {
        self.last_id += 1;
        self.threads.insert(self.last_id, Thread { process, gate, has_timed_out: false, blocked_on: None });
        self.runnable.push(self.last_id);
    }

    pub(crate) fn block_current(&mut self, event: Event, deadline: Option<Duration>) {
        self.current().blocked_on = Some((event, deadline));
        self.waiting.insert((event, self.current));
        self.deadlines.extend(deadline.map(|deadline| (deadline, self.current)));
    }

    pub(crate) fn yield_current(&mut self) {
        self.runnable.push(self.current);
    }

    pub(crate) fn remove_current(&mut self) {
        self.threads.remove(&self.current);
    }

    /// Wakes at most `limit` of the threads that wait for `event`, and returns their number.
    pub(crate) fn wake(&mut self, event: Event, limit: usize) -> usize {
        let mut woken = 0;
        while woken < limit
            && let Some(&(_, id)) = self.waiting.range((event, 0)..=(event, ThreadId::MAX)).next()
        {
            self.unblock(id, false);
            woken += 1;
        }
        woken
    }

    pub(crate) fn next_deadline(&self) -> Option<Duration> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    pub(crate) fn wake_overdue(&mut self) {
        while let Some(&(deadline, id)) = self.deadlines.first()
            && deadline <= self.now
        {
            self.unblock(id, true);
        }
    }

    fn unblock(&mut self, id: ThreadId, has_timed_out: bool) {
        let thread = self.threads.get_mut(&id).expect("a blocked thread exists");
        let Some((event, deadline)) = thread.blocked_on.take() else { return };
        thread.has_timed_out = has_timed_out;

        self.waiting.remove(&(event, id));
        if let Some(deadline) = deadline {
            self.deadlines.remove(&(deadline, id));
        }
        self.paused.get_mut(&thread.process).unwrap_or(&mut self.runnable).push(id);
    }

    /// Makes a random runnable thread the current one.
    pub(crate) fn choose(&mut self, random: &mut impl Rng) -> Option<ThreadId> {
        self.current = match self.runnable.len() {
            0 => return None,
            1 => self.runnable.remove(0),
            count => self.runnable.swap_remove(random.random_range(0..count)),
        };
        Some(self.current)
    }

    pub(crate) fn pause(&mut self, process: Process) {
        let held = self.runnable.extract_if(.., |id| self.threads[id].process == process);
        self.paused.entry(process).or_default().extend(held);
    }

    pub(crate) fn resume(&mut self, process: Process) {
        self.runnable.extend(self.paused.remove(&process).into_iter().flatten());
    }

    /// Forgets the threads of a process, except the running one. None of their destructors runs.
    pub(crate) fn kill(&mut self, process: Process) {
        let of_process = self.threads.iter().filter(|(id, thread)| thread.process == process && **id != self.current);
        let killed: Vec<ThreadId> = of_process.map(|(id, _)| *id).collect();

        self.pause(process);
        for id in killed {
            self.unblock(id, false);
            self.threads.remove(&id).expect("it was listed").gate.close_forever();
        }
        self.paused.remove(&process);
    }
}
