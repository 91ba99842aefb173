//! Lock waits and session samples.
//!
//! A server publishes the waits of its own sessions. The holder may be on any server of the cluster. The tables that
//! ask every TiKV or every TiDB server are read only while a session may be waiting.

use std::collections::{BTreeSet, HashMap};
use std::sync::LazyLock;

use mysql_async::{Conn, Error};
use regex::Regex;

use super::storage::{self, Storage};
use crate::engines::mysql::session::{TEXT_CHARS, error_text, is_forbidden, is_refusal, rows};
use crate::engines::tidb::address;
use crate::readers::rows::{Named, number, text, text_ref};
use crate::readers::samples::{SESSIONS_MAX, STATEMENT_CHARS};
use crate::source::Missing;

const TABLE: &str = "lock_waits";

const IS_ACTIVE: &str = "ID <> CONNECTION_ID() AND COMMAND IN ('Query', 'Execute')";

/// TiDB's metadata lock view and its base tables. The view runs with its reader's privileges, so the agent needs a
/// grant on all of them.
const METADATA_TABLES: [&str; 3] = ["tidb_mdl_view", "tidb_mdl_info", "tidb_ddl_job"];

static DDL: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r"(?is)^(\s|/\*.*?\*/|(--|#)[^\n]*\n)*(alter|create|drop|rename|truncate)\s").expect("a valid pattern")
});

#[derive(Debug, Default)]
pub(super) struct Locks {
    /// The ID and digest of each session that waited for a metadata lock at the last poll.
    metadata_waiters: BTreeSet<[Option<String>; 2]>,
    excluded: Excluded,
}

/// The kinds of wait that this poll's earlier tables have ruled out.
#[derive(Debug, Default)]
struct Excluded {
    row_waits: bool,
    metadata_waits: bool,
}

impl Locks {
    pub(super) fn begin_poll(&mut self) {
        self.excluded = Excluded::default();
    }

    /// Notes whether the complete `rows` of another table rule out a kind of wait, which can save a query.
    pub(super) fn observe(&mut self, table: &str, rows: &[Named]) {
        match table {
            "processlist" => self.excluded.metadata_waits = !rows.iter().any(|row| is_ddl(row, "info")),
            "transactions" => self.excluded.row_waits = !rows.iter().any(is_waiting),
            _ => {}
        }
    }

    pub(super) async fn active_sessions(&self, conn: &mut Conn) -> Result<Vec<Named>, Error> {
        let sql = format!(
            "SELECT ID, DB AS schema_name, USER, HOST AS client, NULLIF(DIGEST, '') AS digest, \
             LEFT(INFO, {STATEMENT_CHARS}) AS query FROM information_schema.PROCESSLIST \
             WHERE {IS_ACTIVE} AND INFO IS NOT NULL LIMIT {SESSIONS_MAX}"
        );
        let mut sessions = rows(conn, &sql).await?;
        // Join in the agent. Merely planning an SQL join would cost as much as this second query, even when there are
        // no sessions.
        if let Some(ids) = id_list(&sessions, "id") {
            let sql =
                format!("SELECT SESSION_ID AS id, STATE FROM information_schema.TIDB_TRX WHERE SESSION_ID IN ({ids})");
            join(&mut sessions, &rows(conn, &sql).await?, "id");
        }
        for session in &mut sessions {
            let (class, event) = match text_ref(session, "state") {
                Some("LockWaiting") => ("lock", "row lock"),
                Some("Committing") => ("commit", "commit"),
                _ if self.metadata_waiters.contains(&[text(session, "id"), text(session, "digest")]) => {
                    ("lock", "metadata lock")
                }
                _ => ("cpu", ""),
            };
            session.extend([("wait_class".into(), class.into()), ("wait_event".into(), event.into())]);
        }
        Ok(sessions)
    }

