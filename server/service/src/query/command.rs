//! Dispatches statements other than reads. Session commands and `KILL` run here, and writes in `mutation`.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use unum_catalog::State;
use unum_catalog::access::{Privilege, Rights};
use unum_proto::model::{Diagnostic, QueryId, SqlSession};
use unum_raft::transport::Kill;
use unum_sql::statement::NewSession;
use unum_sql::{Command, Read, ReadContext, Rows, transaction};

use super::Error;
use super::result::Event;
use super::task::QueryTask;
use crate::auth::principal::granted;
use crate::mutation::config::ReadState;
use crate::mutation::statement::{Mutation, Reply, StatementTask};
use crate::mutation::{AttemptLog, Author, kill};

impl QueryTask {
    pub(super) async fn run_command(&self, command: Command) -> Result<(), Error> {
        let (mutation, session) = (self.mutation(), transaction::implicitly_committed(&command, &self.query.session));
        let Reply { revision, mut warnings, rows } = match command {
            Command::Nothing { why, session } => {
                return self
                    .done(why.into_iter().map(Diagnostic::other).collect(), session.map(|session| *session))
                    .await;
            }
            Command::SetSession(new) => return self.set_session(*new).await,
            Command::BeginSnapshot(session) => return self.begin_snapshot(*session).await,
            Command::Kill { id, connection } => return self.kill(id, connection).await,
            Command::Write(write) => {
                let change_key = mutation.author.change_key(write.change_key.as_deref());
                return self.done_writing(self.write(&write, change_key).await?).await;
            }
            Command::DefineTable(definition) => mutation.define_table(&definition).await?,
            Command::KillSession(kill) => mutation.kill_session(&kill).await?,
            Command::RecordEvent { event, change_key } => mutation.record_event(event, change_key.as_deref()).await?,
            Command::Collector(change) => mutation.change_collector(change).await?,
            Command::TableOptions(change) => mutation.change_table_options(&change).await?,
            Command::View(change) => mutation.change_views(&change).await?,
            Command::History(statement) => mutation.change_history(&statement).await?,
            Command::Rule(change) => mutation.change_rules(change).await?,
            Command::Configure(configure) => mutation.configure(&configure).await?,
            Command::Change { change, change_key, force } => {
                mutation.change_catalog(&change, change_key.as_deref(), force).await?
            }
            Command::RestoreDefault(reset) => mutation.restore_default(reset).await?,
            Command::Administer(change) => mutation.administer(change).await?,
        };
        let Some((state, read)) = rows else { return self.done_at(revision, warnings, session).await };
        let mut execution = self.execute(state, &read).await?;
        execution.head.coverage.warnings.append(&mut warnings);
        self.send_rows(execution, revision, session).await
    }

    fn mutation(&self) -> Mutation<'_, Self> {
        let Self { replica, query, requester, limit, handle, .. } = self;
        let (tries, deadline) = (AttemptLog::of(handle), limit.deadline());
        let author = Author {
            group: &replica.group,
            query,
            asker: requester,
            tries,
            own: &replica.own,
            application: replica.application,
            deadline,
        };
        Mutation { author, engine: &replica.engine, history: &replica.history, task: self }
    }

    async fn set_session(&self, new: NewSession) -> Result<(), Error> {
        let mut session = match new.evaluated {
            None => new.session,
            Some(evaluated) => {
                // An expression that reads no tables needs no quorum.
                let state = match evaluated.reads_tables {
                    true => {
                        let state = self.state_for(true).await?;
                        self.replica.log.acquire_slot(&self.handle)?;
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
            let who = &self.requester.who;
            granted(&self.replica.group, who, |state| state.has_roles(who, &roles)).await?;
        }
        self.done(Vec::new(), Some(session)).await
    }

    async fn begin_snapshot(&self, mut session: SqlSession) -> Result<(), Error> {
        // A snapshot requires a MySQL connection, because clients of other protocols can switch replicas between
        // statements.
        let Some(connection) = self.requester.connection else {
            let warning =
                format!("{} (snapshot transactions require a MySQL connection)", transaction::NO_TRANSACTIONS);
            return self.done(vec![Diagnostic::other(warning)], Some(session)).await;
        };
        let state = self.state_for(false).await?;
        let revision = state.revision;
        self.replica.log.pin(connection, state).map_err(|full| unum_sql::Error::TooLarge(full.to_string()))?;
        session.variables.insert(unum_sql::SNAPSHOT_REVISION.to_owned(), revision.to_string());
        self.done_at(revision, Vec::new(), Some(session)).await
    }

    async fn kill(&self, id: QueryId, connection: bool) -> Result<(), Error> {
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

    /// The client's current permissions.
    async fn rights(&self) -> Result<Rights, Error> {
        let roles = unum_sql::active_roles(&self.query.session);
        Ok(granted(&self.replica.group, &self.requester.who, |state| self.requester.rights(state, &roles)).await?)
    }
}

impl StatementTask for QueryTask {
    fn view(&self, state: Arc<State>) -> Result<ReadContext, Error> {
        self.replica.view(state, (&self.query, &self.requester), self.handle.id)
    }

    fn extend_time_limit(&self, extra: Duration) {
        self.limit.extend(extra);
    }

    async fn acknowledge(&self) -> Result<(), Error> {
        self.send(Event::Begun).await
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
