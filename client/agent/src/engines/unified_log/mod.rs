//! The log format that TiDB, TiKV and PD share: `[time] [LEVEL] [file:line] [message] [name=value] …`, or JSON lines.
//!
//! Fields can hold keys and rows, so only the error, the statement and the session are read from them.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::{LazyLock, Mutex, PoisonError};

use chrono::DateTime;
use regex::Regex;
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::Value as Json;
use unum_proto::schemas::evidence::LOG;

use crate::readers::context::Context;
use crate::readers::evidence::{Event, EventKind, LogEntry, LogTime, Severity};
use crate::readers::logs::{Location, Log, LogFormat, LogParser, Logging, Record};
use crate::source::{Missing, Reading, SourceSpec, TableSelection};

/// The logging of PD and TiKV.
pub(super) static LOGGING: Logging = Logging { formats: &[&FORMAT], ..Logging::NONE };

pub(super) static FORMAT: LogFormat = LogFormat {
    name: "tidb",
    extension: ".log",
    parser: || Box::new(Parser),
    // Do not count errors from the log. TiDB has its own error counters, which do not depend on the log level.
    counts_errors: false,
    templates: &[
        "Duplicate entry '{value}' for key '{name}'",
        "Unknown column '{value}' in '{value}'",
        "Unknown database '{name}'",
        "Table '{name}' doesn't exist",
        "Table '{name}' already exists",
        "{name} command denied to user '{name}'@'{name}' for table '{name}'",
        "Truncated incorrect {name} value: {value}",
        "Information schema is changed during the execution of the statement{value}",
        "Column '{name}' cannot be null",
        "Incorrect {name} value: '{value}' for column '{name}' at row {number}",
        "Out of range value for column '{name}' at row {number}",
        "You have an error in your SQL syntax; {value}",
        "Your query has been cancelled due to exceeding the allowed memory limit for a single SQL query. {value}",
        "Data too long for column '{name}' at row {number}",
        "Deadlock found when trying to get lock; try restarting transaction",
        "Lock wait timeout exceeded; try restarting transaction",
        "Write conflict, {value}",
        "Region is unavailable",
        "TiKV server timeout",
        "TiKV server is busy",
        "TiFlash server timeout",
        "PD server timeout{value}",
        "GC life time is shorter than transaction duration{value}",
        "error-response: Key is locked (will clean up) {value}",
        "error-response: Region error (will back off and retry) {value}",
        "txn record found but not expected: {value}",
        "expensive_query",
        "{name} backoffer.maxSleep {number}ms is exceeded, {value}",
        REDACTED_SYNTAX_ERROR,
        "Welcome to TiDB.",
        "Welcome to TiKV",
        "Welcome to Placement Driver (PD)",
        // TiKV puts operating system errors in quotes, so without these templates they would be redacted as values.
        "{value}No space left on device{value}",
        "{value}Too many open files{value}",
        "{value}Input/output error{value}",
    ],
    example,
};

const TIME_FORMAT: &str = "%Y/%m/%d %H:%M:%S%.f %:z";

/// TiDB logs an error that it returned to a client with this message. The level depends on the version.
const FAILED_STATEMENT: &str = "command dispatched failed";

/// The error codes for an unknown column and for syntax errors. A statement that fails with one can have unquoted
/// values, which redaction would keep.
const MISQUOTED: [&str; 3] = ["1054", "1064", "1149"];

/// The text that TiDB logs in place of a syntax error and its number, unless `tidb_redact_log` is `OFF`.
const REDACTED_SYNTAX_ERROR: &str = "fail to parse SQL, and must redact the whole error when enable log redaction";

/// The prefix of a Go panic message. A panic has no error number, but implies that the failed statement was parsed
/// successfully.
const PANIC: &str = "runtime error: ";

static PATTERNS: LazyLock<[Regex; 4]> = LazyLock::new(|| {
    [
        r"(?:^|: )\[[a-z]+:([0-9]{4,5})\]",
        r"^\[(PD:[a-z]+:Err[A-Za-z]+)\]",
        r"^id:[0-9]+, addr:(\S*) status:[0-9]+, collation:\w*, user:(.*)$",
        r"^[a-z0-9_]+\.(go|rs|cc):[0-9]+$",
    ]
    .map(|pattern| Regex::new(pattern).expect("a valid pattern"))
});

/// The log file named in a server's configuration. Returns `None` for a relative path, whose base directory is unknown.
pub(super) fn path(config: &Json) -> Option<PathBuf> {
    config["log"]["file"]["filename"].as_str().map(PathBuf::from).filter(|path| path.is_absolute())
}

