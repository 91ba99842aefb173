//! The client.

use std::io::Write;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use unum_proto::model::{
    Change, ChangeRequest, Consistency, FeatureLevel, NodeDescription, Principal, Query, ReplicaStatus, SqlSession,
    UpgradeStatus, Value,
};

use crate::backup::{Header, Writer};
use crate::error_code::{ErrorCode, QueryError};
use crate::result::QueryResult;
use crate::retry::{Attempt, Repeat, Time};
use crate::session::Session;
use crate::transport::{self, Dialer, Endpoint, Endpoints};
use crate::{Error, Publisher, retry};

/// How long a replica may take to write a whole catalog, before it sends the first of it.
const BACKUP_PIECE_TIMEOUT: Duration = Duration::from_secs(300);

/// A connection to any replica of a cluster. Clones share it, and what USE and SET set.
#[derive(Debug, Clone)]
pub struct Client {
    endpoints: Endpoints,
    timeout: Duration,
    consistency: Consistency,
    user: String,
    session: Session,
    sql_session: Arc<Mutex<SqlSession>>,
}

/// A founder has to hear the others, and to write down what it founds.
const INIT_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Whether a statement can only read, by how it begins: whatever came of one that has no answer, nothing was changed.
fn only_reads(sql: &str) -> bool {
    let first = sql.trim_start().split(|c: char| !c.is_ascii_alphabetic()).next().unwrap_or_default();
    ["SELECT", "SHOW", "DESC", "DESCRIBE", "EXPLAIN", "WITH"].iter().any(|word| first.eq_ignore_ascii_case(word))
}

impl Client {
    pub(crate) fn new(endpoints: Endpoints, timeout: Duration, consistency: Consistency, user: String) -> Self {
        Self { endpoints, timeout, consistency, user, session: Session::default(), sql_session: Arc::default() }
    }

    pub(crate) fn endpoints(&self) -> &Endpoints {
        &self.endpoints
    }

    /// Makes an endpoint that somebody listens at the current one.
    pub(crate) async fn find_reachable(&self, dialer: &Dialer) -> Result<(), Error> {
        let mut last = String::new();
        for _ in 0..self.endpoints.len() {
            let endpoint = self.endpoints.current();
            match dialer.probe(&endpoint.addr).await {
                Ok(()) => return Ok(()),
                Err(why) => last = format!("{}: {why}", endpoint.addr),
            }
            self.endpoints.advance_from(&endpoint);
        }
        Err(Error::Unreachable { endpoints: self.endpoints.addresses(), last })
    }

    /// The same client with another time for each call, failovers included.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// The same client, its queries at another level. At every level a client never sees an older state than it has
    /// seen before, its publishers' pushes included: failover does not go back in time.
    #[must_use]
    pub fn with_consistency(self, consistency: Consistency) -> Self {
        Self { consistency, ..self }
    }

    /// The same client, its queries shown under this name in `processlist` and `slow_query`. Nobody checks it.
    #[must_use]
    pub fn with_user(self, user: impl Into<String>) -> Self {
        Self { user: user.into(), ..self }
    }

    /// The next call asks the next endpoint first, and so do those of clones. A session goes with it.
    pub fn rotate(&self) {
        self.endpoints.advance_from(&self.endpoints.current());
    }

    /// The time for each call.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Runs one statement at any replica that answers, by default linearizably: everything acknowledged before the call
    /// is in the result.
    ///
    /// # Errors
    /// [`Error::Refused`] for a wrong statement, [`Error::Deadline`] when no replica can confirm with a majority,
    /// [`Error::OutcomeUnknown`] when no replica that was asked has said what it did.
    pub async fn query(&self, sql: &str) -> Result<QueryResult, Error> {
        self.query_with(sql, []).await
    }

    /// The same with a value for each `?` of the statement, in order. A value is never read as SQL.
    ///
    /// # Errors
    /// As of [`Client::query`]; and [`Error::Refused`] when there are not as many values as `?`.
    pub async fn query_with(
        &self,
        sql: &str,
        parameters: impl IntoIterator<Item = Value>,
    ) -> Result<QueryResult, Error> {
        Ok(self.execute(sql, parameters).await?)
    }

    /// Like [`Client::query_with`], but the error has an [`ErrorCode`].
    ///
    /// # Errors
    /// The same failures as [`Client::query_with`]. The `?` operator converts a [`QueryError`] to an [`Error`].
    pub async fn execute(
        &self,
        sql: &str,
        parameters: impl IntoIterator<Item = Value>,
    ) -> Result<QueryResult, QueryError> {
        let session = self.sql_session.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let result = self.send_statement(sql, parameters.into_iter().collect(), session.clone()).await?;
        // No replica remembers a session: what a statement changed of it goes with the next one.
        self.sql_session.lock().unwrap_or_else(PoisonError::into_inner).apply(&session, &result.footer);
        Ok(result.into())
    }

    /// Runs a statement without reading or changing the SQL session.
    #[doc(hidden)]
    pub async fn query_aside(&self, sql: &str) -> Result<QueryResult, Error> {
        Ok(self.send_statement(sql, Vec::new(), SqlSession::default()).await?.into())
    }