    /// Reads the lock waits, and adds any details that the server denies to `missing`.
    pub(super) async fn waits(
        &mut self,
        conn: &mut Conn,
        user: &str,
        storage: &Storage,
        most: usize,
        missing: &mut Vec<Missing>,
    ) -> Result<Vec<Named>, Error> {
        self.metadata_waiters.clear();
        if self.excluded.row_waits && self.excluded.metadata_waits {
            return Ok(Vec::new());
        }
        let sql = format!(
            "SELECT p.ID AS waiting_id, t.ID AS waiting_transaction, p.DIGEST AS digest, t.STATE AS state, \
             LEFT(p.INFO, {TEXT_CHARS}) AS waiting_query, p.TIME AS running_s, \
             UNIX_TIMESTAMP(NOW(6)) - UNIX_TIMESTAMP(t.WAITING_START_TIME) AS seconds \
             FROM information_schema.PROCESSLIST p LEFT JOIN information_schema.TIDB_TRX t ON t.SESSION_ID = p.ID \
             WHERE p.{IS_ACTIVE} AND (t.STATE = 'LockWaiting' OR p.TIME > 0) ORDER BY p.TIME DESC LIMIT {most}"
        );
        let (waiters, mut ddl): (Vec<_>, Vec<_>) = rows(conn, &sql).await?.into_iter().partition(is_waiting);
        ddl.retain(|session| is_ddl(session, "waiting_query"));

        if storage.is_down() && !(waiters.is_empty() && ddl.is_empty()) {
            missing.push(storage::missing(TABLE));
            return Ok(waiters);
        }
        let mut waits = row_waits(conn, waiters, missing).await?;
        match metadata_waits(conn, &ddl, most, missing).await {
            Ok(found) => {
                self.metadata_waiters.extend(found.iter().map(|wait| [text(wait, "waiting_id"), text(wait, "digest")]));
                waits.extend(found);
            }
            Err(error) if is_refusal(&error) => {
                let grants = METADATA_TABLES.map(|table| format!("GRANT SELECT ON mysql.{table} TO {user};"));
                let why = format!("metadata locks are not visible: {}", error_text(&error));
                missing.push(match is_forbidden(&error) {
                    true => Missing::denied(TABLE, why, grants.join(" ")),
                    false => Missing::new(TABLE, why, ""),
                });
            }
            Err(error) => return Err(error),
        }
        Ok(waits)
    }
}

fn is_waiting(transaction: &Named) -> bool {
    text_ref(transaction, "state") == Some("LockWaiting")
}

fn is_ddl(session: &Named, column: &str) -> bool {
    text_ref(session, column).is_some_and(|query| DDL.is_match(query))
}

/// The numbers in a column, as an SQL list; none if it is empty.
fn id_list<'a>(rows: impl IntoIterator<Item = &'a Named>, column: &str) -> Option<String> {
    let ids: BTreeSet<u64> = rows.into_iter().filter_map(|row| text_ref(row, column)?.parse().ok()).collect();
    (!ids.is_empty()).then(|| ids.iter().map(u64::to_string).collect::<Vec<_>>().join(", "))
}

/// Adds to each row the columns of the row of `others` that has the same `column`.
fn join(rows: &mut [Named], others: &[Named], column: &str) {
    let others: HashMap<_, _> = others.iter().filter_map(|row| Some((text_ref(row, column)?, row))).collect();
    for row in rows {
        let other = text_ref(row, column).and_then(|key| others.get(key).map(|other| other.to_vec()));
        row.extend(other.unwrap_or_default());
    }
}

/// The table that a `KEY_INFO` names. The rest of it has the row's values.
pub(super) fn locked_table(row: &Named) -> Option<String> {
    let info: serde_json::Value = serde_json::from_str(text_ref(row, "key_info")?).ok()?;
    Some(format!("{}.{}", info["db_name"].as_str()?, info["table_name"].as_str()?))
}

async fn row_waits(conn: &mut Conn, waiters: Vec<Named>, missing: &mut Vec<Missing>) -> Result<Vec<Named>, Error> {
    let Some(ids) = id_list(&waiters, "waiting_transaction") else { return Ok(Vec::new()) };
    let sql = format!(
        "SELECT `KEY`, KEY_INFO, TRX_ID AS waiting_transaction, CURRENT_HOLDING_TRX_ID AS blocking_transaction \
         FROM information_schema.DATA_LOCK_WAITS WHERE TRX_ID IN ({ids}) LIMIT {SESSIONS_MAX}"
    );
    let mut waits = rows(conn, &sql).await?;
    join(&mut waits, &waiters, "waiting_transaction");
    for wait in &mut waits {
        wait.extend([("object".into(), locked_table(wait).into()), ("mode".into(), "X".into())]);
    }
    add_holders(conn, &mut waits, ("ID", "blocking_transaction"), missing).await?;
    Ok(waits)
}

