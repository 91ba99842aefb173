//! The shared handle used to execute, list and kill a running query.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use unum_common::thread_pool::TimeUsed;
use unum_proto::model::{Principal, QueryId};
use unum_sql::{CachedLookup, Digest, Prepared, QueryMemory, SharedMemory, StatementText};

use super::end::{End, EndSignal};
use crate::cpu_time::CpuMeter;

/// The stage of a query after planning and authorization.
pub(crate) const SENDS_ROWS: &str = "sending rows";

/// The client and settings of a query.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    /// The authenticated identity.
    pub who: Principal,
    /// The user name that the client supplied.
    pub user: String,
    /// The client's address.
    pub host: String,
    /// The default schema.
    pub schema: String,
    /// The query's memory limit.
    pub memory_bytes_max: usize,
    /// The connection whose ID the query shares, if any.
    pub connection: Option<QueryId>,
}

/// The identity to which the per-client limits on query slots apply.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Client<'a> {
    User(&'a str),
    /// The client's address. Used when authentication is disabled, because a client can then claim any user name.
    Address(&'a str),
}

impl Request {
    pub(super) fn client(&self) -> Client<'_> {
        match self.who {
            Principal::Anybody => Client::Address(address(&self.host)),
            _ => Client::User(&self.user),
        }
    }

    /// The key for per-user memory accounting: the user name, or `user@address` without authentication.
    fn memory_user(&self) -> String {
        match self.client() {
            Client::User(user) => user.to_owned(),
            Client::Address(address) => [&self.user, "@", address].concat(),
        }
    }
}

/// A running query. Its text is hidden until it is prepared, because only then is it known what to redact.
#[derive(Debug)]
pub(crate) struct QueryHandle {
    /// The cluster-wide unique ID, as accepted by `KILL`.
    pub id: QueryId,
    /// Tracks the query's memory use.
    pub memory: Arc<QueryMemory>,
    /// Signals completion or cancellation.
    pub end: EndSignal,
    /// Set before the query starts, if its CPU time is needed.
    pub cpu: OnceLock<CpuMeter>,
    /// Shared by all of its tasks.
    pub time_used: TimeUsed,
    pub(super) request: Request,
    pub(super) started: Instant,
    /// Whether there was capacity for a read when the query arrived.
    pub(super) may_read: bool,
    has_place: AtomicBool,
    rule_bytes_max: Option<usize>,
    statement: OnceLock<(StatementText, Arc<Digest>)>,
    /// The text for the audit log, which may show more values.
    audited: Mutex<Option<String>>,
    /// The redacted text, computed on first use.
    masked: OnceLock<Option<String>>,
    stage: Mutex<&'static str>,
    rows: AtomicU64,
    may_have_changed: AtomicBool,
    is_audit_committed: AtomicBool,
    repeats_warnings: AtomicBool,
    times: Mutex<Times>,
}

/// How long the stages of a query took.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Times {
    pub(super) barrier: Duration,
    pub(super) plan: Duration,
}

impl QueryHandle {
    pub(super) fn new(id: QueryId, request: Request, may_read: bool, memory: Arc<SharedMemory>) -> Self {
        let end = EndSignal::default();
        Self {
            id,
            memory: QueryMemory::of_user(request.memory_bytes_max, end.token().clone(), memory, request.memory_user()),
            rule_bytes_max: None,
            end,
            cpu: OnceLock::new(),
            time_used: TimeUsed::default(),
            request,
            started: Instant::now(),
            may_read,
            has_place: AtomicBool::new(false),
            is_audit_committed: AtomicBool::new(false),
            repeats_warnings: AtomicBool::new(false),
            statement: OnceLock::new(),
            audited: Mutex::default(),
            masked: OnceLock::new(),
            stage: Mutex::new("preparing"),
            rows: AtomicU64::new(0),
            may_have_changed: AtomicBool::new(false),
            times: Mutex::default(),
        }
    }

    /// A rule evaluation, with a memory budget of its own.
    pub(super) fn of_rule(id: QueryId, request: Request, bytes_max: usize) -> Self {
        Self { rule_bytes_max: Some(bytes_max), ..Self::new(id, request, true, Arc::new(SharedMemory::new(bytes_max))) }
    }

    /// The memory budget, if this is a rule evaluation.
    pub(crate) fn rule_bytes_max(&self) -> Option<usize> {
        self.rule_bytes_max
    }

    /// Sets the stage shown in the process list.
    pub(crate) fn set_stage(&self, stage: &'static str) {
        *self.stage.lock() = stage;
    }

    /// Records the time spent waiting for the read barrier.
    pub(crate) fn set_barrier_time(&self, time: Duration) {
        self.times.lock().barrier = time;
    }

    /// Records the time spent planning.
    pub(crate) fn set_plan_time(&self, time: Duration) {
        self.times.lock().plan = time;
    }

