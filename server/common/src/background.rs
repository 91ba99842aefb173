//! Runs CPU-heavy jobs one at a time, in submission order. `docs/design/background.md` gives the reasons.
//!
//! A low-priority job gets a new thread, because an unprivileged process cannot raise a thread's priority again. A
//! blocking thread of normal priority supervises it and makes all calls into the runtime, whose locks the serving
//! threads need.

use std::panic::resume_unwind;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use cpu_time::ThreadTime;
use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::task::JoinError;

use crate::thread_pool::LONG_NICE;

/// How long a job runs before [`Turn::yield_if_due`] lets the waiting jobs go first.
const TIME_SLICE: Duration = Duration::from_millis(250);

/// The CPU priority of a job.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Priority {
    /// The same priority as the threads that serve requests.
    #[default]
    Normal,
    /// About a tenth of a serving thread's share of a contended core. Only Linux has priorities per thread.
    Low,
}

/// A queue of jobs. Clones share it.
///
/// A job must not take a lock that a serving thread waits for, or start threads, which would inherit its priority.
#[derive(Debug, Clone, Default)]
pub struct Background {
    /// Held for the running job. tokio's mutex is fair.
    queue: Arc<Mutex<()>>,
    priority: Priority,
}

impl Background {
    /// A handle to the same queue whose jobs have this priority.
    pub fn with_priority(&self, priority: Priority) -> Self {
        Self { queue: Arc::clone(&self.queue), priority }
    }

    /// Runs a job after all earlier ones. Once started, it continues even if this future is dropped.
    ///
    /// # Errors
    /// If the job panics, or the runtime shuts down.
    pub async fn run<T: Send + 'static>(
        &self,
        job: impl FnOnce(&mut Turn<'_>) -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        self.run_within(Duration::MAX, job).await
    }

    /// Like [`Self::run`], but starts beside the running job after waiting for `wait_max`.
    ///
    /// # Errors
    /// If the job panics, or the runtime shuts down.
    pub async fn run_within<T: Send + 'static>(
        &self,
        wait_max: Duration,
        job: impl FnOnce(&mut Turn<'_>) -> T + Send + 'static,
    ) -> Result<T, JoinError> {
        let Self { queue, priority } = self.clone();
        let guard = tokio::time::timeout(wait_max, Arc::clone(&queue).lock_owned()).await.ok();
        let supervisor = Supervisor { queue, guard };
        tokio::task::spawn_blocking(move || match priority {
            Priority::Normal => supervisor.run_here(job),
            Priority::Low => supervisor.run_at_low_priority(job),
        })
        .await
    }
}

/// What a paused job waits for.
type Event = BoxFuture<'static, ()>;

/// A handle with which the running job yields to queued jobs. The job must not hold a lock when it yields.
pub struct Turn<'a> {
    pause: &'a mut dyn FnMut(Event),
    priority: Priority,
    started: (Instant, ThreadTime),
}

impl<'a> Turn<'a> {
    fn new(pause: &'a mut dyn FnMut(Event), priority: Priority) -> Self {
        Self { pause, priority, started: (Instant::now(), ThreadTime::now()) }
    }

    /// Goes to the end of the queue if the time slice is used up, once `rest` has completed.
    ///
    /// `rest` gets the time for which a job of low priority did not run in this slice. That shows how busy the host is.
    pub fn yield_if_due<F: Future<Output = ()> + Send + 'static>(&mut self, rest: impl FnOnce(Duration) -> F) {
        let elapsed = self.started.0.elapsed();
        if elapsed >= TIME_SLICE {
            self.wait_for(rest(match self.priority {
                Priority::Normal => Duration::ZERO,
                Priority::Low => elapsed.saturating_sub(self.started.1.elapsed()),
            }));
        }
    }

    /// Leaves the queue until a future completes, and then rejoins it at the end.
    pub fn wait_for<T: Send + 'static>(&mut self, future: impl Future<Output = T> + Send + 'static) -> T {
        let (sender, output) = mpsc::channel();
        (self.pause)(Box::pin(async move { sender.send(future.await).expect("the job waits for the output") }));
        self.started = (Instant::now(), ThreadTime::now());
        output.recv().expect("the future has completed")
    }
}

struct Supervisor {
    queue: Arc<Mutex<()>>,
    guard: Option<OwnedMutexGuard<()>>,
}

impl Supervisor {
    fn pause(&mut self, event: Event) {
        drop(self.guard.take());
        Handle::current().block_on(async {
            event.await;
            self.guard = Some(Arc::clone(&self.queue).lock_owned().await);
        });
    }

