//! Statement thread pools: one for reads, one for rules, and one for parsing and commands.
//!
//! Reads may saturate their pool but never use the others, so `KILL` and rules never queue behind them.

use std::any::Any;
use std::sync::Arc;

use futures::future::BoxFuture;
use unum_common::thread_pool::{Job, RunningTask, Size, ThreadPool, cores};
use unum_sql::running::Start;

use crate::query_registry::{HELD_MAX, QueryHandle};

/// The stack size of pool threads. It must fit the deepest allowed syntax tree with a debug build's large frames.
/// Unused stack costs no memory.
const STACK_BYTES: usize = 128 * 1024 * 1024;

/// The read pool. Short and long queries each get at least this many threads, or one per core. A blocked thread is
/// replaced, whether or not its query has ended.
const READS: Size = Size { threads: 2, threads_max: 8 * HELD_MAX, stack_bytes: STACK_BYTES };

/// Threads that evaluate rules: one rule and one analysis at a time.
const RULES: Size = Size { threads: 2, threads_max: HELD_MAX, stack_bytes: STACK_BYTES };

/// Threads that parse statements and run commands.
const COMMANDS: Size = Size { threads: 1, threads_max: 8, stack_bytes: STACK_BYTES };

/// A statement running on a pool.
pub(super) type Running = Job<Arc<QueryHandle>>;

/// A thread pool for statements.
pub(super) type Statements = ThreadPool<Arc<QueryHandle>>;

/// The threads of a replica's statements. Clones share them.
#[derive(Debug, Clone)]
pub struct Threads {
    /// Executes reads.
    pub(super) reads: Statements,
    /// Executes rule evaluations.
    pub(super) rules: Statements,
    /// Parses statements and executes commands.
    pub(super) commands: Statements,
}

impl Threads {
    /// Creates the pools. Threads start on demand.
    ///
    /// # Errors
    /// If a thread cannot be spawned.
    pub fn new() -> std::io::Result<Self> {
        Ok(Self {
            reads: ThreadPool::new("unum-query", Size { threads: cores().max(READS.threads), ..READS })?,
            rules: ThreadPool::new("unum-rule", RULES)?,
            commands: ThreadPool::new("unum-command", COMMANDS)?,
        })
    }

    /// Cancels all statements at their next await point, without waiting for them.
    pub fn close(&self) {
        self.reads.close();
        self.rules.close();
        self.commands.close();
    }

    /// The threads currently executing statements.
    pub(super) fn at_work(&self) -> Vec<RunningTask<Arc<QueryHandle>>> {
        [&self.reads, &self.rules, &self.commands].into_iter().flat_map(ThreadPool::at_work).collect()
    }
}

/// Starts one of a statement's tasks.
pub(super) fn spawn(
    threads: &Statements,
    query: Arc<QueryHandle>,
    task: impl Future<Output = ()> + Send + 'static,
) -> Running {
    let used = query.time_used.clone();
    match query.cpu.get().cloned() {
        Some(meter) => threads.spawn(query, used, meter.measure_task(Box::pin(task))),
        None => threads.spawn(query, used, task),
    }
}

/// Returns the spawner for a statement's subtasks.
pub(super) fn start(threads: &Statements, query: &Arc<QueryHandle>) -> Start {
    let (threads, query) = (threads.clone(), Arc::clone(query));
    Arc::new(move |task: BoxFuture<'static, ()>| -> Box<dyn Any + Send> {
        Box::new(spawn(&threads, Arc::clone(&query), task))
    })
}
