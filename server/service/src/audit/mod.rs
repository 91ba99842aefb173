//! The audit log: every statement and request that changes more than its own session, including rejected ones.
//!
//! A catalog change carries its entry in its own command (see [`atomic_entry`]). Other entries are queued and pushed to
//! the append-only table `audit_log`. Bursts of rejections are counted. Every entry is also written to the external
//! sink, if one is configured.

pub mod sink;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use unum_catalog::Proposal;
/// The name of the audit table.
pub(crate) use unum_catalog::access::AUDIT_TABLE as TABLE;
use unum_catalog::access::Denied;
use unum_common::clock;
use unum_common::rate_limit::RateLimiter;
use unum_proto::model::{Invalid, Kept, Principal, Push, Row, TableSnapshot, Who};
use unum_proto::stored::AuditEntry;
use unum_proto::typed_rows;
use unum_raft::{Group, ProposeError};
use unum_sdk::Table;

use crate::audit::sink::AuditSink;

/// Retention of the entries that one replica pushes.
const PUSHED_RETENTION: Kept = Kept { rows: u64::MAX, bytes: 16 * 1024 * 1024, age_ms: 90 * 24 * 3_600_000 };

/// Maximum rejections per second and address that each get their own row. Further rejections are aggregated into a
/// count.
const ROWS_PER_ADDRESS_PER_S: u32 = 4;

/// How often aggregated entries are flushed.
const FLUSH_INTERVAL: Duration = Duration::from_secs(60);

/// Maximum number of addresses whose entries are counted separately.
const ADDRESSES_MAX: usize = 1_000;

/// Maximum number of distinct aggregated entries per address. Further entries are merged into a generic one.
const DISTINCT_PER_ADDRESS_MAX: usize = 4;

/// Maximum number of unpublished entries. Without a leader nothing commits, but rejections can still accumulate.
const WAITING_MAX: usize = 10_000;

/// Size limit of the statement and of each other string in an entry.
const TEXT_BYTES_MAX: usize = 1024;

/// Replaces `TEXT_BYTES_MAX` for rejected requests. It is smaller, because such requests are cheap to send and must not
/// fill the log.
const REFUSED_TEXT_BYTES_MAX: usize = 200;

/// How long committing an entry by itself may take.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(3);

/// Pause between attempts while there is no leader.
const COMMIT_RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The entry to commit together with a change.
pub(crate) fn atomic_entry(group: &Group, user: &str, address: &str, statement: &str) -> AuditEntry {
    let cut = |text: &str| text[..text.floor_char_boundary(TEXT_BYTES_MAX)].to_owned();
    AuditEntry {
        replica: group.replica().into(),
        user: cut(user),
        host: cut(address),
        statement: cut(statement),
        is_intent: false,
    }
}

/// Commits an entry by itself, waiting briefly for a leader.
pub(crate) async fn commit_entry(group: &Group, entry: AuditEntry) -> Result<(), ProposeError> {
    let no_op = Proposal::sweep(clock::now_us(), 0, Vec::new()).audited(entry);
    let committed = tokio::time::timeout(COMMIT_TIMEOUT, async {
        loop {
            match group.propose_anywhere(&no_op).await {
                Err(ProposeError::NotLeader { .. } | ProposeError::Unavailable(_)) => {
                    tokio::time::sleep(COMMIT_RETRY_PAUSE).await;
                }
                result => return result.map(drop),
            }
        }
    });
    committed.await.unwrap_or_else(|_| Err(ProposeError::Unavailable("no quorum".into())))
}

/// Rejects a push whose rows would pass for audit entries. `PUSH AS ALL` also covers the names of replicas.
pub(crate) fn check_push(who: &Principal, push: &Push) -> Result<(), Denied> {
    let node = &push.node.key;
    let is_forged = !matches!(who, Principal::Anybody | Principal::Known(Who::Replica(_)))
        && push.tables.iter().any(|table| table.schema.name.as_str() == TABLE)
        && unum_sql::writes_audit_entries(node);
    match is_forged {
        true => Err(Denied(format!("only a replica may push {TABLE} as node {node}; use another node or table name"))),
        false => Ok(()),
    }
}

/// An audited action.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct Entry {
    /// The user name that the client supplied.
    pub user: String,
    /// The client's address, without the port.
    pub address: String,
    /// The statement, with secrets redacted.
    pub statement: String,
    /// Whether the action took effect.
    pub outcome: Outcome,
}

impl Entry {
    /// Converts the entry to a generic one for aggregation, keeping only its address and kind of outcome.
    fn anonymized(self) -> Self {
        let outcome = match self.outcome {
            done @ (Outcome::Done | Outcome::Committed) => done,
            Outcome::Refused(_) => Outcome::Refused(String::new()),
            Outcome::Unknown(_) => Outcome::Unknown(String::new()),
        };
        Self { user: String::new(), address: self.address, statement: "(other requests)".to_owned(), outcome }
    }
}

/// Whether the action took effect.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) enum Outcome {
    /// The action succeeded.
    Done,
    /// The action succeeded, and its Raft command has already added the entry to the audit table.
    Committed,
    /// The action was rejected for this reason.
    Refused(String),
    /// The outcome is unknown for this reason.
    Unknown(String),
}

