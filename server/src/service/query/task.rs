//! The task that executes one query on the statement thread pools.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use tokio::sync::mpsc;
use tokio::time::{Instant, timeout};
use unum_catalog::change::CatalogChange;
use unum_catalog::rbac::{Denied, Privilege, Rights, Tables};
use unum_catalog::{State, rules, views};
use unum_common::thread_pool::Ended;
use unum_proto::model::limits::SESSION_WARNINGS_MAX;
use unum_proto::model::secrets::is_secret_statement;
use unum_proto::model::{Change, ChangeRequest, NodeKey, Principal, Query, ROOT, ResultFooter, SqlSession, Who};
use unum_proto::stored::{RuleChange, change, rule_change};
use unum_raft::ProposeError;
use unum_raft::transport::Kill;
use unum_sql::configure::{Configure, outcome_read};
use unum_sql::statement::history::{HistoryStatement, sample_read};
use unum_sql::{
    Action, Command, Coverage, Execution, KillSession, Origins, Prepared, Read, RowStream, Rows, View, ViewChange,
    transaction,
};

use super::lifecycle::{Wants, fail};
use super::lookup::Known;
use super::replica::Replica;
use super::result::{Event, Head, Part};
use super::thread_pool::{Running, Threads};
use super::time_limit::TimeLimit;
use super::{Error, thread_pool};
use crate::service::audit::Outcome;
use crate::service::auth::principal::{Asker, granted};
use crate::service::cluster::admin;
use crate::service::mutation::catalog::Start;
use crate::service::mutation::config::ReadState;
use crate::service::mutation::{Author, Tries, catalog, config, history, kill};
use crate::service::query_log::{End, QueryHandle, SENDS_ROWS, Tracked};

/// How long to wait for a complete result before sending its head separately. Most finish within this time.
const WHOLE_WAIT: Duration = Duration::from_millis(10);

/// Approximate size limit of a result sent as one event.
const WHOLE_BYTES_MAX: usize = 1024 * 1024;

/// The warning for a password that is set while authentication is disabled.
const PASSWORD_NOT_ENFORCED: &str = "authentication is disabled on this cluster, so the password has no effect and \
    every client has full access; start the replicas with --certs to enable authentication (see docs/SECURITY.md)";

/// The execution state of one query.
pub(super) struct QueryTask {
    pub(super) replica: Arc<Replica>,
    pub(super) query: Query,
    pub(super) wants: Wants,
    pub(super) asker: Asker,
    pub(super) limit: Arc<TimeLimit>,
    pub(super) handle: Arc<QueryHandle>,
    pub(super) sender: mpsc::Sender<Result<Event, Error>>,
    /// The context available to SQL functions.
    pub(super) running: unum_sql::running::Running,
}

impl QueryTask {
    /// Runs the query from stage `known`: reads on the read pool, everything else on the command pool.
    pub(super) fn start(self, tracked: Tracked, known: Known, threads: &Threads) -> Running {
        let handle = Arc::clone(&self.handle);
        let (reads, commands) = (&threads.reads, &threads.commands);
        match known {
            Known::Nothing => commands.spawn(handle, self.prepared(tracked, threads.clone())),
            Known::Prepared(prepared) if !prepared.is_query() => {
                let running = self.running.on(thread_pool::start(commands, &handle));
                commands.spawn(handle, unum_sql::running::scope(running, self.run(tracked, Known::Prepared(prepared))))
            }
            known => {
                let running = self.running.on(thread_pool::start(reads, &handle));
                reads.spawn(handle, unum_sql::running::scope(running, self.run(tracked, known)))
            }
        }
    }

    /// Prepares the statement, then continues on the appropriate pool.
    async fn prepared(self, tracked: Tracked, threads: Threads) {
        match unum_sql::running::scope(self.running.clone(), async { self.prepare() }).await {
            Ok(prepared) => {
                match self.start(tracked, Known::Prepared(prepared), &threads).ended().await {
                    Ended::Done => {}
                    // Propagate the panic to this task's waiter.
                    Ended::Panicked(what) => std::panic::resume_unwind(Box::new(what)),
                    // This task's pool is closed next, which reports the shutdown.
                    Ended::Closed => std::future::pending().await,
                }
            }
            Err(error) => {
                if unum_sql::would_change(&self.query.sql) {
                    // The statement may contain secrets, so show no literals.
                    let digest = unum_sql::Digest::of(&self.query.sql);
                    // The digest and the error still show bare words, and a misplaced password could be one.
                    if is_about_secrets(&self.query.sql) {
                        let begins: Vec<&str> = digest.text.split(' ').take(2).collect();
                        self.handle.set_audited(&format!("{} …", begins.join(" ")));
                        self.note(Err(&Error::refused("syntax error")));
                    } else {
                        self.handle.set_audited(&digest.text);
                        self.note(Err(&error));
                    }
                }
                self.send_error(fail(tracked, error)).await;
            }
        }
    }

