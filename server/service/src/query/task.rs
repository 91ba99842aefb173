//! The task that executes one query on the statement thread pools.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use unum_catalog::State;
use unum_common::thread_pool::Ended;
use unum_proto::model::limits::SESSION_WARNINGS_MAX;
use unum_proto::model::secrets::is_secret_statement;
use unum_proto::model::{Diagnostic, Query, ResultFooter, SqlSession};
use unum_sql::{Action, Command, Coverage, Execution, Origins, Prepared, Read, RowStream, Rows, transaction};

use super::lifecycle::{ResultMode, fail};
use super::lookup::QueryStage;
use super::replica::Replica;
use super::result::{Event, Head, Part};
use super::thread_pool::{Running, Threads};
use super::time_limit::TimeLimit;
use super::write::Written;
use super::{Error, thread_pool};
use crate::audit::Outcome;
use crate::auth::principal::Requester;
use crate::mutation::statement::StatementTask;
use crate::query_registry::{End, QueryHandle, SENDS_ROWS, Tracked};

/// How long to wait for a complete result before sending its head separately. Most finish within this time.
const COMPLETE_RESULT_WAIT: Duration = Duration::from_millis(10);

/// Approximate size limit of a result sent as one event.
const WHOLE_BYTES_MAX: usize = 1024 * 1024;

/// The execution state of one query.
pub(super) struct QueryTask {
    pub(super) replica: Arc<Replica>,
    pub(super) query: Query,
    pub(super) result_mode: ResultMode,
    pub(super) requester: Requester,
    pub(super) limit: Arc<TimeLimit>,
    pub(super) handle: Arc<QueryHandle>,
    pub(super) sender: mpsc::Sender<Result<Event, Error>>,
    /// The context available to SQL functions.
    pub(super) running: unum_sql::running::Running,
    /// The state to read, if the caller has chosen it.
    pub(super) state: Option<Arc<State>>,
}

impl QueryTask {
    /// Runs the query from stage `known`: reads on the read pool, everything else on the command pool.
    pub(super) fn start(self, tracked: Tracked, known: QueryStage, threads: &Threads) -> Running {
        let handle = Arc::clone(&self.handle);
        let (reads, commands) = (&threads.reads, &threads.commands);
        match known {
            QueryStage::Nothing => thread_pool::spawn(commands, handle, self.prepared(tracked, threads.clone())),
            QueryStage::Prepared(prepared) if !prepared.is_query() => {
                let running = self.running.on(thread_pool::start(commands, &handle));
                let task = unum_sql::running::scope(running, self.run(tracked, QueryStage::Prepared(prepared)));
                thread_pool::spawn(commands, handle, task)
            }
            known => {
                let running = self.running.on(thread_pool::start(reads, &handle));
                thread_pool::spawn(reads, handle, unum_sql::running::scope(running, self.run(tracked, known)))
            }
        }
    }

    /// Prepares the statement, then continues on the appropriate pool.
    async fn prepared(self, tracked: Tracked, threads: Threads) {
        match unum_sql::running::scope(self.running.clone(), async { self.prepare() }).await {
            Ok(prepared) => {
                match self.start(tracked, QueryStage::Prepared(prepared), &threads).ended().await {
                    Ended::Done => {}
                    // Propagate the panic to this task's waiter.
                    Ended::Panicked(what) => std::panic::resume_unwind(Box::new(what)),
                    // The replica is shutting down. Wait until this task's own pool closes too, which reports the
                    // shutdown.
                    Ended::Closed => std::future::pending().await,
                }
            }
            Err(error) => {
                if unum_sql::would_change(&self.query.sql) {
                    // The statement may contain secrets, so show no literals.
                    let digest = unum_sql::Digest::of(&self.query.sql);
                    // The digest and the error still show bare words, and a misplaced password could be one.
                    if may_contain_password(&self.query.sql) {
                        let begins: Vec<&str> = digest.text.split(' ').take(2).collect();
                        self.handle.set_audited(&format!("{} …", begins.join(" ")));
                        self.record(Err(&Error::refused("syntax error")));
                    } else {
                        self.handle.set_audited(&digest.text);
                        self.record(Err(&error));
                    }
                }
                self.send_error(fail(tracked, error)).await;
            }
        }
    }

    async fn run(self, tracked: Tracked, known: QueryStage) {
        let reads = self.result_mode == ResultMode::Columns
            || !matches!(&known, QueryStage::Prepared(prepared) if prepared.changes());
        let ran = match known {
            QueryStage::Nothing => Err(Error::internal("cannot run a statement that has not been prepared")),
            QueryStage::Prepared(prepared) if self.result_mode == ResultMode::Columns => {
                self.describe(None, &prepared).await
            }
            QueryStage::At(state, prepared) if self.result_mode == ResultMode::Columns => {
                self.describe(Some(state), &prepared).await
            }
            QueryStage::Prepared(prepared) if prepared.changes() => {
                let audit_guard = AuditGuard(Some(&self));
                let ran = self.run_action(prepared).await;
                audit_guard.record(&ran);
                ran
            }
            QueryStage::Prepared(prepared) => self.run_action(prepared).await,
            QueryStage::At(state, prepared) => match &prepared.action {
                Action::Read(read) => self.read_at(state, read).await,
                Action::Command(_) => self.run_action(prepared).await,
            },
        };
        let result = match reads {
            true => self.replica.complete(&self.query, tracked, self.result_mode, ran),
            // Changes are audited above, whatever their outcome.
            false => ran.map_err(|error| fail(tracked, error)),
        };
        if let Err(error) = result {
            self.send_error(error).await;
        }
    }

