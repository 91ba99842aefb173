//! The shared handle used to execute, list and kill a running query.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use unum_proto::model::{Principal, QueryId};
use unum_sql::{Digest, KeptLookup, Prepared, QueryMemory, SharedMemory, StatementText};

use super::end::{End, EndSignal};

/// The stage of a query that was planned, for somebody who may see what it reads.
pub const SENDS_ROWS: &str = "sending rows";

/// Who asks.
#[derive(Debug, Clone)]
pub struct Request {
    /// Who asks, as far as he has shown it.
    pub who: Principal,
    /// The same as the client says.
    pub user: String,
    /// The client's address.
    pub host: String,
    /// The schema of names without one.
    pub schema: String,
    /// What it may hold.
    pub memory_bytes_max: usize,
    /// The connection whose id it has, if that has one.
    pub connection: Option<QueryId>,
}

/// The holder of a share of the query slots.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Client<'a> {
    User(&'a str),
    /// Without authentication, a client can claim any user name.
    Address(&'a str),
}

impl Request {
    pub(super) fn client(&self) -> Client<'_> {
        match self.who {
            Principal::Anybody => Client::Address(address(&self.host)),
            _ => Client::User(&self.user),
        }
    }

    /// The holder of a share of the query memory.
    fn memory_user(&self) -> String {
        match self.client() {
            Client::User(user) => user.to_owned(),
            Client::Address(address) => [&self.user, "@", address].concat(),
        }
    }
}

/// A query that runs. It has no text until its statement was prepared: nobody else knows what of it may be shown.
#[derive(Debug)]
pub struct QueryHandle {
    /// Its id: unique in the group, and what KILL takes.
    pub id: QueryId,
    /// What it holds.
    pub memory: Arc<QueryMemory>,
    /// Its end.
    pub end: EndSignal,
    pub(super) request: Request,
    pub(super) started: Instant,
    /// Whether there was room for a read when it came.
    pub(super) may_read: bool,
    has_place: AtomicBool,
    rule_bytes_max: Option<usize>,
    statement: OnceLock<(StatementText, Arc<Digest>)>,
    /// The same for the audit log, which knows more of the values.
    audited: Mutex<Option<String>>,
    /// What is shown in the place of its text, found out when somebody looks.
    masked: OnceLock<Option<String>>,
    stage: Mutex<&'static str>,
    rows: AtomicU64,
    may_have_changed: AtomicBool,
    is_audit_committed: AtomicBool,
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
            request,
            started: Instant::now(),
            may_read,
            has_place: AtomicBool::new(false),
            is_audit_committed: AtomicBool::new(false),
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

    /// The stage that it is in from now on.
    pub fn set_stage(&self, stage: &'static str) {
        *self.stage.lock() = stage;
    }

    /// How long it waited for the read barrier.
    pub fn set_barrier_time(&self, time: Duration) {
        self.times.lock().barrier = time;
    }

    /// How long it was planned.
    pub fn set_plan_time(&self, time: Duration) {
        self.times.lock().plan = time;
    }

    /// It made so many rows more.
    pub fn add_rows(&self, rows: usize) {
        self.rows.fetch_add(rows as u64, Ordering::Relaxed);
    }

    /// From now on it is shown as what its statement was found to be.
    pub fn set_statement(&self, prepared: &Prepared) {
        let _ = self.statement.set((prepared.text.clone(), Arc::clone(&prepared.digest)));
    }

    /// Sets the text of a lookup or a watched SELECT. Its values are masked like those of any query.
    pub fn set_text(&self, sql: &str, digest: Arc<Digest>) {
        let _ = self.statement.set((StatementText::Text(sql.to_owned()), digest));
    }

    /// [`Self::set_text`] with the digest of a cached lookup.
    pub fn set_lookup(&self, sql: &str, lookup: &KeptLookup) {
        self.set_text(sql, Arc::clone(lookup.digest()));
    }

    /// It asks Raft for a change: however it ends from here on, the change may have been made.
    pub fn set_may_have_changed(&self) {
        self.may_have_changed.store(true, Ordering::Release);
    }

    /// The change that it asked for was refused.
    pub fn set_has_not_changed(&self) {
        self.may_have_changed.store(false, Ordering::Release);
    }

    /// Whether it may have changed the catalog.
    pub fn may_have_changed(&self) -> bool {
        self.may_have_changed.load(Ordering::Acquire)
    }

    /// Whether it has a place among those that run.
    pub fn has_place(&self) -> bool {
        self.has_place.load(Ordering::Relaxed)
    }

    pub(super) fn set_place(&self) {
        self.has_place.store(true, Ordering::Relaxed);
    }

    /// The client's address without its port.
    pub fn address(&self) -> &str {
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

    /// From now on its change is known by this text, which has no secret.
    pub fn set_audited(&self, statement: &str) {
        *self.audited.lock() = Some(statement.to_owned());
    }

    /// Records whether its command carries the audit log entry.
    pub fn set_audit_committed(&self, is_committed: bool) {
        self.is_audit_committed.store(is_committed, Ordering::Release);
    }

    /// Whether the audit log has its entry if it succeeded.
    pub fn is_audit_committed(&self) -> bool {
        self.is_audit_committed.load(Ordering::Acquire)
    }

    /// What the audit log says of its text.
    pub fn audited(&self) -> String {
        self.audited.lock().clone().unwrap_or_else(|| self.text().to_owned())
    }

    /// What others than its author may see of its text.
    pub fn text(&self) -> &str {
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

    /// What it has in common with others, if its statement was understood.
    pub(super) fn digest(&self) -> Option<&Arc<Digest>> {
        self.statement.get().map(|(_, digest)| digest)
    }

    /// Why it failed, as far as others than its author may know: an error can quote what is not shown.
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

/// An address without its port: each connection has another one.
fn address(host: &str) -> &str {
    host.rsplit_once(':').map_or(host, |(address, _)| address)
}

/// How a query went.
#[derive(Debug)]
pub(super) struct Ended<'a> {
    pub(super) at_us: i64,
    pub(super) took: Duration,
    pub(super) times: Times,
    pub(super) rows: u64,
    pub(super) memory_bytes: u64,
    pub(super) end: &'a End,
}