    async fn run(self, tracked: Tracked, known: Known) {
        let reads = self.wants == Wants::Columns || !matches!(&known, Known::Prepared(prepared) if prepared.changes());
        let ran = match known {
            Known::Nothing => Err(Error::internal("cannot run a statement that has not been prepared")),
            Known::Prepared(prepared) | Known::At(_, prepared) if self.wants == Wants::Columns => {
                self.describe(&prepared).await
            }
            Known::Prepared(prepared) if prepared.changes() => {
                let unnoted = Unnoted(Some(&self));
                let ran = self.act(prepared).await;
                unnoted.note(&ran);
                ran
            }
            Known::Prepared(prepared) => self.act(prepared).await,
            Known::At(state, prepared) => match &prepared.action {
                Action::Read(read) => self.read_at(state, read).await,
                Action::Command(_) => self.act(prepared).await,
            },
        };
        let result = match reads {
            true => self.replica.complete(&self.query, tracked, self.wants, ran),
            // Changes are audited above, whatever their outcome.
            false => ran.map_err(|error| fail(tracked, error)),
        };
        if let Err(error) = result {
            self.send_error(error).await;
        }
    }

    /// Records the statement's outcome in the audit log.
    fn note(&self, ran: Result<(), &Error>) {
        let outcome = match ran {
            Ok(()) if self.handle.is_audit_committed() => Outcome::Committed,
            Ok(()) => Outcome::Done,
            Err(error) if self.handle.may_have_changed() => Outcome::Unknown(error.to_string()),
            Err(error) => Outcome::Refused(error.to_string()),
        };
        self.replica.note(&self.query, &self.handle, outcome);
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
        if self.wants == Wants::WatchedRows && !matches!(prepared.action, Action::Read(_)) {
            return Err(unum_sql::watch::not_a_select().into());
        }
        if prepared.changes() && query.session.variables.get(unum_sql::READ_ONLY).is_some_and(|set| set == "1") {
            let why =
                "this statement makes changes and cannot run in a read-only session or request (transaction_read_only)";
            return Err(unum_sql::Error::ReadsOnly(why.to_owned()).into());
        }
        Ok(prepared)
    }

    /// The client's current permissions.
    async fn rights(&self) -> Result<Rights, Error> {
        let roles = unum_sql::active_roles(&self.query.session);
        Ok(granted(&self.replica.group, &self.asker.who, |state| self.asker.rights(state, &roles)).await?)
    }

    /// The state to read. Only queries count against the limit of waiting statements.
    async fn state_for(&self, is_query: bool) -> Result<Arc<State>, Error> {
        let Self { replica, query, handle, limit, .. } = self;
        match is_query {
            true => replica.wait_for_state(query, handle, limit).await,
            false => replica.fresh_state(query, handle, limit).await,
        }
    }

    /// Plans the statement and sends its result columns.
    async fn describe(&self, prepared: &Prepared) -> Result<(), Error> {
        let Action::Read(read) = &prepared.action else { return self.done(Vec::new(), None).await };
        let state = self.state_for(read.is_query()).await?;
        if read.is_query() {
            self.replica.log.let_run(&self.handle)?;
        }
        let revision = state.revision;
        let head = self.execute(state, read).await?.head;
        let described = Head::new(self.replica.header(revision, &head.coverage), &head);
        let footer = self.footer(0, head.coverage.warnings, None);
        self.whole(described, VecDeque::new(), footer).await
    }