    fn run_here<T>(mut self, job: impl FnOnce(&mut Turn<'_>) -> T) -> T {
        job(&mut Turn::new(&mut |event| self.pause(event), Priority::Normal))
    }

    fn run_at_low_priority<T: Send>(mut self, job: impl FnOnce(&mut Turn<'_>) -> T + Send) -> T {
        let mut job = Some(job);
        let mut run = |turn: &mut Turn<'_>| job.take().expect("a job runs once")(turn);
        let output = std::thread::scope(|scope| {
            let ((request, requests), (resume, resumed), run) = (mpsc::channel(), mpsc::channel(), &mut run);
            let thread = std::thread::Builder::new().name("unum-background".into()).spawn_scoped(scope, move || {
                lower_priority();
                let mut pause = |event: Event| {
                    request.send(event).ok().and_then(|()| resumed.recv().ok()).expect("the supervisor is running");
                };
                run(&mut Turn::new(&mut pause, Priority::Low))
            })?;
            for event in requests {
                self.pause(event);
                resume.send(()).expect("the job is paused");
            }
            std::io::Result::Ok(thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
        });
        output.unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot start a thread; running a background job at normal priority");
            self.run_here(run)
        })
    }
}

fn lower_priority() {
    if cfg!(target_os = "linux")
        && let Err(error) = rustix::process::nice(LONG_NICE)
    {
        tracing::debug!(%error, "cannot lower the priority of a background job");
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

    use futures::future::join_all;
    use tokio::sync::oneshot;

    use super::*;

    fn queues() -> [Background; 2] {
        [Priority::Normal, Priority::Low].map(|priority| Background::default().with_priority(priority))
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn low_priority_applies_only_to_the_job() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let ([normal, low], own) = (queues(), nice());
        let seen = low.run(move |turn| (nice(), turn.wait_for(async move { nice() }))).await.unwrap();
        assert_eq!(seen, ((own + 10).min(19), own));
        assert_eq!(normal.run(move |_| nice()).await.unwrap(), own);
    }

    #[tokio::test]
    async fn jobs_run_one_at_a_time_in_order_even_after_a_panic() {
        for queue in queues() {
            assert!(queue.run(|_| panic!("expected")).await.unwrap_err().is_panic());
            let finished = Arc::new(AtomicUsize::new(0));
            let jobs = (0..5).map(|number| {
                let finished = Arc::clone(&finished);
                queue.run(move |_| {
                    std::thread::sleep(Duration::from_millis(20 - 5 * number));
                    finished.fetch_add(1, Ordering::SeqCst)
                })
            });
            assert_eq!(Vec::from_iter(join_all(jobs).await.into_iter().flatten()), [0, 1, 2, 3, 4]);
        }
    }

    #[tokio::test]
    async fn long_running_and_blocked_jobs_yield_to_a_later_job() {
        for queue in queues() {
            let (is_done, (sender, receiver)) = (Arc::new(AtomicBool::new(false)), oneshot::channel());
            let seen = Arc::clone(&is_done);
            let long = queue.run(move |turn| {
                while !seen.load(Ordering::SeqCst) {
                    std::thread::sleep(Duration::from_millis(5));
                    turn.yield_if_due(async |_| {});
                }
            });
            let waiting = queue.run(|turn| turn.wait_for(receiver));
            let later = queue.run(move |_| is_done.store(sender.send(7).is_ok(), Ordering::SeqCst));
            assert_eq!(tokio::try_join!(long, waiting, later).unwrap().1, Ok(7));
        }
    }

    #[tokio::test]
    async fn only_a_job_of_low_priority_rests_for_the_time_that_it_did_not_run() {
        let lost = |turn: &mut Turn<'_>| {
            let mut lost = None;
            std::thread::sleep(TIME_SLICE);
            turn.yield_if_due(|time| {
                lost = Some(time);
                async {}
            });
            lost.unwrap()
        };
        let [normal, low] = queues();
        assert_eq!(normal.run(lost).await.unwrap(), Duration::ZERO);
        assert!(low.run(lost).await.unwrap() > TIME_SLICE / 2);
    }

    #[tokio::test]
    async fn a_job_with_a_wait_limit_overtakes_a_hung_one() {
        let (queue, (sender, receiver)) = (Background::default(), mpsc::channel());
        let hung = queue.run(move |_| receiver.recv_timeout(Duration::from_secs(30)));
        let urgent = queue.run_within(Duration::from_millis(10), move |_| sender.send(()));
        assert_eq!(tokio::try_join!(hung, urgent).unwrap(), (Ok(()), Ok(())));
    }
}
