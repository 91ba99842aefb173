//! The running statement's context, through which functions check for cancellation and record warnings.
//!
//! A statement runs in a [`scope`]. Tasks that DataFusion spawns for it inherit the scope and run on the same thread
//! pool. Outside a scope, as in plan tests, nothing is cancelled and warnings are discarded.

use std::any::Any;
use std::collections::BTreeSet;
use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use datafusion::common::runtime::{JoinSetTracer, set_join_set_tracer};
use datafusion::common::{Result, resources_datafusion_err};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// Rows of one call between two looks at whether the statement is over. One row may take a millisecond.
const ROWS_UNWATCHED: usize = 4;

/// Starts a task on the threads of queries. What it gives back ends the task when it is dropped.
pub type Start = Arc<dyn Fn(BoxFuture<'static, ()>) -> Box<dyn Any + Send> + Send + Sync>;

/// A statement that runs. Clones are the same.
#[derive(Clone, Default)]
pub struct Running {
    /// Fires when its result is not wanted any more.
    ended: CancellationToken,
    /// Where its tasks run; none: where DataFusion starts them.
    start: Option<Start>,
    /// Bytes of values that nobody asked memory for, so far.
    made: Arc<AtomicUsize>,
    /// What it has told, each once.
    pub(super) told: Arc<Mutex<BTreeSet<String>>>,
}

impl Running {
    /// A statement that is over when `ended` fires.
    pub fn new(ended: CancellationToken) -> Self {
        Self { ended, ..Self::default() }
    }

    /// The same, whose tasks run there.
    #[must_use]
    pub fn on(&self, start: Start) -> Self {
        Self { start: Some(start), ..self.clone() }
    }
}

impl std::fmt::Debug for Running {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Running").field("told", &self.told).finish_non_exhaustive()
    }
}

tokio::task_local! {
    static RUNNING: Running;
}

/// Runs a statement.
pub async fn scope<T>(running: Running, statement: impl Future<Output = T>) -> T {
    static FOLLOWED: OnceLock<()> = OnceLock::new();
    FOLLOWED.get_or_init(|| {
        // There can be another one only where a program has set its own; then its tasks tell nothing.
        if let Err(other) = set_join_set_tracer(&Follows) {
            tracing::warn!("failed to install the query task tracer: {other}");
        }
    });
    RUNNING.scope(running, statement).await
}

/// Asks the statement that runs, if there is one.
pub(super) fn with<T>(ask: impl FnOnce(&Running) -> T) -> Option<T> {
    RUNNING.try_with(ask).ok()
}

/// Whether nobody wants the result any more: what takes long may stop anywhere, with any result.
pub fn is_over() -> bool {
    with(|running| running.ended.is_cancelled()).unwrap_or(false)
}

/// Bytes of values that a statement may make for which nobody asks for memory: of windows, each of whose rows may have a large one.
const MADE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Smaller values are as many as rows, which are counted elsewhere.
const SMALL_BYTES: usize = 256;

/// The statement makes a value of so many bytes, so many times.
///
/// # Errors
/// When all of them are too many.
pub fn makes(bytes: usize, times: usize) -> Result<()> {
    if bytes < SMALL_BYTES {
        return Ok(());
    }
    let bytes = bytes.saturating_mul(times).min(2 * MADE_BYTES_MAX);
    let made = with(|running| running.made.fetch_add(bytes, Ordering::Relaxed) + bytes).unwrap_or(0);
    match made > MADE_BYTES_MAX {
        true => Err(resources_datafusion_err!(
            "window functions produce more than {MADE_BYTES_MAX} bytes; use smaller frames or GROUP BY"
        )),
        false => Ok(()),
    }
}

/// Looks now and then whether the statement is over, while a function goes through rows.
#[derive(Debug)]
pub struct Watch {
    ended: Option<CancellationToken>,
    rows: usize,
}

impl Watch {
    /// Of the statement that runs.
    pub fn of_statement() -> Self {
        Self { ended: with(|running| running.ended.clone()), rows: 0 }
    }

    /// One more row.
    ///
    /// # Errors
    /// When the statement is over.
    pub fn row(&mut self) -> Result<()> {
        self.rows += 1;
        if self.rows.is_multiple_of(ROWS_UNWATCHED) { self.look() } else { Ok(()) }
    }

    /// A look.
    ///
    /// # Errors
    /// When the statement is over.
    pub fn look(&self) -> Result<()> {
        match &self.ended {
            Some(ended) if ended.is_cancelled() => Err(resources_datafusion_err!("the query was cancelled")),
            _ => Ok(()),
        }
    }
}

/// Tasks of a statement are part of it.
struct Follows;

type Made = Box<dyn Any + Send>;

impl JoinSetTracer for Follows {
    fn trace_future(&self, task: BoxFuture<'static, Made>) -> BoxFuture<'static, Made> {
        let Some(running) = with(Running::clone) else { return task };
        let start = running.start.clone();
        let task = RUNNING.scope(running, task);
        let Some(start) = start else { return task.boxed() };
        // Begun at once, as it would be otherwise.
        let (sender, made) = oneshot::channel();
        let started = start(Box::pin(async move {
            // Who does not wait for it any more has dropped it.
            let _ = sender.send(task.await);
        }));
        Box::pin(async move {
            let made = made.await;
            drop(started);
            // It has no result to give: it panicked, or the threads are gone.
            made.expect("a task of the statement ended without a result")
        })
    }

    fn trace_block(&self, task: Box<dyn FnOnce() -> Made + Send>) -> Box<dyn FnOnce() -> Made + Send> {
        match with(Running::clone) {
            Some(running) => Box::new(move || RUNNING.sync_scope(running, task)),
            None => task,
        }
    }
}
