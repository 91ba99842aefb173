//! Turns a log entry of any format into messages, events and plans.
//!
//! `DETAIL` and `CONTEXT` contain rows and parameters, so only statements and a table name are taken from them.

use chrono::{FixedOffset, NaiveDateTime};
use serde::Deserialize;

use super::{messages, plan};
use crate::readers::evidence::{Event, EventKind, LogEntry, LogTime, Plan, Severity};
use crate::readers::logs::{LINE_BYTES_MAX, Record};

const SUCCESS: &str = "00000";
const DEADLOCK: &str = "40P01";
const SYNTAX_ERROR: &str = "42601";
const UNDEFINED_COLUMN: &str = "42703";

/// Entries for each statement or connection, which would displace all other messages.
const ROUTINE: [&str; 9] = [
    "statement: ",
    "duration: ",
    "execute ",
    "connection received: ",
    "connection authenticated: ",
    "connection authorized: ",
    "connection ready: ",
    "disconnection: ",
    "AUDIT: ",
];

/// The fields have their `jsonlog` names, and are empty if absent.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    pub(super) timestamp: String,
    pub(super) user: String,
    pub(super) dbname: String,
    pub(super) pid: Option<u64>,
    pub(super) remote_host: String,
    /// The command tag.
    pub(super) ps: String,
    pub(super) error_severity: String,
    pub(super) state_code: String,
    pub(super) message: String,
    pub(super) detail: String,
    pub(super) context: String,
    pub(super) statement: String,
    pub(super) application_name: String,
    pub(super) query_id: i64,
    /// Whether a field has lost its end.
    #[serde(skip)]
    pub(super) is_cut: bool,
    /// Whether `context` may be incomplete, or empty although the error had one.
    #[serde(skip)]
    pub(super) may_lack_context: bool,
}

impl Entry {
    /// Emits an entry whose later fields are missing. Returns false if even the message is.
    pub(super) fn emit_start(self, time_zone: &str, out: &mut Vec<Record>) -> bool {
        // The context precedes the statement.
        let (has_message, may_lack_context) = (!self.message.is_empty(), self.statement.is_empty());
        Self { is_cut: true, may_lack_context, ..self }.emit(time_zone, out);
        has_message
    }

    pub(super) fn emit(self, time_zone: &str, out: &mut Vec<Record>) {
        let Some(severity) = self.severity().filter(|_| !self.message.is_empty()) else { return };
        if severity == Severity::Info && ROUTINE.iter().any(|start| self.message.starts_with(start)) {
            return out.push(self.plan().map_or(Record::Routine, Record::Plan));
        }
        let code = present(&self.state_code).filter(|code| is_sqlstate(code) && code != SUCCESS);
        let mut entry = LogEntry {
            time: parse_time(&self.timestamp, time_zone),
            severity,
            error_name: code.as_deref().and_then(messages::name).map(str::to_owned),
            code,
            message: if self.may_name_a_value() { "column ? does not exist".into() } else { self.message.clone() },
            schema: present(&self.dbname),
            user: present(&self.user),
            application: present(&self.application_name),
            client: present(if self.remote_host == "[local]" { "local" } else { &self.remote_host }),
            session_id: self.pid,
            digest: self.digest().filter(|_| !self.statement.is_empty()),
            statement: present(self.redactable_statement()),
            origin: messages::origin(&self.state_code, &self.context, self.may_lack_context),
        };
        if let Some(process) = self.crashed_process() {
            (entry.severity, entry.session_id) = (Severity::Fatal, Some(process));
            entry.statement = self.detail.strip_prefix("Failed process was running: ").and_then(present);
        }
        out.push(Record::Log(entry));
        out.extend((self.state_code == DEADLOCK).then(|| Record::Event(self.deadlock())));
    }

    fn severity(&self) -> Option<Severity> {
        Some(match (self.error_severity.as_str(), self.state_code.get(..2)) {
            ("DEBUG" | "", _) => return None,
            ("LOG" | "INFO" | "NOTICE", _) => Severity::Info,
            ("WARNING", _) => Severity::Warning,
            ("ERROR", _) => Severity::Error,
            ("FATAL" | "PANIC", _) => Severity::Fatal,
            // The severity label is localized, so derive the severity from the SQLSTATE class.
            (_, None | Some("00")) => Severity::Info,
            (_, Some("01" | "02")) => Severity::Warning,
            _ => Severity::Error,
        })
    }

    fn digest(&self) -> Option<String> {
        (self.query_id != 0).then(|| self.query_id.to_string())
    }

    /// A syntax error is often a wrongly quoted value, which redaction would take for SQL. Such a statement is cut at
    /// its first string or at the unexpected token.
    fn redactable_statement(&self) -> &str {
        let statement = &self.statement;
        let end = if self.state_code == SYNTAX_ERROR {
            let token = self.message.split_once(" at or near \"").and_then(|(_, token)| token.strip_suffix('"'));
            // A translated message does not give the token, so only the first word is safe.
            let error = token.and_then(|token| statement.find(token)).or_else(|| statement.find(char::is_whitespace));
            error.into_iter().chain(statement.find('\'').map(|at| at + 1)).min()
        } else {
            statement.find('"').filter(|_| self.may_name_a_value())
        };
        &statement[..end.unwrap_or(statement.len())]
    }

