//! Parses the error logs of MySQL and MariaDB, as text or from `log_sink_json`, and recognizes crashes.
//!
//! Only the first line of an entry is read. The other lines are stack traces, statements and dumps of records.

use std::sync::LazyLock;

use chrono::{DateTime, NaiveDateTime};
use regex::Regex;
use serde::Deserialize;

use crate::readers::evidence::{Event, EventKind, LogEntry, LogTime, Severity};
use crate::readers::logs::{LogFormat, LogParser, Record};

pub(in crate::engines) static FORMAT: LogFormat = LogFormat {
    name: "mysql",
    extension: ".err",
    parser: || Box::<Crashes>::default(),
    counts_errors: false,
    templates: &[],
    example,
};

/// After a restart, MySQL logs each line of the crash report again with this code.
const CRASH_REPORT: &str = "MY-013951";

/// The beginnings of messages that a server logs only after an unclean shutdown.
const RECOVERY: [&str; 5] = [
    "InnoDB: Starting crash recovery",
    "Starting crash recovery",
    "Starting XA crash recovery",
    "Recovering after a crash",
    "Database was not shutdown normally",
];

/// The state of the server, as far as its log shows it. Each crash is reported once.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Crashes {
    #[default]
    Unknown,
    Running,
    Reported,
}

impl Crashes {
    pub(super) fn observe(&mut self, entry: &LogEntry) -> Option<Event> {
        // Messages about a session can quote its data.
        let message = entry.message.split(['\'', '"']).next().unwrap_or_default();
        let is_start = message.contains(") starting as process ") || message.starts_with("Starting MariaDB ");
        let cause = match signal(message) {
            Some(signal) => format!("the server got signal {signal}"),
            None if entry.severity != Severity::Info => return None,
            None if is_start && *self == Self::Running || RECOVERY.iter().any(|start| message.starts_with(start)) => {
                "the server started after an unclean shutdown".to_owned()
            }
            None => {
                if message.contains(": ready for connections") {
                    *self = Self::Running;
                } else if message.contains(": Shutdown complete") {
                    *self = Self::Unknown;
                }
                return None;
            }
        };
        let is_new = std::mem::replace(self, Self::Reported) != Self::Reported;
        is_new.then(|| Event { kind: EventKind::Crash, message: cause, ..Event::default() })
    }
}

impl LogParser for Crashes {
    fn line(&mut self, line: &str, out: &mut Vec<Record>) {
        let Some(entry) = parse(line) else { return };
        let crash = self.observe(&entry);
        out.push(Record::Log(entry));
        out.extend(crash.map(Record::Event));
    }
}

/// The number in `mysqld got signal 11 ;`.
fn signal(message: &str) -> Option<u8> {
    message.split_once(' ')?.1.strip_prefix("got signal ")?.strip_suffix(" ;")?.parse().ok()
}

/// An entry of `log_sink_json`.
#[derive(Debug, Deserialize)]
struct JsonEntry {
    time: String,
    label: String,
    msg: String,
    err_code: Option<u32>,
    #[serde(default)]
    thread: u64,
}

/// The message in the `DATA` column of `performance_schema.error_log`, which has the format of the first log sink.
/// `None` if that is JSON and the server has cut it before the end of the message.
pub(super) fn message_in(data: &str) -> Option<String> {
    if !data.starts_with("{ \"") {
        return Some(data.to_owned());
    }
    let (_, rest) = data.split_once("\"msg\" : ")?;
    serde_json::Deserializer::from_str(rest).into_iter::<String>().next()?.ok()
}

fn parse_json(line: &str) -> Option<LogEntry> {
    let json: JsonEntry = serde_json::from_str(line).ok()?;
    let time = LogTime::Utc(DateTime::parse_from_rfc3339(&json.time).ok()?.timestamp_micros());
    let code = json.err_code.map(|code| format!("MY-{code:06}"));
    entry(time, json.thread, &json.label, code.as_deref(), json.msg.lines().next()?)
}

fn parse(line: &str) -> Option<LogEntry> {
    if line.starts_with('{') {
        return parse_json(line);
    }
    // The time, the session, the level, and MySQL's code and subsystem. Signal handlers write shorter prefixes.
    static PREFIX: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(
            r"(?-u)^([\d-]{6,10}(?:T| +)[\d:.Z+-]{7,21}) (?:UTC - |(?:(\d+) )?\[(\w+)\] (?:\[(MY-\d{6})\] \[\w+\] )?)",
        )
        .expect("a valid pattern")
    });
    let prefix = PREFIX.captures(line)?;
    let field = |number| prefix.get(number).map(|field| field.as_str());
    let local = |format| NaiveDateTime::parse_from_str(&prefix[1], format).ok();
    let time = match DateTime::parse_from_rfc3339(&prefix[1]) {
        Ok(time) => LogTime::Utc(time.timestamp_micros()),
        Err(_) => LogTime::Local(local("%Y-%m-%d %H:%M:%S").or_else(|| local("%y%m%d %H:%M:%S"))?),
    };
    let session_id = field(2).and_then(|id| id.parse().ok()).unwrap_or(0);
    entry(time, session_id, field(3).unwrap_or("ERROR"), field(4), &line[prefix[0].len()..])
}

