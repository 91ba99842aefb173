//! The running statement's context, through which functions check for cancellation and record warnings.
//!
//! A statement runs in a [`scope`]. Tasks that DataFusion spawns for it inherit the scope and run on the same thread
//! pool. Outside a scope, as in plan tests, nothing is cancelled and warnings are discarded.

use std::any::Any;
use std::collections::BTreeMap;
use std::future::Future;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use datafusion::common::runtime::{JoinSetTracer, set_join_set_tracer};
use datafusion::common::{Result, ScalarValue, resources_datafusion_err};
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;
use unum_proto::model::Diagnostic;

/// The time that should pass between cancellation checks. A row takes from nanoseconds to a millisecond.
const CANCEL_CHECK_INTERVAL: Duration = Duration::from_micros(200);

/// The most rows between cancellation checks, which bounds the delay when slow rows follow quick ones.
const ROWS_PER_CANCEL_CHECK_MAX: usize = 128;

/// Spawns a task on the query threads. Dropping the returned handle aborts the task.
pub type Start = Arc<dyn Fn(BoxFuture<'static, ()>) -> Box<dyn Any + Send> + Send + Sync>;

/// The context of a running statement. Clones share their state.
#[derive(Clone, Default)]
pub struct Running {
    /// Cancelled when the result is no longer needed.
    ended: CancellationToken,
    /// Spawns the statement's tasks. With `None`, they run where DataFusion spawns them.
    start: Option<Start>,
    /// Total bytes of values produced without a memory reservation.
    made: Arc<AtomicUsize>,
    /// The distinct warnings that evaluation has raised so far, by their text.
    pub(super) warnings: Arc<Mutex<BTreeMap<String, Diagnostic>>>,
    /// Records what the result depends on.
    pub tracer: Option<Arc<dyn Tracer>>,
    /// The current outer row of each enclosing subquery, by its ID.
    outer_rows: Vec<(usize, Arc<[ScalarValue]>)>,
}

/// The callers who would get the same result, given equal privileges and session settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Audience {
    #[default]
    Everyone,
    User,
    Connection,
}

/// Records what a statement's result depends on.
pub trait Tracer: Any + Send + Sync {
    /// The result depends on its caller.
    fn restrict_to(&self, audience: Audience);

    /// The result depends on something outside the catalog.
    fn mark_untracked(&self);
}

impl Running {
    /// Creates the context of a statement that `ended` cancels.
    pub fn new(ended: CancellationToken) -> Self {
        Self { ended, ..Self::default() }
    }

    /// Returns a clone that spawns its tasks with `start`.
    #[must_use]
    pub fn on(&self, start: Start) -> Self {
        Self { start: Some(start), ..self.clone() }
    }
}

impl std::fmt::Debug for Running {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Running").field("warnings", &self.warnings).finish_non_exhaustive()
    }
}

tokio::task_local! {
    static RUNNING: Running;
}

/// Runs `statement` with `running` as its task-local context.
pub async fn scope<T>(running: Running, statement: impl Future<Output = T>) -> T {
    static FOLLOWED: OnceLock<()> = OnceLock::new();
    FOLLOWED.get_or_init(|| {
        // This fails only if the embedding program installed its own tracer. Spawned tasks then report no warnings.
        if let Err(other) = set_join_set_tracer(&ContextPropagator) {
            tracing::warn!("failed to install the query task tracer: {other}");
        }
    });
    RUNNING.scope(running, statement).await
}

/// The context of a query inside the current statement. It is cancelled with the statement, but has its own warnings.
pub fn nested() -> Running {
    with(|outer| Running { start: outer.start.clone(), ..Running::new(outer.ended.clone()) }).unwrap_or_default()
}

/// Runs a subquery for one outer row. The row is not in the plan, because statements share their plans.
pub async fn with_outer_row<T>(subquery: usize, row: Arc<[ScalarValue]>, run: impl Future<Output = T>) -> T {
    let mut running = with(Running::clone).unwrap_or_default();
    running.outer_rows.push((subquery, row));
    scope(running, run).await
}

/// A value of the row that was passed to [`with_outer_row`].
pub fn outer_value(subquery: usize, position: usize) -> Option<ScalarValue> {
    with(|running| running.outer_rows.iter().rfind(|(own, _)| *own == subquery)?.1.get(position).cloned())?
}

/// Calls `ask` with the current statement's context, if there is one.
pub(super) fn with<T>(ask: impl FnOnce(&Running) -> T) -> Option<T> {
    RUNNING.try_with(ask).ok()
}

/// The current statement's tracer, if it has one of this type.
pub fn tracer<T: Tracer>() -> Option<Arc<T>> {
    let tracer: Arc<dyn Any + Send + Sync> = with(|running| running.tracer.clone())??;
    tracer.downcast().ok()
}

