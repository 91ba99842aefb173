//! A thread pool for async tasks that may run for a long time without yielding.
//!
//! A few threads share the tasks while each yields promptly. If a task blocks its thread while others wait, the pool
//! starts a replacement; the blocked thread exits afterwards if it is surplus. Up to the thread limit, a task therefore
//! delays only itself.
//!
//! Long-running tasks move to a separate lane of low-priority threads. A thread whose task does not yield gets the same
//! low priority.
//!
//! Tasks can use tokio's timers and channels.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use async_task::{Builder, FallibleTask, Runnable};
use futures::FutureExt;
use parking_lot::{Condvar, Mutex, MutexGuard};
use rustix::process::{Pid, setpriority_process};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// The total poll time after which a task moves to the long lane.
const SHORT: Duration = Duration::from_millis(100);

/// How long the short lane may make no progress before it gets another thread.
const SHORT_STALL_TIMEOUT: Duration = Duration::from_millis(25);

/// How long the long lane may make no progress before it gets another thread. Its tasks are not urgent, and more
/// threads than CPUs would not speed them up.
const LONG_STALL_TIMEOUT: Duration = Duration::from_millis(500);

/// How often shutdown checks whether all threads have exited.
const END_POLL: Duration = Duration::from_millis(10);

/// The nice value of long tasks: a tenth of a normal thread's share of a contended core.
pub(crate) const LONG_NICE: i32 = 10;

/// The number of cores that the process may use.
pub fn cores() -> usize {
    static CORES: LazyLock<usize> = LazyLock::new(|| std::thread::available_parallelism().map_or(1, usize::from));
    *CORES
}

/// The time for which some tasks have run, which decides their lane. Clones share it, so that splitting a job into many
/// tasks does not raise its priority.
#[derive(Debug, Clone, Default)]
pub struct TimeUsed(Arc<AtomicU64>);

/// The size of each lane of a pool.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    /// The normal number of threads.
    pub threads: usize,
    /// The maximum number of threads, including blocked ones.
    pub threads_max: usize,
    /// The stack size of each thread. Untouched pages use no memory.
    pub stack_bytes: usize,
}

/// A pool with one lane for short tasks and one for long ones. `J` labels each task. Clones share the pool.
pub struct ThreadPool<J>(Arc<Inner<J>>);

struct Inner<J> {
    name: &'static str,
    size: Size,
    short: Lane<J>,
    long: Lane<J>,
    /// The runtime that drives the tasks' timers.
    timers: tokio::runtime::Handle,
    closed: CancellationToken,
}

/// A run queue and its threads.
struct Lane<J> {
    queue: Mutex<Queue<J>>,
    work: Condvar,
    /// Notified when tasks are queued and all threads are busy.
    crowded: Notify,
    patience: Duration,
    nice: i32,
}

/// A task's metadata.
struct Task<J> {
    job: J,
    /// Its total poll time in microseconds.
    had_us: Arc<AtomicU64>,
}

struct Queue<J> {
    ready: VecDeque<Runnable<Task<J>>>,
    at_work: BTreeMap<u64, RunningTask<J>>,
    /// Deprioritized threads. Their priority cannot be raised again, so each exits after its current poll.
    slow: BTreeSet<u64>,
    threads: usize,
    idle: usize,
    /// The number of completed polls.
    turns: u64,
    next: u64,
}

/// A task that is being polled.
#[derive(Debug, Clone)]
pub struct RunningTask<J> {
    /// The task's label.
    pub job: J,
    /// When this poll started.
    pub since: Instant,
    /// The kernel's thread id, if available.
    pub thread: Option<i32>,
}

impl<J> Queue<J> {
    /// Lowers the priority of threads whose current poll has run for too long.
    fn slow_down(&mut self) {
        let Self { at_work, slow, .. } = self;
        for (number, one) in at_work.iter().filter(|(_, one)| one.since.elapsed() >= SHORT) {
            if !slow.contains(number) && one.thread.is_some_and(|thread| set_nice(thread, LONG_NICE)) {
                slow.insert(*number);
            }
        }
    }
}

/// Sets a thread's nice value, and returns whether that succeeded.
fn set_nice(thread: i32, nice: i32) -> bool {
    Pid::from_raw(thread).is_some_and(|thread| setpriority_process(Some(thread), nice).is_ok())
}

/// How a task ended.
#[derive(Debug, PartialEq, Eq)]
pub enum Ended {
    /// It ran to completion.
    Done,
    /// It panicked with this message.
    Panicked(String),
    /// The pool was closed first.
    Closed,
}

type Outcome = Result<Option<()>, Box<dyn std::any::Any + Send>>;

/// A handle to a task. Dropping it cancels the task at its next await point.
pub struct Job<J>(FallibleTask<Outcome, Task<J>>);

impl<J> std::fmt::Debug for Job<J> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Job")
    }
}

