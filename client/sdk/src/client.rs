//! The cluster client: queries, administrative requests and backups.

use std::io::Write;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use unum_proto::io_error;
use unum_proto::model::{
    Change, ChangeRequest, Consistency, FeatureLevel, NodeDescription, Principal, Query, ReplicaStatus, SqlSession,
    UpgradeStatus, Value,
};

use crate::attempt::{Attempt, Time};
use crate::backup::{Header, Writer};
use crate::error_code::{ErrorCode, QueryError};
use crate::result::QueryResult;
use crate::retry::Repeat;
use crate::session::Session;
use crate::transport::{self, Dialer, Endpoint, Endpoints};
use crate::{Error, Publisher, retry};

/// The timeout for each piece of a backup. The replica writes out the whole catalog before it sends the first one.
const BACKUP_PIECE_TIMEOUT: Duration = Duration::from_secs(300);

/// A cluster client that fails over between replicas. Clones share the connections and the SQL session (`USE` and
/// `SET`).
#[derive(Debug, Clone)]
pub struct Client {
    pub(crate) endpoints: Endpoints,
    pub(crate) timeout: Duration,
    consistency: Consistency,
    user: String,
    pub(crate) session: Session,
    sql_session: Arc<Mutex<SqlSession>>,
}

/// The minimum time for a bootstrap attempt, which must contact the other members and persist the initial state.
const INIT_TIMEOUT_MIN: Duration = Duration::from_secs(2);

