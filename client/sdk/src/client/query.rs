//! SQL statements and the client's SQL session.

use std::sync::PoisonError;

use tokio::time::Instant;
use unum_proto::model::{DiagnosticCode, Query, SqlSession, Value};

use super::Client;
use crate::attempt::Time;
use crate::result::QueryResult;
use crate::retry::Repeat;
use crate::transport::{self, Endpoint};
use crate::{Error, retry};

/// Whether the first keyword marks a statement as read-only, so that an unanswered attempt cannot have changed
/// anything.
fn only_reads(sql: &str) -> bool {
    let first = sql.trim_start().split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default();
    ["SELECT", "SHOW", "DESC", "DESCRIBE", "EXPLAIN", "WITH"].iter().any(|word| first.eq_ignore_ascii_case(word))
}

impl Client {
    /// Runs one SQL statement on any available replica. By default, reads are linearizable: the result includes every
    /// write acknowledged before the call.
    ///
    /// # Errors
    /// - [`Error::Statement`] if the statement is invalid or fails.
    /// - [`Error::NotPermitted`] if authentication or authorization fails.
    /// - [`Error::Unreachable`] if no replica is reachable.
    /// - [`Error::Deadline`] on a timeout, for example without a quorum.
    /// - [`Error::OutcomeUnknown`] if the statement may have taken effect.
    pub async fn query(&self, sql: &str) -> Result<QueryResult, Error> {
        self.query_with(sql, []).await
    }

    /// Runs one SQL statement, binding `parameters` to its `?` placeholders in order. Values are never parsed as SQL.
    /// [`to_value`](crate::to_value) converts any serializable type.
    ///
    /// # Errors
    /// Those of [`Client::query`], and [`Error::Statement`] if the numbers of values and placeholders differ.
    pub async fn query_with(
        &self,
        sql: &str,
        parameters: impl IntoIterator<Item = Value>,
    ) -> Result<QueryResult, Error> {
        let session = self.sql_session();
        let result = self.send_statement(sql, parameters.into_iter().collect(), session.clone()).await?;
        // Replicas do not store sessions, so keep the changes and send them with the next statement.
        self.sql_session.lock().unwrap_or_else(PoisonError::into_inner).apply(&session, &result.footer);
        Ok(result.into())
    }

    /// Runs a statement without reading or changing the SQL session.
    #[doc(hidden)]
    pub async fn query_aside(&self, sql: &str) -> Result<QueryResult, Error> {
        Ok(self.send_statement(sql, Vec::new(), SqlSession::default()).await?.into())
    }

    /// Runs a statement in a copy of the SQL session, in which all tables include the nodes that no longer run.
    #[doc(hidden)]
    pub async fn query_last_known(&self, sql: &str) -> Result<QueryResult, Error> {
        let mut session = self.sql_session();
        session.variables.insert("last_known".to_owned(), "1".to_owned());
        Ok(self.send_statement(sql, Vec::new(), session).await?.into())
    }

    /// Runs a statement in a new read-only session. A SELECT without a LIMIT returns at most `rows_max` rows.
    #[doc(hidden)]
    pub async fn query_read_only(&self, sql: &str, values: Vec<Value>, rows_max: usize) -> Result<QueryResult, Error> {
        let mut session = SqlSession::default();
        session.variables.insert("transaction_read_only".to_owned(), "1".to_owned());
        session.variables.insert("sql_select_limit".to_owned(), rows_max.to_string());
        Ok(self.send_statement(sql, values, session).await?.into())
    }

    /// The request for a statement of this client.
    pub(crate) fn statement(&self, sql: &str, parameters: Vec<Value>, session: SqlSession) -> Result<Query, Error> {
        let query = Query {
            // Always send an idempotency key, because only the replica knows whether the statement makes a change.
            change_key: format!("{:032x}", rand::random::<u128>()),
            consistency: self.consistency,
            min_revision: self.session.revision(),
            session,
            user: self.user.clone(),
            parameters,
            ..Query::new(sql.to_owned(), 0)
                .map_err(|too_long| Error::statement(DiagnosticCode::LimitExceeded, too_long))?
        };
        transport::check_size(&query)
            .map_err(|too_large| Error::statement(DiagnosticCode::LimitExceeded, too_large))?;
        Ok(query)
    }

    async fn send_statement(
        &self,
        sql: &str,
        parameters: Vec<Value>,
        session: SqlSession,
    ) -> Result<transport::RawResult, Error> {
        let query = &self.statement(sql, parameters, session)?;
        let repeat = if only_reads(sql) { Repeat::Read } else { Repeat::Idempotent };
        let mut first_began = None;
        let attempt = |endpoint: Endpoint, time: Time| {
            let retry = first_began.map(|began: Instant| Query { retry_age: began.elapsed(), ..query.clone() });
            first_began.get_or_insert_with(Instant::now);
            async move { transport::execute(&endpoint, retry.as_ref().unwrap_or(query), time).await }
        };
        let result = retry::over_endpoints(&self.endpoints, self.timeout, repeat, attempt).await?;
        self.session.observe(result.header.revision);
        Ok(result)
    }
}
