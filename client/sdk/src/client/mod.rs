//! The cluster client: its endpoints, status requests, administrative changes and publishers.

#[cfg(feature = "full")]
mod maintenance;
#[cfg(feature = "full")]
mod query;

#[cfg(feature = "full")]
pub use self::maintenance::BackupOptions;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use unum_proto::model::{
    Change, ChangeRequest, Consistency, Diagnostic, DiagnosticCode, NodeDescription, Principal, ReplicaStatus,
    SqlSession,
};

use crate::attempt::{Attempt, Time};
use crate::backoff::Backoff;
use crate::retry::Repeat;
use crate::session::Session;
use crate::transport::{self, Dialer, Endpoint, Endpoints};
use crate::{Error, Publisher, retry};

/// The longest pause between attempts to discover endpoints.
const DISCOVERY_PAUSE_MAX: Duration = Duration::from_secs(10);

/// A cluster client that fails over between replicas. Clones share the connections and the SQL session (`USE` and
/// `SET`).
#[derive(Debug, Clone)]
#[cfg_attr(not(feature = "full"), allow(dead_code, reason = "only `query` reads the consistency level"))]
pub struct Client {
    pub(crate) endpoints: Endpoints,
    pub(crate) timeout: Duration,
    consistency: Consistency,
    pub(crate) user: String,
    pub(crate) session: Session,
    sql_session: Arc<Mutex<SqlSession>>,
    discovery_backoff: Arc<Mutex<Backoff>>,
}

impl Client {
    pub(crate) fn new(endpoints: Endpoints, timeout: Duration, consistency: Consistency, user: String) -> Self {
        let (session, sql_session) = (Session::default(), Arc::default());
        let discovery_backoff = Arc::new(Mutex::new(Backoff::up_to(DISCOVERY_PAUSE_MAX)));
        Self { endpoints, timeout, consistency, user, session, sql_session, discovery_backoff }
    }

    pub(crate) fn sql_session(&self) -> SqlSession {
        self.sql_session.lock().unwrap_or_else(PoisonError::into_inner).clone()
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
    /// Like a [`Publisher`], it backs off during an outage.
    ///
    /// # Errors
    /// [`Error::Unreachable`] when no replica responds. The endpoints are unchanged then.
    pub async fn discover_endpoints(&self) -> Result<Vec<String>, Error> {
        let attempt =
            |endpoint: Endpoint, time: Time| async move { transport::member_endpoints(&endpoint, time.share).await };
        let endpoints = self.endpoints.beside_publishers();
        let mut backoff = self.discovery_backoff.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let discovered = retry::with_backoff(&endpoints, self.timeout, Repeat::Read, &mut backoff, attempt).await;
        *self.discovery_backoff.lock().unwrap_or_else(PoisonError::into_inner) = backoff;
        let discovered = discovered?;
        // A replica that is not bootstrapped reports no members.
        if !discovered.is_empty() {
            self.endpoints.set_discovered(&discovered)?;
        }
        Ok(self.endpoints.addresses())
    }

    /// Returns each endpoint's address with its status or its failure, in endpoint order. All endpoints are queried
    /// concurrently, without retries. A denial has the code `PermissionDenied`.
    pub async fn statuses(&self) -> Vec<(String, Result<ReplicaStatus, Diagnostic>)> {
        let ask = async |endpoint: &Endpoint| {
            let status = match transport::status(endpoint, self.timeout).await {
                Ok(status) => Ok(status),
                Err(attempt) => {
                    let is_denied = matches!(attempt, Attempt::Final(Error::NotPermitted(_)));
                    let code = if is_denied { DiagnosticCode::PermissionDenied } else { DiagnosticCode::Failed };
                    let why = transport::explain_wrong_port(std::slice::from_ref(endpoint), attempt.into_message());
                    Err(Diagnostic::new(code, why.await))
                }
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

    /// Creates a publisher for `node`. Its first push acquires the lease on the node's name.
    pub fn publisher(&self, node: NodeDescription) -> Publisher {
        Publisher::new(self.endpoints.for_publisher(&node), self.session.clone(), node, self.timeout)
    }
}