impl Outcome {
    /// The outcome of a change that was proposed to the cluster.
    pub(crate) fn of_proposal<T>(result: &Result<T, ProposeError>) -> Self {
        match result {
            Ok(_) => Self::Done,
            Err(error @ ProposeError::OutcomeUnknown(_)) => Self::Unknown(error.to_string()),
            Err(error) => Self::Refused(error.to_string()),
        }
    }

    fn shown(&self) -> (&'static str, Option<&str>) {
        match self {
            Self::Done | Self::Committed => ("done", None),
            Self::Refused(why) => ("refused", Some(why)),
            Self::Unknown(why) => ("unknown", Some(why)),
        }
    }
}

typed_rows! {
    /// The columns of `audit_log`.
    pub const COLUMNS;
    fn row(at_us: i64, times: u64, entry: &Entry) {
        let (outcome, message) = entry.outcome.shown();
    }
    "time": Timestamp, "Time of the event (clock of the leader or the serving replica)" => at_us;
    "user": Text, "User name; reported by the client if authentication is disabled" => entry.user.as_str();
    "host": Text, "Client address" => entry.address.as_str();
    "statement": Text, "Statement or operation, with secrets masked" => entry.statement.as_str();
    "outcome": Text, "Result: done, refused or unknown" => outcome;
    "message": Text, "Reason for a refused or unknown outcome" => message;
    "times": UInt64, "Number of events in this row. Frequent rejections from one address are counted" => times;
}

/// A guard that records a change in the audit log, even if the change is cancelled.
#[derive(Debug)]
pub(crate) struct Pending<'a> {
    log: &'a AuditLog,
    entry: Option<Entry>,
}

impl Pending<'_> {
    /// Records the result of a change that cannot carry its own entry, such as a membership change.
    ///
    /// The entry of a successful change is committed before this returns, or queued if there is no quorum.
    pub(crate) async fn commit<T>(mut self, group: &Group, result: &Result<T, ProposeError>) {
        // Leave the entry in the guard, so that it is still recorded if the client disconnects during the commit.
        let Some(entry) = &mut self.entry else { return };
        entry.outcome = Outcome::of_proposal(result);
        if result.is_ok() {
            let stored = atomic_entry(group, &entry.user, &entry.address, &entry.statement);
            match commit_entry(group, stored).await {
                Ok(()) => entry.outcome = Outcome::Committed,
                Err(error) => tracing::warn!(%error, "cannot commit an audit log entry; queueing it"),
            }
        }
    }

    /// Records the change with its outcome.
    pub(crate) fn ended(mut self, outcome: Outcome) {
        if let Some(entry) = self.entry.take() {
            self.log.record(Entry { outcome, ..entry });
        }
    }
}

impl Drop for Pending<'_> {
    fn drop(&mut self) {
        if let Some(entry) = self.entry.take() {
            self.log.record(entry);
        }
    }
}

/// The audit log of a replica. Clones share it.
#[derive(Debug, Clone)]
pub struct AuditLog(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    rates: RateLimiter,
    waiting: Mutex<Waiting>,
    copy: Option<AuditSink>,
}

#[derive(Debug, Default)]
struct Waiting {
    rows: Vec<Row>,
    /// The count and the latest time of each coalesced entry, by address.
    together: HashMap<String, HashMap<Entry, (u64, i64)>>,
    since: Option<Instant>,
}

impl AuditLog {
    /// Creates an empty log that also writes its entries to `copy`.
    pub fn new(copy: Option<AuditSink>) -> Self {
        Self(Arc::new(Inner { rates: RateLimiter::default(), waiting: Mutex::default(), copy }))
    }

