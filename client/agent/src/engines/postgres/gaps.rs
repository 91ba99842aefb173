//! Classifies failed queries and names their remedies.

use tokio_postgres::Error;
use tokio_postgres::error::{Severity, SqlState};

use super::quoting::identifier;
use super::session::{Session, error_text};
use crate::source::Missing;

/// Tables in which the server hides rows or values, without an error, from a role that lacks `pg_monitor`.
const NEED_MONITOR: [&str; 9] = [
    "processlist",
    "transactions",
    "lock_waits",
    "session_samples",
    "slow_query",
    "statements_summary",
    "replication",
    "replication_topology",
    "maintenance_progress",
];

/// Data that could not be read.
#[derive(Debug, Clone)]
pub(super) enum Gap {
    /// The user can fix it, or it is temporary. The source is `partial`.
    Missing(Missing),
    /// The server does not offer it. The source stays `ok`.
    Unavailable(Missing),
}

impl Gap {
    /// Classifies the error from a query for `table`. Returns `None` if the error ended the connection.
    pub(super) fn of(table: &'static str, error: &Error, session: &Session) -> Option<Self> {
        let reported = error.as_db_error().filter(|error| error.parsed_severity() == Some(Severity::Error))?;
        let missing = |remedy: &str| Missing::new(table, error_text(error), remedy);
        let denied = |grant: String| Missing::denied(table, error_text(error), grant);
        let server = &session.server;
        Some(match *reported.code() {
            SqlState::INSUFFICIENT_PRIVILEGE if !server.sees_all => Self::Missing(denied(grant_monitor(session))),
            // Only the provider can grant privileges on the system catalogs.
            SqlState::INSUFFICIENT_PRIVILEGE if server.is_managed && table != "statements_summary" => {
                Self::Unavailable(missing(""))
            }
            SqlState::INSUFFICIENT_PRIVILEGE => {
                Self::Missing(grant(reported.message(), &server.user).map_or_else(|| missing(""), denied))
            }
            SqlState::UNDEFINED_COLUMN | SqlState::UNDEFINED_FUNCTION if table == "statements_summary" => {
                Self::Missing(missing("ALTER EXTENSION pg_stat_statements UPDATE;"))
            }
            SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE if table == "statements_summary" => {
                Self::Missing(missing("add pg_stat_statements to shared_preload_libraries, and restart the server"))
            }
            SqlState::FEATURE_NOT_SUPPORTED | SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE => {
                Self::Unavailable(missing(""))
            }
            SqlState::QUERY_CANCELED => Self::Missing(missing("raise timeout, or omit the table from tables")),
            SqlState::LOCK_NOT_AVAILABLE => {
                Self::Missing(missing("wait for the session that holds the lock, which pg_locks shows"))
            }
            _ if reported.message().contains("not supported") => Self::Unavailable(missing("")),
            SqlState::UNDEFINED_COLUMN | SqlState::UNDEFINED_FUNCTION | SqlState::UNDEFINED_TABLE => {
                Self::Missing(missing(
                    "check that the version is supported (docs/databases/SOURCES.md), or omit the table from tables",
                ))
            }
            _ => Self::Missing(missing("")),
        })
    }

    /// Reports that the server hides part of `table` from the agent's role.
    pub(super) fn hidden(table: &'static str, session: &Session) -> Option<Self> {
        let is_hidden = !session.server.sees_all && NEED_MONITOR.contains(&table);
        let why = "other users' activity is not visible";
        is_hidden.then(|| Self::Missing(Missing::denied(table, why, grant_monitor(session))))
    }
}

/// Whether the query would fail again at once, as opposed to a timeout or a conflict. These are the classes for
/// unsupported features, invalid data, and missing objects or privileges.
pub(super) fn is_lasting(error: &Error) -> bool {
    error.code().is_some_and(|code| {
        *code == SqlState::OBJECT_NOT_IN_PREREQUISITE_STATE
            || ["0A", "22", "42"].iter().any(|class| code.code().starts_with(class))
    })
}

fn grant_monitor(session: &Session) -> String {
    format!("GRANT pg_monitor TO {};", session.server.user)
}

/// The grant for an error such as `permission denied for view pg_locks`.
fn grant(message: &str, user: &str) -> Option<String> {
    let (kind, name) = message.strip_prefix("permission denied for ")?.split_once(' ')?;
    let privilege = match kind {
        "function" => "EXECUTE ON FUNCTION",
        "schema" => "USAGE ON SCHEMA",
        "table" | "view" => "SELECT ON",
        _ => return None,
    };
    Some(format!("GRANT {privilege} {} TO {user};", identifier(name)))
}
