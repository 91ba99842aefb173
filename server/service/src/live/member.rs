//! The hub's record of one follower, and the key by which followers share a feed.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use unum_catalog::State;
use unum_catalog::access::Privilege;
use unum_proto::model::{PackedRows, SqlSession};
use unum_proto::model::{Query, QueryId, ReplicaId, Value};
use unum_sql::tables::tracking::Audience;

use super::Error;
use super::Interval;
use super::mailbox::{Mailbox, Update};
use super::quota::{Quotas, Reservation};
use crate::auth::principal::Requester;
use crate::query;
use crate::query_registry::{ListedFollower, QueryHandle};

/// The silence after which a follower gets a batch without changes. After 10 s, its connection would count as idle.
const PROGRESS_AFTER: Duration = Duration::from_millis(9500);

/// How long a client should wait for a batch before it fails over.
pub const NEXT_BATCH_WITHIN: Duration = Duration::from_secs(15);

/// Followers with equal keys get the same result.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    statement: Arc<Statement>,
    /// `None` means all.
    privileges: Option<Vec<Privilege>>,
    pub(super) audience: Audience,
    user: Option<String>,
    connection: Option<QueryId>,
}

impl Key {
    pub(super) fn interval(&self) -> Option<Duration> {
        self.statement.interval.map(|interval| interval.0)
    }
}

/// The parts of a request that decide its results.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Statement {
    sql: String,
    /// Encoded, so that doubles are compared by their bits.
    parameters: Vec<u8>,
    schema: String,
    variables: BTreeMap<String, String>,
    memory_bytes_max: Option<NonZeroU64>,
    is_authenticated: bool,
    interval: Option<Interval>,
}

impl Statement {
    fn new(query: &Query, requester: &Requester, interval: Option<Interval>) -> Self {
        let SqlSession { schema, variables, warnings: _ } = query.session.clone();
        Self {
            sql: query.sql.clone(),
            parameters: PackedRows::from(vec![query.parameters.clone()]).as_bytes().to_vec(),
            schema,
            variables,
            memory_bytes_max: query.memory_bytes_max,
            is_authenticated: requester.who.user().is_some(),
            interval,
        }
    }
}

/// Dropping it ends the follower.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) query: Query,
    pub(super) requester: Requester,
    /// The user or address whose share of the quotas it uses.
    pub(super) owner: Arc<str>,
    /// Narrowed when a run shows that the result depends on the caller.
    pub(super) audience: Audience,
    /// A time before its read barrier.
    pub(super) arrived_at: Instant,
    delivery: Delivery,
    statement: Arc<Statement>,
    mailbox: Arc<Mailbox>,
    listed: ListedFollower,
    replica: ReplicaId,
    _reservations: [Reservation; 2],
}

#[derive(Debug, Clone, Copy)]
enum Delivery {
    /// It has had no result from its current feed, and needs one of at least this revision.
    Waiting {
        revision: u64,
        since: Instant,
    },
    Served {
        at: Instant,
    },
}

impl Member {
    pub(super) fn new(
        mut query: Query,
        requester: Requester,
        interval: Option<Interval>,
        listed: ListedFollower,
        quotas: &Quotas,
    ) -> Result<Self, Error> {
        query.session.warnings = Vec::new();
        let owner = Arc::from(listed.owner());
        let _reservations =
            [quotas.followers.reserve(&owner, 1)?, quotas.statement_bytes.reserve(&owner, bytes_of(&query))?];
        let arrived_at = Instant::now();
        Ok(Self {
            statement: Arc::new(Statement::new(&query, &requester, interval)),
            query,
            // A run has the ID of the member that it runs as, so `KILL` ends both.
            requester: Requester { connection: Some(listed.handle().id), ..requester },
            owner,
            audience: Audience::Everyone,
            arrived_at,
            delivery: Delivery::Waiting { revision: 0, since: arrived_at },
            mailbox: Arc::default(),
            listed,
            replica: quotas.replica,
            _reservations,
        })
    }

    pub(super) fn handle(&self) -> &QueryHandle {
        self.listed.handle()
    }

    pub(super) fn mailbox(&self) -> Arc<Mailbox> {
        Arc::clone(&self.mailbox)
    }

    /// Fails if the user was dropped, or its password has changed.
    pub(super) fn key(&self, state: &State) -> Result<Key, Error> {
        let rights = self.requester.rights(state, &unum_sql::active_roles(&self.query.session));
        let rights = rights.map_err(unum_sql::Error::denied)?;
        // Services that push as different nodes still see the same data.
        let affects_reads = |privilege: &&Privilege| !matches!(privilege, Privilege::Push(_));
        Ok(Key {
            statement: Arc::clone(&self.statement),
            privileges: rights.privileges().map(|all| all.iter().filter(affects_reads).cloned().collect()),
            audience: self.audience,
            user: (self.audience >= Audience::User).then(|| self.query.user.clone()),
            connection: (self.audience >= Audience::Connection).then(|| self.handle().id),
        })
    }

    /// Withdraws any result of the previous feed, and waits for one of at least `revision`.
    pub(super) fn start_waiting(&mut self, revision: u64, now: Instant) {
        self.mailbox.put(None);
        self.delivery = Delivery::Waiting { revision, since: now };
        self.handle().set_stage("waiting for a result");
    }

    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.delivery, Delivery::Waiting { .. })
    }

    /// A watch is also told after each interval, if a read barrier has confirmed the result since.
    pub(super) fn needs_progress(&self, confirmed_at: Instant, now: Instant) -> bool {
        let Delivery::Served { at } = self.delivery else { return false };
        let is_interval_over = self.statement.interval.is_some_and(|interval| now - at >= interval.0);
        now - at >= PROGRESS_AFTER || (is_interval_over && confirmed_at >= at)
    }

    /// Delivers a result, unless it is too old to be the first.
    pub(super) fn offer(&mut self, update: &Update, now: Instant) {
        if let Delivery::Waiting { revision, .. } = self.delivery {
            if update.position.revision < revision || update.position.confirmed_at < self.arrived_at {
                return;
            }
            self.handle().set_stage("following");
        }
        if self.end(now).is_none() {
            self.delivery = Delivery::Served { at: now };
            self.mailbox.put(Some(Ok(update.clone())));
        }
    }

    /// Why the follower must end, if it must.
    pub(super) fn end(&self, now: Instant) -> Option<query::Error> {
        let timeout = self.query.timeout;
        match self.delivery {
            _ if self.handle().end.get().is_some() => Some(query::Error::Killed(self.handle().id)),
            _ if Arc::strong_count(&self.mailbox) == 1 => Some(query::Error::Gone),
            Delivery::Waiting { since, .. } if now - since >= timeout => Some(query::Error::Deadline(timeout)),
            _ => None,
        }
    }

    /// Sets the error that the follower ends with. The caller then drops the member.
    pub(super) fn fail(&self, error: Error) {
        self.mailbox.put(Some(Err(error)));
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.fail(query::Error::Stopping { replica: self.replica }.into());
    }
}

fn bytes_of(query: &Query) -> usize {
    let parameters = query.parameters.iter().map(|value| size_of::<Value>() + value.bytes());
    let variables = query.session.variables.iter().map(|(name, value)| name.len() + value.len());
    // The key has a copy of everything, and the process list another of the text.
    3 * query.sql.len() + 2 * parameters.chain(variables).sum::<usize>()
}