/// The log of a server that is read through its HTTP port.
#[derive(Debug)]
pub(super) struct ServerLog {
    context: Context,
    is_local: bool,
    file: Mutex<Option<PathBuf>>,
}

impl ServerLog {
    /// Follows a configured log at once, since the server may be down.
    pub(super) fn new(spec: &SourceSpec, context: Context) -> Self {
        context.follow_configured(&FORMAT);
        Self { is_local: spec.is_local(), context, file: Mutex::default() }
    }

    pub(super) fn locate(&self, config: &Json) {
        *self.file.lock().unwrap_or_else(PoisonError::into_inner) = path(config).filter(|_| self.is_local);
    }

    pub(super) fn follow(&self, wanted: &TableSelection, reading: &mut Reading) {
        if wanted.has(LOG.name) {
            follow(&self.context, self.file.lock().unwrap_or_else(PoisonError::into_inner).clone(), reading);
        }
    }
}

/// Follows the source's configured log or else the server's local file, or reports that there is neither.
pub(super) fn follow(context: &Context, local_file: Option<PathBuf>, reading: &mut Reading) {
    let missing = Missing::new(LOG.name, "no log file is known on this host", "run the agent there, and set error_log");
    match context.spec().log_location(&FORMAT).or(local_file.map(|path| Location::of(path, &FORMAT))) {
        Some(location) => context.follow_log(Log::new(location, &FORMAT)),
        None if context.is_requested(LOG.name) => reading.missing.push(missing),
        None => context.unavailable(missing),
    }
}

#[derive(Debug)]
struct Parser;

type Fields = BTreeMap<String, String>;

impl LogParser for Parser {
    fn line(&mut self, line: &str, out: &mut Vec<Record>) {
        let fields = if line.starts_with('{') { json_fields(line) } else { text_fields(line) };
        let Some(fields) = fields else { return };
        let Some(Ok(time)) = fields.get("time").map(|time| DateTime::parse_from_str(time, TIME_FORMAT)) else { return };
        let Some(entry) = entry(fields, LogTime::Utc(time.timestamp_micros())) else {
            return out.push(Record::Routine);
        };
        let is_fatal = entry.severity == Severity::Fatal;
        out.push(Record::Log(entry));
        if is_fatal {
            let message = "The server stopped with a fatal error".into();
            out.push(Record::Event(Event { kind: EventKind::Crash, message, ..Event::default() }));
        }
    }
}

fn json_fields(line: &str) -> Option<Fields> {
    serde_json::Deserializer::from_str(line).deserialize_map(FirstValues).ok()
}

/// Keeps the first value of a repeated name. The header comes first, and a field may also be called `message` or `time`.
struct FirstValues;

impl<'de> Visitor<'de> for FirstValues {
    type Value = Fields;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a JSON object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Fields, A::Error> {
        let mut fields = Fields::new();
        while let Some((name, value)) = map.next_entry::<String, Json>()? {
            fields.entry(name).or_insert(if let Json::String(text) = value { text } else { value.to_string() });
        }
        Ok(fields)
    }
}

/// The header, and the fields before the first malformed one.
fn text_fields(mut rest: &str) -> Option<Fields> {
    let mut fields = Fields::new();
    for name in ["time", "level", "caller", "message"] {
        rest = rest.trim_start().strip_prefix('[')?;
        fields.insert(name.to_owned(), token(&mut rest, ']')?);
    }
    while let Some(field) = rest.trim_start().strip_prefix('[') {
        rest = field;
        let Some((name, value)) = token(&mut rest, '=').zip(token(&mut rest, ']')) else { break };
        fields.entry(name).or_insert(value);
    }
    Some(fields)
}

/// Consumes a bare or JSON-quoted string and the delimiter after it.
fn token(rest: &mut &str, delimiter: char) -> Option<String> {
    let (token, length) = if rest.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        (strings.next()?.ok()?, strings.byte_offset())
    } else {
        let length = rest.find(delimiter)?;
        (rest[..length].to_owned(), length)
    };
    *rest = rest[length..].strip_prefix(delimiter)?;
    Some(token)
}

