//! The log entries, events and plans that sources produce, before redaction.

use chrono::NaiveDateTime;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Record {
    Log(LogEntry),
    Event(Event),
    Plan(Plan),
    /// A valid entry that is not published. It shows that the file has the expected format.
    Routine,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum EventKind {
    Crash,
    Deadlock,
    Ddl,
    Restart,
    Promotion,
    Demotion,
    ServerChange,
    #[default]
    Outage,
    PlanChange,
}

impl EventKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Crash => "crash",
            Self::Deadlock => "deadlock",
            Self::Ddl => "ddl",
            Self::Restart => "restart",
            Self::Promotion => "promotion",
            Self::Demotion => "demotion",
            Self::ServerChange => "server_change",
            Self::Outage => "outage",
            Self::PlanChange => "plan_change",
        }
    }
}

/// A row of `database_events`. Only the statements are redacted, so other fields must hold no application data.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Event {
    /// If 0, the time of the preceding entry of a log file, or else the current time.
    pub time_us: i64,
    pub kind: EventKind,
    pub message: String,
    pub duration_s: Option<f64>,
    pub object: Option<String>,
    pub user: Option<String>,
    pub session_id: Option<u64>,
    pub digest: Option<String>,
    pub statement: Option<String>,
    pub other_session_id: Option<u64>,
    pub other_statement: Option<String>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    #[default]
    Info,
    Warning,
    Error,
    Fatal,
}

impl Severity {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Info => "info",
            Self::Warning => "warning",
            Self::Error => "error",
            Self::Fatal => "fatal",
        }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum LogTime {
    #[default]
    Unknown,
    /// Microseconds since the epoch.
    Utc(i64),
    /// A time in the server's zone.
    Local(NaiveDateTime),
}

/// An entry of a database's log. Only the message and the statement are redacted.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct LogEntry {
    pub time: LogTime,
    pub severity: Severity,
    pub code: Option<String>,
    pub error_name: Option<String>,
    pub message: String,
    /// Who wrote the message.
    pub origin: super::redact::Origin,
    pub schema: Option<String>,
    pub user: Option<String>,
    pub application: Option<String>,
    pub client: Option<String>,
    pub session_id: Option<u64>,
    pub digest: Option<String>,
    pub statement: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Plan {
    pub schema: Option<String>,
    pub digest: Option<String>,
    pub statement: Option<String>,
    /// By default, a hash of `plan`.
    pub plan_digest: Option<String>,
    /// Published as it is, so it must contain no literals.
    pub plan: String,
}