/// Records that the current statement's result depends on its caller.
pub(crate) fn restrict_to(audience: Audience) {
    with(|running| running.tracer.iter().for_each(|tracer| tracer.restrict_to(audience)));
}

/// Records that the current statement's result depends on something outside the catalog.
pub(crate) fn mark_untracked() {
    with(|running| running.tracer.iter().for_each(|tracer| tracer.mark_untracked()));
}

/// Whether the current statement is cancelled. If so, long computations may stop early with an arbitrary result.
pub fn is_over() -> bool {
    with(|running| running.ended.is_cancelled()).unwrap_or(false)
}

/// Maximum bytes that a statement may produce without reserving memory. This bounds window aggregates, which can
/// produce a large value for every row.
const UNRESERVED_BYTES_MAX: usize = 256 * 1024 * 1024;

/// The minimum size of a value that counts toward `UNRESERVED_BYTES_MAX`. The total size of smaller values is
/// proportional to the row count, which is tracked elsewhere.
const SMALL_BYTES: usize = 256;

/// Accounts for `times` copies of a value of `bytes` bytes.
///
/// # Errors
/// If the statement's total exceeds `UNRESERVED_BYTES_MAX`.
pub fn makes(bytes: usize, times: usize) -> Result<()> {
    if bytes < SMALL_BYTES {
        return Ok(());
    }
    let bytes = bytes.saturating_mul(times).min(2 * UNRESERVED_BYTES_MAX);
    let made = with(|running| running.made.fetch_add(bytes, Ordering::Relaxed) + bytes).unwrap_or(0);
    match made > UNRESERVED_BYTES_MAX {
        true => Err(resources_datafusion_err!(
            "window functions produce more than {UNRESERVED_BYTES_MAX} bytes; use smaller frames or GROUP BY"
        )),
        false => Ok(()),
    }
}

/// Checks periodically for cancellation while a function iterates over rows.
#[derive(Debug)]
pub struct Watch {
    ended: Option<CancellationToken>,
    /// The number of rows from the last check to the next one, and how many of them are left.
    stride: usize,
    left: usize,
    checked: Option<Instant>,
}

impl Watch {
    /// Creates a cancellation check for the current statement.
    pub fn of_statement() -> Self {
        Self { ended: with(|running| running.ended.clone()), stride: 2, left: 2, checked: None }
    }

    /// Counts a row, and checks for cancellation if that is due.
    ///
    /// # Errors
    /// If the check finds the statement cancelled.
    #[inline]
    pub fn row(&mut self) -> Result<()> {
        self.left -= 1;
        if self.left > 0 {
            return Ok(());
        }
        let now = Instant::now();
        let was_quick = self.checked.replace(now).is_none_or(|last| now - last < CANCEL_CHECK_INTERVAL);
        self.stride = if was_quick { (2 * self.stride).min(ROWS_PER_CANCEL_CHECK_MAX) } else { 1 };
        self.left = self.stride;
        self.look()
    }

    /// Checks for cancellation immediately.
    ///
    /// # Errors
    /// If the statement is cancelled.
    pub fn look(&self) -> Result<()> {
        match &self.ended {
            Some(ended) if ended.is_cancelled() => Err(resources_datafusion_err!("the query was cancelled")),
            _ => Ok(()),
        }
    }
}

/// Starts a part of the current statement on the query threads. Without such threads, it runs when it is awaited.
/// Dropping the result cancels it.
pub fn spawn<T: Send + 'static>(task: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
    let Some(running) = with(Running::clone) else { return task };
    let start = running.start.clone();
    let task = RUNNING.scope(running, task);
    let Some(start) = start else { return task.boxed() };
    let (sender, made) = oneshot::channel();
    let started = start(Box::pin(async move {
        // Sending fails only if the caller has stopped waiting.
        let _ = sender.send(task.await);
    }));
    Box::pin(async move {
        let made = made.await;
        drop(started);
        // The sender is dropped only if the task panicked or the runtime shut down.
        made.expect("a task of the statement ended without a result")
    })
}

/// Propagates the statement's context to the tasks that DataFusion spawns.
struct ContextPropagator;

type TaskOutput = Box<dyn Any + Send>;

impl JoinSetTracer for ContextPropagator {
    fn trace_future(&self, task: BoxFuture<'static, TaskOutput>) -> BoxFuture<'static, TaskOutput> {
        spawn(task)
    }

    fn trace_block(&self, task: Box<dyn FnOnce() -> TaskOutput + Send>) -> Box<dyn FnOnce() -> TaskOutput + Send> {
        match with(Running::clone) {
            Some(running) => Box::new(move || RUNNING.sync_scope(running, task)),
            None => task,
        }
    }
}
