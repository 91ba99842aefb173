//! Runs `INSERT`, `REPLACE`, `UPDATE` and `DELETE` on an operator table.
//!
//! The leader evaluates one statement at a time, and commits its rows before it starts the next. Other replicas forward
//! the statement to it. The log entry names the state that was read, so `apply` refuses one from a former leader.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout, timeout_at};
use unum_catalog::change::Changed;
use unum_catalog::tables::operator::{RECEIPTS_MAX, Recall};
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_proto::model::secrets::is_secret_statement;
use unum_proto::model::{Diagnostic, DiagnosticCode, Query, ResultFooter, WrittenRows};
use unum_proto::stored::change::Kind;
use unum_proto::stored::{AuditEntry, WriteRows};
use unum_raft::transport::{Destination, ForwardedWrite, WriteOutcome};
use unum_raft::{ProposeError, Route};
use unum_sql::Write;

use super::lifecycle::ResultMode;
use super::result::Part;
use super::task::QueryTask;
use super::{Error, QueryService};
use crate::audit;
use crate::auth::principal::Requester;
use crate::mutation::statement::StatementTask;

/// How long the queries of one write may take. All other writes wait meanwhile.
const EVALUATION_TIME_MAX: Duration = Duration::from_secs(2);

/// The pause before another attempt, as during an election.
const PAUSE: Duration = Duration::from_millis(50);

/// The audit entries of writes are kept under this replica ID, which no replica has. Each ID has its own retention, so
/// they cannot displace the entries of other changes.
const AUDITED_AS: u64 = 0;

/// A committed write.
pub(super) struct Written {
    pub(super) revision: u64,
    pub(super) rows: WrittenRows,
    pub(super) warnings: Vec<Diagnostic>,
}

/// Why an attempt has no result.
enum Failure {
    /// The statement ends with this error, and the attempt changed nothing.
    Final(Error),
    /// The attempt changed nothing, and another one may succeed.
    Retry(String),
    /// The attempt may have been applied. Another one will tell.
    Unanswered(String),
}

impl<E: Into<Error>> From<E> for Failure {
    fn from(error: E) -> Self {
        Self::Final(error.into())
    }
}

fn failure_of(error: ProposeError) -> Failure {
    match error {
        ProposeError::NotLeader { .. } | ProposeError::Unavailable(_) => Failure::Retry(error.to_string()),
        ProposeError::OutcomeUnknown(_) => Failure::Unanswered(error.to_string()),
        ProposeError::Denied(denied) => unum_sql::Error::denied(denied).into(),
        ProposeError::Refused(why) => Error::refused(why).into(),
    }
}

impl QueryTask {
    /// Commits a write exactly once. `change_key` identifies it.
    pub(super) async fn write(&self, write: &Write, change_key: String) -> Result<Written, Error> {
        self.audit_parameters();
        let (group, is_forwarded) = (&self.replica.group, self.result_mode == ResultMode::ForwardedWrite);
        // Only the replica that the client asked gives a statement its key, and repeats it.
        let change_key = if is_forwarded { self.query.change_key.clone() } else { change_key };
        let (mut is_retry, mut unanswered) = (!self.query.retry_age.is_zero(), None);
        loop {
            let age = is_retry.then(|| self.query.retry_age + self.limit.started().elapsed());
            let attempt = match group.route() {
                Route::Here => self.write_here(write, &change_key, age).await,
                Route::To(leader) if !is_forwarded => self.forward(leader.to(), &change_key, age).await,
                Route::To(_) | Route::Nowhere => Err(failure_of(group.not_leader())),
            };
            let why = match attempt {
                Ok(written) => {
                    self.handle.set_audit_committed(true);
                    return Ok(written);
                }
                Err(Failure::Final(error)) => return Err(self.final_error(error, unanswered)),
                Err(Failure::Retry(why)) => why,
                Err(Failure::Unanswered(why)) => {
                    is_retry = true;
                    unanswered.insert(why).clone()
                }
            };

            if unanswered.is_none() {
                self.handle.set_has_not_changed();
            }
            if is_forwarded || Instant::now() + PAUSE >= self.limit.deadline() {
                return Err(unanswered.map_or(Error::NoLeader(why), Error::ChangeUnknown));
            }
            sleep(PAUSE).await;
        }
    }