    /// Starts auditing a change. Dropping the guard early records an unknown outcome.
    pub(crate) fn begin(&self, user: String, address: String, statement: String) -> Pending<'_> {
        let outcome = Outcome::Unknown("the client stopped waiting for the result".into());
        Pending { log: self, entry: Some(Entry { user, address, statement, outcome }) }
    }

    /// Records an action, subject to the per-address rate limit.
    pub(crate) fn record(&self, entry: Entry) {
        self.record_limited(entry, ROWS_PER_ADDRESS_PER_S);
    }

    /// Records an action of an unauthenticated client. These are always aggregated by address, because they are cheap
    /// to repeat and must not crowd out other entries.
    pub(crate) fn record_unauthenticated(&self, entry: Entry) {
        self.record_limited(entry, 0);
    }

    fn record_limited(&self, mut entry: Entry, by_itself_per_second: u32) {
        let is_refused = matches!(entry.outcome, Outcome::Refused(_));
        let bytes_max = if is_refused { REFUSED_TEXT_BYTES_MAX } else { TEXT_BYTES_MAX };
        let cut = |text: &mut String| text.truncate(text.floor_char_boundary(bytes_max));
        let Entry { user, address, statement, outcome } = &mut entry;
        [user, address, statement].into_iter().for_each(cut);
        // Error messages quote the input, which may be long.
        if let Outcome::Refused(why) | Outcome::Unknown(why) = outcome {
            cut(why);
        }
        let (at_us, now) = (clock::now_us(), Instant::now());
        let (outcome, message) = entry.outcome.shown();
        let Entry { user, address, statement, .. } = &entry;
        metrics::counter!("unum_audited_total", "outcome" => outcome).increment(1);
        if let Some(copy) = &self.0.copy {
            copy.write(&serde_json::json!({
                "time_us": at_us, "user": user, "host": address, "statement": statement, "outcome": outcome, "message": message,
            }));
        }
        if entry.outcome == Outcome::Committed {
            return;
        }
        let is_done = entry.outcome == Outcome::Done;
        let by_itself = is_done
            || (by_itself_per_second > 0
                && self.0.rates.take(&format!("{outcome} {address}"), by_itself_per_second, now).is_ok());
        let mut waiting = self.0.waiting.lock();
        // Rejections may fill only half of the queue, which leaves space for successful changes.
        if by_itself && waiting.rows.len() < if is_done { WAITING_MAX } else { WAITING_MAX / 2 } {
            waiting.rows.push(row(at_us, 1, &entry));
            return;
        }
        if waiting.together.len() >= ADDRESSES_MAX && !waiting.together.contains_key(address) {
            entry = Entry { address: String::new(), ..entry.anonymized() };
        }
        let counted = waiting.together.entry(entry.address.clone()).or_default();
        if counted.len() >= DISTINCT_PER_ADDRESS_MAX && !counted.contains_key(&entry) {
            entry = entry.anonymized();
        }
        let (times, last) = counted.entry(entry).or_default();
        (*times, *last) = (*times + 1, at_us);
        waiting.since.get_or_insert(now);
    }

    /// Returns the unpublished entries and their count.
    ///
    /// # Errors
    /// Never in practice: the schema is valid.
    pub fn waiting(&self) -> Result<Option<(TableSnapshot, usize)>, Invalid> {
        let mut waiting = self.0.waiting.lock();
        if waiting.rows.len() < WAITING_MAX / 2 && waiting.since.is_some_and(|since| since.elapsed() >= FLUSH_INTERVAL)
        {
            waiting.since = None;
            let together = std::mem::take(&mut waiting.together);
            waiting
                .rows
                .extend(together.into_values().flatten().map(|(entry, (times, at_us))| row(at_us, times, &entry)));
        }
        if waiting.rows.is_empty() {
            return Ok(None);
        }
        let table = waiting.rows.iter().cloned().fold(Table::new(TABLE, COLUMNS)?, Table::row).snapshot();
        Ok(Some((table.added(PUSHED_RETENTION), waiting.rows.len())))
    }

    /// Removes the oldest `count` entries once they are published.
    pub fn published(&self, count: usize) {
        self.0.waiting.lock().rows.drain(..count);
    }
}

#[cfg(test)]
mod tests {
    use unum_proto::model::Value;

    use super::*;

    fn entry(user: &str, statement: &str) -> Entry {
        let (user, address) = (user.to_owned(), "10.0.0.1".to_owned());
        Entry { user, address, statement: statement.to_owned(), outcome: Outcome::Refused("no".into()) }
    }

    #[test]
    fn audit_flood_is_aggregated_without_displacing_other_clients() {
        let log = AuditLog::new(None);
        for number in 0..1_000 {
            log.record(entry("mallory", &format!("KILL {number}")));
        }
        log.record(Entry { address: "10.0.0.2".into(), ..entry("alice", "DROP TABLE cluster_t") });
        let (table, count) = log.waiting().unwrap().unwrap();
        assert!(count < 20, "{count}");
        let last = table.rows.last().unwrap();
        assert_eq!(last[1..4], ["alice".into(), "10.0.0.2".into(), Value::from("DROP TABLE cluster_t")]);
        log.0.waiting.lock().since = Instant::now().checked_sub(FLUSH_INTERVAL);
        let (table, all) = log.waiting().unwrap().unwrap();
        let times = table.rows.iter().map(|row| if let Value::UInt64(times) = row[6] { times } else { 0 });
        assert_eq!((times.sum::<u64>(), all), (1_001, count + DISTINCT_PER_ADDRESS_MAX + 1));
        log.published(all);
        assert!(log.waiting().unwrap().is_none());
    }

    #[test]
    fn successful_changes_and_different_rejections_are_never_merged() {
        let log = AuditLog::new(None);
        (0..80).for_each(|_| log.record(Entry { outcome: Outcome::Done, ..entry("root", "GRANT admin TO u") }));
        ["a", "b", "a"].into_iter().for_each(|user| log.record_unauthenticated(entry(user, "log in")));
        log.0.waiting.lock().since = Instant::now().checked_sub(FLUSH_INTERVAL);
        let rows = log.waiting().unwrap().unwrap().0.rows;
        let times =
            |user: &str| rows.iter().filter(|row| row[1] == user.into()).map(|row| row[6].clone()).collect::<Vec<_>>();
        assert_eq!(times("root"), vec![Value::UInt64(1); 80]);
        assert_eq!([times("a"), times("b")], [[Value::UInt64(2)], [Value::UInt64(1)]]);
    }
}
