//! The push loop of one node: holds the lease on its name and pushes its feeds' tables sequentially.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use unum_host::collect::host_ip;
use unum_proto::model::limits::PUSH_TABLES_MAX;
use unum_sdk::config::{ConfigTransactions, Subscription};
use unum_sdk::{Error, NodeKey, Publisher, TableName, TableRefusal, TableSnapshot};

use super::feed::{Feeder, RefreshTrigger, feeds};
use super::file_problem::FileProblem;
use super::merge::Deliveries;
use super::update::{FeedUpdate, Outage};
use crate::runtime::lease::{LIVE_TTL_MIN, release, retire};

/// Delay between attempts to acquire a lease that another publisher holds.
const NAME_PAUSE: Duration = Duration::from_secs(1);

/// The default TTL in push intervals, long enough to survive a failover or a busy host.
pub(super) const TTL_INTERVALS: u32 = 10;

/// Maximum number of host read errors that are reported individually.
const UNREAD_MAX: usize = 20;

/// How long feeds push separately after the server has adjusted pushed data. The publisher then resends all new tables
/// of that push in full, so merging would keep the other feeds from sending deltas.
const MERGE_PAUSE: Duration = Duration::from_secs(600);

/// A node's publisher and the feeds that supply its tables.
pub struct Node {
    publisher: Publisher,
    /// Whether the node's IP address tracks the default route.
    follows_route: bool,
    /// The labels of the configuration, which override those that a source reports.
    configured_labels: BTreeMap<String, String>,
    feeder: Feeder,
    again: RefreshTrigger,
    deliveries: Deliveries,
    /// The time of the last push whose data the server adjusted.
    adjusted_at: Option<Instant>,
    feeds: Vec<AbortOnDropHandle<()>>,
    name: Name,
    refused: Refused,
    subscribe: Option<Subscribe>,
    subscription: Option<Subscription>,
    /// Tasks that start once the agent holds the lease.
    deferred: Vec<Deferred>,
    /// What the node pushes last if it is retired.
    farewell: Vec<TableSnapshot>,
}

/// Subscribes to the node's `SET CONFIG` requests.
type Subscribe = Box<dyn FnOnce(&Publisher) -> Subscription + Send>;

type Deferred = Box<dyn FnOnce(&Publisher) -> BoxFuture<'static, ()> + Send>;

impl Node {
    /// A node without feeds. With `follows_route`, its IP address follows the host's default route.
    pub fn new(publisher: Publisher, follows_route: bool) -> Self {
        Self::with(publisher, follows_route, RefreshTrigger::default())
    }

    /// Creates a node whose feeds are refreshed through an existing `again` handle.
    pub fn with(publisher: Publisher, follows_route: bool, again: RefreshTrigger) -> Self {
        let (feeder, deliveries) = feeds(&again);
        let (name, refused) = (Name::default(), Refused::default());
        let (subscribe, subscription) = (None, None);
        let (feeds, deferred) = (Vec::new(), Vec::new());
        Self {
            configured_labels: publisher.node().labels.clone(),
            publisher,
            follows_route,
            feeder,
            again,
            deliveries,
            adjusted_at: None,
            feeds,
            name,
            refused,
            subscribe,
            subscription,
            deferred,
            farewell: Vec::new(),
        }
    }

    /// Registers the configuration handler. It starts only once the lease is acquired, so that a standby agent does not
    /// answer for the node.
    pub fn set_with(&mut self, subscribe: impl FnOnce(&Publisher) -> Subscription + Send + 'static) {
        self.subscribe = Some(Box::new(subscribe));
    }

    /// Registers a configuration handler at once, so that it can revert changes while the cluster is unreachable. It
    /// gets values only after an acknowledged push, and so only while this agent holds the lease.
    pub(super) fn transact_with(&mut self, handler: impl ConfigTransactions) {
        self.subscription = Some(self.publisher.on_config_transactions(handler));
    }

    pub(super) fn column_types(&self) -> unum_sdk::ColumnTypes {
        self.publisher.column_types()
    }

    pub(super) fn key(&self) -> &NodeKey {
        &self.publisher.node().key
    }

    /// Runs a task from the moment the agent holds the node's lease until the node stops.
    pub(super) fn when_registered(&mut self, task: impl FnOnce(&Publisher) -> BoxFuture<'static, ()> + Send + 'static) {
        self.deferred.push(Box::new(task));
    }