    /// An error guarantees that nothing changed, so it cannot follow an attempt that may still commit.
    fn final_error(&self, error: Error, unanswered: Option<String>) -> Error {
        match unanswered {
            _ if matches!(error, Error::ChangeEnded(_)) => error,
            Some(why) => {
                Error::ChangeUnknown(format!("one attempt got no response ({why}) and a retry failed ({error})"))
            }
            None => {
                self.handle.set_has_not_changed();
                error
            }
        }
    }

    /// Adds the bound values to the audited text, which would otherwise not say what was written.
    fn audit_parameters(&self) {
        if self.query.parameters.is_empty() {
            return;
        }
        let values = self.query.parameters.iter().map(|value| unum_sql::value_text(value).unwrap_or("NULL".into()));
        let text = format!("{} -- {:?}", self.handle.text(), Vec::from_iter(values));
        if !is_secret_statement(&text) {
            self.handle.set_audited(&text);
        }
    }

    async fn forward(
        &self,
        leader: Destination<'_>,
        change_key: &str,
        age: Option<Duration>,
    ) -> Result<Written, Failure> {
        let (group, deadline) = (&self.replica.group, self.limit.deadline());
        let query = Query {
            change_key: change_key.to_owned(),
            timeout: deadline.saturating_duration_since(Instant::now()),
            retry_age: age.map_or(Duration::ZERO, |age| age.max(Duration::from_millis(1))),
            ..self.query.clone()
        };
        let request = ForwardedWrite { query, who: self.requester.who.clone(), host: self.requester.host.clone() };

        self.handle.set_stage("writing at the leader");
        self.handle.set_may_have_changed();
        let outcome = tokio::select! {
            outcome = group.peer_client().write(leader, &request) => outcome.map_err(|error| failure_of(error.into()))?,
            () = group.wait_for_other_leader(leader.replica) => return Err(Failure::Unanswered("the leader changed".into())),
        };
        match outcome {
            WriteOutcome::Done { revision, footer } => {
                Ok(Written { revision, rows: footer.written.unwrap_or_default(), warnings: footer.warnings })
            }
            // A later release can have errors that this one does not know.
            WriteOutcome::Failed(json) => {
                Err(serde_json::from_str(&json).unwrap_or(unum_sql::Error::Invalid(json)).into())
            }
            WriteOutcome::Unknown(why) => Err(Error::ChangeEnded(why).into()),
        }
    }

    async fn write_here(&self, write: &Write, change_key: &str, age: Option<Duration>) -> Result<Written, Failure> {
        // `apply` verifies all that such a statement reads, so its commit needs no barrier. An error has no commit.
        if !write.has_query && age.is_none() {
            match self.write_in_turn(write, change_key, None).await {
                Err(Failure::Final(_)) if !self.handle.end.token().is_cancelled() => {}
                outcome => return outcome,
            }
        }

        let began_at_us = age.map(|age| clock::now_us().saturating_sub(age.as_micros().try_into().unwrap_or(i64::MAX)));
        self.handle.set_stage("waiting for the read barrier");
        self.replica.group.read_barrier(self.limit.deadline()).await?;
        self.write_in_turn(write, change_key, began_at_us).await
    }