    /// Whether the name in an undefined-column error may really be a string value that was written in double quotes. A
    /// name that is qualified by its table cannot be.
    fn may_name_a_value(&self) -> bool {
        let has_table = self.message.starts_with("column ")
            && (!self.message.contains('"') || self.message.contains("\" of relation \""));
        let has_no_quotes = !self.is_cut && !self.statement.is_empty() && !self.statement.contains('"');
        self.state_code == UNDEFINED_COLUMN && !has_table && !has_no_quotes
    }

    /// The process whose death the postmaster reports. Exit code 1 is a normal end.
    fn crashed_process(&self) -> Option<u64> {
        let (process, cause) = self.message.split_once(" (PID ")?.1.split_once(") ")?;
        let is_crash = cause.starts_with("was terminated by ")
            || cause.strip_prefix("exited with exit code ").is_some_and(|code| !matches!(code, "0" | "1"));
        process.parse().ok().filter(|_| is_crash && self.error_severity == "LOG" && self.statement.is_empty())
    }

    /// `DETAIL` has a line for each wait, starting with the victim's, and then each process's statement.
    fn deadlock(&self) -> Event {
        let first_wait = self.detail.lines().next().and_then(|line| line.split_once("; blocked by process "));
        let other = first_wait.and_then(|(_, process)| process.trim_end_matches('.').parse().ok());
        let location = self.context.lines().next().filter(|line| line.starts_with("while "));
        Event {
            kind: EventKind::Deadlock,
            message: "deadlock detected".to_owned(),
            object: location.and_then(|line| present(line.split_once(" in relation \"")?.1.strip_suffix('"')?)),
            user: present(&self.user),
            session_id: self.pid,
            digest: self.digest(),
            statement: present(&self.statement).or_else(|| self.statement_of(self.pid?)),
            other_session_id: other,
            other_statement: other.and_then(|process| self.statement_of(process)),
            ..Event::default()
        }
    }

    fn statement_of(&self, process: u64) -> Option<String> {
        let heading = format!("\nProcess {process}: ");
        // If the heading occurs twice, one is inside a literal.
        let (_, rest) = self.detail.split_once(&heading).filter(|(_, rest)| !rest.contains(&heading))?;
        present(rest.split("\nProcess ").next()?)
    }

    fn plan(&self) -> Option<Plan> {
        let (duration, explained) = self.message.strip_prefix("duration: ")?.split_once(" ms  plan:\n")?;
        duration.parse::<f64>().ok().filter(|_| !self.is_cut)?;
        // The entry carries the session's current query ID, which may not be the plan's. For a nested statement it is
        // the caller's ID, and if the plan is logged when a BIND or COMMIT closes its portal, it is the next
        // statement's ID.
        let is_own = self.context.is_empty() && ["SELECT", "INSERT", "UPDATE", "DELETE", "MERGE"].contains(&&*self.ps);
        let plan = plan::parse(explained, self.digest().filter(|_| is_own))?;
        Some(Plan { schema: present(&self.dbname), ..plan })
    }
}

/// Appends as much of `text` as the size limit of a field allows. Returns whether that was all of it.
pub(super) fn append_within_limit(field: &mut String, text: &str) -> bool {
    let end = text.floor_char_boundary(LINE_BYTES_MAX.saturating_sub(field.len()));
    field.push_str(&text[..end]);
    end == text.len()
}

fn present(text: &str) -> Option<String> {
    (!matches!(text, "" | "[unknown]")).then(|| text.to_owned())
}

pub(super) fn is_sqlstate(text: &str) -> bool {
    text.len() == 5 && text.bytes().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
}

/// Parses the time at the start of `text`. Abbreviations of zones are ambiguous, and count as the log's zone.
/// `time_zone` is that zone's name, if it is known.
pub(super) fn parse_time(text: &str, time_zone: &str) -> LogTime {
    let Ok((time, rest)) = NaiveDateTime::parse_and_remainder(text, "%Y-%m-%d %H:%M:%S%.f") else {
        return LogTime::Unknown;
    };
    let zone = rest.trim_start().split(|c: char| !c.is_ascii_alphanumeric() && c != '+' && c != '-').next();
    let offset_s = match zone.unwrap_or_default() {
        // The zone `UTC+3` is also abbreviated as `UTC`.
        name @ ("UTC" | "GMT") => time_zone.strip_prefix(name).is_none_or(str::is_empty).then_some(0),
        "" | "+" | "-" => None,
        // `+03` or `+0545`.
        zone => format!("{zone:0<5}").parse::<FixedOffset>().ok().map(|offset| i64::from(offset.local_minus_utc())),
    };
    let utc = |offset_s: i64| LogTime::Utc(time.and_utc().timestamp_micros() - offset_s * 1_000_000);
    offset_s.map_or(LogTime::Local(time), utc)
}