    /// Pushes this table if the node is retired.
    pub(super) fn when_retired(&mut self, table: TableSnapshot) {
        self.farewell.push(table);
    }

    /// Includes the problem of the agent's file in each push.
    pub fn report(&mut self, problem: FileProblem) {
        self.refused.file = problem;
    }

    /// The handle through which feeds submit tables.
    pub fn feeder(&self) -> Feeder {
        self.feeder.clone()
    }

    /// A handle that makes the node's feeds read again immediately.
    pub fn again(&self) -> RefreshTrigger {
        self.again.clone()
    }

    /// Spawns a feed, which is aborted when the node stops.
    pub fn feed(&mut self, feed: impl Future<Output = ()> + Send + 'static) {
        self.feeds.push(AbortOnDropHandle::new(tokio::spawn(feed)));
    }

    /// Publishes until `end` completes, then releases the lease. Returns only non-retryable errors.
    pub async fn run(self, end: impl Future) -> Result<(), Error> {
        self.run_or_retire(end, &CancellationToken::new()).await
    }

    /// Like [`Self::run`], but marks the node as retired if `retired` is cancelled by the time it ends.
    pub(super) async fn run_or_retire(mut self, end: impl Future, retired: &CancellationToken) -> Result<(), Error> {
        tokio::select! {
            ended = self.publish() => ended?,
            _ = end => {}
        }
        self.subscription = None;
        self.feeds.clear();
        if retired.is_cancelled() {
            retire(&mut self.publisher, self.farewell).await;
        }
        release(&mut self.publisher).await;
        Ok(())
    }

    async fn publish(&mut self) -> Result<(), Error> {
        while let Some((news, replies)) = self.deliveries.next(self.merged_entries_max()).await {
            if self.follows_route
                && let Some(now) = new_ip(&self.publisher.node().ip)
            {
                tracing::info!(before = self.publisher.node().ip, now, "host IP address changed");
                self.publisher.set_ip(now);
            }
            let is_ours = self.name.is_ours(&mut self.publisher).await?;
            if let Some(subscribe) = self.subscribe.take_if(|_| is_ours) {
                self.subscription = Some(subscribe(&self.publisher));
            }
            while is_ours && let Some(task) = self.deferred.pop() {
                self.feed(task(&self.publisher));
            }
            let pushed = is_ours && self.push(news).await?;
            self.feeder.set_pace(self.publisher.pace());
            for reply in replies {
                // The feed may have stopped.
                let _ = reply.send(pushed);
            }
        }
        Ok(())
    }

    /// The number of tables and problems that fit in one push in addition to the already known problems.
    fn merged_entries_max(&self) -> usize {
        match self.adjusted_at {
            Some(at) if at.elapsed() < MERGE_PAUSE => 0,
            _ => PUSH_TABLES_MAX.saturating_sub(self.refused.all(Duration::ZERO).len()),
        }
    }

