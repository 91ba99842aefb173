//! Exactly-once publishing of a node's tables.
//!
//! Before its first push, a publisher registers: the catalog grants it the lease on the node's name with a new epoch,
//! or reports the current holder. Each push carries that epoch and the next sequence number. If a response is lost, the
//! push is resent to any endpoint with the same sequence number and content, and the catalog deduplicates it and
//! returns the original outcome.
//!
//! A push that fails with [`Error::OutcomeUnknown`] may have been applied; [`Publisher::settle`] resolves it. The next
//! push supersedes it, except for rows of append-only tables.

mod instance;
mod parts;
mod registration;
mod unchanged;

use std::time::Duration;

pub use instance::{OwnInstance, state_directory};
use tokio::sync::Mutex;
use tokio::time::{Instant, timeout_at};
use unum_proto::model::{FeatureLevel, Instance, NodeDescription, Push, PushOutcome, TableRefusal, TableSnapshot};

use self::unchanged::{Lean, Pushed};
use crate::config::{ConfigOutcome, ConfigRequest, ConfigUpdate, ReportDetails, Subscription};
use crate::kill::{KillOutcome, KillServer, SessionKill};
use crate::retry::{Attempt, Repeat, Time};
use crate::session::Session;
use crate::transport::{self, Endpoint, Endpoints, PublishStream};
use crate::{Error, retry};

/// An acknowledged push.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ack {
    /// The revision from which every linearizable read includes the push.
    pub revision: u64,
    /// Whether an earlier attempt, whose response was lost, had already applied the push.
    pub duplicate: bool,
    /// The tables that were omitted, with the reasons. They also appear in `cluster_agents`.
    pub refused: Vec<TableRefusal>,
    /// Warnings about data that the server adjusted, such as out-of-range timestamps.
    pub notes: Vec<String>,
}

/// Publishes the tables of one node.
///
/// A live publisher holds an exclusive lease on the node's name. By default, publishers in one process share an
/// [`OwnInstance`], so a newer one acquires the lease from an older one immediately.
#[derive(Debug)]
pub struct Publisher {
    endpoints: Endpoints,
    session: Session,
    node: NodeDescription,
    instance: OwnInstance,
    take_over: bool,
    /// Tables that are in no push, and why.
    left_out: Vec<TableRefusal>,
    /// None before it is registered.
    epoch: Option<u64>,
    sequence: u64,
    /// A push that may have been applied.
    unsettled: Option<Lean>,
    pushed: Pushed,
    /// What the last answer noted.
    noted: Vec<String>,
    feature_level: FeatureLevel,
    timeout: Duration,
    stream: Mutex<Option<PublishStream>>,
}

