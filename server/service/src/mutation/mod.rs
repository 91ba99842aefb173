//! Execution of mutating statements: each becomes a command that is committed exactly once per change key (an
//! idempotency key).
//!
//! - `config`: node configuration.
//! - `rollout`: starting, pausing and resuming guarded rollouts, committed through `catalog`.
//! - `catalog`: all other replicated state.
//! - `kill`: requests to kill a database session, committed through `catalog`.
//! - `history`: samples, their policy, baselines and purges, committed through `catalog`.
//!
//! They validate the change on a draft of an up-to-date state before writing. An attempt with an unknown outcome can be
//! found by its change key, so they retry a limited number of times within the statement's deadline.
//!
//! The query service calls them through `statement`.

pub(crate) mod catalog;
mod collector;
pub(crate) mod config;
mod config_outcome;
mod dependent_rules;
mod event;
mod evictions;
mod grant_warnings;
pub(crate) mod history;
mod idle_services;
pub(crate) mod kill;
mod operator_table;
pub mod replica_settings;
mod revocation;
mod rollout;
mod shared_settings;
pub(super) mod statement;
mod table_options;
mod unaffected;

use std::sync::OnceLock;
use std::time::Duration;

use sha2::{Digest, Sha256};
use tokio::time::Instant;
use unum_catalog::Proposal;
use unum_catalog::access::ActiveRoles;
use unum_common::clock;
use unum_common::text::hex;
use unum_proto::model::limits::CHANGE_KEY_CHARS_MAX;
use unum_proto::model::secrets::is_secret_statement;
use unum_proto::model::{Principal, Query};
use unum_proto::stored::AuditEntry;
use unum_raft::{Group, ProposeError};

use crate::audit;
use crate::auth::principal::Requester;
use crate::error::Error;
use crate::query_registry::QueryHandle;

/// Maximum attempts when a change conflicts with others or there is no leader.
const TRIES_MAX: u32 = 20;

/// Delay between attempts.
const PAUSE: Duration = Duration::from_millis(50);

/// The context of a change: its statement, requester and deadline.
pub(crate) struct Author<'a> {
    /// The Raft group that commits the change.
    pub group: &'a Group,
    /// The statement, with its client's change key.
    pub query: &'a Query,
    /// The client that sent the statement.
    pub asker: &'a Requester,
    /// The local replica.
    pub own: &'a replica_settings::LocalReplica,
    pub application: &'static dyn unum_sql::Application,
    /// The outcomes of the attempts so far.
    pub tries: AttemptLog<'a>,
    /// The deadline for all attempts together.
    pub deadline: Instant,
}

/// The retry state of a change.
#[derive(Debug)]
pub(crate) struct AttemptLog<'a> {
    handle: &'a QueryHandle,
    /// The error of the first attempt with an unknown outcome. That attempt may still commit.
    unanswered: OnceLock<String>,
}

/// The outcome of one proposal.
enum Attempt<T, R> {
    /// The change was applied.
    Made(T),
    /// The state machine rejected the change.
    Refused(R),
    /// The outcome is unknown. A retry resolves it through the change key.
    Unknown(String),
}

impl Author<'_> {
    /// Returns the statement's change key, else the client's, else a unique one. Keys are scoped to the user and
    /// statement, so that one change cannot pass as a retry of another.
    pub(crate) fn change_key(&self, typed: Option<&str>) -> String {
        match typed.unwrap_or(&self.query.change_key) {
            "" => format!("query {} at {}", self.tries.handle.id, clock::now_us()),
            key => own_key(key, &self.asker.who, self.query),
        }
    }

    /// The session's active roles.
    fn roles(&self) -> ActiveRoles {
        unum_sql::active_roles(&self.query.session)
    }

    /// Records that an earlier attempt committed the change. That attempt also committed the audit log entry.
    fn mark_already_committed(&self) {
        self.tries.handle.set_audit_committed(true);
    }

    /// Proposes the change once, without retrying.
    async fn propose<T, R>(&self, proposal: Proposal<Result<T, R>>) -> Result<Attempt<T, R>, Error> {
        let handle = self.tries.handle;
        let entry = audit::atomic_entry(self.group, &self.query.user, handle.address(), &handle.audited());
        let entry = AuditEntry { is_intent: proposal.is_intent(), ..entry };
        handle.set_audit_committed(true);
        let proposal = proposal.audited(entry);
        handle.set_may_have_changed();
        let proposed = tokio::time::timeout_at(self.deadline, self.group.propose_anywhere(&proposal)).await;
        match proposed {
            Ok(Ok(Ok(made))) => Ok(Attempt::Made(made)),
            Ok(Ok(Err(refusal))) => {
                self.tries.attempt_was_refused();
                Ok(Attempt::Refused(refusal))
            }
            Ok(Err(ProposeError::Refused(why))) => {
                self.tries.attempt_was_refused();
                Err(Error::ChangeRefused(why))
            }
            Ok(Err(ProposeError::Denied(denied))) => {
                self.tries.attempt_was_refused();
                Err(unum_sql::Error::denied(denied).into())
            }
            Ok(Err(error)) => {
                let _ = self.tries.unanswered.set(error.to_string());
                Ok(Attempt::Unknown(error.to_string()))
            }
            Err(_) => Err(Error::ChangeUnknown("the request timed out".into())),
        }
    }
}