/// Reads the metadata lock waits of the sessions in `ddl`. `tidb_mdl_view` has a DDL job's statement but not its
/// session, so jobs are matched to sessions by statement text.
async fn metadata_waits(
    conn: &mut Conn,
    ddl: &[Named],
    most: usize,
    missing: &mut Vec<Missing>,
) -> Result<Vec<Named>, Error> {
    if ddl.is_empty() {
        return Ok(Vec::new());
    }
    let sql = format!(
        "SELECT CONCAT(db_name, '.', table_name) AS object, 'METADATA' AS mode, LEFT(`query`, {TEXT_CHARS}) AS job, \
         session_id AS blocking_id FROM mysql.tidb_mdl_view LIMIT {most}"
    );
    let with_waiter = |lock: Named| {
        let job = text_ref(&lock, "job")?.trim().trim_end_matches(';');
        let waiter =
            ddl.iter().find(|session| text_ref(session, "waiting_query").is_some_and(|own| own.contains(job)))?;
        let is_own = text_ref(waiter, "waiting_id") == text_ref(&lock, "blocking_id");
        // Drop the transaction ID, because `information_schema.data_lock_waits` would otherwise list this metadata lock
        // wait.
        let waiter = waiter.iter().filter(|(name, _)| name != "waiting_transaction").cloned();
        (!is_own).then(|| waiter.chain(lock).collect())
    };
    let mut waits: Vec<Named> = rows(conn, &sql).await?.into_iter().filter_map(with_waiter).collect();
    add_holders(conn, &mut waits, ("SESSION_ID", "blocking_id"), missing).await?;
    for wait in &mut waits {
        // Cap the wait at the blocking transaction's age, because a long index build may have started well before that
        // transaction.
        let seconds = number(wait, "running_s").zip(number(wait, "holder_age_s")).map(|(a, b)| a.min(b));
        wait.push(("seconds".into(), seconds.into()));
    }
    Ok(waits)
}

/// Adds each lock holder's session and last statement to `waits`, by joining `column` of `waits` with the `key` column
/// of `TIDB_TRX`.
async fn add_holders(
    conn: &mut Conn,
    waits: &mut [Named],
    (key, column): (&str, &str),
    missing: &mut Vec<Missing>,
) -> Result<(), Error> {
    for (table, instance) in [("TIDB_TRX", "NULL"), ("CLUSTER_TIDB_TRX", "INSTANCE")] {
        let unknown = waits.iter().filter(|wait| text_ref(wait, "holder_age_s").is_none());
        let Some(ids) = id_list(unknown, column) else { break };
        let sql = format!(
            "SELECT ID AS blocking_transaction, SESSION_ID AS blocking_id, {instance} AS status_address, \
             UNIX_TIMESTAMP(NOW(6)) - UNIX_TIMESTAMP(START_TIME) AS holder_age_s, \
             TIDB_DECODE_SQL_DIGESTS(ALL_SQL_DIGESTS, {STATEMENT_CHARS}) AS statements \
             FROM information_schema.{table} WHERE {key} IN ({ids})"
        );
        match holders(conn, &sql).await {
            Err(error) if is_refusal(&error) => {
                missing.push(Missing::new(TABLE, format!("cannot find the lock holders: {}", error_text(&error)), ""));
            }
            holders => join(waits, &holders?, column),
        }
    }
    Ok(())
}

async fn holders(conn: &mut Conn, sql: &str) -> Result<Vec<Named>, Error> {
    let mut holders = rows(conn, sql).await?;
    for holder in &mut holders {
        let statements = text_ref(holder, "statements").and_then(|list| serde_json::from_str(list).ok());
        let last = statements.and_then(|mut list: Vec<Option<String>>| list.pop()?);
        holder.push(("blocking_query".into(), last.into()));
    }
    if holders.iter().any(|holder| text_ref(holder, "status_address").is_some()) {
        let mut servers = rows(conn, "SELECT IP, PORT, STATUS_PORT FROM information_schema.TIDB_SERVERS_INFO").await?;
        for server in &mut servers {
            let at = |port| Some(address(text_ref(server, "ip")?, text_ref(server, port)?));
            *server = vec![
                ("status_address".into(), at("status_port").into()),
                ("blocking_instance".into(), at("port").into()),
            ];
        }
        join(&mut holders, &servers, "status_address");
    }
    Ok(holders)
}