impl<J> std::fmt::Debug for ThreadPool<J> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Crew").field("name", &self.0.name).field("size", &self.0.size).finish_non_exhaustive()
    }
}

impl<J> Clone for ThreadPool<J> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<J: Clone + Send + Sync + 'static> ThreadPool<J> {
    /// Creates a pool whose threads are called `name`. Workers start on demand.
    ///
    /// # Errors
    ///
    /// If the timer thread cannot be started.
    pub fn new(name: &'static str, size: Size) -> std::io::Result<Self> {
        let timers = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        let inner = Arc::new(Inner {
            name,
            size,
            short: Lane::new(SHORT_STALL_TIMEOUT, 0),
            long: Lane::new(LONG_STALL_TIMEOUT, LONG_NICE),
            timers: timers.handle().clone(),
            closed: CancellationToken::new(),
        });
        let (crew, working) = (Self(Arc::clone(&inner)), Arc::clone(&inner));
        let watched = async move {
            let both = async { tokio::join!(watch(&inner, Inner::short), watch(&inner, Inner::long)) };
            inner.closed.run_until_cancelled(both).await.is_none()
        };
        let keep_time = move || {
            timers.block_on(watched);
            // Keep driving timers until all workers exit: using a timer after shutdown panics.
            while working.has_threads() {
                timers.block_on(async { tokio::time::sleep(END_POLL).await });
            }
        };
        std::thread::Builder::new().name(format!("{name}-timers")).spawn(keep_time)?;
        Ok(crew)
    }

    /// Starts a task, and adds the time for which it runs to `used`.
    pub fn spawn(&self, job: J, used: TimeUsed, task: impl Future<Output = ()> + Send + 'static) -> Job<J> {
        let (closed, TimeUsed(had_us)) = (self.0.closed.clone(), used);
        let task = measured(Box::pin(closed.run_until_cancelled_owned(task)), Arc::clone(&had_us));
        let task = AssertUnwindSafe(task).catch_unwind();
        let inner = Arc::clone(&self.0);
        let schedule = move |runnable| schedule(&inner, runnable);
        let (runnable, task) = Builder::new().metadata(Task { job, had_us }).spawn(|_| task, schedule);
        runnable.schedule();
        Job(task.fallible())
    }

    /// The tasks that are being polled right now.
    pub fn at_work(&self) -> Vec<RunningTask<J>> {
        let of = |lane: &Lane<J>| lane.lock().at_work.values().cloned().collect::<Vec<_>>();
        [of(&self.0.short), of(&self.0.long)].concat()
    }

    /// Cancels all tasks at their next await point. Does not wait for blocked threads.
    pub fn close(&self) {
        self.0.closed.cancel();
        for lane in [&self.0.short, &self.0.long] {
            let left = std::mem::take(&mut lane.lock().ready);
            // Drop outside the lock, because dropping a task may wake others.
            drop(left);
            lane.work.notify_all();
        }
    }
}

impl<J> Lane<J> {
    fn new(patience: Duration, nice: i32) -> Self {
        let queue = Queue {
            ready: VecDeque::new(),
            at_work: BTreeMap::new(),
            slow: BTreeSet::new(),
            threads: 0,
            idle: 0,
            turns: 0,
            next: 0,
        };
        Self { queue: Mutex::new(queue), work: Condvar::new(), crowded: Notify::new(), patience, nice }
    }

    fn lock(&self) -> MutexGuard<'_, Queue<J>> {
        self.queue.lock()
    }
}

impl<J> Inner<J> {
    fn short(&self) -> &Lane<J> {
        &self.short
    }

    fn long(&self) -> &Lane<J> {
        &self.long
    }

    /// Whether a thread has a task, or has not ended yet.
    fn has_threads(&self) -> bool {
        [&self.short, &self.long].iter().any(|lane| {
            let queue = lane.lock();
            queue.threads > 0 || !queue.at_work.is_empty()
        })
    }
}

/// Selects a lane of a pool.
type LaneSelector<J> = fn(&Inner<J>) -> &Lane<J>;

/// Runs `task`, adding the duration of each poll to `had_us`.
async fn measured<T>(mut task: Pin<Box<impl Future<Output = T>>>, had_us: Arc<AtomicU64>) -> T {
    poll_fn(|context| {
        let began = Instant::now();
        let polled = task.as_mut().poll(context);
        had_us.fetch_add(u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
        polled
    })
    .await
}

fn schedule<J: Clone + Send + Sync + 'static>(inner: &Arc<Inner<J>>, runnable: Runnable<Task<J>>) {
    if inner.closed.is_cancelled() {
        // Dropping the runnable cancels the task.
        return drop(runnable);
    }
    let had = Duration::from_micros(runnable.metadata().had_us.load(Ordering::Relaxed));
    let which: LaneSelector<J> = if had < SHORT { Inner::short } else { Inner::long };
    let lane = which(inner);
    let mut queue = lane.lock();
    // Check again under the lock: a task queued after `close` has drained the queue would never run.
    if inner.closed.is_cancelled() {
        drop(queue);
        return drop(runnable);
    }
    queue.ready.push_back(runnable);
    // Notified threads count as idle until they wake, and each will take one queued task.
    if queue.ready.len() <= queue.idle {
        lane.work.notify_one();
    } else if queue.threads < inner.size.threads {
        add_thread(inner, which, &mut queue);
    } else {
        lane.crowded.notify_one();
    }
}