impl Publisher {
    pub(crate) fn new(endpoints: Endpoints, session: Session, node: NodeDescription, timeout: Duration) -> Self {
        Self {
            endpoints,
            session,
            node,
            instance: OwnInstance::of_process(),
            take_over: false,
            left_out: Vec::new(),
            epoch: None,
            sequence: 0,
            unsettled: None,
            pushed: Pushed::default(),
            noted: Vec::new(),
            feature_level: FeatureLevel::V1,
            timeout,
            stream: Mutex::new(None),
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

    /// Returns the node's description.
    pub fn node(&self) -> &NodeDescription {
        &self.node
    }

    /// Returns the cluster's feature level as of the last push, or level 1 before the first.
    pub fn feature_level(&self) -> FeatureLevel {
        self.feature_level
    }

    /// Sets the node's IP address for subsequent pushes.
    pub fn set_ip(&mut self, ip: impl Into<String>) {
        self.node.ip = ip.into();
    }

    /// Sets the node's software version for subsequent pushes.
    pub fn set_version(&mut self, version: impl Into<String>) {
        self.node.version = version.into();
    }

    /// Subscribes to `SET CONFIG` changes for this node until the returned subscription is dropped.
    ///
    /// `apply` is called for one key at a time, and its outcome appears in `config_change_nodes`. Changes made while
    /// the node was offline are delivered first. Publish the node's settings with
    /// [`config_table`](crate::config::config_table).
    #[must_use = "dropping it ends the subscription"]
    pub fn on_config<F, Fut>(&self, apply: F) -> Subscription
    where
        F: Fn(ConfigRequest) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = ConfigOutcome> + Send + 'static,
    {
        let apply = std::sync::Arc::new(apply);
        self.on_config_changes(move |requests| {
            let apply = std::sync::Arc::clone(&apply);
            async move {
                let mut outcomes = Vec::with_capacity(requests.len());
                for request in requests {
                    outcomes.push(apply(request).await);
                }
                outcomes
            }
        })
    }

    /// Like [`Publisher::on_config`], but passes all keys of a change to `apply` at once. `apply` must return one
    /// outcome per request, in order.
    #[must_use = "dropping it ends the subscription"]
    pub fn on_config_changes<F, Fut>(&self, apply: F) -> Subscription
    where
        F: Fn(Vec<ConfigRequest>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Vec<ConfigOutcome>> + Send + 'static,
    {
        self.on_config_updates(move |updates| {
            let outcomes = apply(updates.into_iter().map(|update| update.request).collect());
            async move { outcomes.await.into_iter().map(|outcome| (outcome, ReportDetails::default())).collect() }
        })
    }

    /// Like [`Publisher::on_config_changes`], for a node that publishes values in its own spelling or persists them as
    /// overrides. See [`ReportDetails`].
    #[must_use = "dropping it ends the subscription"]
    pub fn on_config_updates<F, Fut>(&self, apply: F) -> Subscription
    where
        F: Fn(Vec<ConfigUpdate>) -> Fut + Send + Sync + 'static,
        Fut: Future<Output = Vec<(ConfigOutcome, ReportDetails)>> + Send + 'static,
    {
        Subscription::start(self.endpoints.clone(), self.node.key.clone(), self.timeout, apply)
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
        KillServer { endpoints: self.endpoints.clone(), node: self.node.key.clone(), timeout: self.timeout }.run(kill)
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
    /// A snapshot replaces the node's rows in the table, unless it is marked with [`TableSnapshot::added`].
    ///
    /// # Errors
    /// - [`Error::Refused`] if the push as a whole is rejected.
    /// - [`Error::NameHeld`] if another publisher holds the lease.
    /// - [`Error::Deadline`] if the push was not applied in time.
    /// - [`Error::OutcomeUnknown`] if it may have been applied. See [`Publisher::settle`].
    pub async fn push(&mut self, tables: Vec<TableSnapshot>) -> Result<Ack, Error> {
        let parts::Pushes { before, last, mut refused } = parts::of(tables);
        let is_refused = |refused: &[TableRefusal], table: &TableSnapshot| {
            refused.iter().any(|refusal| refusal.table == table.schema.name.as_str())
        };
        for part in before {
            if !is_refused(&refused, &part) {
                let name = part.schema.name.clone();
                let ack = self.push_once(vec![part], &refused).await?;
                // The answer repeats what the push itself says is left out.
                refused.extend(ack.refused.into_iter().filter(|refusal| refusal.table == name.as_str()));
            }
        }
        let last = last.into_iter().filter(|table| !is_refused(&refused, table)).collect();
        self.push_once(last, &refused).await
    }

    async fn push_once(&mut self, tables: Vec<TableSnapshot>, refused: &[TableRefusal]) -> Result<Ack, Error> {
        let (epoch, deadline) = self.begin().await?;
        let is_known = |name: &str| {
            let pushed = tables.iter().map(|table| table.schema.name.as_str());
            pushed.chain(refused.iter().map(|refusal| refusal.table.as_str())).any(|known| known == name)
        };
        let left_out = self.left_out.iter().filter(|refusal| !is_known(&refusal.table));
        let left_out: Vec<_> = refused.iter().chain(left_out).cloned().map(Err).collect();
        let tables = left_out.into_iter().chain(tables.into_iter().map(Ok)).collect();
        let push = Push::without_refused(self.node.clone(), epoch, self.sequence, tables)?;
        self.send(push, deadline).await
    }

    /// Like [`Publisher::push`], but rejects the whole push if any table is rejected.
    ///
    /// # Errors
    /// Those of [`Publisher::push`], and [`Error::Refused`] if a table is rejected.
    pub async fn push_whole(&mut self, tables: Vec<TableSnapshot>) -> Result<Ack, Error> {
        let parts::Pushes { before, last, refused } = parts::of(tables);
        if let Some(refusal) = refused.into_iter().next() {
            return Err(Error::Refused(format!("table {}: {}", refusal.table, refusal.why)));
        }
        for part in before {
            self.push_whole_once(vec![part]).await?;
        }
        self.push_whole_once(last).await
    }

    async fn push_whole_once(&mut self, tables: Vec<TableSnapshot>) -> Result<Ack, Error> {
        let (epoch, deadline) = self.begin().await?;
        let push = Push::new(self.node.clone(), epoch, self.sequence, tables)?;
        self.send(Push { whole: true, ..push }, deadline).await
    }

    /// Resends the last push if its outcome is unknown, and returns its acknowledgement. The push is applied only once.
    /// Returns `None` if the outcome was known or a later push superseded it.
    ///
    /// # Errors
    /// Those of [`Publisher::push`]. After [`Error::OutcomeUnknown`], call it again.
    pub async fn settle(&mut self) -> Result<Option<Ack>, Error> {
        let Some(push) = self.unsettled.clone() else { return Ok(None) };
        match self.send_lean(push.clone(), Instant::now() + self.timeout).await {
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
        let Some(epoch) = self.epoch.take() else { return Ok(false) };
        let node = &self.node.key;
        let attempt = |endpoint: Endpoint, time: Time| async move {
            transport::release(&endpoint, node, epoch, time.share).await
        };
        // Asked again, it changes nothing.
        retry::over_endpoints(&self.endpoints, self.timeout, Repeat::Read, attempt).await
    }

    /// The epoch and the sequence of the next push, which has until then.
    async fn begin(&mut self) -> Result<(u64, Instant), Error> {
        let deadline = Instant::now() + self.timeout;
        let epoch = match self.epoch {
            Some(epoch) => epoch,
            None => self.register_until(deadline).await?,
        };
        self.sequence += 1;
        Ok((epoch, deadline))
    }

    async fn register_until(&mut self, deadline: Instant) -> Result<u64, Error> {
        let mut evidence = self.instance.instance.evidence().clone();
        evidence.ip.clone_from(&self.node.ip);
        let instance = Instance::new(self.instance.instance.id(), evidence)?;
        let (node, take_over) = (self.node.key.clone(), self.take_over);
        let epoch = registration::register(&self.endpoints, node, instance, take_over, deadline).await?;
        (self.epoch, self.sequence) = (Some(epoch), 0);
        self.pushed = Pushed::default();
        Ok(epoch)
    }

    async fn send(&mut self, push: Push, deadline: Instant) -> Result<Ack, Error> {
        push.check_size()?;
        self.send_lean(self.pushed.lean(push), deadline).await
    }

    async fn send_lean(&mut self, mut lean: Lean, deadline: Instant) -> Result<Ack, Error> {
        // Whoever does not wait for the answer, or has none, knows nothing of what the catalog has.
        let mut pushed = std::mem::take(&mut self.pushed);
        let sent = match self.send_until(&lean.push, deadline).await {
            // The catalog has other rows by now.
            Ok(None) => {
                lean = lean.whole().into();
                let sent = self.send_until(&lean.push, deadline).await;
                sent.and_then(|ack| {
                    ack.ok_or_else(|| Error::Protocol("the replica requested rows that were already sent".to_owned()))
                })
            }
            Ok(Some(ack)) => Ok(ack),
            Err(error) => Err(error),
        };
        if let Some(stream) = self.stream.get_mut() {
            self.feature_level = stream.feature_level;
        }
        if let Ok(Ack { revision, refused, notes, .. }) = &sent
            // What is taken in another way than it is sent is told each time.
            && notes.is_empty()
        {
            pushed.accepted(&lean.push, *revision, refused);
            self.pushed = pushed;
        }
        if let Ok(Ack { notes, .. }) = &sent
            && self.noted != *notes
        {
            notes.iter().for_each(|note| tracing::warn!(node = %lean.push.node.key, "{note}"));
            self.noted.clone_from(notes);
        }
        // Parts that nobody sees yet are pushed again from the first.
        let is_visible = lean.push.tables.iter().all(|table| table.placement.is_visible());
        let is_unsettled = is_visible && matches!(sent, Err(Error::OutcomeUnknown { .. }));
        self.unsettled = is_unsettled.then_some(lean);
        sent
    }

    /// None: the catalog has other rows of a table that is unchanged.
    async fn send_until(&self, push: &Push, deadline: Instant) -> Result<Option<Ack>, Error> {
        let stream = &self.stream;
        let attempt = |endpoint: Endpoint, Time { share: time, .. }: Time| async move {
            let mut stream = stream.lock().await;
            match send(&mut stream, &endpoint, push, time).await? {
                PushOutcome::Accepted { revision, duplicate, refused, notes } => {
                    Ok(Some(Ack { revision, duplicate, refused, notes }))
                }
                PushOutcome::RowsNeeded => Ok(None),
                PushOutcome::Refused { message } => Err(Attempt::Final(Error::Refused(message))),
            }
        };
        let time = deadline.saturating_duration_since(Instant::now());
        let ack = retry::over_endpoints(&self.endpoints, time, Repeat::Idempotent, attempt).await?;
        ack.iter().for_each(|ack| self.session.saw(ack.revision));
        Ok(ack)
    }
}

/// Sends over the open stream, or opens one to the endpoint. The stream is kept only when the reply came: neither a
/// failure nor a caller that gives up in between leaves a reply for the next push.
async fn send(
    stream: &mut Option<PublishStream>,
    endpoint: &Endpoint,
    push: &Push,
    time: Duration,
) -> Result<PushOutcome, Attempt> {
    let deadline = Instant::now() + time;
    let late = || format!("{}: no answer within {} ms", endpoint.addr, time.as_millis());
    let usable = stream.take().filter(|open| open.addr == endpoint.addr);
    let usable = usable.and_then(PublishStream::still_open);
    let mut open = match usable {
        Some(open) => open,
        None => timeout_at(deadline, PublishStream::open(endpoint)).await.map_err(|_| Attempt::Retry(late()))??,
    };
    let outcome = timeout_at(deadline, open.push(push)).await.map_err(|_| Attempt::Unknown(late()))??;
    *stream = Some(open);
    Ok(outcome)
}
