//! Log entries, errors, events and plans, which the agent accumulates between polls.
//!
//! They are redacted on arrival, and published as bounded snapshots, so that a lost or repeated push does no harm.

mod errors;
mod plans;
mod recent;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use chrono::Local;
use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas::evidence::{ERRORS, EVENTS, LOG, PLANS};

use self::errors::Errors;
use self::plans::Plans;
use self::recent::Recent;
use super::logs::{LogFormat, Record};
pub(crate) use super::records::{Event, EventKind, LogEntry, LogTime, Plan, Severity};
use super::redact::{self, Catalog, Dialect, Message, Origin};
use super::rows::{Rows, host_of, rounded, short_name, shortened};
use crate::source::{SourceSpec, now_us};

/// Length limit for a message or a statement.
const TEXT_BYTES_MAX: usize = 2_048;

/// The maximum number of log rows of one severity, and of events of one kind.
const LOG_ROWS_MAX: usize = 100;
const EVENTS_MAX: usize = 50;

/// Equal log entries within one such period share a row.
const REPEAT_PERIOD_US: i64 = 60_000_000;

/// The error numbers that MySQL and MariaDB give a `SIGNAL` which specifies none.
const SIGNAL_CODES: [u64; 3] = [1642, 1643, 1644];

/// `performance_schema` may have truncated a message of this length.
const TRUNCATED_MESSAGE_BYTES: usize = 125;

#[derive(Debug)]
struct LogRow {
    /// The entry without its time and session, so that repeated entries share a row.
    entry: LogEntry,
    session_id: Option<u64>,
    repeats: u64,
}

/// The log entries, errors, events and plans of one source.
#[derive(Debug)]
pub(crate) struct Evidence {
    dialect: Dialect,
    /// Whether messages are redacted. Statements always are.
    pub redacts_logs: bool,
    /// The server's message formats, once they have been looked for.
    pub catalog: Option<Arc<Catalog>>,
    /// The account whose errors are not the application's.
    pub collector_user: Option<String>,
    keeps_plans: bool,
    started_at_us: i64,
    /// The zone of [`LogTime::Local`], if it is not the agent's.
    pub utc_offset_s: Option<i32>,
    last_entry_us: i64,
    log: Recent<LogRow>,
    events: Recent<Event>,
    errors: Errors,
    plans: Plans,
}

impl Evidence {
    /// The number of failed writes that the log has reported.
    pub(crate) fn failed_writes(&self) -> u64 {
        self.errors.writes
    }

    pub(crate) fn new(spec: &SourceSpec, dialect: Dialect, keeps_plans: bool) -> Self {
        Self {
            dialect,
            redacts_logs: spec.redact,
            catalog: None,
            collector_user: None,
            keeps_plans,
            started_at_us: now_us(),
            utc_offset_s: None,
            last_entry_us: 0,
            log: Recent::new(LOG_ROWS_MAX.min(spec.rows_max())),
            events: Recent::new(EVENTS_MAX.min(spec.rows_max())),
            errors: Errors::new(spec.rows_max()),
            plans: Plans::new(spec.rows_max()),
        }
    }

    /// Errors in a later backlog are counted only if they were logged at or after `time_us`.
    pub(crate) fn count_since(&mut self, time_us: i64) {
        self.started_at_us = self.started_at_us.max(time_us);
    }

    /// Adds a record of a log. Errors in the backlog are not counted, because an earlier agent may have counted them.
    pub(crate) fn add(&mut self, record: Record, format: &LogFormat, is_backlog: bool) {
        match record {
            Record::Log(entry) => self.add_entry(entry, format, is_backlog),
            Record::Event(event) if event.time_us == 0 => {
                self.add_event(Event { time_us: self.last_entry_us, ..event })
            }
            Record::Event(event) => self.add_event(event),
            Record::Plan(plan) => self.add_plan(plan),
            Record::Routine => {}
        }
    }