fn add_thread<J: Clone + Send + Sync + 'static>(inner: &Arc<Inner<J>>, which: LaneSelector<J>, queue: &mut Queue<J>) {
    queue.next += 1;
    let (number, own) = (queue.next, Arc::clone(inner));
    let thread = std::thread::Builder::new().name(inner.name.to_owned()).stack_size(inner.size.stack_bytes);
    match thread.spawn(move || work(&own, which, number)) {
        Ok(_) => queue.threads += 1,
        // The existing threads keep running, and the next queued task retries.
        Err(error) => tracing::warn!(%error, name = inner.name, "cannot start a thread"),
    }
}

/// Adds a thread whenever tasks are queued and no poll has completed for a while.
async fn watch<J: Clone + Send + Sync + 'static>(inner: &Arc<Inner<J>>, which: LaneSelector<J>) {
    let lane = which(inner);
    loop {
        lane.crowded.notified().await;
        loop {
            let before = lane.lock().turns;
            tokio::time::sleep(lane.patience).await;
            let mut queue = lane.lock();
            if queue.ready.is_empty() {
                break;
            }
            if queue.turns == before && queue.threads < inner.size.threads_max {
                if lane.nice == 0 {
                    queue.slow_down();
                }
                add_thread(inner, which, &mut queue);
            }
        }
    }
}

/// A worker's loop. It exits when the pool closes, enough other threads are idle, or it was deprioritized.
fn work<J: Clone + Send + Sync + 'static>(inner: &Arc<Inner<J>>, which: LaneSelector<J>, number: u64) {
    let (lane, thread) = (which(inner), own_thread_id());
    if let Some(own) = thread.filter(|_| lane.nice > 0) {
        // On failure, the thread keeps its normal priority.
        set_nice(own, lane.nice);
    }
    let mut queue = lane.lock();
    loop {
        if let Some(runnable) = queue.ready.pop_front() {
            let (job, since) = (runnable.metadata().job.clone(), Instant::now());
            queue.at_work.insert(number, RunningTask { job, since, thread });
            drop(queue);
            // Poll inside a runtime, so that tokio's cooperative budget makes the task yield.
            inner.timers.block_on(async { runnable.run() });
            queue = lane.lock();
            queue.at_work.remove(&number);
            queue.turns += 1;
            if queue.slow.remove(&number) {
                queue.threads -= 1;
                if !queue.ready.is_empty() && queue.idle == 0 && queue.threads < inner.size.threads {
                    add_thread(inner, which, &mut queue);
                }
                return;
            }
            continue;
        }
        if inner.closed.is_cancelled() || queue.idle >= inner.size.threads {
            queue.threads -= 1;
            return;
        }
        queue.idle += 1;
        lane.work.wait(&mut queue);
        queue.idle -= 1;
    }
}

/// The kernel's id of this thread.
fn own_thread_id() -> Option<i32> {
    let own = std::fs::read_link("/proc/thread-self").ok()?;
    own.file_name()?.to_str()?.parse().ok()
}

impl<J> Job<J> {
    /// Waits for the task to end.
    pub async fn ended(&mut self) -> Ended {
        match (&mut self.0).await {
            Some(Ok(Some(()))) => Ended::Done,
            Some(Err(panic)) => Ended::Panicked(panic_message(panic.as_ref())),
            None | Some(Ok(None)) => Ended::Closed,
        }
    }
}

fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;

    const SIZE: Size = Size { threads: 2, threads_max: 5, stack_bytes: 1 << 20 };

    #[tokio::test]
    async fn blocking_task_does_not_stall_other_tasks() {
        let crew = ThreadPool::new("test", SIZE).unwrap();
        let goes_on = Arc::new(AtomicBool::new(true));
        let hold = |job: u32| {
            let goes_on = Arc::clone(&goes_on);
            crew.spawn(job, TimeUsed::default(), async move {
                while goes_on.load(Ordering::Relaxed) {
                    std::thread::sleep(Duration::from_millis(1));
                }
            })
        };
        let mut held: Vec<_> = (0..4).map(hold).collect();
        for job in 10..20 {
            let task = async { tokio::time::sleep(Duration::from_millis(1)).await };
            assert_eq!(crew.spawn(job, TimeUsed::default(), task).ended().await, Ended::Done);
        }
        assert_eq!(crew.at_work().iter().filter(|at_work| at_work.job < 4).count(), 4);
        goes_on.store(false, Ordering::Relaxed);
        for job in &mut held {
            assert_eq!(job.ended().await, Ended::Done);
        }
    }

    #[tokio::test]
    async fn new_task_does_not_queue_behind_long_tasks() {
        let crew = ThreadPool::new("test", Size { threads: 1, threads_max: 1, ..SIZE }).unwrap();
        let (turns, begun) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
        let long = |_| {
            let (turns, begun) = (Arc::clone(&turns), Arc::clone(&begun));
            crew.spawn(0, TimeUsed::default(), async move {
                begun.fetch_add(1, Ordering::Relaxed);
                loop {
                    std::thread::sleep(SHORT);
                    turns.fetch_add(1, Ordering::Relaxed);
                    tokio::task::yield_now().await;
                }
            })
        };
        let _long: Vec<_> = (0..20).map(long).collect();
        while begun.load(Ordering::Relaxed) < 20 {
            tokio::time::sleep(SHORT).await;
        }
        let before = turns.load(Ordering::Relaxed);
        assert_eq!(crew.spawn(1, TimeUsed::default(), async {}).ended().await, Ended::Done);
        assert!(turns.load(Ordering::Relaxed) - before <= 3, "the new task waited for all busy tasks");
    }

    #[tokio::test]
    async fn parts_of_a_long_job_have_low_priority() {
        let crew = ThreadPool::new("test", SIZE).unwrap();
        let nice = async |used: &TimeUsed| {
            let (sender, nice) = tokio::sync::oneshot::channel();
            let own = || rustix::process::getpriority_process(own_thread_id().and_then(Pid::from_raw)).unwrap();
            let _job = crew.spawn((), used.clone(), async move { sender.send(own()).unwrap() });
            nice.await.unwrap()
        };
        let (long, normal) = (TimeUsed::default(), nice(&TimeUsed::default()).await);
        crew.spawn((), long.clone(), async { std::thread::sleep(SHORT) }).ended().await;
        assert_eq!(nice(&long).await, LONG_NICE.max(normal));
        assert_eq!(nice(&TimeUsed::default()).await, normal);
    }

    #[tokio::test]
    async fn endless_task_yields_when_its_tokio_budget_runs_out() {
        let crew = ThreadPool::new("test", Size { threads: 1, threads_max: 1, ..SIZE }).unwrap();
        let mut endless = crew.spawn((), TimeUsed::default(), async {
            loop {
                tokio::task::consume_budget().await;
            }
        });
        assert_eq!(crew.spawn((), TimeUsed::default(), async {}).ended().await, Ended::Done);
        crew.close();
        assert_eq!(endless.ended().await, Ended::Closed);
    }

    #[tokio::test]
    async fn panics_and_pool_closure_are_reported() {
        let crew = ThreadPool::new("test", SIZE).unwrap();
        let panicked = crew.spawn((), TimeUsed::default(), async { panic!("planted") }).ended().await;
        assert_eq!(panicked, Ended::Panicked("planted".into()));
        let mut waits = crew.spawn((), TimeUsed::default(), std::future::pending());
        crew.close();
        assert_eq!(waits.ended().await, Ended::Closed);
        assert_eq!(crew.spawn((), TimeUsed::default(), async {}).ended().await, Ended::Closed);
    }

    #[tokio::test]
    async fn dropping_a_job_cancels_its_task() {
        let crew = ThreadPool::new("test", SIZE).unwrap();
        let (kept, dropped) = tokio::sync::oneshot::channel::<()>();
        let job = crew.spawn((), TimeUsed::default(), async move {
            let _kept = kept;
            std::future::pending::<()>().await;
        });
        drop(job);
        assert!(dropped.await.is_err());
    }

    /// Simulates a query that is computing during shutdown and then sleeps.
    #[tokio::test]
    async fn sleeping_after_the_pool_closes_does_not_panic() {
        let crew = ThreadPool::new("test", SIZE).unwrap();
        let (begun, go_on) = (Arc::new(Notify::new()), Arc::new(AtomicBool::new(false)));
        let (begins, goes_on) = (Arc::clone(&begun), Arc::clone(&go_on));
        let mut sleeps = crew.spawn((), TimeUsed::default(), async move {
            begins.notify_one();
            while !goes_on.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_millis(1));
            }
            tokio::time::sleep(Duration::from_secs(60)).await;
        });
        begun.notified().await;
        crew.close();
        // Give the timer thread time to exit prematurely.
        tokio::time::sleep(SHORT).await;
        go_on.store(true, Ordering::Relaxed);
        assert_eq!(sleeps.ended().await, Ended::Closed);
    }
}
