//! The result stream of a query: header, rows and completion.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use tokio::sync::mpsc;
use unum_common::thread_pool::Ended;
use unum_proto::model::{ReplicaId, ResultFooter, ResultHeader};
use unum_sql::{Origins, ResultHead};

use super::Error;
use super::error_code::counted;
use super::thread_pool::Running;
use super::time_limit::{TimeLimit, error_of};
use crate::query_registry::{End, QueryHandle};

/// Events buffered for a slow reader. Kept small because no memory limit accounts for them.
pub(super) const EVENTS_AHEAD_MAX: usize = 2;

/// A piece of a result after its head.
#[derive(Debug)]
pub enum Part {
    /// The next rows.
    Rows(RecordBatch),
    /// The footer, which ends the result.
    End(ResultFooter),
}

/// Result metadata available before the first row.
#[derive(Debug)]
pub struct Head {
    /// The revision, replica and node coverage of the result.
    pub header: ResultHeader,
    /// The columns.
    pub schema: SchemaRef,
    /// Each column's source, if known.
    pub origins: Origins,
}

/// The result columns of a statement that has not been executed.
#[derive(Debug)]
pub struct Described {
    /// Empty if the statement returns no rows or its columns depend on unbound parameters.
    pub schema: SchemaRef,
    /// Each column's source.
    pub origins: Origins,
}

impl Described {
    /// Describes a result without columns.
    pub(super) fn nothing() -> Self {
        Self { schema: Arc::new(Schema::empty()), origins: Origins::default() }
    }
}

impl Head {
    /// Builds a head from the SQL engine's result metadata.
    pub(super) fn new(header: ResultHeader, of: &ResultHead) -> Self {
        Self { header, schema: Arc::clone(&of.schema), origins: Arc::clone(&of.origins) }
    }
}

/// A running query emits an optional `Begun`, then either `Whole` or a `Head` followed by parts.
#[derive(Debug)]
pub(super) enum Event {
    /// A result will follow, possibly after a long wait.
    Begun,
    Head(Head),
    Part(Part),
    /// A complete result in one event.
    Whole(Head, VecDeque<Part>),
}

/// A streaming result. Dropping it cancels the query.
#[derive(Debug)]
pub struct ResultStream {
    head: Option<Head>,
    ready: VecDeque<Part>,
    /// The source of the remaining events, unless the result was complete from the start.
    source: Option<EventSource>,
    time: ResultTime,
}

/// A query's time limit, which also covers reading the result.
#[derive(Debug, Clone)]
pub struct ResultTime(Arc<TimeLimit>);

impl ResultTime {
    /// The time that a `WAIT` clause adds to the timeout.
    pub fn extra(&self) -> Duration {
        self.0.extra()
    }

    /// Waits until the time limit expires.
    pub async fn over(&self) -> Error {
        self.0.over().await;
        counted(self.0.error())
    }
}

impl ResultStream {
    /// Waits for the query's first event.
    pub(super) async fn begun(mut source: EventSource) -> Result<Self, Error> {
        let (head, ready) = match source.next().await? {
            Event::Begun => (None, VecDeque::new()),
            Event::Head(head) => (Some(head), VecDeque::new()),
            Event::Whole(head, ready) => (Some(head), ready),
            Event::Part(_) => return Err(Error::internal("the result has no header")),
        };
        let time = ResultTime(Arc::clone(&source.limit));
        Ok(Self { head, ready, source: Some(source), time })
    }

    /// Wraps a complete result.
    pub(super) fn whole(head: Head, ready: VecDeque<Part>, limit: Arc<TimeLimit>) -> Self {
        Self { head: Some(head), ready, source: None, time: ResultTime(limit) }
    }

    /// The time limit for producing and reading the result.
    pub fn time(&self) -> ResultTime {
        self.time.clone()
    }

    /// Whether the entire result is buffered.
    pub fn is_whole(&self) -> bool {
        self.head.is_some() && matches!(self.ready.back(), Some(Part::End(_)))
    }

    /// Waits for the head and returns it with the remaining parts.
    pub async fn head(mut self) -> Result<(Head, Parts), Error> {
        let head = match self.head.take() {
            Some(head) => head,
            None => match self.event().await? {
                Event::Head(head) => head,
                Event::Whole(head, ready) => {
                    self.ready = ready;
                    head
                }
                Event::Begun | Event::Part(_) => return Err(Error::internal("the result has no header")),
            },
        };
        Ok((head, Parts(self)))
    }

    async fn event(&mut self) -> Result<Event, Error> {
        match &mut self.source {
            Some(source) => source.next().await.map_err(counted),
            None => Err(Error::internal("the result has already ended")),
        }
    }
}

/// The rows and footer of a result.
#[derive(Debug)]
pub struct Parts(ResultStream);