    fn add_entry(&mut self, raw: LogEntry, format: &LogFormat, is_backlog: bool) {
        let known_us = self.utc_us(raw.time);
        let time_us = known_us.unwrap_or_else(now_us);
        self.last_entry_us = time_us;
        let message = if self.redacts_logs { self.log_message(&raw, format) } else { raw.message };
        let entry = LogEntry {
            time: LogTime::Unknown,
            session_id: None,
            severity: raw.severity,
            code: short_name(raw.code.as_deref()),
            error_name: short_name(raw.error_name.as_deref()),
            message: shortened(&message, TEXT_BYTES_MAX),
            origin: raw.origin,
            schema: short_name(raw.schema.as_deref()),
            user: short_name(raw.user.as_deref()),
            application: short_name(raw.application.as_deref()),
            client: short_name(raw.client.as_deref().map(host_of)),
            digest: self.digest(raw.digest, raw.statement.as_deref()),
            statement: self.statement(raw.statement),
        };
        let is_new = !is_backlog || known_us >= Some(self.started_at_us);
        let is_collector = entry.user.is_some() && entry.user == self.collector_user;
        if format.counts_errors && entry.severity >= Severity::Error && is_new && !is_collector {
            self.errors.count(&entry);
        }
        let class = entry.severity.name();
        let is_same =
            |at_us, row: &LogRow| at_us / REPEAT_PERIOD_US == time_us / REPEAT_PERIOD_US && row.entry == entry;
        match self.log.find(class, is_same) {
            Some(row) => row.repeats += 1,
            None => self.log.insert(class, time_us, LogRow { entry, session_id: raw.session_id, repeats: 1 }),
        }
    }

    fn log_message(&self, entry: &LogEntry, format: &LogFormat) -> String {
        if !format.templates.is_empty() {
            return redact::message(&entry.message, format.templates);
        }
        let is_about_statement = match entry.severity {
            Severity::Info => false,
            Severity::Error => entry.statement.is_some() || entry.session_id.is_some(),
            Severity::Warning | Severity::Fatal => entry.statement.is_some(),
        };
        self.redacted(Message { text: &entry.message, origin: entry.origin, is_cut: false, is_about_statement })
    }

    /// Prepares the message of a failed statement in `performance_schema` for publishing.
    pub(crate) fn error_message(&self, code: u64, statement: Option<&str>, text: &str) -> String {
        if !self.redacts_logs {
            return text.to_owned();
        }
        // A stored program can signal any error number, so no message is known to be the server's.
        let is_signal = SIGNAL_CODES.contains(&code) || statement.is_some_and(|sql| sql.contains("SIGNAL "));
        let origin = if is_signal { Origin::Application } else { Origin::Unknown };
        self.redacted(Message { text, origin, is_cut: text.len() >= TRUNCATED_MESSAGE_BYTES, is_about_statement: true })
    }

    fn redacted(&self, message: Message<'_>) -> String {
        message.redacted(self.catalog.as_deref().unwrap_or(&Catalog::default()))
    }

    /// Adds an event, or sets the duration of an otherwise equal one.
    pub(crate) fn add_event(&mut self, raw: Event) {
        let mut event = Event {
            time_us: if raw.time_us == 0 { now_us() } else { raw.time_us },
            message: shortened(&raw.message, TEXT_BYTES_MAX),
            object: raw.object.map(|object| shortened(&object, TEXT_BYTES_MAX)),
            user: short_name(raw.user.as_deref()),
            digest: self.digest(raw.digest, raw.statement.as_deref()),
            statement: self.statement(raw.statement),
            other_statement: self.statement(raw.other_statement),
            ..raw
        };
        event.duration_s = event.duration_s.map(rounded).filter(|seconds| seconds.is_finite());
        let is_same = |at_us, known: &Event| {
            at_us == event.time_us && Event { duration_s: event.duration_s, ..known.clone() } == event
        };
        match self.events.find(event.kind.name(), is_same) {
            Some(known) => *known = event,
            None => self.events.insert(event.kind.name(), event.time_us, event),
        }
    }