/// Whether the first keyword marks a statement as read-only, so that an unanswered attempt cannot have changed
/// anything.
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

    /// Advances to the first endpoint that accepts a TCP connection.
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

    /// Sets the timeout of each call, including failover.
    #[must_use]
    pub fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sets the read consistency level. At every level, reads are monotonic and include the pushes of this client's
    /// publishers, even across failover.
    #[must_use]
    pub fn with_consistency(self, consistency: Consistency) -> Self {
        Self { consistency, ..self }
    }

    /// Sets the user name shown in `processlist` and `slow_query`. The name is not verified.
    #[must_use]
    pub fn with_user(self, user: impl Into<String>) -> Self {
        Self { user: user.into(), ..self }
    }

    /// Switches this client and its clones to the next endpoint. The SQL session is preserved.
    pub fn rotate(&self) {
        self.endpoints.advance_from(&self.endpoints.current());
    }

    /// Returns the timeout of each call.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Runs one SQL statement on any available replica. By default, reads are linearizable: the result includes every
    /// write acknowledged before the call.
    ///
    /// # Errors
    /// - [`Error::Refused`] if the statement is invalid.
    /// - [`Error::NotPermitted`] if authentication or authorization fails.
    /// - [`Error::Unreachable`] if no replica is reachable.
    /// - [`Error::Deadline`] on a timeout, for example without a quorum.
    /// - [`Error::OutcomeUnknown`] if the statement may have taken effect.
    pub async fn query(&self, sql: &str) -> Result<QueryResult, Error> {
        self.query_with(sql, []).await
    }

    /// Runs one SQL statement, binding `parameters` to its `?` placeholders in order. Values are never parsed as SQL.
    ///
    /// # Errors
    /// Those of [`Client::query`], and [`Error::Refused`] if the numbers of values and placeholders differ.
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

    /// Runs a statement in a new read-only session. A SELECT without a LIMIT returns at most `rows_max` rows.
    #[doc(hidden)]
    pub async fn query_read_only(&self, sql: &str, values: Vec<Value>, rows_max: usize) -> Result<QueryResult, Error> {
        let mut session = SqlSession::default();
        session.variables.insert("transaction_read_only".to_owned(), "1".to_owned());
        session.variables.insert("sql_select_limit".to_owned(), rows_max.to_string());
        Ok(self.send_statement(sql, values, session).await?.into())
    }

    pub(crate) fn sql_session(&self) -> SqlSession {
        self.sql_session.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The request for a statement of this client.
    pub(crate) fn statement(
        &self,
        sql: &str,
        parameters: Vec<Value>,
        session: SqlSession,
    ) -> Result<Query, QueryError> {
        Ok(Query {
            // Always send an idempotency key, because only the replica knows whether the statement makes a change.
            change_key: format!("{:032x}", rand::random::<u128>()),
            consistency: self.consistency,
            min_revision: self.session.revision(),
            session,
            user: self.user.clone(),
            parameters,
            ..Query::new(sql.to_owned(), 0)
                .map_err(|too_long| QueryError { code: ErrorCode::LimitExceeded, error: too_long.into() })?
        })
    }

    async fn send_statement(
        &self,
        sql: &str,
        parameters: Vec<Value>,
        session: SqlSession,
    ) -> Result<transport::RawResult, QueryError> {
        let query = &self.statement(sql, parameters, session)?;
        let number = &AtomicU32::new(0);
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::execute(&endpoint, query, time, number).await };
        let repeat = if only_reads(sql) { Repeat::Read } else { Repeat::Idempotent };
        let result = retry::over_endpoints(&self.endpoints, self.timeout, repeat, attempt).await;
        let result = result.map_err(|error| QueryError::new(error, number.load(Ordering::Relaxed)))?;
        self.session.observe(result.header.revision);
        Ok(result)
    }

    /// Returns the cluster status as seen by the first replica that responds. Does not require a quorum.
    ///
    /// # Errors
    /// [`Error::Unreachable`] if no replica is reachable.
    pub async fn status(&self) -> Result<ReplicaStatus, Error> {
        let attempt = |endpoint: Endpoint, time: Time| async move { transport::status(&endpoint, time.share).await };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await
    }

    /// Adds the cluster's current members to the endpoints of this client, its clones and its publishers, and returns
    /// all endpoints. Call it periodically in a program that must outlive the replicas that it was configured with.
    ///
    /// # Errors
    /// [`Error::Unreachable`] when no replica responds. The endpoints are unchanged then.
    pub async fn discover_endpoints(&self) -> Result<Vec<String>, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::member_endpoints(&endpoint, time.share).await };
        let discovered = retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await?;
        // Replicas of version 0.1.0 report no member endpoints.
        if !discovered.is_empty() {
            self.endpoints.set_discovered(&discovered)?;
        }
        Ok(self.endpoints.addresses())
    }

    /// Returns each endpoint's address with its status or an error message, in endpoint order. All endpoints are
    /// queried concurrently, without retries.
    pub async fn statuses(&self) -> Vec<(String, Result<ReplicaStatus, String>)> {
        let ask = async |endpoint: &Endpoint| {
            let status = match transport::status(endpoint, self.timeout).await.map_err(Attempt::into_message) {
                Ok(status) => Ok(status),
                Err(why) => Err(transport::explain_wrong_port(std::slice::from_ref(endpoint), why).await),
            };
            (endpoint.addr.clone(), status)
        };
        let endpoints = self.endpoints.all();
        futures::future::join_all(endpoints.iter().map(ask)).await
    }

    /// Applies an administrative change and returns a description of the result. Followers forward it to the leader.
    ///
    /// # Errors
    /// [`Error::Refused`] if the change is rejected, and [`Error::Deadline`] if there is no leader. After
    /// [`Error::OutcomeUnknown`], check whether the change was applied before retrying.
    pub async fn change(&self, change: Change) -> Result<String, Error> {
        let request = &ChangeRequest { change, user: self.user.clone(), forwarded: false, by: Principal::Anybody };
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::change(&endpoint, request, time.share).await };
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Once, attempt).await
    }

    /// Bootstraps a new cluster and returns a description of the result. The endpoints must be initial members. Waits
    /// until a quorum of the initial members is running.
    ///
    /// # Errors
    /// - [`Error::Refused`] if the cluster is already bootstrapped or the members disagree on the initial membership.
    /// - [`Error::Deadline`] if too few members start in time.
    /// - [`Error::OutcomeUnknown`] if the bootstrap may have succeeded. Check with [`Client::status`].
    pub async fn init(&self) -> Result<String, Error> {
        if self.timeout <= INIT_TIMEOUT_MIN {
            let last = format!("a bootstrap needs a timeout above {INIT_TIMEOUT_MIN:?}; raise or omit --timeout");
            return Err(Error::Unreachable { endpoints: self.endpoints.addresses(), last });
        }
        let attempt = |endpoint: Endpoint, time: Time| async move {
            // An attempt that times out could bootstrap the cluster without the caller learning of it.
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

    /// Writes a backup of the catalog at one revision to `to`, and returns its header and the writer.
    ///
    /// With `stale`, the replica backs up its local state, which needs no quorum but may lack recently acknowledged
    /// writes.
    ///
    /// # Errors
    /// Fails if no replica starts the backup in time, with [`Error::Protocol`] if the transfer is interrupted, and with
    /// [`Error::Refused`] if writing fails. Partial output is not a valid backup.
    pub async fn backup<W: Write>(&self, stale: bool, to: W) -> Result<(Header, W), Error> {
        self.save_backup(stale, false, to).await
    }

    /// Like [`Client::backup`], and includes the files of all history samples.
    ///
    /// # Errors
    /// As for [`Client::backup`]. A replica that lacks some of the files does not start the backup.
    pub async fn backup_with_history<W: Write>(&self, stale: bool, to: W) -> Result<(Header, W), Error> {
        self.save_backup(stale, true, to).await
    }

    async fn save_backup<W: Write>(&self, stale: bool, history: bool, to: W) -> Result<(Header, W), Error> {
        let attempt = |endpoint: Endpoint, time: Time| async move {
            transport::backup(&endpoint, stale, history, time.share).await
        };
        let mut backup = retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await?;
        let failed = |error: std::io::Error| {
            Error::Refused(format!("the backup cannot be written: {}", io_error::explain(&error)))
        };
        let mut writer = Writer::begin(to, &backup.header).map_err(failed)?;
        while let Some(piece) = backup.pieces.next(self.timeout.max(BACKUP_PIECE_TIMEOUT)).await? {
            writer.block(&piece.data).map_err(failed)?;
        }
        Ok((backup.header, writer.end().map_err(failed)?))
    }

    /// Creates a publisher for `node`. Its first push acquires the lease on the node's name.
    pub fn publisher(&self, node: NodeDescription) -> Publisher {
        Publisher::new(self.endpoints.spread(&node.key), self.session.clone(), node, self.timeout)
    }
}