impl Parts {
    /// Returns row batches, then the footer. Any call may fail. Do not call it again after the footer.
    pub async fn next(&mut self) -> Result<Part, Error> {
        if let Some(part) = self.ready() {
            return Ok(part);
        }
        match self.0.event().await? {
            Event::Part(part) => Ok(part),
            Event::Begun | Event::Head(_) | Event::Whole(..) => Err(Error::internal("the result has two headers")),
        }
    }

    /// Returns the next buffered part without waiting.
    pub fn ready(&mut self) -> Option<Part> {
        self.0.ready.pop_front()
    }

    /// How many of the footer's warnings the statement itself raised. `SHOW WARNINGS` only repeats earlier ones.
    pub fn raised_warnings(&self, footer: &ResultFooter) -> usize {
        let repeats = self.0.source.as_ref().is_some_and(|source| source.handle.repeats_warnings());
        if repeats { 0 } else { footer.warnings.len() }
    }

    /// Waits until the query is cancelled or times out.
    pub async fn cut_short(&self) -> Error {
        match &self.0.source {
            Some(source) => counted(cut_short(&source.handle, &source.limit).await),
            None => std::future::pending().await,
        }
    }
}

/// The receiving side of a query that runs on a thread pool.
#[derive(Debug)]
pub(super) struct EventSource {
    pub(super) events: mpsc::Receiver<Result<Event, Error>>,
    pub(super) handle: Arc<QueryHandle>,
    pub(super) limit: Arc<TimeLimit>,
    pub(super) running: Running,
    pub(super) replica: ReplicaId,
}

impl EventSource {
    async fn next(&mut self) -> Result<Event, Error> {
        tokio::select! {
            biased;
            event = self.events.recv() => match event {
                Some(event) => event,
                None => Err(self.ended_silently().await),
            },
            error = cut_short(&self.handle, &self.limit) => Err(error),
        }
    }

    /// Explains why the channel closed without an error: a bug, or replica shutdown.
    async fn ended_silently(&mut self) -> Error {
        let error = match self.running.ended().await {
            Ended::Closed => Error::Stopping { replica: self.replica },
            Ended::Panicked(what) => Error::internal(format!("the query panicked: {what}")),
            Ended::Done => Error::internal("the query ended without a result or an error"),
        };
        adapt_error(&self.handle, error)
    }
}

/// Waits until the query is cancelled or times out.
async fn cut_short(handle: &QueryHandle, limit: &TimeLimit) -> Error {
    let end = tokio::select! {
        end = handle.end.cut_short() => end.clone(),
        () = limit.over() => {
            handle.set_stage("ending");
            // Even if execution has ended, the result was not read in time.
            match handle.end.set(limit.end()) {
                End::Finished | End::Failed(_) | End::Panicked => limit.end(),
                end => end.clone(),
            }
        }
    };
    adapt_error(handle, error_of(&end, handle.id))
}

/// Adapts an error if the query may already have committed a change.
pub(super) fn adapt_error(handle: &QueryHandle, error: Error) -> Error {
    if handle.may_have_changed() { error.after_possible_commit() } else { error }
}

impl Drop for EventSource {
    fn drop(&mut self) {
        self.handle.end.set(End::CallerGone);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::Instant;
    use unum_common::tunable::Tunable;
    use unum_proto::model::{Principal, Query};

    use super::*;
    use crate::query::thread_pool::Threads;
    use crate::query_registry::{Options, QueryHandle, QueryRegistry, Request};

    #[tokio::test]
    async fn shutdown_is_not_reported_as_an_internal_error() {
        let threads = Threads::new().unwrap();
        let options = Options { queries_max: 9, memory_bytes_max: 1000, slow_threshold: Duration::ZERO };
        let log = QueryRegistry::new(3.into(), Tunable::new(options));
        let asked = || Request {
            who: Principal::Anybody,
            user: "u".to_owned(),
            host: "h".to_owned(),
            schema: "unum".to_owned(),
            memory_bytes_max: 1000,
            connection: None,
        };
        let source = |handle: &Arc<QueryHandle>, ended: fn()| {
            let (sender, events) = mpsc::channel(1);
            let running = threads.reads.spawn(Arc::clone(handle), handle.time_used.clone(), async move {
                let _sender = sender;
                ended();
                std::future::pending().await
            });
            let query = Query::new("SELECT 1".to_owned(), 60_000).unwrap();
            let limit = Arc::new(TimeLimit::new(Instant::now(), &query));
            EventSource { events, handle: Arc::clone(handle), limit, running, replica: 3.into() }
        };
        let (first, second) = (log.begin(asked()).unwrap(), log.begin(asked()).unwrap());
        let panicked = source(first.query(), || panic!("planted")).next().await.unwrap_err().to_string();
        assert_eq!(panicked, "internal error: the query panicked: planted");
        let mut stopped = source(second.query(), || ());
        threads.close();
        assert!(matches!(stopped.next().await, Err(Error::Stopping { replica }) if u64::from(replica) == 3));
    }
}