    pub(crate) fn add_plan(&mut self, raw: Plan) {
        if !self.keeps_plans {
            return;
        }
        let digest = self.digest(raw.digest, raw.statement.as_deref());
        let plan = Plan { digest, statement: self.statement(raw.statement), ..raw };
        if let Some(change) = self.plans.add(plan) {
            self.add_event(change);
        }
    }

    pub(crate) fn would_store(&self, plan: &Plan) -> bool {
        self.keeps_plans && self.plans.would_store(plan)
    }

    fn digest(&self, known: Option<String>, statement: Option<&str>) -> Option<String> {
        short_name(known.as_deref()).or_else(|| statement.map(|sql| redact::digest(sql, self.dialect)))
    }

    fn statement(&self, sql: Option<String>) -> Option<String> {
        sql.map(|sql| shortened(&redact::without_literals(&sql, self.dialect), TEXT_BYTES_MAX))
    }

    fn utc_us(&self, time: LogTime) -> Option<i64> {
        match (time, self.utc_offset_s) {
            (LogTime::Unknown, _) => None,
            (LogTime::Utc(time_us), _) => Some(time_us),
            (LogTime::Local(time), Some(offset_s)) => {
                Some(time.and_utc().timestamp_micros() - i64::from(offset_s) * 1_000_000)
            }
            (LogTime::Local(time), None) => {
                // When clocks go back, a local time is ambiguous. Choose the instant closest to now, because log
                // entries are read soon after they are written.
                let local = time.and_local_timezone(Local);
                let times = [local.earliest(), local.latest()].into_iter().flatten();
                times.map(|time| time.timestamp_micros()).min_by_key(|time_us| time_us.abs_diff(now_us()))
            }
        }
    }

    /// Whether any log entry has arrived.
    pub(crate) fn has_log(&self) -> bool {
        self.last_entry_us != 0
    }

    /// The table with this name, if it is built from the evidence.
    pub(crate) fn table(&mut self, name: &str) -> Option<TableSnapshot> {
        match name {
            _ if name == LOG.name => Some(self.log_table()),
            _ if name == EVENTS.name => Some(self.event_table()),
            _ if name == ERRORS.name => Some(self.errors.table()),
            _ if name == PLANS.name => Some(self.plans.table()),
            _ => None,
        }
    }

    fn log_table(&mut self) -> TableSnapshot {
        let mut table = Rows::of(&LOG);
        for (time_us, LogRow { entry, session_id, repeats }) in self.log.unexpired() {
            table.add([
                ("time", Value::Timestamp(time_us)),
                ("severity", entry.severity.name().into()),
                ("code", entry.code.clone().into()),
                ("message", entry.message.clone().into()),
                ("schema_name", entry.schema.clone().into()),
                ("user", entry.user.clone().into()),
                ("application", entry.application.clone().into()),
                ("client", entry.client.clone().into()),
                ("session_id", (*session_id).into()),
                ("digest", entry.digest.clone().into()),
                ("digest_text", entry.statement.clone().into()),
                ("repeats", (*repeats).into()),
            ]);
        }
        table.snapshot()
    }

    fn event_table(&mut self) -> TableSnapshot {
        let mut table = Rows::of(&EVENTS);
        for (time_us, event) in self.events.unexpired() {
            table.add([
                ("time", Value::Timestamp(time_us)),
                ("kind", event.kind.name().into()),
                ("message", event.message.clone().into()),
                ("duration_s", event.duration_s.into()),
                ("object", event.object.clone().into()),
                ("user", event.user.clone().into()),
                ("session_id", event.session_id.into()),
                ("digest", event.digest.clone().into()),
                ("digest_text", event.statement.clone().into()),
                ("other_session_id", event.other_session_id.into()),
                ("other_digest_text", event.other_statement.clone().into()),
            ]);
        }
        table.snapshot()
    }
}
