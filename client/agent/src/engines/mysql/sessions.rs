//! Samples the active sessions, and finds each session's application.

use std::collections::{HashMap, HashSet};

use mysql_async::{Conn, Error};

use super::flavor::Flavor;
use super::process_list::{is_running, is_shortened, shown};
use super::session::{Server, id_list, integer, is_refusal, named, rows};
use super::transactions::LONG_QUEUE;
use super::workload::instrument_class;
use crate::readers::rows::{Named, text, text_ref};
use crate::readers::samples::{SESSIONS_MAX, STATEMENT_CHARS};

/// The `program_name` that each session sent when it connected. It is cached, because MariaDB parses the attributes
/// of all sessions for every query.
#[derive(Debug, Default)]
pub(super) struct Applications(HashMap<u64, Option<String>>);

impl Applications {
    /// Adds `application` to rows that have a session's `id`.
    pub(super) async fn add(&mut self, conn: &mut Conn, server: &Server, sessions: &mut [Named]) -> Result<(), Error> {
        if self.0.len() > 2 * SESSIONS_MAX {
            self.0.clear();
        }
        // A session has no attributes until it has logged in.
        let connected = sessions.iter().filter(|session| text_ref(session, "command") != Some("Connect"));
        let new: Vec<u64> =
            connected.map(|session| integer(session, "id")).filter(|id| !self.0.contains_key(id)).collect();
        if server.has_performance_schema && !new.is_empty() {
            let sql = format!(
                "SELECT PROCESSLIST_ID AS id, LEFT(ATTR_VALUE, 64) AS name FROM performance_schema.session_connect_attrs \
                 WHERE ATTR_NAME = 'program_name' AND PROCESSLIST_ID IN ({})",
                id_list(new.iter().copied())
            );
            let found = server.refusals.attempt("applications", rows(conn, &sql)).await?;
            self.0.extend(new.into_iter().map(|id| (id, None)));
            self.0.extend(found.iter().map(|row| (integer(row, "id"), text(row, "name"))));
        }
        for session in sessions {
            session.push(("application".into(), self.0.get(&integer(session, "id")).cloned().flatten().into()));
        }
        Ok(())
    }
}

/// Turns a rejected query for session details into an empty result, so that the sample is kept. `processlist` and
/// `transactions` read the same views and report the error.
fn or_default<T: Default>(details: Result<T, Error>) -> Result<T, Error> {
    details.or_else(|error| if is_refusal(&error) { Ok(T::default()) } else { Err(error) })
}

/// The sessions that are running a statement, with their wait class. `row_waiters` waited at the last poll.
pub(super) async fn active(
    conn: &mut Conn,
    server: &Server,
    applications: &mut Applications,
    row_waiters: &HashSet<u64>,
) -> Result<Vec<Named>, Error> {
    let shown = if server.has_performance_schema { None } else { shown_statements(conn, server).await? };
    let mut sessions = match shown {
        Some(sessions) => sessions,
        None => rows(conn, &active_sessions_query(server)).await?,
    };
    or_default(add_prepared_texts(conn, server, &mut sessions).await)?;
    or_default(applications.add(conn, server, &mut sessions).await)?;
    // The thread state does not show a wait for a row lock.
    let waiting: HashSet<u64> = match sessions.len() {
        0 => HashSet::new(),
        count if count > LONG_QUEUE && server.flavor == Flavor::Mariadb => row_waiters.clone(),
        _ => {
            let sql =
                "SELECT trx_mysql_thread_id AS id FROM information_schema.INNODB_TRX WHERE trx_state = 'LOCK WAIT'";
            let found = or_default(server.refusals.attempt("row waiters", rows(conn, sql)).await)?;
            found.iter().map(|row| integer(row, "id")).collect()
        }
    };
    for session in &mut sessions {
        let is_waiting = waiting.contains(&integer(session, "id"));
        let state = text(session, "state").unwrap_or_default();
        let (class, event) = match (state_class(&state), text(session, "instrument")) {
            _ if is_waiting => ("lock", "InnoDB row lock".to_owned()),
            ("cpu", Some(instrument)) => (instrument_class(&instrument), instrument),
            (class, _) => (class, state),
        };
        session.extend([("wait_class".into(), class.into()), ("wait_event".into(), event.into())]);
    }
    Ok(sessions)
}