/// Builds a log entry from its parsed fields. Returns `None` for an entry that is not published.
fn entry(mut fields: Fields, time: LogTime) -> Option<LogEntry> {
    let [error_code, pd_error, connection, caller] = &*PATTERNS;
    let mut message = fields.remove("message")?;
    let severity = match fields.get("level")?.as_str() {
        _ if message == FAILED_STATEMENT => Severity::Error,
        "FATAL" => Severity::Fatal,
        "ERROR" | "PANIC" | "DPANIC" => Severity::Error,
        "WARN" => Severity::Warning,
        "INFO" if message.starts_with("Welcome to ") => Severity::Info,
        _ => return None,
    };
    // Use `location` for a TiKV panic, because its `caller` field always names the panic hook.
    let panicked_at = fields.get("location").filter(|_| severity == Severity::Fatal);
    let panicked_at = panicked_at.and_then(|path| path.rsplit('/').next()).map(str::to_owned);
    // Default to the source location as the code. It identifies a message without an error number, however much of the
    // text is redacted.
    let mut code = panicked_at.into_iter().chain(fields.remove("caller")).find(|location| caller.is_match(location));
    let mut error_name =
        fields.remove("err_code").or(fields.remove("error_code").filter(|name| name.starts_with("KV:")));
    let mut is_well_formed = true;
    if let Some(error) = fields.get("err").or(fields.get("error")) {
        let mut error = error.split_once("\ngithub.com/").map_or(error.as_str(), |(error, _stack)| error);
        // TiDB prefixes a prepared statement's error with the statement. Strip it, because its arguments can contain
        // anything.
        error = fields.get("sql").and_then(|sql| error.strip_prefix(sql.as_str())?.strip_prefix(": ")).unwrap_or(error);
        is_well_formed = error.starts_with(PANIC);
        // Only the error of a COMMIT or a prepared statement has text before the error code. In other errors, a code in
        // mid-text may be part of a value.
        let has_statement = error.starts_with("previous statement: ")
            || fields.get("command").is_some_and(|command| command == "Execute");
        if error == REDACTED_SYNTAX_ERROR {
            code = Some("1064".into());
        } else if let Some(found) = pd_error.captures(error) {
            (error_name, error) = (Some(found[1].to_owned()), &error[found[0].len()..]);
        } else if let Some(found) =
            error_code.captures(error).filter(|found| has_statement || found[0].starts_with('['))
        {
            is_well_formed = !MISQUOTED.contains(&&found[1]);
            (code, error) = (Some(found[1].to_owned()), &error[found.get(0)?.end()..]);
        }
        message = if message == FAILED_STATEMENT { error.to_owned() } else { format!("{message}: {error}") };
    }
    let session = fields.get("connInfo").and_then(|info| connection.captures(info));
    let (client, user) = session.map(|found| (found[1].to_owned(), found[2].to_owned())).unzip();
    // For other commands, `sql` has the raw packet.
    let is_sql =
        fields.get("command").is_none_or(|command| matches!(command.as_str(), "Query" | "Prepare" | "Execute"));
    Some(LogEntry {
        time,
        severity,
        code,
        error_name,
        message,
        schema: fields.remove("database"),
        user: user.or(fields.remove("user")),
        client,
        session_id: fields.get("conn").or(fields.get("conn_id")).and_then(|id| id.parse().ok()),
        statement: fields.remove("sql").or(fields.remove("lastSQL")).filter(|_| is_sql && is_well_formed),
        ..LogEntry::default()
    })
}

