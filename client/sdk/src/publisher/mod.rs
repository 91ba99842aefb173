//! Exactly-once publishing of a node's tables.
//!
//! Before its first push, a publisher registers: the catalog grants it the lease on the node's name with a new epoch,
//! or reports the current holder. Each push carries that epoch and the next sequence number. If a response is lost, the
//! push is resent to any endpoint with the same sequence number and content, and the catalog deduplicates it and
//! returns the original outcome.
//!
//! A push that fails with [`Error::OutcomeUnknown`] may have been applied; [`Publisher::settle`] resolves it. The next
//! push supersedes it, except for rows of append-only tables.

mod bases;
mod column_types;
#[cfg(test)]
mod failover_tests;
mod instance;
mod parts;
mod precomputed;
mod presence;
mod registration;
mod send;
mod settings;

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

pub use column_types::ColumnTypes;
pub use instance::{OwnInstance, state_directory};
pub use parts::{split_rows, split_table};
use tokio::sync::{Mutex, watch};
use tokio::time::Instant;
use unum_proto::model::{Instance, NodeDescription, Registration, TableRefusal, TableSnapshot};

use self::bases::Bases;
use self::presence::Presence;
use self::send::Prepared;
use crate::attempt::Time;
use crate::backoff::Backoff;
use crate::kill::{KillOutcome, KillServer, SessionKill};
use crate::retry::Repeat;
use crate::session::Session;
use crate::transport::{self, Endpoint, Endpoints, LeaseEnd, PublishStream};
use crate::{Error, retry};

const LEASE_REMEDY: &str = "To replace a live publisher, call `Publisher::taking_over`. To resume at once after a \
    crash, pass `OwnInstance::kept_in` to `Publisher::with_instance`";

/// The usual number of pushes per TTL, from which a publisher infers its program's interval.
const PUSHES_PER_TTL: u32 = 3;

/// An acknowledged push.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ack {
    /// The revision from which every linearizable read includes the push.
    pub revision: u64,
    /// Whether an earlier attempt, whose response was lost, had already applied the push.
    pub duplicate: bool,
    /// The tables that were omitted, with the reasons. They also appear in `cluster_agents`.
    pub refused: Vec<TableRefusal>,
    /// Warnings about the data, such as out-of-range timestamps, or a table that has the name of a built-in one.
    pub notes: Vec<String>,
}

/// Publishes the tables of one node.
///
/// A live publisher holds an exclusive lease on the node's name. By default, publishers in one process share an
/// [`OwnInstance`], so a newer one acquires the lease from an older one immediately.
///
/// After a second of failures, the pauses between attempts grow to a third of the node's TTL, or at most a minute. They
/// continue across calls: a call first waits for the previous call's pause to end, for up to half of its timeout.
#[derive(Debug)]
pub struct Publisher {
    endpoints: Endpoints,
    session: Session,
    node: NodeDescription,
    instance: OwnInstance,
    take_over: bool,
    is_urgent: bool,
    is_single_push: bool,
    /// The last sentence of [`Error::NameHeld`].
    lease_remedy: Cow<'static, str>,
    /// Tables that the publisher cannot provide, with the reasons.
    left_out: Vec<TableRefusal>,
    /// `None` until the publisher is registered.
    epoch: Option<u64>,
    has_lost_lease: bool,
    sequence: u64,
    /// A push that may have been applied.
    unsettled: Option<Arc<Prepared>>,
    bases: Bases,
    /// The notes of the last acknowledgement.
    noted: Vec<String>,
    timeout: Duration,
    /// Shared by registrations and pushes.
    backoff: Backoff,
    stream: Mutex<Option<PublishStream>>,
    /// When the last push was acknowledged.
    contact: watch::Sender<Option<Instant>>,
    /// The shortest time without contact after which the node would revert a change.
    confirm_within: watch::Sender<Option<Duration>>,
    /// The factor for the gap after the last call.
    pace: f64,
    ignores_pace: bool,
}

