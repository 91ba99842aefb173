//! Schemas of the tables that explain an incident: activity, errors, log messages, events, topology and plans.

use super::counters::{Counters, Origin};
use crate::model::DataType::{Bool, Float64, Text, Timestamp, UInt64};
use crate::schemas::PublishedTable;

/// The tables with statement text. Replicas restrict who may read them.
#[doc(hidden)]
pub const RESTRICTED: &[PublishedTable] = &[SESSION_ACTIVITY, ERRORS, LOG, EVENTS, PLANS];

/// The session samples, with their statements and clients.
pub const SESSION_ACTIVITY: PublishedTable = PublishedTable {
    name: "session_activity",
    comment: "Database time by statement, user, application, client and wait, from the samples of session_samples",
    key: Some(&["schema_name", "digest", "user", "application", "client", "wait_class", "wait_event"]),
    counters: Some(&Counters {
        columns: &["samples", "db_time_s"],
        descriptions: &["digest_text"],
        node_labels: &["wait_class"],
        drops_idle_rows: true,
        can_shrink: true,
        timing: Some(("db_time_s", "samples")),
        origin: Origin::Sampling,
        ..Counters::OF_SERVER
    }),
    columns: &[
        ("schema_name", Text, "Default schema"),
        ("digest", Text, "Digest of the running statement; NULL if unknown or if the table is full"),
        ("user", Text, "Database user"),
        ("application", Text, "Application name reported by the client"),
        ("client", Text, "Client host, without the port"),
        ("wait_class", Text, "As in session_samples"),
        ("wait_event", Text, "Wait event or thread state reported by the database"),
        ("digest_text", Text, "Statement without literals"),
        ("samples", UInt64, "Number of times a session was seen in this state since first_seen"),
        ("db_time_s", Float64, "Estimated database time in seconds since first_seen"),
        ("first_seen", Timestamp, "Time at which counting started (agent clock); changes when the counts restart"),
    ],
};

/// Error counters.
pub const ERRORS: PublishedTable = PublishedTable {
    name: "database_errors",
    comment: "Cumulative errors by code and, where the database reports them, by user and statement",
    key: Some(&["code", "schema_name", "user", "digest"]),
    counters: Some(&Counters {
        columns: &["error_count"],
        descriptions: &["error_name", "digest_text", "message"],
        drops_idle_rows: true,
        ..Counters::OF_SERVER
    }),
    columns: &[
        ("code", Text, "Error number, SQLSTATE or error prefix"),
        ("schema_name", Text, "Default schema"),
        ("user", Text, "Database user"),
        ("digest", Text, "Digest of the failed statement"),
        ("error_name", Text, "Symbolic name of the error"),
        ("digest_text", Text, "Failed statement without literals"),
        ("message", Text, "Message template, or the first message"),
        ("error_count", UInt64, "Number of errors"),
        ("first_seen", Timestamp, "Time of the first counted error"),
        ("last_seen", Timestamp, "Time of the last error"),
    ],
};

/// Recent log messages.
pub const LOG: PublishedTable = PublishedTable {
    name: "database_log",
    comment: "Recent messages of the database's log",
    key: None,
    counters: None,
    columns: &[
        ("time", Timestamp, "Time of the first occurrence"),
        ("severity", Text, "One of info, warning, error or fatal"),
        ("code", Text, "Error number or SQLSTATE"),
        ("message", Text, "Message text"),
        ("schema_name", Text, "Default schema"),
        ("user", Text, "Database user"),
        ("application", Text, "Application name reported by the client"),
        ("client", Text, "Client host, without the port"),
        ("session_id", UInt64, "Session of the first occurrence; matches processlist.id"),
        ("digest", Text, "Digest of the statement"),
        ("digest_text", Text, "Statement without literals"),
        ("repeats", UInt64, "Number of occurrences in the same minute"),
    ],
};

/// Recent events.
pub const EVENTS: PublishedTable = PublishedTable {
    name: "database_events",
    comment: "Recent events that agents detected or users recorded",
    key: None,
    counters: None,
    columns: &[
        ("time", Timestamp, "Start time"),
        (
            "kind",
            Text,
            "outage, restart, crash, promotion, demotion, server_change, deadlock, ddl, plan_change, or a user's kind",
        ),
        ("message", Text, "Description"),
        ("duration_s", Float64, "Duration in seconds; NULL while an outage lasts"),
        ("object", Text, "Table or other object concerned"),
        ("user", Text, "Database user, or the Unum user who recorded the event"),
        ("session_id", UInt64, "Session ID; in a deadlock, the victim's"),
        ("digest", Text, "Digest of the statement"),
        ("digest_text", Text, "Statement without literals"),
        ("other_session_id", UInt64, "In a deadlock, the other session"),
        ("other_digest_text", Text, "In a deadlock, the other session's statement without literals"),
        ("target", Text, "The node that RECORD EVENT named, as type/id"),
    ],
};

/// Replication links.
pub const TOPOLOGY: PublishedTable = PublishedTable {
    name: "replication_topology",
    comment: "Each server's identity and role, with one row per replication link, or one row if it has none",
    key: Some(&["direction", "channel", "peer_id", "peer_host", "peer_port"]),
    counters: None,
    columns: &[
        ("server_id", Text, "ID of this server, if the engine has one"),
        ("group_id", Text, "ID shared by the servers that replicate the same data (PostgreSQL, Redis)"),
        ("server_role", Text, "primary or replica"),
        ("port", UInt64, "Port on which this server listens"),
        ("timeline", UInt64, "Timeline, which increases with each promotion (PostgreSQL)"),
        ("direction", Text, "upstream (this server replicates from the peer) or downstream"),
        ("channel", Text, "Name of the link"),
        ("peer_id", Text, "The peer's server_id, if known"),
        ("peer_host", Text, "The peer's host"),
        ("peer_port", UInt64, "Port on which the peer listens, if known"),
        ("sync_state", Text, "Replication mode reported by the database"),
        ("is_synchronous", Bool, "Whether commits wait for this link"),
        ("is_connected", Bool, "Whether the link is up"),
        ("xmin_age", UInt64, "Age of the oldest transaction ID that the peer keeps from vacuum (PostgreSQL)"),
    ],
};

/// Execution plans.
pub const PLANS: PublishedTable = PublishedTable {
    name: "statement_plans",
    comment: "Execution plans without literals, one row per statement and plan; requires plans = true",
    key: Some(&["schema_name", "digest", "plan_digest"]),
    counters: None,
    columns: &[
        ("schema_name", Text, "Default schema"),
        ("digest", Text, "Digest of the statement"),
        ("plan_digest", Text, "Digest of the plan"),
        ("digest_text", Text, "Statement without literals"),
        ("plan", Text, "Plan without literals"),
        ("is_current", Bool, "Whether it is among the plans that were last seen for this statement"),
        ("first_seen", Timestamp, "Time at which the agent first saw the plan"),
        ("cut", Bool, "Whether any text in this row was truncated"),
    ],
};