    /// Pushes once and returns whether the push was acknowledged. Retryable errors are logged and left for the feed to
    /// retry; others are returned.
    async fn push(&mut self, news: FeedUpdate) -> Result<bool, Error> {
        let FeedUpdate { mut tables, failed, unchanged, withdrawn, unread, outages, version } = news;
        self.refused.tables.retain(|table, _| !withdrawn.contains(table));
        self.refused.outages.extend(outages);
        if let Some(version) = version {
            self.publisher.set_version(version);
        }
        for (name, value) in crate::engines::tidb_labels(&tables, &self.configured_labels) {
            self.publisher.set_label(name, value);
        }
        failed.iter().for_each(|(table, why)| self.refused.add(table, why));
        tables
            .extend(unchanged.into_iter().filter(|table| self.refused.tables.contains_key(table.schema.name.as_str())));
        unread.into_iter().for_each(|unread| self.refused.read(unread));
        if tables.is_empty() && failed.is_empty() {
            return Ok(true);
        }
        let names: Vec<_> = tables.iter().map(|table: &TableSnapshot| table.schema.name.clone()).collect();
        self.publisher.leave_out(self.refused.all(Duration::from_millis(self.publisher.node().ttl_ms.into())));
        match self.publisher.push(tables).await {
            Ok(ack) => {
                tracing::debug!(revision = ack.revision, duplicate = ack.duplicate, "pushed");
                self.refused.record_rejections(&names, &ack.refused);
                if !ack.notes.is_empty() {
                    self.adjusted_at = Some(Instant::now());
                }
                Ok(true)
            }
            Err(error) if error.is_outage() => {
                tracing::warn!(%error, "push failed; retrying at the next interval");
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}

/// The default TTL for a push interval.
pub fn ttl_of(interval: Duration) -> Duration {
    LIVE_TTL_MIN.max(interval * TTL_INTERVALS)
}

/// Returns the host's address if it changed. Ignores loopback, so that a temporary loss of routes keeps the old
/// address.
pub fn new_ip(before: &str) -> Option<String> {
    let ip = host_ip();
    let now = ip.to_string();
    (now != before && !ip.is_loopback()).then_some(now)
}

/// The state of this agent's lease on the node name.
#[derive(Debug, Default)]
struct Name {
    is_ours: bool,
    /// The time of the last attempt to acquire the lease.
    tried_at: Option<Instant>,
    told: String,
}

impl Name {
    /// Whether this agent holds the lease. If not, tries to acquire it at most once per `NAME_PAUSE`.
    async fn is_ours(&mut self, publisher: &mut Publisher) -> Result<bool, Error> {
        if self.is_ours {
            return Ok(true);
        }
        if self.tried_at.is_some_and(|at| at.elapsed() < NAME_PAUSE) {
            return Ok(false);
        }
        self.tried_at = Some(Instant::now());
        match publisher.register().await {
            Ok(epoch) => {
                tracing::info!(epoch, "registered as publisher");
                self.is_ours = true;
            }
            Err(Error::NameHeld(message)) if message != self.told => {
                tracing::warn!("another publisher holds the node's lease; waiting: {message}");
                self.told = message;
            }
            Err(Error::NameHeld(_)) => {}
            Err(error) if error.is_outage() => {
                tracing::warn!(%error, "registration failed; retrying at the next interval");
            }
            Err(error) => return Err(error),
        }
        Ok(self.is_ours)
    }
}

/// Current problems: rejected or unreadable tables, host read errors and source outages. Each is logged once and
/// reported in every push until it clears.
#[derive(Debug, Default)]
struct Refused {
    tables: BTreeMap<String, String>,
    unread: Vec<String>,
    /// The outages of each source, keyed by its number.
    outages: BTreeMap<usize, Vec<Outage>>,
    file: FileProblem,
}

impl Refused {
    fn add(&mut self, table: &str, why: &str) {
        if self.tables.get(table).map(String::as_str) != Some(why) {
            tracing::warn!(table, why, "cannot publish table");
            self.tables.insert(table.to_owned(), why.to_owned());
        }
    }

    fn remove(&mut self, table: &str) {
        if self.tables.remove(table).is_some() {
            tracing::info!(table, "resumed publishing table");
        }
    }

    /// Records which of the pushed `tables` were rejected, and clears the others.
    fn record_rejections(&mut self, tables: &[TableName], refused: &[TableRefusal]) {
        for table in tables.iter().map(TableName::as_str) {
            match refused.iter().find(|refusal| refusal.table == table) {
                Some(refusal) => self.add(table, &refusal.why),
                None => self.remove(table),
            }
        }
    }

    /// Replaces the host read errors and logs new ones.
    fn read(&mut self, mut unread: Vec<String>) {
        if unread.len() > UNREAD_MAX {
            let more = unread.len() - UNREAD_MAX;
            unread.truncate(UNREAD_MAX);
            unread.push(format!("and {more} more"));
        }
        for news in unread.iter().filter(|what| !self.unread.contains(what)) {
            tracing::warn!(what = news, "cannot collect some host data");
        }
        for over in self.unread.iter().filter(|what| !unread.contains(what)) {
            tracing::info!(what = over, "collection problem resolved");
        }
        self.unread = unread;
    }

    fn all(&self, ttl: Duration) -> Vec<TableRefusal> {
        let tables = self.tables.iter().map(|(table, why)| TableRefusal::new(table, why));
        let outages =
            self.outages.values().flatten().filter(|outage| outage.since.is_none_or(|at| at.elapsed() >= ttl));
        let stale: BTreeMap<_, _> = outages.map(|outage| (&outage.table, &outage.why)).collect();
        let stale = stale.into_iter().map(|(table, why)| TableRefusal::stale(table, why));
        let unread = self.unread.iter().cloned().chain(self.file.get()).map(TableRefusal::unread);
        tables.chain(stale).chain(unread).collect()
    }
}