impl Publisher {
    pub(crate) fn new(endpoints: Endpoints, session: Session, node: NodeDescription, timeout: Duration) -> Self {
        Self {
            backoff: Backoff::up_to(Duration::from_millis(node.ttl_ms.into()) / PUSHES_PER_TTL),
            endpoints,
            session,
            node,
            instance: OwnInstance::of_process(),
            take_over: false,
            is_urgent: false,
            is_single_push: false,
            lease_remedy: LEASE_REMEDY.into(),
            left_out: Vec::new(),
            epoch: None,
            has_lost_lease: false,
            sequence: 0,
            unsettled: None,
            bases: Bases::default(),
            noted: Vec::new(),
            timeout,
            stream: Mutex::new(None),
            contact: watch::Sender::new(None),
            confirm_within: watch::Sender::new(None),
            pace: 1.0,
            ignores_pace: false,
        }
    }

    /// Sets the instance identity to register with.
    #[must_use]
    pub fn with_instance(self, instance: OwnInstance) -> Self {
        Self { instance, ..self }
    }

    /// Makes registration take over the lease even if another live publisher holds it.
    #[must_use]
    pub fn taking_over(self) -> Self {
        Self { take_over: true, ..self }
    }

    /// Replaces the advice in [`Error::NameHeld`], for a program or library whose users do not call this type.
    #[doc(hidden)]
    #[must_use]
    pub fn with_lease_remedy(self, remedy: String) -> Self {
        Self { lease_remedy: remedy.into(), ..self }
    }

    /// Sets the longest pause between attempts, for a program that does not push three times per TTL.
    #[doc(hidden)]
    #[must_use]
    pub fn with_backoff_limit(self, limit: Duration) -> Self {
        Self { backoff: Backoff::up_to(limit), ..self }
    }

    /// Retries like a query, for a push that somebody waits for.
    #[doc(hidden)]
    #[must_use]
    pub fn without_backoff(self) -> Self {
        Self { backoff: Backoff::interactive(), ..self }
    }

    /// Marks the node as that of a single push, if that push takes several messages.
    #[doc(hidden)]
    #[must_use]
    pub fn for_single_push(self) -> Self {
        Self { is_single_push: true, ..self }
    }

    /// Makes [`Publisher::pace`] return 1.
    #[doc(hidden)]
    #[must_use]
    pub fn ignoring_pace(self) -> Self {
        Self { ignores_pace: true, ..self }
    }

    /// When the pause after a failed call ends, for a program that collects its rows only then. It follows the pace.
    #[doc(hidden)]
    pub fn retry_at(&self) -> Option<Instant> {
        self.backoff.paced_retry_at(Instant::now(), self.pace())
    }

    /// The factor by which a program should lengthen the time until its next periodic push. Read it after each push,
    /// whether that succeeded or not.
    ///
    /// It is 1 unless the cluster is overloaded. It then varies from push to push, which keeps the nodes spread out. The
    /// cluster extends the node's TTL accordingly, and the publisher itself delays no push.
    pub fn pace(&self) -> f64 {
        let Some(confirm_within) = *self.confirm_within.borrow() else { return self.pace };
        let interval = Duration::from_millis(self.node.ttl_ms.into()) / PUSHES_PER_TTL;
        // A schedule may round the gap up to whole intervals.
        let pace_max = (confirm_within / 2).div_duration_f64(interval) - 1.0;
        self.pace.min(pace_max).max(1.0)
    }

    fn draw_pace(&mut self) {
        if !self.ignores_pace {
            self.pace = self.endpoints.with_link(|link| link.gap_factor(Instant::now(), rand::random()));
        }
    }

    /// Returns the node's description.
    pub fn node(&self) -> &NodeDescription {
        &self.node
    }