/// The running statements without the temporary table of `information_schema.PROCESSLIST`. `None` if one is too long
/// for that, or if the server is not MariaDB.
async fn shown_statements(conn: &mut Conn, server: &Server) -> Result<Option<Vec<Named>>, Error> {
    if server.flavor != Flavor::Mariadb {
        return Ok(None);
    }
    let mut sessions = shown(conn).await?;
    sessions.retain(is_running);
    sessions.truncate(SESSIONS_MAX);
    let columns = [
        ("id", "id"),
        ("schema_name", "db"),
        ("query", "info"),
        ("state", "state"),
        ("user", "user"),
        ("client", "host"),
    ];
    let renamed = |session: &Named| named(columns.map(|(own, shown)| (own, text(session, shown).into())));
    Ok((!sessions.iter().any(is_shortened)).then(|| sessions.iter().map(renamed).collect()))
}

/// The Performance Schema of MariaDB and MySQL 8.0 has no text for a running prepared statement.
async fn add_prepared_texts(conn: &mut Conn, server: &Server, sessions: &mut [Named]) -> Result<(), Error> {
    let unknown: Vec<_> = sessions.iter_mut().filter(|session| text_ref(session, "query").is_none()).collect();
    if unknown.is_empty() {
        return Ok(());
    }
    let sql = format!(
        "SELECT ID, LEFT(INFO, {STATEMENT_CHARS}) AS query FROM information_schema.PROCESSLIST \
         WHERE COMMAND = 'Execute' LIMIT {SESSIONS_MAX}"
    );
    let found = match shown_statements(conn, server).await? {
        Some(found) => found,
        None => rows(conn, &sql).await?,
    };
    let mut texts: HashMap<_, _> = found.iter().map(|row| (integer(row, "id"), text(row, "query"))).collect();
    for session in unknown {
        session.push(("query".into(), texts.remove(&integer(session, "id")).flatten().into()));
    }
    Ok(())
}

fn active_sessions_query(server: &Server) -> String {
    if !server.has_performance_schema {
        return format!(
            "SELECT `ID`, `DB` AS schema_name, LEFT(`INFO`, {STATEMENT_CHARS}) AS query, `STATE`, `USER`, `HOST` AS client \
             FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND COMMAND IN ('Query', 'Execute') \
             AND INFO IS NOT NULL LIMIT {SESSIONS_MAX}"
        );
    }
    // MariaDB has no digest for a statement until it ends.
    let (digest, statements) = match server.flavor {
        Flavor::Mysql => (
            ", s.DIGEST AS digest",
            "LEFT JOIN performance_schema.events_statements_current s \
             ON s.THREAD_ID = t.THREAD_ID AND s.NESTING_EVENT_LEVEL = 0 AND s.END_EVENT_ID IS NULL",
        ),
        _ => ("", ""),
    };
    // Idle replication threads also have the command Query, but no statement.
    format!(
        "SELECT t.PROCESSLIST_ID AS id, t.PROCESSLIST_DB AS schema_name, t.PROCESSLIST_STATE AS state, \
         t.PROCESSLIST_USER AS user, t.PROCESSLIST_HOST AS client, \
         LEFT(t.PROCESSLIST_INFO, {STATEMENT_CHARS}) AS query, w.EVENT_NAME AS instrument{digest} \
         FROM performance_schema.threads t {statements} \
         LEFT JOIN performance_schema.events_waits_current w ON w.THREAD_ID = t.THREAD_ID AND w.END_EVENT_ID IS NULL \
            AND (w.EVENT_NAME LIKE 'wait/io/file/%' OR w.EVENT_NAME LIKE 'wait/synch/%') \
         WHERE t.PROCESSLIST_ID <> CONNECTION_ID() AND (t.PROCESSLIST_COMMAND = 'Execute' \
            OR t.PROCESSLIST_COMMAND = 'Query' AND t.PROCESSLIST_INFO IS NOT NULL) LIMIT {SESSIONS_MAX}"
    )
}

/// The wait class of a thread state. Waits that the server does not report count as `cpu`.
pub(super) fn state_class(state: &str) -> &'static str {
    let state = state.to_ascii_lowercase();
    let has = |parts: &[&str]| parts.iter().any(|part| state.contains(part));
    match state.as_str() {
        "user sleep" => "sleep",
        "user lock" | "waiting for table flush" => "lock",
        _ if state.starts_with("waiting for") && state.ends_with(" lock") => "lock",
        _ if has(&["commit", "semi-sync", "waiting for binlog"]) && !has(&["committing alter"]) => "commit",
        _ if has(&["to client", "from client", "to net", "from net"]) => "client",
        _ if state.starts_with("waiting") => "other",
        _ => "cpu",
    }
}
