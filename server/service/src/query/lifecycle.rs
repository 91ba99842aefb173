//! The steps that every statement shares, whether it is answered inline as a lookup or runs on the thread pool.
//!
//! A read is [admitted](Replica::admit), [waits for its state](Replica::wait_for_state), is authorized by
//! [`Replica::view`], and is [completed](Replica::complete).

use std::sync::Arc;

use tokio::time::Instant;
use unum_catalog::State;
use unum_proto::model::Query;

use super::Error;
use super::replica::Replica;
use super::result::adapt_error;
use super::time_limit::{TimeLimit, error_of};
use crate::audit::Outcome;
use crate::auth::principal::Requester;
use crate::query_registry::{End, QueryHandle, Tracked};

/// What the caller wants from a statement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ResultMode {
    /// Run it.
    Rows,
    /// Run it for a watch, if it is a read of current data.
    WatchedRows,
    /// Run it for another replica, which audits it, if it writes an operator table.
    ForwardedWrite,
    /// Only describe its result columns.
    Columns,
}

impl Replica {
    /// Starts a statement's time limit and lists it in `processlist`, unless too many are listed.
    pub(super) fn admit(&self, query: &Query, requester: &Requester) -> Result<(Tracked, TimeLimit), Error> {
        let limit = TimeLimit::new(Instant::now(), query);
        Ok((self.log.begin(self.request(query, requester))?, limit))
    }

    /// Takes a slot among the waiting queries, then waits for a state as fresh as the query requires.
    ///
    /// In a snapshot transaction, returns the pinned revision with the current users and grants.
    pub(super) async fn wait_for_state(
        &self,
        query: &Query,
        handle: &QueryHandle,
        limit: &TimeLimit,
    ) -> Result<Arc<State>, Error> {
        self.log.admit_waiting(handle)?;
        let fresh = self.fresh_state(query, handle, limit).await?;
        if !unum_sql::transaction::has_snapshot(&query.session) {
            return Ok(fresh);
        }
        // Snapshots are keyed by connection ID, which is also the ID of each statement on that connection.
        let pinned = self.log.snapshots().get(handle.id).map_err(|expired| Error::refused(expired.to_string()))?;
        let mut state = State::clone(&pinned);
        state.accounts.clone_from(&fresh.accounts);
        Ok(Arc::new(state))
    }

    /// Records how a read ended, and audits a denial. Returns the result for the client.
    pub(super) fn complete<T>(
        &self,
        query: &Query,
        tracked: Tracked,
        result_mode: ResultMode,
        result: Result<T, Error>,
    ) -> Result<T, Error> {
        match (result, result_mode) {
            (Ok(value), ResultMode::Rows | ResultMode::WatchedRows | ResultMode::ForwardedWrite) => {
                tracked.finish();
                Ok(value)
            }
            // Do not record a statement that was only described. It is recorded when it runs.
            (Ok(value), ResultMode::Columns) => {
                tracked.withdraw();
                Ok(value)
            }
            (Err(error), _) => {
                if error.is_denied() {
                    self.record(query, tracked.query(), Outcome::Refused(error.to_string()));
                }
                Err(fail(tracked, error))
            }
        }
    }
}

/// Records a failure and returns the error for the client. The statement has left `processlist` by then.
pub(super) fn fail(tracked: Tracked, error: Error) -> Error {
    let handle = tracked.query();
    // Take the cause from the handle, because an operator of a cancelled query sees only a failed memory reservation.
    let error = match handle.end.get() {
        Some(end @ (End::Killed | End::Deadline(_) | End::Interrupted(_) | End::OverMemory(_))) => {
            error_of(end, handle.id)
        }
        _ => error,
    };
    let error = adapt_error(handle, error);
    handle.set_stage("ending");
    handle.end.set(End::Failed(error.to_string()));
    error
}