    /// Records the statement's outcome in the audit log.
    fn record(&self, ran: Result<(), &Error>) {
        if self.result_mode == ResultMode::ForwardedWrite {
            return;
        }
        // The statement itself has committed, whatever the nodes make of its change.
        let ran = if matches!(ran, Err(Error::ChangeFailed(_) | Error::ChangePending(_))) { Ok(()) } else { ran };
        let outcome = match ran {
            Ok(()) if self.handle.is_audit_committed() => Outcome::Committed,
            Ok(()) => Outcome::Done,
            Err(error) if self.handle.may_have_changed() => Outcome::Unknown(error.to_string()),
            Err(error) => Outcome::Refused(error.to_string()),
        };
        self.replica.record(&self.query, &self.handle, outcome);
    }

    async fn send_error(self, error: Error) {
        // The client may have disconnected.
        let _ = self.sender.send(Err(error)).await;
    }

    fn prepare(&self) -> Result<Prepared, Error> {
        let Self { replica, query, handle, .. } = self;
        let own = replica.own.node.to_string();
        let prepared = replica.engine.prepare(&unum_sql::Request {
            sql: &query.sql,
            parameters: &query.parameters,
            session: &query.session,
            own: &own,
            user: &query.user,
            query_id: handle.id,
        })?;
        handle.set_statement(&prepared);
        if self.result_mode == ResultMode::WatchedRows && !matches!(prepared.action, Action::Read(_)) {
            return Err(unum_sql::watch::not_a_select().into());
        }
        if self.result_mode == ResultMode::ForwardedWrite
            && !matches!(prepared.action, Action::Command(Command::Write(_)))
        {
            return Err(Error::refused("only a write of an operator table can be forwarded"));
        }
        transaction::check(&prepared, &query.session, self.requester.keeps_session)?;
        Ok(prepared)
    }

    /// The state to read. Only queries count against the limit of waiting statements.
    pub(super) async fn state_for(&self, is_query: bool) -> Result<Arc<State>, Error> {
        if let Some(state) = &self.state {
            return Ok(Arc::clone(state));
        }
        let Self { replica, query, handle, limit, .. } = self;
        match is_query {
            true => replica.wait_for_state(query, handle, limit).await,
            false => replica.fresh_state(query, handle, limit).await,
        }
    }

    /// Plans the statement and sends its result columns.
    async fn describe(&self, state: Option<Arc<State>>, prepared: &Prepared) -> Result<(), Error> {
        let Action::Read(read) = &prepared.action else { return self.done(Vec::new(), None).await };
        let state = match state {
            Some(state) => state,
            None => self.state_for(read.is_query()).await?,
        };
        if read.is_query() {
            self.replica.log.acquire_slot(&self.handle)?;
        }
        let revision = state.revision;
        let head = self.execute(state, read).await?.head;
        let described = Head::new(self.replica.header(revision, &head.coverage), &head);
        let footer = self.footer(0, head.coverage.warnings, None);
        self.whole(described, VecDeque::new(), footer).await
    }

    async fn run_action(&self, prepared: Prepared) -> Result<(), Error> {
        match prepared.action {
            Action::Read(read) => {
                let state = self.state_for(read.is_query()).await?;
                self.read_at(state, &read).await
            }
            Action::Command(command) => self.run_command(command).await,
        }
    }

    /// Completes a statement that returns no rows.
    pub(super) async fn done(&self, warnings: Vec<Diagnostic>, session: Option<SqlSession>) -> Result<(), Error> {
        self.done_at(self.replica.group.state_reader().newest().revision, warnings, session).await
    }

    pub(super) async fn done_at(
        &self,
        revision: u64,
        warnings: Vec<Diagnostic>,
        session: Option<SqlSession>,
    ) -> Result<(), Error> {
        self.without_rows(revision, self.footer(0, warnings, session)).await
    }

    /// Completes a write of an operator table.
    pub(super) async fn done_writing(&self, Written { revision, rows, warnings }: Written) -> Result<(), Error> {
        self.without_rows(revision, ResultFooter { written: Some(rows), ..self.footer(0, warnings, None) }).await
    }

    async fn without_rows(&self, revision: u64, footer: ResultFooter) -> Result<(), Error> {
        let header = self.replica.header(revision, &Coverage::default());
        let head = Head { header, schema: Arc::new(Schema::empty()), origins: Origins::default() };
        self.whole(head, VecDeque::new(), footer).await
    }

