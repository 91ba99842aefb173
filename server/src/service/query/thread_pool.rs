//! Statement thread pools: one for reads, one for rules, and one for parsing and commands.
//!
//! Reads may saturate their pool but never use the others, so `KILL` and rules never queue behind them.

use std::any::Any;
use std::sync::Arc;

use futures::future::BoxFuture;
use unum_common::thread_pool::{AtWork, Job, Size, ThreadPool};
use unum_sql::running::Start;

use crate::service::query_log::{HELD_MAX, QueryHandle};

/// The stack of a thread: a statement of the most operators is a tree as deep, and a build for tests has large frames. What is not
/// used costs nothing.
const STACK_BYTES: usize = 128 * 1024 * 1024;

/// Threads that run reads: for short ones and for long ones each as many as most replicas have cores, and for each that does not come back
/// another, whether its query still runs or is over.
const READS: Size = Size { threads: 2, threads_max: 8 * HELD_MAX, stack_bytes: STACK_BYTES };

/// Threads that evaluate rules, one rule at a time.
const RULES: Size = Size { threads: 1, threads_max: HELD_MAX, stack_bytes: STACK_BYTES };

/// Threads that parse statements and run commands.
const COMMANDS: Size = Size { threads: 1, threads_max: 8, stack_bytes: STACK_BYTES };

/// A statement on its threads.
pub(super) type Running = Job<Arc<QueryHandle>>;

/// Threads that share statements.
pub(super) type Statements = ThreadPool<Arc<QueryHandle>>;

/// The threads of a replica's statements. Clones share them.
#[derive(Debug, Clone)]
pub struct Threads {
    /// For what reads.
    pub(super) reads: Statements,
    /// For rule evaluations.
    pub(super) rules: Statements,
    /// For what is to be parsed, and for commands.
    pub(super) commands: Statements,
}

impl Threads {
    /// They start when there is work.
    ///
    /// # Errors
    /// When the system gives none.
    pub fn new() -> std::io::Result<Self> {
        Ok(Self {
            reads: ThreadPool::new("unum-query", READS)?,
            rules: ThreadPool::new("unum-rule", RULES)?,
            commands: ThreadPool::new("unum-command", COMMANDS)?,
        })
    }

    /// Ends all statements where they next wait. Nobody waits for them.
    pub fn close(&self) {
        self.reads.close();
        self.rules.close();
        self.commands.close();
    }

    /// The threads that statements have.
    pub(super) fn at_work(&self) -> Vec<AtWork<Arc<QueryHandle>>> {
        [&self.reads, &self.rules, &self.commands].into_iter().flat_map(ThreadPool::at_work).collect()
    }
}

/// How a statement starts tasks of its own beside itself.
pub(super) fn start(threads: &Statements, query: &Arc<QueryHandle>) -> Start {
    let (threads, query) = (threads.clone(), Arc::clone(query));
    Arc::new(move |task: BoxFuture<'static, ()>| -> Box<dyn Any + Send> {
        Box::new(threads.spawn(Arc::clone(&query), task))
    })
}