    async fn act(&self, prepared: Prepared) -> Result<(), Error> {
        match prepared.action {
            Action::Read(read) => {
                let state = self.state_for(read.is_query()).await?;
                self.read_at(state, &read).await
            }
            Action::Command(Command::Nothing { why, session }) => {
                self.done(why.into_iter().map(str::to_owned).collect(), session.map(|session| *session)).await
            }
            Action::Command(Command::SetSession(new)) => {
                let mut session = match new.evaluated {
                    None => new.session,
                    Some(evaluated) => {
                        // An expression that reads no tables needs no quorum.
                        let state = match evaluated.reads_tables {
                            true => {
                                let state = self.state_for(true).await?;
                                self.replica.log.let_run(&self.handle)?;
                                state
                            }
                            false => self.replica.group.state_reader().newest(),
                        };
                        let (names, select) = evaluated.into_parts();
                        let values = self.read_all(state, Read::from(select)).await?;
                        unum_sql::with_values(new.session, &names, &values)?
                    }
                };
                transaction::commit_on_autocommit(&self.query.session, &mut session);
                let roles = unum_sql::active_roles(&session);
                if roles != unum_sql::active_roles(&self.query.session) {
                    let who = &self.asker.who;
                    granted(&self.replica.group, who, |state| state.has_roles(who, &roles)).await?;
                }
                self.done(Vec::new(), Some(session)).await
            }
            Action::Command(Command::Kill { id, connection }) => {
                let rights = self.rights().await?;
                let any = rights.has(&Privilege::ConnectionAdmin);
                // Do not reveal whether other users' queries exist.
                let only_of = (!any).then_some(self.query.user.as_str());
                match self.replica.kill(Kill { id, connection, only_of }).await {
                    Ok(()) => self.done(Vec::new(), None).await,
                    Err(Error::NoQuery(_)) => {
                        Err(kill::no_query(&self.replica.group.state_reader().newest(), &rights, id, !connection))
                    }
                    Err(error) => Err(error),
                }
            }
            Action::Command(Command::KillSession(kill)) => self.kill_session(&kill).await,
            Action::Command(Command::View(change)) => self.change_views(&change).await,
            Action::Command(Command::History(statement)) => self.change_history(&statement).await,
            Action::Command(Command::Rule(change)) => self.change_rules(change).await,
            Action::Command(Command::BeginSnapshot(session)) => self.begin_snapshot(*session).await,
            Action::Command(Command::Configure(configure)) => self.configure(&configure).await,
            Action::Command(Command::Change { change, change_key, force }) => {
                self.change(&change, change_key.as_deref(), force).await
            }
            Action::Command(Command::Administer(change)) => self.administer(change).await,
        }
    }

    /// Completes a statement that returns no rows.
    async fn done(&self, warnings: Vec<String>, session: Option<SqlSession>) -> Result<(), Error> {
        self.done_at(self.replica.group.state_reader().newest().revision, warnings, session).await
    }

    async fn done_at(&self, revision: u64, warnings: Vec<String>, session: Option<SqlSession>) -> Result<(), Error> {
        let header = self.replica.header(revision, &Coverage::default());
        let head = Head { header, schema: Arc::new(Schema::empty()), origins: Origins::default() };
        self.whole(head, VecDeque::new(), self.footer(0, warnings, session)).await
    }