    /// Adds to the count of rows produced.
    pub(crate) fn add_rows(&self, rows: usize) {
        self.rows.fetch_add(rows as u64, Ordering::Relaxed);
    }

    /// Makes the prepared statement's text and digest visible.
    pub(crate) fn set_statement(&self, prepared: &Prepared) {
        let _ = self.statement.set((prepared.text.clone(), Arc::clone(&prepared.digest)));
        self.repeats_warnings.store(prepared.repeats_warnings(), Ordering::Release);
    }

    /// See [`Prepared::repeats_warnings`].
    pub(crate) fn repeats_warnings(&self) -> bool {
        self.repeats_warnings.load(Ordering::Acquire)
    }

    /// Sets the text of a lookup or a watched SELECT. Its values are masked like those of any query.
    pub(crate) fn set_text(&self, sql: &str, digest: Arc<Digest>) {
        let _ = self.statement.set((StatementText::Text(sql.to_owned()), digest));
    }

    /// [`Self::set_text`] with the digest of a cached lookup.
    pub(crate) fn set_lookup(&self, sql: &str, lookup: &CachedLookup) {
        self.set_text(sql, Arc::clone(lookup.digest()));
    }

    /// Marks that a change is being proposed and may commit, however the query ends.
    pub(crate) fn set_may_have_changed(&self) {
        self.may_have_changed.store(true, Ordering::Release);
    }

    /// Marks that the proposed change was rejected.
    pub(crate) fn set_has_not_changed(&self) {
        self.may_have_changed.store(false, Ordering::Release);
    }

    /// Whether the statement may have changed the catalog.
    pub(crate) fn may_have_changed(&self) -> bool {
        self.may_have_changed.load(Ordering::Acquire)
    }

    /// Whether the query holds an execution slot.
    pub(crate) fn has_slot(&self) -> bool {
        self.has_place.load(Ordering::Relaxed)
    }

    pub(super) fn set_slot(&self) {
        self.has_place.store(true, Ordering::Relaxed);
    }

    /// The client's address without its port.
    pub(crate) fn address(&self) -> &str {
        address(&self.request.host)
    }

    pub(super) fn stage(&self) -> &'static str {
        *self.stage.lock()
    }

    pub(super) fn rows(&self) -> u64 {
        self.rows.load(Ordering::Relaxed)
    }

    pub(super) fn times(&self) -> Times {
        *self.times.lock()
    }

    /// Sets the text for the audit log. It must contain no secrets.
    pub(crate) fn set_audited(&self, statement: &str) {
        *self.audited.lock() = Some(statement.to_owned());
    }

    /// Records whether the statement's Raft command includes its audit log entry.
    pub(crate) fn set_audit_committed(&self, is_committed: bool) {
        self.is_audit_committed.store(is_committed, Ordering::Release);
    }

    /// Whether the statement's audit log entry commits with its change, so that success needs no separate entry.
    pub(crate) fn is_audit_committed(&self) -> bool {
        self.is_audit_committed.load(Ordering::Acquire)
    }

    /// The statement text for the audit log.
    pub(crate) fn audited(&self) -> String {
        self.audited.lock().clone().unwrap_or_else(|| self.text().to_owned())
    }

    /// The statement text that other users may see.
    pub(crate) fn text(&self) -> &str {
        let Some((text, digest)) = self.statement.get() else { return StatementText::HIDDEN };
        self.masked.get_or_init(|| text.masked(digest)).as_deref().unwrap_or_else(|| text.shown())
    }

    /// [`Self::text`], or with `redact` the normalized text, which has no literals or comments.
    pub(super) fn published_text(&self, redact: bool) -> &str {
        match redact {
            true => self.digest().map_or(StatementText::HIDDEN, |digest| digest.text.as_str()),
            false => self.text(),
        }
    }

    /// The statement's digest, once it has been prepared.
    pub(super) fn digest(&self) -> Option<&Arc<Digest>> {
        self.statement.get().map(|(_, digest)| digest)
    }

    /// The failure message that other users may see. The full error could quote redacted text.
    pub(super) fn failure(&self, end: &End, redact: bool) -> Option<String> {
        let may_be_quoted = || self.statement.get().is_some_and(|(text, _)| text.may_be_quoted());
        match end {
            End::Finished => None,
            End::Failed(_) if self.statement.get().is_none() => Some("syntax error".to_owned()),
            End::Failed(_) if redact || !may_be_quoted() => {
                Some("the statement was rejected (its values are not shown)".to_owned())
            }
            other => Some(other.to_string()),
        }
    }
}

/// Strips the port, which differs for each connection.
fn address(host: &str) -> &str {
    host.rsplit_once(':').map_or(host, |(address, _)| address)
}

/// The outcome and timing of an ended query.
#[derive(Debug)]
pub(super) struct Ended<'a> {
    pub(super) at_us: i64,
    pub(super) took: Duration,
    pub(super) times: Times,
    pub(super) rows: u64,
    pub(super) memory_bytes: u64,
    pub(super) end: &'a End,
}