    /// Evaluates a write on this replica's newest state, and commits it.
    async fn write_in_turn(
        &self,
        write: &Write,
        change_key: &str,
        began_at_us: Option<i64>,
    ) -> Result<Written, Failure> {
        let (replica, deadline) = (&self.replica, self.limit.deadline());
        self.handle.set_stage("waiting for other writes");
        let _turn = timeout_at(deadline, replica.write_turn.lock()).await.map_err(|_| self.limit.error())?;

        loop {
            let state = replica.group.state_reader().newest();
            match state.recall_write(change_key, began_at_us) {
                Recall::Applied(rows) => return Ok(Written { revision: state.revision, rows, warnings: Vec::new() }),
                Recall::Forgotten => {
                    let why = format!("over {RECEIPTS_MAX} writes have followed the first attempt of this statement");
                    return Err(Error::ChangeEnded(why).into());
                }
                Recall::NotApplied => {}
            }

            let (change, warnings) = self.evaluate(write, state).await?;
            let (base, rows) =
                (change.base, WrittenRows { affected: change.affected_rows, matched: change.matched_rows });
            let outcome = self.commit(change_key, change).await?;
            let state = replica.group.state_reader().newest();
            match outcome {
                Ok(Changed::Made) => return Ok(Written { revision: state.revision, rows, warnings }),
                // An earlier attempt was still in the log.
                Ok(Changed::Before | Changed::Nothing) => {}
                // So was another write, or a table's definition has changed.
                Err(_) if state.operator_tables_hash() != base => {}
                Err(why) => return Err(Error::refused(why).into()),
            }
        }
    }

    async fn evaluate(&self, write: &Write, state: Arc<State>) -> Result<(WriteRows, Vec<Diagnostic>), Error> {
        self.handle.set_stage("evaluating the write");
        let evaluation = self.replica.engine.evaluate_write(write, self.view(state)?, &self.handle.memory);
        let evaluated = timeout(EVALUATION_TIME_MAX, evaluation).await.map_err(|_| {
            unum_sql::Error::TooLarge(format!(
                "the write's queries took longer than {} s, and other writes wait for them; compute the values with a \
                 SELECT first",
                EVALUATION_TIME_MAX.as_secs()
            ))
        });
        // A function of a cancelled statement returns an arbitrary value.
        if self.handle.end.token().is_cancelled() {
            return Err(Error::Gone);
        }
        Ok(evaluated??)
    }

    async fn commit(&self, change_key: &str, change: WriteRows) -> Result<Result<Changed, String>, Failure> {
        let (group, handle) = (&self.replica.group, &self.handle);
        let entry = audit::atomic_entry(group, &self.query.user, handle.address(), &handle.audited());
        let proposal = Proposal::stored_change(clock::now_us(), change_key.to_owned(), Kind::WriteRows(change))
            .by(&self.requester.who, &unum_sql::active_roles(&self.query.session))
            .audited(AuditEntry { replica: AUDITED_AS, ..entry });

        handle.set_stage("committing the write");
        handle.set_may_have_changed();
        match timeout_at(self.limit.deadline(), group.propose(&proposal)).await {
            Ok(proposed) => proposed.map_err(failure_of),
            Err(_) => Err(Failure::Unanswered("the request timed out".into())),
        }
    }
}

impl QueryService {
    /// On the leader: runs a write that another replica has forwarded.
    ///
    /// # Errors
    /// If that replica should try again.
    pub async fn write_forwarded(&self, write: ForwardedWrite) -> Result<WriteOutcome, ProposeError> {
        let ForwardedWrite { query, who, host } = write;
        let requester = Requester { who, host, connection: None, keeps_session: true };
        let error = match self.run_forwarded(query, requester).await {
            Ok((revision, footer)) => return Ok(WriteOutcome::Done { revision, footer }),
            Err(error) => error,
        };
        let failed = |error: &unum_sql::Error| WriteOutcome::Failed(serde_json::json!(error).to_string());
        match error {
            Error::Sql(error) => Ok(failed(&error)),
            Error::ChangeEnded(why) => Ok(WriteOutcome::Unknown(why)),
            Error::Killed(_) | Error::OverMemory(_) => Ok(failed(&unum_sql::Error::Invalid(error.to_string()))),
            _ if error.diagnostic().code == DiagnosticCode::OutcomeUnknown => {
                Err(ProposeError::OutcomeUnknown(error.to_string()))
            }
            _ => Err(ProposeError::Unavailable(error.to_string())),
        }
    }

    async fn run_forwarded(&self, query: Query, requester: Requester) -> Result<(u64, ResultFooter), Error> {
        let (head, mut parts) =
            self.begin(query, requester, ResultMode::ForwardedWrite, None, None).await?.head().await?;
        match parts.next().await? {
            Part::End(footer) => Ok((head.header.revision, footer)),
            Part::Rows(_) => Err(Error::internal("a write has returned rows")),
        }
    }
}