    async fn read_at(&self, state: Arc<State>, read: &Read) -> Result<(), Error> {
        if read.is_query() {
            self.replica.log.acquire_slot(&self.handle)?;
        }
        let revision = state.revision;
        self.send_rows(self.execute(state, read).await?, revision, None).await
    }

    /// Plans a read over one state, and starts it.
    pub(super) async fn execute(&self, state: Arc<State>, read: &Read) -> Result<Execution, Error> {
        let view = Arc::new(self.view(state)?);
        let Self { replica, handle, .. } = self;
        handle.set_stage("planning");
        if self.result_mode == ResultMode::WatchedRows && unum_sql::watch::reads_history(read, &view) {
            return Err(Error::refused(
                "a watch cannot read the history (AS OF, schema history or a history function); watch the current tables",
            ));
        }
        let planning = Instant::now();
        let execution = replica.engine.execute(read, view, &handle.memory).await?;
        handle.set_plan_time(planning.elapsed());
        Ok(execution)
    }

    /// Sends the result rows, as one event if they are ready quickly.
    pub(super) async fn send_rows(
        &self,
        execution: Execution,
        revision: u64,
        session: Option<SqlSession>,
    ) -> Result<(), Error> {
        self.handle.set_stage(SENDS_ROWS);
        let head = Head::new(self.replica.header(revision, &execution.head.coverage), &execution.head);
        let warnings = execution.head.coverage.warnings;
        let footer = move |rows: usize| self.footer(rows as u64, warnings, session);
        let mut stream = match execution.rows {
            Rows::Stream(stream) => stream,
            Rows::Ready(batches) => {
                let rows = batches.iter().map(RecordBatch::num_rows).sum();
                self.handle.add_rows(rows);
                return self.whole(head, batches.into_iter().map(Part::Rows).collect(), footer(rows)).await;
            }
        };
        let mut ready = VecDeque::new();
        let is_whole = match stream.is_cooperative {
            true => timeout(COMPLETE_RESULT_WAIT, self.gather(&mut stream, &mut ready)).await.unwrap_or(Ok(false)),
            false => Ok(false),
        };
        if is_whole? {
            return self.whole(head, ready, footer(stream.rows())).await;
        }
        self.send(Event::Head(head)).await?;
        for part in ready {
            self.send(Event::Part(part)).await?;
        }
        while let Some(batch) = stream.next().await? {
            self.handle.add_rows(batch.num_rows());
            self.send(Event::Part(Part::Rows(batch))).await?;
        }
        let footer = footer(stream.rows());
        self.send_last(Event::Part(Part::End(footer))).await
    }

    /// Buffers rows up to the size limit and returns whether the stream ended. Cancel safe.
    async fn gather(&self, stream: &mut RowStream, ready: &mut VecDeque<Part>) -> Result<bool, Error> {
        while stream.bytes() <= WHOLE_BYTES_MAX {
            let Some(batch) = stream.next().await? else { return Ok(true) };
            self.handle.add_rows(batch.num_rows());
            ready.push_back(Part::Rows(batch));
        }
        Ok(false)
    }

    /// Sends a complete result as one event.
    async fn whole(&self, head: Head, mut parts: VecDeque<Part>, footer: ResultFooter) -> Result<(), Error> {
        parts.push_back(Part::End(footer));
        self.send_last(Event::Whole(head, parts)).await
    }

    fn footer(&self, rows: u64, mut warnings: Vec<Diagnostic>, session: Option<SqlSession>) -> ResultFooter {
        warnings.extend(unum_sql::warnings::taken());
        warnings.truncate(SESSION_WARNINGS_MAX);
        ResultFooter { rows, elapsed: self.limit.started().elapsed(), warnings, session, written: None }
    }

    /// Reserves channel capacity, marks the query finished, then sends. The query can thus be killed while blocked, and
    /// is finished before the client sees the last event.
    async fn send_last(&self, event: Event) -> Result<(), Error> {
        let room = self.sender.reserve().await.map_err(|_| Error::Gone)?;
        self.handle.end.set(End::Finished);
        room.send(Ok(event));
        Ok(())
    }

    pub(super) async fn send(&self, event: Event) -> Result<(), Error> {
        self.sender.send(Ok(event)).await.map_err(|_| Error::Gone)
    }
}

/// Whether an unparsable statement might contain a password.
fn may_contain_password(sql: &str) -> bool {
    let is_word = |word: &str| ["user", "password", "identified"].iter().any(|other| word.eq_ignore_ascii_case(other));
    is_secret_statement(sql) || sql.split(|c: char| !c.is_alphanumeric()).any(is_word)
}

/// A guard that audits a change even if its statement is cancelled.
struct AuditGuard<'a>(Option<&'a QueryTask>);

impl AuditGuard<'_> {
    fn record(mut self, ran: &Result<(), Error>) {
        if let Some(task) = self.0.take() {
            task.record(ran.as_ref().copied());
        }
    }
}

impl Drop for AuditGuard<'_> {
    fn drop(&mut self) {
        if let Some(task) = self.0.take() {
            task.record(Err(&Error::Gone));
        }
    }
}
