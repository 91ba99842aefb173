//! Builds `lock_waits` from row locks and metadata locks, with a number of rows that is linear in the waiters.

mod metadata;
mod queues;
mod row_locks;

use std::collections::{BTreeSet, HashMap};

use mysql_async::Error;

pub(super) use self::row_locks::RowLocks;
use super::gaps::Parts;
use super::process_list::is_idle;
use super::session::{id_list, integer};
use super::transactions::Transactions;
use crate::readers::lock_chains;
use crate::readers::rows::{Named, text_ref};
use crate::readers::samples::SESSIONS_MAX;

/// The states of sessions that wait for another session, with their `mode` in `lock_waits`.
const UNLISTED_WAITS: [(&str, &str); 3] =
    [("Waiting for table flush", "FLUSH"), ("Waiting for table level lock", "TABLE"), ("User lock", "USER")];

/// A session that waits for a lock, and one that blocks it.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Wait {
    waiter: u64,
    /// `None` if it is unknown.
    blocker: Option<u64>,
    seconds: u64,
    object: Option<String>,
    mode: Option<String>,
}

impl Wait {
    fn into_row(self) -> Named {
        vec![
            ("waiting_id".into(), self.waiter.into()),
            ("blocking_id".into(), self.blocker.into()),
            ("seconds".into(), self.seconds.into()),
            ("object".into(), self.object.into()),
            ("mode".into(), self.mode.into()),
        ]
    }
}

/// The first `most` rows of `lock_waits`, or `None` if an empty table would wrongly claim that no session is waiting.
pub(super) async fn read(
    parts: &mut Parts<'_>,
    sessions: &[Named],
    transactions: &mut Transactions,
    row_locks: &mut RowLocks,
    most: usize,
) -> Result<Option<Vec<Named>>, Error> {
    let reported = parts.missing.len();
    let mut waits = metadata::waits(parts, sessions).await?;
    let snapshot = transactions.current(parts, sessions, most.max(SESSIONS_MAX)).await;
    let snapshot = if waits.is_empty() { snapshot? } else { parts.or_missing("row locks", snapshot)? };
    match snapshot {
        Some(snapshot) => waits.extend(row_locks.waits(parts, snapshot).await?),
        None if waits.is_empty() => return Ok(None),
        None => {}
    }
    waits.extend(of_stalled_blockers(&waits, sessions));
    let open = snapshot.map(|snapshot| snapshot.transactions.as_slice()).unwrap_or_default();
    let is_complete = parts.missing.len() == reported
        && open.len() < SESSIONS_MAX
        && sessions.get(SESSIONS_MAX - 1).is_none_or(is_idle)
        && waits.iter().all(|wait| wait.blocker.is_some());
    let mut rows = lock_chains::link(waits.into_iter().map(Wait::into_row).collect(), is_complete);
    rows.truncate(most);
    add_statements(parts, &mut rows, sessions, open).await?;
    Ok(Some(rows))
}

/// The waits of blockers that are themselves held up, but not by a lock whose holder the server lists. Without them,
/// such a session would count as the head of its chain.
fn of_stalled_blockers(waits: &[Wait], sessions: &[Named]) -> Vec<Wait> {
    let mut heads: BTreeSet<u64> = waits.iter().filter_map(|wait| wait.blocker).collect();
    for wait in waits {
        heads.remove(&wait.waiter);
    }
    let wait_of = |session: &Named| {
        let (waiter, state) = (integer(session, "id"), text_ref(session, "state")?);
        let (_, mode) = UNLISTED_WAITS.into_iter().find(|(known, _)| *known == state && heads.contains(&waiter))?;
        Some(Wait { waiter, blocker: None, seconds: integer(session, "time"), object: None, mode: Some(mode.into()) })
    };
    sessions.iter().filter_map(wait_of).collect()
}

/// Adds the statements of both sessions. An idle blocker gets its last one.
async fn add_statements(
    parts: &mut Parts<'_>,
    waits: &mut [Named],
    sessions: &[Named],
    transactions: &[Named],
) -> Result<(), Error> {
    fn texts<'a>(rows: &'a [Named], id: &str, text: &str) -> HashMap<u64, &'a str> {
        rows.iter().filter_map(|row| Some((integer(row, id), text_ref(row, text)?))).collect()
    }
    let mut statements = texts(sessions, "id", "info");
    statements.extend(texts(transactions, "session_id", "query"));
    let blockers = waits.iter().filter_map(|wait| lock_chains::id(wait, "blocking_id"));
    let idle: BTreeSet<u64> = blockers.filter(|id| !statements.contains_key(id)).collect();
    let mut last = Vec::new();
    if !idle.is_empty() && parts.server.has_performance_schema {
        let sql = format!(
            "SELECT t.PROCESSLIST_ID AS id, s.SQL_TEXT AS query FROM performance_schema.threads t \
             JOIN performance_schema.events_statements_current s USING (THREAD_ID) WHERE t.PROCESSLIST_ID IN ({})",
            id_list(idle)
        );
        last = parts.optional("the statements of idle lock holders", &sql).await?;
    }
    let last = texts(&last, "id", "query");
    for wait in waits {
        for (id, column) in [("waiting_id", "waiting_query"), ("blocking_id", "blocking_query")] {
            let statement = lock_chains::id(wait, id).and_then(|id| statements.get(&id).or(last.get(&id)).copied());
            wait.push((column.into(), statement.map(str::to_owned).into()));
        }
    }
    Ok(())
}
