//! Fast path for lookups, which run on the thread that received the request.
//!
//! Handing a query to the thread pool and back takes longer than a lookup and, on a busy replica, more CPU. A lookup
//! reads too little to delay other requests (see `unum_sql::tables::lookup`).

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;
use unum_catalog::State;
use unum_proto::model::{Query, ResultFooter};
use unum_sql::{Action, CachedLookup, LookupOutcome, Prepared, Rows};

use super::Error;
use super::replica::Replica;
use super::result::{Head, Part};
use super::time_limit::{TimeLimit, error_of};
use crate::auth::principal::Requester;
use crate::query_registry::QueryHandle;

/// The result of trying to execute a statement inline.
pub(super) enum LookupAttempt {
    /// The result is complete.
    Answered(Head, VecDeque<Part>),
    /// Execution must continue from this stage on a query thread.
    ToRun(QueryStage),
}

/// How far a statement has progressed before execution.
pub(super) enum QueryStage {
    /// Not yet prepared.
    Nothing,
    /// Prepared, but without a state to read.
    Prepared(Prepared),
    /// Prepared, with the state to read.
    At(Arc<State>, Prepared),
}

impl Replica {
    /// Answers a statement if it is a lookup.
    pub(super) async fn look_up(
        &self,
        (query, requester): (&Query, &Requester),
        handle: &Arc<QueryHandle>,
        limit: &TimeLimit,
    ) -> Result<LookupAttempt, Error> {
        let Some(prepared) = self.engine.kept(&query.sql, &query.parameters, &query.session) else {
            return Ok(LookupAttempt::ToRun(QueryStage::Nothing));
        };
        handle.set_statement(&prepared);
        let Action::Read(read) = &prepared.action else {
            return Ok(LookupAttempt::ToRun(QueryStage::Prepared(prepared)));
        };
        // Waiting here also saves other reads a round trip to the thread pool.
        let state = self.wait_inline(query, handle, limit).await?;
        if !read.is_lookup() {
            return Ok(LookupAttempt::ToRun(QueryStage::At(state, prepared)));
        }
        let (revision, planning) = (state.revision, Instant::now());
        let view = self.view(Arc::clone(&state), (query, requester), handle.id)?;
        let Some(execution) = self.engine.look_up(read, &view)? else {
            return Ok(LookupAttempt::ToRun(QueryStage::At(state, prepared)));
        };
        let Rows::Ready(batches) = execution.rows else {
            return Err(Error::internal("a lookup unexpectedly returned a row stream"));
        };
        handle.set_plan_time(planning.elapsed());
        let rows = batches.iter().map(|batch| batch.num_rows()).sum();
        handle.add_rows(rows);
        let head = Head::new(self.header(revision, &execution.head.coverage), &execution.head);
        let warnings = execution.head.coverage.warnings;
        let footer =
            ResultFooter { rows: rows as u64, elapsed: limit.started().elapsed(), warnings, ..ResultFooter::default() };
        let parts = batches.into_iter().map(Part::Rows).chain([Part::End(footer)]).collect();
        Ok(LookupAttempt::Answered(head, parts))
    }

    /// Waits for the state to read, unless the query is killed first. The wait enforces the deadline itself.
    async fn wait_inline(&self, query: &Query, handle: &QueryHandle, limit: &TimeLimit) -> Result<Arc<State>, Error> {
        let state = tokio::select! {
            biased;
            state = self.wait_for_state(query, handle, limit) => state?,
            end = handle.end.cut_short() => return Err(error_of(end, handle.id)),
        };
        handle.set_stage("planning");
        Ok(state)
    }

    /// Finds the few rows of a lookup.
    pub(super) async fn find(
        &self,
        (query, requester): (&Query, &Requester),
        lookup: &CachedLookup,
        handle: &QueryHandle,
        limit: &TimeLimit,
    ) -> Result<Answer, Error> {
        let state = self.wait_inline(query, handle, limit).await?;
        let (revision, planning) = (state.revision, Instant::now());
        let (head, small) = match self.engine.find(lookup, &self.view(state, (query, requester), handle.id)?) {
            LookupOutcome::Found(head, small) => (head, small),
            LookupOutcome::Outdated => return Ok(Answer::NotNow),
            LookupOutcome::TooMuch => return Ok(Answer::Other),
        };
        handle.set_plan_time(planning.elapsed());
        handle.add_rows(small.rows);
        let found = Head::new(self.header(revision, &head.coverage), &head);
        let footer = ResultFooter {
            rows: small.rows as u64,
            elapsed: limit.started().elapsed(),
            warnings: head.coverage.warnings,
            ..ResultFooter::default()
        };
        Ok(Answer::Found(Found { head: found, footer, cells: small.cells }))
    }
}

/// The result of trying a statement as a lookup.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "a box would cost each lookup an allocation")]
pub enum Answer {
    /// The complete result.
    Found(Found),
    /// The statement is not a lookup, or its result is too large. It had no effect.
    Other,
    /// The statement may qualify as a lookup later. It had no effect.
    NotNow,
}

/// The complete result of a lookup.
#[derive(Debug)]
pub struct Found {
    /// The result's header and columns.
    pub head: Head,
    /// Metadata that follows the rows.
    pub footer: ResultFooter,
    /// Their values, as [`unum_proto::model::CellsWriter`] writes them.
    pub cells: Bytes,
}
