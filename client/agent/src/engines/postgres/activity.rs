//! Reads a part of `pg_stat_activity`.
//!
//! The view builds the row of every session before it applies a condition, which takes about 10 ms for 500 sessions.
//! The functions for single properties are much cheaper, so they choose the sessions first.

use super::session::Server;

/// Above this many sessions, reading all rows is cheaper than reading each by its process ID.
const SINGLE_READS_MAX: usize = 200;

/// True for a session in a transaction, and thus for one that runs a statement.
pub(super) const IN_TRANSACTION: &str = "pg_stat_get_backend_xact_start(backend) IS NOT NULL";

/// True for a process that is not connected to a database.
pub(super) const WITHOUT_DATABASE: &str = "pg_stat_get_backend_dbid(backend) = 0";

/// True for the processes that the subquery `pids` selects.
pub(super) fn is_among(pids: &str) -> String {
    format!("pg_stat_get_backend_pid(backend) IN ({pids})")
}

/// A `FROM` item with the columns of `pg_stat_activity`. It has at least the sessions that match `condition`.
pub(super) fn sessions(server: &Server, condition: &str) -> String {
    if server.has_custom_views {
        return "pg_stat_activity".to_owned();
    }
    // The argument NULL selects all sessions.
    format!(
        "(SELECT a.*, (SELECT datname FROM pg_database WHERE oid = a.datid) AS datname, pg_get_userbyid(a.usesysid) AS usename \
         FROM unnest((SELECT CASE WHEN count(*) > {SINGLE_READS_MAX} THEN '{{NULL}}' ELSE array_agg(pg_stat_get_backend_pid(backend)) END \
         FROM pg_stat_get_backend_idset() backend WHERE {condition})) chosen, pg_stat_get_activity(chosen) a) activity"
    )
}

/// A `FROM` item with the columns of `pg_stat_replication` that the agent reads.
pub(super) fn senders(server: &Server) -> &'static str {
    if server.has_custom_views {
        return "pg_stat_replication";
    }
    "(SELECT w.*, a.application_name, a.client_addr, a.backend_xmin \
     FROM pg_stat_get_wal_senders() w, pg_stat_get_activity(w.pid) a) senders"
}

/// A `FROM` item with one row for each client connection.
pub(super) fn clients(server: &Server) -> &'static str {
    if server.has_custom_views {
        return "pg_stat_activity WHERE backend_type = 'client backend'";
    }
    "pg_stat_get_backend_idset() backend WHERE pg_stat_get_backend_client_port(backend) IS NOT NULL \
     AND pg_stat_get_backend_pid(backend) NOT IN (SELECT pid FROM pg_stat_get_wal_senders())"
}
