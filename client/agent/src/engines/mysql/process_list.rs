//! The sessions of a server, which are read once per poll for all tables that need them.
//!
//! MariaDB creates a temporary table on disk for each read of `information_schema.PROCESSLIST`, so that view is read
//! only for what `SHOW PROCESSLIST` lacks. `SHOW FULL PROCESSLIST` would copy statements of any length.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use mysql_async::{Conn, Error};

use super::flavor::Flavor;
use super::session::{Server, TEXT_CHARS, integer, is_refusal, rows};
use super::sessions::state_class;
use crate::readers::rows::{Named, text, text_ref};

/// `SHOW PROCESSLIST` truncates statements to this many bytes, and `performance_schema.threads` to the second number.
/// A character that does not fit makes the text up to three bytes shorter.
const SHOWN_BYTES_MAX: usize = 100;
const THREAD_BYTES_MAX: usize = 1024;

const THREAD_TEXTS: &str = "SELECT PROCESSLIST_ID AS id, PROCESSLIST_INFO AS info FROM performance_schema.threads \
    WHERE PROCESSLIST_ID IS NOT NULL AND PROCESSLIST_COMMAND <> 'Sleep' AND PROCESSLIST_INFO IS NOT NULL";

#[derive(Debug)]
pub(super) struct ProcessList {
    sessions: Option<Vec<Named>>,
    /// Whether MariaDB's view is read at every poll, as earlier releases did.
    is_always_detailed: bool,
}

impl ProcessList {
    pub(super) fn new(is_always_detailed: bool) -> Self {
        Self { sessions: None, is_always_detailed }
    }

    /// Starts a new poll.
    pub(super) fn expire(&mut self) {
        self.sessions = None;
    }

    /// At most `most` sessions, the longest-running first. `row_waiters` are known to wait for a row lock.
    pub(super) async fn current(
        &mut self,
        conn: &mut Conn,
        server: &Server,
        row_waiters: &HashSet<u64>,
        most: usize,
    ) -> Result<&[Named], Error> {
        let sessions = match self.sessions.take() {
            Some(sessions) => sessions,
            None if self.is_always_detailed && server.flavor == Flavor::Mariadb => {
                rows(conn, &query(server, "information_schema", most)).await?
            }
            None => read(conn, server, row_waiters, most).await?,
        };
        Ok(self.sessions.insert(sessions).as_slice())
    }
}

async fn read(conn: &mut Conn, server: &Server, row_waiters: &HashSet<u64>, most: usize) -> Result<Vec<Named>, Error> {
    if server.flavor == Flavor::Mariadb {
        let mut sessions = shown(conn).await?;
        // Only the view has a statement's memory and progress, which matter once it has worked for a while.
        let is_working = |session: &Named| {
            is_running(session)
                && integer(session, "time") > 0
                && !matches!(state_class(text_ref(session, "state").unwrap_or_default()), "lock" | "sleep")
                && !row_waiters.contains(&integer(session, "id"))
        };
        if !sessions.iter().any(is_working) && extend_texts(conn, server, &mut sessions).await? {
            sessions.sort_by_cached_key(|session| (is_idle(session), Reverse(integer(session, "time"))));
            sessions.truncate(most);
            return Ok(sessions);
        }
    } else if server.has_processlist_table() {
        // Unlike the older view, this one does not lock all sessions while it is read.
        let sql = query(server, "performance_schema", most);
        match server.refusals.attempt("performance_schema.processlist", rows(conn, &sql)).await {
            Err(error) if is_refusal(&error) => {}
            result => return result,
        }
    }
    rows(conn, &query(server, "information_schema", most)).await
}

fn query(server: &Server, schema: &str, most: usize) -> String {
    let more =
        if server.flavor == Flavor::Mariadb { ", MEMORY_USED AS mem, EXAMINED_ROWS AS rows_examined" } else { "" };
    let busiest = busiest_sessions(most);
    format!(
        "SELECT ID, USER, HOST, DB, COMMAND, TIME, STATE, LEFT(INFO, {TEXT_CHARS}) AS info{more} FROM {schema}.processlist {busiest}"
    )
}

/// The clauses that select the longest-running sessions from a process list.
pub(super) fn busiest_sessions(most: usize) -> String {
    format!("WHERE ID <> CONNECTION_ID() ORDER BY COMMAND = 'Sleep', TIME DESC LIMIT {most}")
}

/// The other sessions in `SHOW PROCESSLIST`.
pub(super) async fn shown(conn: &mut Conn) -> Result<Vec<Named>, Error> {
    // The driver's connection ID may be that of a proxy, so the comment identifies this session.
    const SHOW: &str = "SHOW /* unum */ PROCESSLIST";
    let mut sessions = rows(conn, SHOW).await?;
    sessions.retain(|session| text_ref(session, "info") != Some(SHOW));
    Ok(sessions)
}

/// Whether [`shown`] may have truncated the session's statement.
pub(super) fn is_shortened(session: &Named) -> bool {
    text_ref(session, "info").is_some_and(|info| info.len() >= SHOWN_BYTES_MAX - 3)
}

pub(super) fn is_running(session: &Named) -> bool {
    matches!(text_ref(session, "command"), Some("Query" | "Execute")) && text_ref(session, "info").is_some()
}

pub(super) fn is_idle(session: &Named) -> bool {
    text_ref(session, "command") == Some("Sleep")
}

/// Replaces truncated statements with the Performance Schema's longer text. Returns false if that is not readable,
/// as for a prepared statement.
async fn extend_texts(conn: &mut Conn, server: &Server, sessions: &mut [Named]) -> Result<bool, Error> {
    if !sessions.iter().any(is_shortened) {
        return Ok(true);
    }
    let is_prepared = |session: &Named| is_shortened(session) && text_ref(session, "command") == Some("Execute");
    if !server.has_performance_schema || sessions.iter().any(is_prepared) {
        return Ok(false);
    }
    let texts = match server.refusals.attempt("performance_schema.threads", rows(conn, THREAD_TEXTS)).await {
        Err(error) if is_refusal(&error) => return Ok(false),
        texts => texts?,
    };
    let mut texts: HashMap<u64, String> =
        texts.iter().filter_map(|row| Some((integer(row, "id"), text(row, "info")?))).collect();
    for session in sessions.iter_mut().filter(|session| is_shortened(session)) {
        // The session may have begun another statement meanwhile.
        let prefix = text(session, "info").unwrap_or_default();
        let intact = &prefix[..prefix.floor_char_boundary(SHOWN_BYTES_MAX - 3)];
        let longer = texts.remove(&integer(session, "id")).filter(|info| info.starts_with(intact));
        let is_cut = longer.as_ref().is_none_or(|info| info.len() >= THREAD_BYTES_MAX - 3);
        session.retain(|(name, _)| name != "info");
        session.extend([("info".into(), longer.unwrap_or(prefix).into()), ("cut".into(), is_cut.into())]);
    }
    Ok(true)
}

/// The sessions that send the binary log to a replica.
pub(super) fn replicas(sessions: &[Named]) -> impl Iterator<Item = &Named> {
    sessions.iter().filter(|session| text_ref(session, "command").is_some_and(|name| name.starts_with("Binlog Dump")))
}