/// Builds a log entry from its parsed fields. Returns `None` for the body of a crash report.
pub(super) fn entry(
    time: LogTime,
    session_id: u64,
    level: &str,
    code: Option<&str>,
    message: &str,
) -> Option<LogEntry> {
    let message = if code == Some(CRASH_REPORT) { message.split_once("Z UTC - ")?.1 } else { message }.trim();
    let severity = match level {
        _ if signal(message).is_some() || message.starts_with("[FATAL]") => Severity::Fatal,
        "ERROR" | "Error" => Severity::Error,
        "Warning" => Severity::Warning,
        _ => Severity::Info,
    };
    let (code, session_id) = (code.map(str::to_owned), Some(session_id).filter(|id| *id != 0));
    Some(LogEntry { time, severity, code, message: message.to_owned(), session_id, ..LogEntry::default() })
}

/// Neither server escapes values.
fn example(value: &str) -> String {
    format!(
        "2026-12-27  9:57:04 0 [Note] mariadbd: ready for connections.\n\
         2026-12-27  9:57:05 7 [ERROR] Slave SQL: Error 'Duplicate entry '{value}' for key 'PRIMARY'' on query. Default \
         database: 'app'. Query: 'INSERT INTO t VALUES ('{value}')', Gtid 0-1-5, Internal MariaDB error code: 1062\n\
         2026-12-27  9:57:05 7 [Warning] Slave: Duplicate entry '{value}' for key 'PRIMARY' Error_code: 1062\n\
         2026-12-27  9:57:06 8 [ERROR] Event Scheduler: [root@localhost][app.e] {value}\n\
         261227  9:57:21 [ERROR] mariadbd got signal 11 ;\n\
         Query (0x7f0a2c010b50): SELECT '{value}'\n\
         2026-12-27T12:57:28.840908+01:00 9 [Warning] [MY-010908] [Server] Unsafe statement written to the binary log using \
         statement format since BINLOG_FORMAT = STATEMENT. Statement: INSERT INTO t VALUES ('{value}', UUID())\n\
         2026-12-27T12:57:29.000021Z 0 [System] [MY-013951] [Server] Query (7f0a2c010b50): SELECT '{value}'\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Excerpts of real logs. Each server got SIGKILL, then SIGSEGV, and was then restarted normally.
    #[test]
    fn each_recorded_crash_creates_one_event_and_a_normal_restart_creates_none() {
        for log in [include_str!("mariadb-10.11.txt"), include_str!("mysql-8.4.txt")] {
            let (mut parser, mut records) = (Crashes::default(), Vec::new());
            log.lines().for_each(|line| parser.line(line, &mut records));
            let message = |record| if let Record::Event(event) = record { Some(event.message) } else { None };
            let crashes: Vec<_> = records.into_iter().filter_map(message).collect();
            assert_eq!(crashes, ["the server started after an unclean shutdown", "the server got signal 11"]);
        }
    }

    /// MySQL 8.4 wrote this line to its file and to `performance_schema.error_log`.
    #[test]
    fn a_json_entry_gives_its_message() {
        let line = r#"{ "prio" : 3, "err_code" : 10926, "component" : "sha256_password", "subsystem" : "Server", "source_file" : "sql_authentication.cc", "function" : "login_failed_error", "msg" : "Access denied for user 'nobody'@'localhost' (using password: NO)", "time" : "2026-12-31T12:32:05.986687Z", "ts" : 1798720325986, "thread" : 8, "err_symbol" : "ER_ACCESS_DENIED_ERROR_WITH_PASSWORD", "SQL_state" : "HY000", "label" : "Note" }"#;
        let (entry, message) =
            (parse(line).unwrap(), "Access denied for user 'nobody'@'localhost' (using password: NO)");
        assert_eq!((entry.time, entry.session_id), (LogTime::Utc(1_798_720_325_986_687), Some(8)));
        assert_eq!((entry.code.as_deref(), entry.message.as_str()), (Some("MY-010926"), message));
        for data in [line, &line[..line.len() - 20], message] {
            assert_eq!(message_in(data).as_deref(), Some(message));
        }
        assert_eq!(message_in(&line[..200]), None);
    }

    #[test]
    fn padded_hours_and_utc_offsets_are_parsed() {
        let times: Vec<_> = example("").lines().filter_map(parse).map(|entry| entry.time).collect();
        assert_eq!(
            times[4..],
            [LogTime::Local("2026-12-27T09:57:21".parse().unwrap()), LogTime::Utc(1_798_372_648_840_908)]
        );
    }
}
