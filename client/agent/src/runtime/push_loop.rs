//! The push loop of one node: holds the lease on its name and pushes its feeds' tables sequentially.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;
use unum_host::collect::host_ip;
use unum_proto::model::FeatureLevel;
use unum_proto::schemas::{current, statements_summary};
use unum_sdk::config::Subscription;
use unum_sdk::{Error, Publisher, TableName, TableRefusal, TableSnapshot};

use super::feed::{Again, Delivery, Feeder, News, Outage, feeds};
use crate::runtime::lease::{LIVE_TTL_MIN, release};

/// Between two tries to take a name that another publisher has.
const NAME_PAUSE: Duration = Duration::from_secs(1);

/// A node's TTL if none is named: a failover or a busy host must not make it stale.
const TTL_INTERVALS: u32 = 10;

/// Things of the host that could not be read and are told one by one.
const UNREAD_MAX: usize = 20;

/// A node that is published.
pub struct Node {
    publisher: Publisher,
    /// Whether its address is that of the default route.
    follows_route: bool,
    feeder: Feeder,
    again: Again,
    deliveries: mpsc::Receiver<Delivery>,
    feeds: Vec<AbortOnDropHandle<()>>,
    name: Name,
    refused: Refused,
    subscribe: Option<Subscribe>,
    subscription: Option<Subscription>,
    /// Tasks that start once the agent holds the lease.
    deferred: Vec<Deferred>,
}

/// Begins to set what SQL wants of a node.
type Subscribe = Box<dyn FnOnce(&Publisher) -> Subscription + Send>;

type Deferred = Box<dyn FnOnce(&Publisher) -> BoxFuture<'static, ()> + Send>;

impl Node {
    /// A node without feeds. With `follows_route`, its IP address follows the host's default route.
    pub fn new(publisher: Publisher, follows_route: bool) -> Self {
        Self::with(publisher, follows_route, Again::default())
    }

    /// A node whose feeds are asked by somebody who has that already.
    pub fn with(publisher: Publisher, follows_route: bool, again: Again) -> Self {
        let (feeder, deliveries) = feeds(&again);
        let (name, refused) = (Name::default(), Refused::default());
        let (subscribe, subscription) = (None, None);
        let (feeds, deferred) = (Vec::new(), Vec::new());
        Self {
            publisher,
            follows_route,
            feeder,
            again,
            deliveries,
            feeds,
            name,
            refused,
            subscribe,
            subscription,
            deferred,
        }
    }

    /// What sets the node's configuration, as soon as the name is this agent's: whoever waits for a name answers nothing for it.
    pub fn set_with(&mut self, subscribe: impl FnOnce(&Publisher) -> Subscription + Send + 'static) {
        self.subscribe = Some(Box::new(subscribe));
    }

    /// Runs a task from the moment the agent holds the node's lease until the node stops.
    pub(super) fn when_registered(&mut self, task: impl FnOnce(&Publisher) -> BoxFuture<'static, ()> + Send + 'static) {
        self.deferred.push(Box::new(task));
    }

    /// The handle through which feeds submit tables.
    pub fn feeder(&self) -> Feeder {
        self.feeder.clone()
    }

    /// Asks its feeds to read again at once.
    pub fn again(&self) -> Again {
        self.again.clone()
    }

    /// Runs a feed as long as the node.
    pub fn feed(&mut self, feed: impl Future<Output = ()> + Send + 'static) {
        self.feeds.push(AbortOnDropHandle::new(tokio::spawn(feed)));
    }

    /// Publishes until `end`, and gives the name back then. What a retry cannot mend is an error.
    pub async fn run(mut self, end: impl Future) -> Result<(), Error> {
        tokio::select! {
            ended = self.publish() => ended?,
            _ = end => {}
        }
        self.subscription = None;
        self.feeds.clear();
        release(&mut self.publisher).await;
        Ok(())
    }

    async fn publish(&mut self) -> Result<(), Error> {
        while let Some(Delivery { news, told }) = self.deliveries.recv().await {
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
            // A feed that has ended does not want to know.
            let _ = told.send(pushed);
        }
        Ok(())
    }

