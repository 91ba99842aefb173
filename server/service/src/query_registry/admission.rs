//! Query admission control: a limit on running queries, and a higher one on those waiting for their state.
//!
//! A waiting statement holds no resources that others need. Statements that kill queries, change settings or list
//! running queries need no execution slot and have reserved capacity above the limit.
//!
//! A [`Client`] may use three quarters of the slots that other clients leave free.

use std::collections::BTreeMap;
use std::sync::Arc;

use unum_common::fair_share::share;
use unum_proto::model::{QueryId, ReplicaId};

use super::handle::{Client, QueryHandle};

/// Maximum statements in progress on a replica, including waiting ones.
const STATEMENTS_MAX: usize = 8_192;

/// Extra slots for statements that may be commands, such as `KILL`, which can relieve overload.
const COMMANDS_MAX: usize = 512;

/// New queries are rejected once ended queries block this many threads.
pub(crate) const HELD_MAX: usize = 8;

/// Why admission control rejected a query.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AdmissionError {
    /// The limit on running queries was reached.
    #[error(
        "replica {replica} is already running {max} queries; try another replica, retry later, or raise sql.queries_max"
    )]
    Running {
        /// The rejecting replica.
        replica: ReplicaId,
        /// The limit that was reached.
        max: usize,
    },
    /// The per-client limit on running queries was reached.
    #[error(
        "replica {replica} is already running {max} queries from {host}, and the remaining slots are reserved \
         for other clients; try another replica, retry later, or raise sql.queries_max"
    )]
    OfOne {
        /// The rejecting replica.
        replica: ReplicaId,
        /// The address, or `user NAME` with authentication.
        host: String,
        /// The limit that was reached.
        max: usize,
    },
    /// The limit on statements in progress was reached.
    #[error("replica {replica} already has {max} statements in progress; try another replica or retry later")]
    Waiting {
        /// The rejecting replica.
        replica: ReplicaId,
        /// The limit that was reached.
        max: usize,
    },
    /// Cancelled queries block too many threads.
    #[error(
        "{threads} threads of replica {replica} are blocked by cancelled queries; until they finish, it \
         serves only lookups, KILL, SET, and SHOW PROCESSLIST, STATUS and VARIABLES: try another replica"
    )]
    Held {
        /// The rejecting replica.
        replica: ReplicaId,
        /// The number of blocked threads.
        threads: usize,
    },
}

/// The statements of a replica.
#[derive(Debug, Default)]
pub(super) struct Statements {
    pub(super) all: BTreeMap<QueryId, Arc<QueryHandle>>,
    /// The number of statements that hold an execution slot.
    running: usize,
    /// The number of threads blocked by ended queries.
    pub(super) held: usize,
}

impl Statements {
    /// Checks capacity for another statement. `Ok(false)` admits only a command.
    pub(super) fn has_room(&self, replica: ReplicaId, client: Client<'_>) -> Result<bool, AdmissionError> {
        let there = self.all.len();
        if there >= STATEMENTS_MAX + COMMANDS_MAX {
            return Err(AdmissionError::Waiting { replica, max: there });
        }
        // Count per client only under high load.
        let is_one = there >= share(STATEMENTS_MAX) && self.of(client, |_| true) >= share(STATEMENTS_MAX);
        Ok(there < STATEMENTS_MAX && !is_one)
    }

    /// The error for a read rejected by the statement limit.
    pub(super) fn too_many(replica: ReplicaId) -> AdmissionError {
        AdmissionError::Waiting { replica, max: STATEMENTS_MAX }
    }

    /// Assigns the query one of `max` execution slots.
    pub(super) fn run(&mut self, replica: ReplicaId, query: &QueryHandle, max: usize) -> Result<(), AdmissionError> {
        if query.has_slot() {
            return Ok(());
        }
        if self.held >= HELD_MAX {
            return Err(AdmissionError::Held { replica, threads: self.held });
        }
        if self.running >= max {
            return Err(AdmissionError::Running { replica, max });
        }
        if self.running >= share(max) {
            let client = query.request.client();
            let own = self.of(client, QueryHandle::has_slot);
            if own >= share(max - (self.running - own)) {
                let host = match client {
                    Client::User(user) => format!("user {user}"),
                    Client::Address(address) => address.to_owned(),
                };
                return Err(AdmissionError::OfOne { replica, host, max: own });
            }
        }
        query.set_slot();
        self.running += 1;
        Ok(())
    }

    /// Unregisters an ended query and frees its slot.
    pub(super) fn remove(&mut self, query: &QueryHandle) {
        // Compare by pointer, because the connection's next statement may already be registered under the same ID.
        if self.all.get(&query.id).is_some_and(|there| std::ptr::eq(there.as_ref(), query)) {
            self.all.remove(&query.id);
        }
        self.running -= usize::from(query.has_slot());
    }

    fn of(&self, client: Client<'_>, counts: impl Fn(&QueryHandle) -> bool) -> usize {
        self.all.values().filter(|query| query.request.client() == client && counts(query)).count()
    }
}