fn example(value: &str) -> String {
    let time = "2026/12/26 13:35:35.276 +00:00";
    let sql = format!("INSERT INTO t VALUES ('{}')", value.replace('\\', "\\\\").replace('\'', "''"));
    let error = format!("[kv:1062]Duplicate entry '{value}' for key 't.PRIMARY'");
    let prepared = format!("INSERT INTO t VALUES (?) [arguments: \"{value}\"]");
    let [marked, at_execute, misquoted, at_commit, prepared, locked, sql, error, value] = [
        format!("insert into `t` values ( ‹{}› )", value.replace('‹', "‹‹").replace('›', "››")),
        format!("{prepared}: {error}"),
        format!("INSERT INTO t VALUES ('O'Brien', '{value}')"),
        format!("previous statement: {sql}: {error}"),
        prepared,
        format!("Key is locked (will clean up) primary_lock: {value}"),
        sql,
        error,
        value.to_owned(),
    ]
    .map(Json::from);
    let failed = format!("[{time}] [INFO] [conn.go:1151] [\"{FAILED_STATEMENT}\"] [conn=3]");
    format!(
        "{failed} [command=Query] [sql={sql}] [err={error}]\n\
         {failed} [command=Query] [sql=COMMIT] [err={at_commit}]\n\
         {failed} [command=Execute] [sql={prepared}] [err={at_execute}]\n\
         {failed} [command=Query] [sql={marked}] [err={error}]\n\
         {failed} [command=Query] [sql={misquoted}] [err=\"[parser:1064]You have an error\"]\n\
         {failed} [command=Query] [sql={misquoted}] [err={value}]\n\
         {failed} [command=\"Long Data\"] [sql={value}] [err={error}]\n\
         [{time}] [WARN] [endpoint.rs:850] [error-response] [err={locked}] [key={value}]\n\
         [{time}] [FATAL] [lib.rs:480] [{value}] [location={value}]\n\
         {{\"level\":\"WARN\",\"time\":\"{time}\",\"message\":\"commit failed\",\"error\":{error},\"sql\":{sql}}}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::readers::redact;

    fn parse(line: &str) -> Vec<Record> {
        let mut records = Vec::new();
        Parser.line(line, &mut records);
        records
    }

    /// The entries of a recording; see `recorded/README.md`.
    fn entries(log: &str) -> Vec<LogEntry> {
        let records = log.lines().flat_map(parse);
        records.filter_map(|record| if let Record::Log(entry) = record { Some(entry) } else { None }).collect()
    }

    #[test]
    fn recorded_failures_have_the_code_that_the_client_received_in_every_format_and_redaction_mode() {
        let received = [2_097_160, 2_097_162, 2_097_164].map(|session| {
            ["1062", "1062", "1062", "1064", "1054", "1146"].map(|code| (Some(session), Some(code), Some("shop")))
        });
        for log in [include_str!("recorded/tidb-text.txt"), include_str!("recorded/tidb-json.txt")] {
            let entries = entries(log);
            let errors = entries.iter().filter(|entry| entry.severity == Severity::Error);
            let logged = errors.map(|entry| (entry.session_id, entry.code.as_deref(), entry.user.as_deref()));
            assert_eq!(logged.collect::<Vec<_>>(), received.concat());
        }
    }

    #[test]
    fn a_failed_commit_has_its_code_session_and_text() {
        let expected = LogEntry {
            time: LogTime::Utc(1_798_428_144_202_000),
            severity: Severity::Error,
            code: Some("1062".into()),
            message: "Duplicate entry 'Annabel' for key 'invoices.invoices_code'".into(),
            user: Some("shop".into()),
            client: Some("127.0.0.1:53594".into()),
            session_id: Some(2_097_160),
            statement: Some("COMMIT".into()),
            ..LogEntry::default()
        };
        assert_eq!(entries(include_str!("recorded/tidb-text.txt"))[2], expected);
    }

    #[test]
    fn each_recorded_severity_is_read_and_an_argument_is_not_taken_for_the_code() {
        let entries = entries(include_str!("recorded/tidb-other.txt"));
        let found: Vec<_> = entries.iter().map(|entry| (entry.severity, entry.code.as_deref().unwrap())).collect();
        let expected = [
            (Severity::Error, "1062"),
            (Severity::Warning, "expensivequery.go:153"),
            (Severity::Info, "printer.go:52"),
            (Severity::Fatal, "terror.go:309"),
        ];
        assert_eq!(found, expected);
    }

    #[test]
    fn redaction_preserves_the_error_causes_in_a_recorded_outage_log() {
        let published = |entry: LogEntry| {
            let parts = [entry.code, entry.error_name, Some(redact::message(&entry.message, FORMAT.templates))];
            parts.map(Option::unwrap_or_default).join("|")
        };
        let found: Vec<_> = entries(include_str!("recorded/cluster-outage.txt")).into_iter().map(published).collect();
        let expected = [
            "versioninfo.go:98||Welcome to Placement Driver (PD)",
            "util.go:170||apply request took too long",
            "tso.go:335||clock offset",
            "heartbeat_streams.go:142|PD:grpc:ErrGRPCSend|send heartbeat message fail: send request error: EOF",
            "tso_dispatcher.go:147|PD:client:ErrClientGetTSOTimeout|[tso] tso request is canceled due to timeout: get TSO timeout",
            "backoff.go:179||regionMiss backoffer.maxSleep 40000ms is exceeded, ?",
            "9005||reload schema in loop failed: Region is unavailable",
        ];
        assert_eq!(found, expected);
    }

    /// These layouts were not recorded. They follow published logs of TiKV and other TiDB versions.
    #[test]
    fn code_message_session_and_statement_are_parsed_from_each_log_layout() {
        for (entry, expected) in [
            (r#"[a] ["b c"="] [sql=x]"] [sql=COMMIT]"#, "a.go:1||a||||COMMIT"),
            (r#"["command dispatched failed"] [sql="DO 1"] [err="[tikv:10000]a"]"#, "10000||a||||DO 1"),
            (r#"["command dispatched failed"] [sql="DO 1"] [err="near: [a:1234]"]"#, "a.go:1||near: [a:1234]||||"),
            (
                r#"[panic] [conn=9] [lastSQL="DO 1"] [err="runtime error: a"] []"#,
                "a.go:1||panic: runtime error: a|9|||DO 1",
            ),
            (
                r#"[expensive_query] [conn_id=9] [user=shop] [database=app] [table_ids="[1,2]"] [sql="DO 1"]"#,
                "a.go:1||expensive_query|9|shop|app|DO 1",
            ),
            ("[failed] [err_code=KV:Unknown] [err=a]", "a.go:1|KV:Unknown|failed: a||||"),
        ] {
            let record = parse(&format!("[2026/12/26 13:35:35.276 +00:00] [WARN] [a.go:1] {entry}")).pop();
            let Some(Record::Log(log)) = record else { panic!("{entry}") };
            let session = log.session_id.map(|id| id.to_string());
            let parts = [log.code, log.error_name, Some(log.message), session, log.user, log.schema, log.statement];
            assert_eq!(parts.map(Option::unwrap_or_default).join("|"), expected);
        }
    }

    /// These lines were not recorded. They follow TiKV's formatter, panic hook and logging calls.
    #[test]
    fn tikv_entries_keep_their_cause_and_origin_but_no_keys_or_rows() {
        let (time, key) = ("2026/12/26 13:35:35.276 +00:00", "7480000000000000415F7201416E6E6162656C00FE");
        let record = format!(
            r#"txn record found but not expected: Write {{ short_value: "{key}" }} Lock {{ primary_key: {key} }}"#
        );
        let disk_full =
            r#"called `Result::unwrap()` on an `Err` value: Os { code: 28, message: "No space left on device" }"#;
        let outside = format!(r#"Region error (will back off and retry) message: "key {key} is not in region""#);
        let (request, range) =
            (format!("target {{ start_key: {key} }}"), format!("key {key} is out of [{key}, {key})"));
        for (level, message, fields, expected) in [
            (
                "FATAL",
                record.as_str(),
                &[("backtrace", "   0: a\n   1: b"), ("location", "src/storage/txn/commit.rs:70")][..],
                "commit.rs:70||txn record found but not expected: ?",
            ),
            ("FATAL", disk_full, &[("location", "<unknown>")], "lib.rs:1||?No space left on device?"),
            ("FATAL", &range, &[], "lib.rs:1||key ? is out of ?"),
            (
                "WARN",
                "error-response",
                &[("err", &outside)],
                "lib.rs:1||error-response: Region error (will back off and retry) ?",
            ),
            (
                "WARN",
                "failed to propose merge",
                &[("error_code", "KV:Raftstore:StaleCommand"), ("err", "stale command"), ("message", &request)],
                "lib.rs:1|KV:Raftstore:StaleCommand|failed to propose merge: stale command",
            ),
            ("WARN", "slow", &[("time", "2s"), ("level", "6")], "lib.rs:1||slow"),
        ] {
            let message = Json::from(message);
            let mut text = format!("[{time}] [{level}] [lib.rs:1] [{message}]");
            let mut json = format!(r#"{{"level":"{level}","caller":"lib.rs:1","message":{message},"time":"{time}""#);
            for (name, value) in fields {
                text += &format!(" [{name}={}]", Json::from(*value));
                json += &format!(r#","{name}":{}"#, Json::from(*value));
            }
            for line in [text, json + "}"] {
                let entry = entries(&line).pop().expect(&line);
                let parts = [entry.code, entry.error_name, Some(redact::message(&entry.message, FORMAT.templates))];
                assert_eq!(parts.map(Option::unwrap_or_default).join("|"), expected, "{line}");
            }
        }
    }

    #[test]
    fn a_fatal_entry_is_a_crash_and_routine_entries_are_skipped() {
        let text = r#"[2024/12/05 08:52:23.049 +00:00] [FATAL] [lib.rs:480] ["assertion failed"] [backtrace="   0: a"#;
        let json = r#"{"level":"FATAL","time":"2024/12/05 08:52:23.049 +00:00","caller":"lib.rs:480","message":"a"}"#;
        for line in [text, json] {
            let [Record::Log(entry), Record::Event(event)] = &parse(line)[..] else { panic!("{line}") };
            assert_eq!((entry.code.as_deref(), &event.kind), (Some("lib.rs:480"), &EventKind::Crash));
            assert_eq!(parse(&line.replace("FATAL", "INFO")), [Record::Routine]);
            assert!(parse(&line.replace("2024/12/05", "today")).is_empty());
        }
    }
}