    /// One push; says whether it was acknowledged. What a retry cannot mend is an error; anything else is told, and the feed
    /// tries again.
    async fn push(&mut self, news: News) -> Result<bool, Error> {
        let News { mut tables, failed, unchanged, unread, outages, version } = news;
        self.refused.outages.extend(outages);
        if let Some(version) = version {
            self.publisher.set_version(version);
        }
        let had_trouble = !self.refused.tables.is_empty();
        failed.iter().for_each(|(table, why)| self.refused.add(table, why));
        unchanged.iter().for_each(|table| self.refused.remove(table));
        unread.into_iter().for_each(|unread| self.refused.read(unread));
        if tables.is_empty() && failed.is_empty() && (unchanged.is_empty() || !had_trouble) {
            return Ok(true);
        }
        if self.publisher.feature_level() < FeatureLevel::V2 {
            tables.iter_mut().for_each(limit_to_level_1);
        }
        let names: Vec<_> = tables.iter().map(|table: &TableSnapshot| table.schema.name.clone()).collect();
        self.publisher.leave_out(self.refused.all(Duration::from_millis(self.publisher.node().ttl_ms.into())));
        match self.publisher.push(tables).await {
            Ok(ack) => {
                tracing::debug!(revision = ack.revision, duplicate = ack.duplicate, "pushed");
                self.refused.heard(&names, &ack.refused);
                Ok(true)
            }
            Err(error) if may_be_better_later(&error) => {
                tracing::warn!(%error, "push failed; retrying at the next interval");
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }
}

/// Removes the columns for which a replica of version 0.1.0 would reject the table.
fn limit_to_level_1(table: &mut TableSnapshot) {
    let (released, current) = (statements_summary::TABLE.columns, current::STATEMENTS_SUMMARY);
    if table.schema.name.as_str() == current.name && table.schema.columns.len() == current.columns.len() {
        Arc::make_mut(&mut table.schema).columns.truncate(released.len());
        table.rows.iter_mut().for_each(|row| row.truncate(released.len()));
    }
}

/// The TTL of a node that pushes so often.
pub fn ttl_of(interval: Duration) -> Duration {
    LIVE_TTL_MIN.max(interval * TTL_INTERVALS)
}

/// The address of the default route, if it is another one than before. Where there is none for a while, it stays.
pub fn new_ip(before: &str) -> Option<String> {
    let ip = host_ip();
    let now = ip.to_string();
    (now != before && !ip.is_loopback()).then_some(now)
}

fn may_be_better_later(error: &Error) -> bool {
    matches!(error, Error::Unreachable { .. } | Error::Deadline { .. } | Error::OutcomeUnknown { .. })
}

/// The node's name, as far as this agent has it.
#[derive(Debug, Default)]
struct Name {
    is_ours: bool,
    /// Since when somebody else has it, and what was told of that.
    tried_at: Option<Instant>,
    told: String,
}

impl Name {
    /// Whether the agent may push. While another publisher has the name, it waits: the name is free when that one ends.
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
            Err(error) if may_be_better_later(&error) => {
                tracing::warn!(%error, "registration failed; retrying at the next interval");
            }
            Err(error) => return Err(error),
        }
        Ok(self.is_ours)
    }
}

/// Tables that are refused, or cannot be read, and why; and what of the host does not answer. Each is told once, and in each
/// push until it is over.
#[derive(Debug, Default)]
struct Refused {
    tables: BTreeMap<String, String>,
    unread: Vec<String>,
    /// By source number.
    outages: BTreeMap<usize, Vec<Outage>>,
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

    /// What a push came to, of these tables.
    fn heard(&mut self, tables: &[TableName], refused: &[TableRefusal]) {
        for table in tables.iter().map(TableName::as_str) {
            match refused.iter().find(|refusal| refusal.table == table) {
                Some(refusal) => self.add(table, &refusal.why),
                None => self.remove(table),
            }
        }
    }

    /// What of the host could not be read now.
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
        tables.chain(stale).chain(self.unread.iter().map(TableRefusal::unread)).collect()
    }
}