    async fn send_statement(
        &self,
        sql: &str,
        parameters: Vec<Value>,
        session: SqlSession,
    ) -> Result<transport::RawResult, QueryError> {
        let query = &Query {
            // Only a replica knows whether the statement changes something. If it does, it is done once for this key, however
            // often it is sent.
            change_key: format!("{:032x}", rand::random::<u128>()),
            consistency: self.consistency,
            min_revision: self.session.revision(),
            session,
            user: self.user.clone(),
            parameters,
            ..Query::new(sql.to_owned(), 0)
                .map_err(|too_long| QueryError { code: ErrorCode::LimitExceeded, error: too_long.into() })?
        };
        let number = &AtomicU32::new(0);
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::execute(&endpoint, query, time, number).await };
        let repeat = if only_reads(sql) { Repeat::Read } else { Repeat::Idempotent };
        let result = retry::over_endpoints(&self.endpoints, self.timeout, repeat, attempt).await;
        let result = result.map_err(|error| QueryError::new(error, number.load(Ordering::Relaxed)))?;
        self.session.saw(result.header.revision);
        Ok(result)
    }

    /// How the first replica that answers sees the group. Needs no majority.
    ///
    /// # Errors
    /// [`Error::Unreachable`] when none answers.
    pub async fn status(&self) -> Result<ReplicaStatus, Error> {
        let attempt = |endpoint: Endpoint, time: Time| async move { transport::status(&endpoint, time.share).await };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await
    }

    /// Adds the cluster's current members to the endpoints of this client, its clones and its publishers, and returns all
    /// endpoints. Call it periodically in a program that must outlive the replicas that it was configured with.
    ///
    /// # Errors
    /// [`Error::Unreachable`] when no replica responds. The endpoints are unchanged then.
    pub async fn discover_endpoints(&self) -> Result<Vec<String>, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::member_endpoints(&endpoint, time.share).await };
        let discovered = retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await?;
        // Version 0.1.0 reports none.
        if !discovered.is_empty() {
            self.endpoints.set_discovered(&discovered)?;
        }
        Ok(self.endpoints.addresses())
    }

    /// How each endpoint sees the group, in the order in which they were named; all are asked at once, each only once.
    pub async fn statuses(&self) -> Vec<(String, Result<ReplicaStatus, String>)> {
        let ask = async |endpoint: &Endpoint| {
            let status = match transport::status(endpoint, self.timeout).await.map_err(Attempt::into_why) {
                Ok(status) => Ok(status),
                Err(why) => Err(transport::explain_wrong_port(std::slice::from_ref(endpoint), why).await),
            };
            (endpoint.addr.clone(), status)
        };
        let endpoints = self.endpoints.all();
        futures::future::join_all(endpoints.iter().map(ask)).await
    }

    /// Makes a change of the group or the catalog; says what was done. Any replica takes it to the leader.
    ///
    /// # Errors
    /// [`Error::Refused`] when it cannot be made, [`Error::Deadline`] when there is no leader, and
    /// [`Error::OutcomeUnknown`] when it may have been made: look before you ask again.
    pub async fn change(&self, change: Change) -> Result<String, Error> {
        let request = &ChangeRequest { change, user: self.user.clone(), forwarded: false, by: Principal::Anybody };
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::change(&endpoint, request, time.share).await };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Once, attempt).await
    }

    /// Founds the group whose founders wait at these endpoints, once; says what was done. Until most of them are there, it waits.
    ///
    /// # Errors
    /// [`Error::Refused`] when there is a group already or the founders do not know the same ones, [`Error::Deadline`] when too few of them
    /// came, and [`Error::OutcomeUnknown`] when it may have been founded: [`Client::status`] says so.
    pub async fn init(&self) -> Result<String, Error> {
        let attempt = |endpoint: Endpoint, time: Time| async move {
            // One that is cut off may have founded the group, and nobody would know.
            if time.rest < INIT_TIMEOUT_MIN {
                return Err(Attempt::TooLate);
            }
            transport::init(&endpoint, time.rest).await
        };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Once, attempt).await
    }

    /// Returns the cluster's feature level and the version that each member runs.
    ///
    /// # Errors
    /// [`Error::Deadline`] without a quorum, and [`Error::Refused`] if every endpoint runs version 0.1.0.
    pub async fn upgrade_status(&self) -> Result<UpgradeStatus, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::upgrade_status(&endpoint, time.share).await };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await
    }

    /// Completes a rolling upgrade and returns the new feature level. Replicas cannot be rolled back afterwards.
    ///
    /// # Errors
    /// [`Error::Refused`] if a member is unreachable or not upgraded. After [`Error::OutcomeUnknown`], call it again.
    pub async fn finalize_upgrade(&self) -> Result<FeatureLevel, Error> {
        let attempt = |endpoint: Endpoint, time: Time| async move {
            transport::finalize_upgrade(&endpoint, self.user.clone(), time.share).await
        };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Idempotent, attempt).await
    }

    /// Writes a backup of the catalog, as of one revision; says what it is of, and gives back where. With `stale` it is what the replica that
    /// is asked has, which may lack what was acknowledged last, and needs no majority.
    ///
    /// # Errors
    /// When no replica begins one in time, when it breaks off, and when it cannot be written: what was written then is no backup.
    pub async fn backup<W: Write>(&self, stale: bool, to: W) -> Result<(Header, W), Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::backup(&endpoint, stale, time.share).await };
        let mut backup = retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await?;
        let failed = |error: std::io::Error| Error::Refused(format!("the backup cannot be written: {error}"));
        let mut writer = Writer::begin(to, &backup.header).map_err(failed)?;
        while let Some(data) = backup.next(self.timeout.max(BACKUP_PIECE_TIMEOUT)).await? {
            writer.block(&data).map_err(failed)?;
        }
        Ok((backup.header, writer.end().map_err(failed)?))
    }

    /// A publisher for one node. Its first push takes the node's name.
    pub fn publisher(&self, node: NodeDescription) -> Publisher {
        Publisher::new(self.endpoints.spread(&node.key), self.session.clone(), node, self.timeout)
    }
}