    /// Whether a push was rejected because another publisher has registered or the node was removed. Pushes then fail
    /// until [`Publisher::register`] succeeds.
    pub fn has_lost_lease(&self) -> bool {
        self.has_lost_lease
    }

    /// Sets whether the following pushes are written at once. By default, a busy cluster holds a push for up to 120 ms
    /// to fill a batch. Leave it off for periodic pushes, because each batch costs the cluster a log entry.
    pub fn set_urgent(&mut self, is_urgent: bool) {
        self.is_urgent = is_urgent;
    }

    /// Sets the node's IP address for subsequent pushes.
    pub fn set_ip(&mut self, ip: impl Into<String>) {
        self.node.ip = ip.into();
    }

    /// Sets the node's software version for subsequent pushes.
    pub fn set_version(&mut self, version: impl Into<String>) {
        self.node.version = version.into();
    }

    /// Sets a label of the node, from the next push on.
    #[doc(hidden)]
    pub fn set_label(&mut self, name: &str, value: String) {
        self.node.labels.insert(name.to_owned(), value);
    }

    /// Handles `KILL … ON NODE` statements for this node until the returned future is dropped.
    ///
    /// `kill` is called at most once per statement, across all processes. It must verify that the session is still the
    /// one in the request, and must not start killing it after the deadline that it receives.
    pub fn serve_kills<F, Fut>(&self, kill: F) -> impl Future<Output = ()> + Send + use<F, Fut>
    where
        F: Fn(SessionKill, Instant) -> Fut + Send + Sync,
        Fut: Future<Output = KillOutcome> + Send,
    {
        let server =
            KillServer { endpoints: self.endpoints.clone(), node: self.node.key.clone(), timeout: self.timeout };
        server.run(self.backoff.limit(), kill)
    }