    fn author(&self) -> Author<'_> {
        let Self { replica, query, asker, limit, handle, .. } = self;
        Author {
            group: &replica.group,
            query,
            asker,
            tries: Tries::of(handle),
            own: &replica.own,
            deadline: limit.deadline(),
        }
    }

    /// Changes the catalog.
    async fn change(&self, change: &CatalogChange, change_key: Option<&str>, force: bool) -> Result<(), Error> {
        self.handle.set_stage("changing the catalog");
        let changed = catalog::make(&self.author(), change, change_key, force).await?;
        let sets_password = matches!(change, CatalogChange::Account(account) if account.has_password());
        let mut warnings = Vec::new();
        if sets_password && self.asker.who == Principal::Anybody {
            warnings.push(PASSWORD_NOT_ENFORCED.to_owned());
        }
        warnings.extend(history::warning_after(change, &changed));
        if let CatalogChange::Account(account) = change {
            for privilege in account.granted().into_iter().flat_map(|granted| &granted.privileges) {
                if let Privilege::Select(Tables::Named(name) | Tables::Column(name, _)) = privilege
                    && changed.view(name.as_str()).is_some()
                {
                    warnings.push(format!(
                        "{privilege} has no effect on view {name}, which runs with the reader's privileges; use the \
                         tables that the view reads"
                    ));
                }
            }
        }
        if let CatalogChange::RevokeCertificates { of } = change {
            let is_known = match of {
                Who::Replica(id) => changed.nodes.contains_key(&NodeKey::of_replica(*id)),
                Who::Node(node) => changed.nodes.contains_key(node),
                Who::User(user) => user.as_str() == ROOT || changed.accounts.contains_key(user),
            };
            warnings.extend((!is_known).then(|| format!("{of} is unknown to this cluster; check the spelling")));
        }
        self.done_at(changed.revision, warnings, None).await
    }

    async fn change_views(&self, change: &ViewChange) -> Result<(), Error> {
        let Self { replica, handle, .. } = self;
        let check = |view| replica.engine.check_view_change(change, Arc::new(view), &handle.memory);
        self.change_checked(views::FEATURE, views::permit, check).await
    }

    async fn change_rules(&self, change: rule_change::Kind) -> Result<(), Error> {
        let check = |view| async move {
            let (change, warnings) = self.replica.engine.check_rule_change(change, view, &self.handle.memory).await?;
            Ok((change::Kind::Rules(RuleChange { kind: Some(change) }), warnings))
        };
        self.change_checked(rules::FEATURE, rules::permit, check).await
    }

    /// Commits the change that `check` derives from the current state, unless an earlier attempt has made it.
    async fn change_checked<F: Future<Output = Result<(change::Kind, Vec<String>), unum_sql::Error>>>(
        &self,
        feature: &str,
        permit: fn(&Rights) -> Result<(), Denied>,
        check: impl FnOnce(View) -> F,
    ) -> Result<(), Error> {
        self.handle.set_stage("changing the catalog");
        let author = self.author();
        let change_key = author.change_key(None);
        let (state, warnings) = match catalog::start(&author, &change_key, feature, permit).await? {
            Start::Made(state) => (state, Vec::new()),
            Start::New(state) => {
                let (change, warnings) =
                    check(self.replica.view(state, (&self.query, &self.asker), self.handle.id)?).await?;
                (catalog::commit(&author, &change_key, &change).await?, warnings)
            }
        };
        self.done_at(state.revision, warnings, None).await
    }

    async fn change_history(&self, statement: &HistoryStatement) -> Result<(), Error> {
        self.handle.set_stage("changing the history");
        let done = history::execute(&self.author(), &self.replica.history, statement).await?;
        let revision = done.state.revision;
        let Some(sample) = done.sample else { return self.done_at(revision, done.warnings, None).await };
        let execution = self.execute(done.state, &Read::from(sample_read(sample)?)).await?;
        self.send_rows(execution, revision).await
    }

    async fn kill_session(&self, kill: &KillSession) -> Result<(), Error> {
        self.handle.set_stage("killing a database session");
        let author = self.author();
        let request = kill::request(&author, kill).await?;
        // Keeps the client from failing over during the wait.
        self.send(Event::Begun).await?;
        kill::wait(&author, request).await?;
        self.done(Vec::new(), None).await
    }

    async fn begin_snapshot(&self, mut session: SqlSession) -> Result<(), Error> {
        // Other protocols can move to another replica between statements.
        let Some(connection) = self.asker.connection else {
            let warning =
                format!("{} (snapshot transactions require a MySQL connection)", transaction::NO_TRANSACTIONS);
            return self.done(vec![warning], Some(session)).await;
        };
        let state = self.state_for(false).await?;
        let revision = state.revision;
        self.replica.log.pin(connection, state).map_err(|full| unum_sql::Error::TooLarge(full.to_string()))?;
        session.variables.insert(unum_sql::SNAPSHOT_REVISION.to_owned(), revision.to_string());
        self.done_at(revision, Vec::new(), Some(session)).await
    }

    /// Applies an administrative change to the cluster.
    async fn administer(&self, change: Change) -> Result<(), Error> {
        self.handle.set_stage("changing the group");
        self.handle.set_may_have_changed();
        let by = self.asker.who.clone();
        let request = ChangeRequest { change, user: self.query.user.clone(), forwarded: false, by };
        match admin::change(
            &self.replica.group,
            request,
            self.handle.address(),
            &unum_sql::active_roles(&self.query.session),
        )
        .await
        {
            Ok(_) => self.done(Vec::new(), None).await,
            Err(ProposeError::Refused(why)) => {
                self.handle.set_has_not_changed();
                Err(Error::ChangeRefused(why))
            }
            Err(ProposeError::Denied(denied)) => {
                self.handle.set_has_not_changed();
                Err(unum_sql::Error::from(denied).into())
            }
            Err(error) => Err(Error::ChangeUnknown(error.to_string())),
        }
    }

    /// Commits a configuration change and returns its progress so far.
    async fn configure(&self, configure: &Configure) -> Result<(), Error> {
        self.handle.set_stage("changing configuration");
        let author = self.author();
        let mut made = config::make(&author, configure, self).await?;
        if let Some(wait) = configure.options.wait {
            // The commit had to meet the original deadline. Only waiting for nodes gets extra time.
            self.limit.extend(wait);
            // Acknowledge now, so that the client does not retry on another replica.
            self.send(Event::Begun).await?;
            config::wait_for_nodes(&author, &mut made, Instant::now() + wait).await;
        }
        let read = Read::from(outcome_read(made.change, configure.options.dry_run)?);
        let mut execution = self.execute(made.state, &read).await?;
        execution.head.coverage.warnings.append(&mut made.warnings);
        self.send_rows(execution, made.revision).await
    }

    async fn read_at(&self, state: Arc<State>, read: &Read) -> Result<(), Error> {
        if read.is_query() {
            self.replica.log.let_run(&self.handle)?;
        }
        let revision = state.revision;
        let execution = self.execute(state, read).await?;
        self.send_rows(execution, revision).await
    }

    /// Plans a read over one state, and starts it.
    async fn execute(&self, state: Arc<State>, read: &Read) -> Result<Execution, Error> {
        let Self { replica, query, asker, handle, .. } = self;
        handle.set_stage("planning");
        let view = Arc::new(replica.view(state, (query, asker), handle.id)?);
        if self.wants == Wants::WatchedRows && unum_sql::watch::reads_history(read, &view) {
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
    async fn send_rows(&self, execution: Execution, revision: u64) -> Result<(), Error> {
        self.handle.set_stage(SENDS_ROWS);
        let head = Head::new(self.replica.header(revision, &execution.head.coverage), &execution.head);
        let warnings = execution.head.coverage.warnings;
        let mut stream = match execution.rows {
            Rows::Stream(stream) => stream,
            Rows::Ready(batches) => {
                let rows = batches.iter().map(RecordBatch::num_rows).sum();
                self.handle.add_rows(rows);
                let footer = self.footer(rows as u64, warnings, None);
                return self.whole(head, batches.into_iter().map(Part::Rows).collect(), footer).await;
            }
        };
        let mut ready = VecDeque::new();
        let is_whole = match stream.is_cooperative {
            true => timeout(WHOLE_WAIT, self.gather(&mut stream, &mut ready)).await.unwrap_or(Ok(false)),
            false => Ok(false),
        };
        if is_whole? {
            return self.whole(head, ready, self.footer(stream.rows() as u64, warnings, None)).await;
        }
        self.send(Event::Head(head)).await?;
        for part in ready {
            self.send(Event::Part(part)).await?;
        }
        while let Some(batch) = stream.next().await? {
            self.handle.add_rows(batch.num_rows());
            self.send(Event::Part(Part::Rows(batch))).await?;
        }
        let footer = self.footer(stream.rows() as u64, warnings, None);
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

    fn footer(&self, rows: u64, mut warnings: Vec<String>, session: Option<SqlSession>) -> ResultFooter {
        warnings.extend(unum_sql::warnings::taken());
        warnings.truncate(SESSION_WARNINGS_MAX);
        ResultFooter { rows, elapsed: self.limit.started().elapsed(), warnings, session }
    }

    /// Reserves channel capacity, marks the query finished, then sends. The query can thus be killed while blocked, and
    /// is finished before the client sees the last event.
    async fn send_last(&self, event: Event) -> Result<(), Error> {
        let room = self.sender.reserve().await.map_err(|_| Error::Gone)?;
        self.handle.end.set(End::Finished);
        room.send(Ok(event));
        Ok(())
    }

    async fn send(&self, event: Event) -> Result<(), Error> {
        self.sender.send(Ok(event)).await.map_err(|_| Error::Gone)
    }
}

/// Whether an unparsable statement might contain a password.
fn is_about_secrets(sql: &str) -> bool {
    let is_word = |word: &str| ["user", "password", "identified"].iter().any(|other| word.eq_ignore_ascii_case(other));
    is_secret_statement(sql) || sql.split(|c: char| !c.is_alphanumeric()).any(is_word)
}

/// A guard that audits a change even if its statement is cancelled.
struct Unnoted<'a>(Option<&'a QueryTask>);

impl Unnoted<'_> {
    fn note(mut self, ran: &Result<(), Error>) {
        if let Some(task) = self.0.take() {
            task.note(ran.as_ref().copied());
        }
    }
}

impl Drop for Unnoted<'_> {
    fn drop(&mut self) {
        if let Some(task) = self.0.take() {
            task.note(Err(&Error::Gone));
        }
    }
}

impl ReadState for QueryTask {
    async fn read_all(&self, state: Arc<State>, read: Read) -> Result<Vec<RecordBatch>, Error> {
        let mut stream = match self.execute(state, &read).await?.rows {
            Rows::Ready(batches) => return Ok(batches),
            Rows::Stream(stream) => stream,
        };
        let mut batches = Vec::new();
        while let Some(batch) = stream.next().await? {
            batches.push(batch);
        }
        Ok(batches)
    }
}