/// Combines a readable prefix of the key with a digest that scopes it to the user and statement.
fn own_key(key: &str, who: &Principal, query: &Query) -> String {
    /// Half the maximum key length, minus the separating space.
    const SHOWN_CHARS: usize = CHANGE_KEY_CHARS_MAX / 2 - 1;
    const DIGEST_BYTES: usize = CHANGE_KEY_CHARS_MAX / 4;
    // Omit statements with secrets, which could be brute-forced from the digest. Only the key distinguishes them.
    let statement = match is_secret_statement(&query.sql) {
        true => String::new(),
        false => format!("{}\0{:?}", query.sql.trim(), query.parameters),
    };
    let digest = Sha256::digest(format!("{key}\0{who}\0{statement}"));
    format!("{} {}", key.chars().take(SHOWN_CHARS).collect::<String>(), hex(&digest[..DIGEST_BYTES]))
}

impl<'a> AttemptLog<'a> {
    /// Starts tracking the attempts of a query.
    pub(crate) fn of(handle: &'a QueryHandle) -> Self {
        Self { handle, unanswered: OnceLock::new() }
    }

    fn attempt_was_refused(&self) {
        if self.unanswered.get().is_none() {
            self.handle.set_has_not_changed();
        }
    }

    /// Reports a rejection as an unknown outcome if an earlier attempt may still commit, because a rejection guarantees
    /// that nothing changed.
    fn reported_error(&self, error: Error) -> Error {
        match (error, self.unanswered.get()) {
            (error @ (Error::ChangeRefused(_) | Error::Sql(unum_sql::Error::Denied(_))), Some(unanswered)) => {
                let why = format!("one attempt got no response ({unanswered}) and a retry was rejected ({error})");
                Error::ChangeUnknown(why)
            }
            // Append the remedy here, because the state machine's error text is persisted and cannot change.
            (Error::Sql(unum_sql::Error::Denied(denied)), None) => {
                unum_sql::Error::Denied(format!("{denied}; ask an administrator to run the statement")).into()
            }
            (error, _) => error,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use unum_common::tunable::Tunable;

    use super::*;
    use crate::query_registry::{Options, QueryRegistry, Request};

    #[test]
    fn idempotency_key_is_scoped_to_user_and_statement() {
        let user = |name: &str| Principal::Known(unum_proto::model::Who::User(name.parse().unwrap()));
        let key = |key: &str, who: &str, sql: &str| own_key(key, &user(who), &Query::new(sql.into(), 1_000).unwrap());
        let own = key("deploy-1", "ann", "DROP TABLE t");
        assert!(own.starts_with("deploy-1 ") && own.len() <= CHANGE_KEY_CHARS_MAX, "{own}");
        assert_eq!(own, key("deploy-1", "ann", "DROP TABLE t "));
        let guess = |password: &str| key("k", "ann", &format!("CREATE USER bob IDENTIFIED BY '{password}'"));
        assert_eq!(guess("a"), guess("b"), "the key must not depend on the password");
        for other in [
            key("deploy-1", "eve", "DROP TABLE t"),
            key("deploy-1", "ann", "DROP TABLE u"),
            key("deploy-2", "ann", "DROP TABLE t"),
        ] {
            assert_ne!(own, other);
        }
        assert_eq!(key(&"ä".repeat(CHANGE_KEY_CHARS_MAX), "ann", "SELECT 1").chars().count(), CHANGE_KEY_CHARS_MAX);
    }

    #[test]
    fn rejection_after_an_unanswered_attempt_reports_an_unknown_outcome() {
        let options = Options { queries_max: 9, memory_bytes_max: 9, slow_threshold: Duration::ZERO };
        let log = QueryRegistry::new(3.into(), Tunable::new(options));
        let request = Request {
            who: Principal::Anybody,
            user: String::new(),
            host: String::new(),
            schema: String::new(),
            memory_bytes_max: 9,
            connection: None,
        };
        let tracked = log.begin(request).unwrap();
        let reported_error = |unanswered: OnceLock<String>| {
            tracked.query().set_may_have_changed();
            let tries = AttemptLog { handle: tracked.query(), unanswered };
            tries.attempt_was_refused();
            (tries.reported_error(Error::ChangeRefused("no".into())), tracked.query().may_have_changed())
        };
        assert!(matches!(reported_error(OnceLock::new()), (Error::ChangeRefused(_), false)));
        let (error, may_have_changed) = reported_error(OnceLock::from("lost".to_owned()));
        assert!(matches!(&error, Error::ChangeUnknown(why) if why.contains("lost") && why.contains("no")), "{error}");
        assert!(may_have_changed);
    }
}