    /// The node's collectors, again after each change or failover.
    #[cfg(feature = "full")]
    #[doc(hidden)]
    pub fn collectors(&self) -> futures::stream::BoxStream<'static, unum_proto::wire::CollectorSet> {
        Box::pin(crate::node_messages::follow(
            self.endpoints.clone(),
            self.node.key.clone(),
            self.timeout,
            self.backoff.limit(),
        ))
    }

    /// Sets the tables that this publisher cannot provide, with the reasons. Each later [`Publisher::push`] reports
    /// them in `cluster_agents`, except for tables that the push itself contains.
    pub fn leave_out(&mut self, tables: Vec<TableRefusal>) {
        self.left_out = tables;
    }

    /// Pushes table snapshots and returns once they are committed and visible.
    ///
    /// Rejected tables are omitted and listed in [`Ack::refused`]; the others are applied atomically. Data that exceeds
    /// the push size limit is sent in several parts, each with the full timeout. In that case a large `config` table is
    /// sent separately and becomes visible first.
    ///
    /// A snapshot replaces the node's rows in the table, unless it is marked with [`TableSnapshot::added`]. Always pass
    /// whole tables: the publisher keeps a compact copy of each, and sends only what changed.
    ///
    /// # Errors
    /// - [`Error::Refused`] if the push as a whole is rejected.
    /// - [`Error::NameHeld`] if another publisher holds the lease.
    /// - [`Error::Deadline`] if the push was not applied in time.
    /// - [`Error::OutcomeUnknown`] if it may have been applied. See [`Publisher::settle`].
    pub async fn push(&mut self, tables: Vec<TableSnapshot>) -> Result<Ack, Error> {
        self.send(tables, false).await
    }

    /// Like [`Publisher::push`], but rejects the whole push if any table is rejected.
    ///
    /// # Errors
    /// Those of [`Publisher::push`], and [`Error::Refused`] if a table is rejected.
    pub async fn push_whole(&mut self, tables: Vec<TableSnapshot>) -> Result<Ack, Error> {
        self.send(tables, true).await
    }

    /// Resends the last push if its outcome is unknown, and returns its acknowledgement. The push is applied only once.
    /// Returns `None` if the outcome was known or a later push superseded it.
    ///
    /// # Errors
    /// Those of [`Publisher::push`]. After [`Error::OutcomeUnknown`], call it again.
    pub async fn settle(&mut self) -> Result<Option<Ack>, Error> {
        let Some(push) = self.unsettled.clone() else { return Ok(None) };
        match self.finish(Arc::clone(&push), Instant::now() + self.timeout).await {
            // This attempt did nothing, but the first one may still have been applied.
            Err(Error::Unreachable { last, .. } | Error::Deadline { last, .. }) => {
                self.unsettled = Some(push);
                Err(Error::OutcomeUnknown { timeout: self.timeout, last })
            }
            result => result.map(Some),
        }
    }

    /// Acquires the lease on the node's name and returns the new epoch, which fences off the previous holder's pushes.
    /// The first push registers automatically.
    ///
    /// # Errors
    /// [`Error::NameHeld`] if another live publisher holds the lease.
    pub async fn register(&mut self) -> Result<u64, Error> {
        self.register_until(Instant::now() + self.timeout).await
    }

    /// Releases the lease, so that another publisher can acquire it immediately. Returns whether this publisher still
    /// held it. The next push registers again.
    ///
    /// # Errors
    /// If no replica confirms the release in time. The lease then expires with the node's TTL.
    pub async fn release(&mut self) -> Result<bool, Error> {
        self.end_lease(LeaseEnd::Release).await
    }

    /// Like [`Publisher::release`], for a process that is ending. Its node turns `stopped`.
    #[doc(hidden)]
    pub async fn stop(&mut self) -> Result<bool, Error> {
        self.end_lease(LeaseEnd::Stop).await
    }

    /// Holds the current lease's presence stream until the returned future is dropped. If the cluster may have taken
    /// the process for dead, it calls `request_push`.
    #[doc(hidden)]
    pub fn hold_presence<F: Fn() + Send + Sync>(&self, request_push: F) -> impl Future<Output = ()> + Send + use<F> {
        let (endpoints, node, pushes) = (self.endpoints.clone(), self.node.key.clone(), self.contact.subscribe());
        let presence = self.epoch.map(|epoch| Presence::new(endpoints, node, epoch, pushes));
        async move {
            if let Some(presence) = presence {
                presence.hold(request_push).await;
            }
        }
    }

    /// Releases the lease and removes the node with its rows, like `DROP NODE`, so that its absence raises no alert.
    /// This needs only the privilege to push.
    ///
    /// Returns whether the node was removed. It stays if this publisher is not registered, or if another one has
    /// registered since.
    ///
    /// # Errors
    /// If no replica confirms the removal in time. The node may then remain, and go down.
    pub async fn remove_node(&mut self) -> Result<bool, Error> {
        self.end_lease(LeaseEnd::Remove).await
    }

    async fn end_lease(&mut self, end: LeaseEnd) -> Result<bool, Error> {
        let Some(epoch) = self.epoch.take() else { return Ok(false) };
        let node = &self.node.key;
        let attempt = |endpoint: Endpoint, time: Time| async move {
            transport::release(&endpoint, node, epoch, end, time.share).await
        };
        // Releasing an epoch again has no effect, so it is retried like a read.
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await
    }

    async fn register_until(&mut self, deadline: Instant) -> Result<u64, Error> {
        let mut evidence = self.instance.instance.evidence().clone();
        evidence.ip.clone_from(&self.node.ip);
        let instance = Instance::new(self.instance.instance.id(), evidence)?;
        let wanted = Registration { node: self.node.key.clone(), instance, take_over: self.take_over, after: None };
        let registered =
            registration::register(&self.endpoints, &mut self.backoff, &wanted, &self.lease_remedy, deadline).await;
        self.draw_pace();
        let epoch = registered?;
        (self.epoch, self.sequence, self.has_lost_lease) = (Some(epoch), 0, false);
        self.bases = Bases::default();
        Ok(epoch)
    }
}
