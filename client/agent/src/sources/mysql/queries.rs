//! The queries for sessions, transactions, locks and table sizes.

use super::flavor::Flavor;
use super::session::{Server, TEXT_CHARS};

/// The sessions in the `PROCESSLIST` table of this schema.
pub(super) fn processlist(server: &Server, schema: &str, most: usize) -> String {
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

pub(super) fn row_lock_waits(server: &Server) -> &'static str {
    if server.flavor == Flavor::Mariadb { LOCK_WAITS_MARIADB } else { LOCK_WAITS_MYSQL }
}

/// Selects the open InnoDB transactions, oldest first. InnoDB reports times in the system time zone, regardless of the
/// session's.
pub(super) const TRANSACTIONS: &str = "SELECT t.trx_id AS id, t.trx_mysql_thread_id AS session_id, p.USER AS user, t.trx_state AS state, \
    UNIX_TIMESTAMP() - TIMESTAMPDIFF(SECOND, t.trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')) AS started_at, \
    TIMESTAMPDIFF(SECOND, t.trx_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')) AS seconds, \
    t.trx_isolation_level AS isolation, t.trx_rows_locked AS rows_locked, t.trx_rows_modified AS rows_modified, t.trx_query AS query \
    FROM information_schema.INNODB_TRX t LEFT JOIN information_schema.PROCESSLIST p ON p.ID = t.trx_mysql_thread_id \
    ORDER BY t.trx_started";

const LOCK_WAITS_MARIADB: &str = "SELECT r.trx_mysql_thread_id AS waiting_id, b.trx_mysql_thread_id AS blocking_id, \
    TIMESTAMPDIFF(SECOND, r.trx_wait_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')) AS seconds, REPLACE(l.lock_table, '`', '') AS object, l.lock_mode AS mode, \
    r.trx_query AS waiting_query, b.trx_query AS blocking_query \
    FROM information_schema.INNODB_LOCK_WAITS w \
    JOIN information_schema.INNODB_TRX r ON r.trx_id = w.requesting_trx_id \
    JOIN information_schema.INNODB_TRX b ON b.trx_id = w.blocking_trx_id \
    JOIN information_schema.INNODB_LOCKS l ON l.lock_id = w.requested_lock_id";

const LOCK_WAITS_MYSQL: &str = "SELECT r.trx_mysql_thread_id AS waiting_id, b.trx_mysql_thread_id AS blocking_id, \
    TIMESTAMPDIFF(SECOND, r.trx_wait_started, CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', 'SYSTEM')) AS seconds, CONCAT(l.OBJECT_SCHEMA, '.', l.OBJECT_NAME) AS object, l.LOCK_MODE AS mode, \
    r.trx_query AS waiting_query, b.trx_query AS blocking_query \
    FROM performance_schema.data_lock_waits w \
    JOIN information_schema.INNODB_TRX r ON r.trx_id = w.REQUESTING_ENGINE_TRANSACTION_ID \
    JOIN information_schema.INNODB_TRX b ON b.trx_id = w.BLOCKING_ENGINE_TRANSACTION_ID \
    JOIN performance_schema.data_locks l ON l.ENGINE_LOCK_ID = w.REQUESTING_ENGINE_LOCK_ID";

/// Selects metadata lock waits. Every other session that holds a lock on the object is listed as a blocker, as in
/// `sys.schema_table_lock_waits`. Without the metadata lock instrument, only the waiting session is known.
pub(super) const METADATA_LOCK_WAITS: &str = "SELECT DISTINCT w.ID AS waiting_id, b.PROCESSLIST_ID AS blocking_id, w.TIME AS seconds, \
    COALESCE(CONCAT(p.OBJECT_SCHEMA, '.', p.OBJECT_NAME), p.OBJECT_SCHEMA, p.OBJECT_TYPE) AS object, \
    CONCAT_WS(' ', 'METADATA', p.LOCK_TYPE) AS mode, LEFT(w.INFO, 16384) AS waiting_query, b.PROCESSLIST_INFO AS blocking_query \
    FROM information_schema.PROCESSLIST w LEFT JOIN performance_schema.threads t ON t.PROCESSLIST_ID = w.ID \
    LEFT JOIN performance_schema.metadata_locks p ON p.OWNER_THREAD_ID = t.THREAD_ID AND p.LOCK_STATUS = 'PENDING' \
    LEFT JOIN performance_schema.metadata_locks g ON g.LOCK_STATUS = 'GRANTED' AND g.OWNER_THREAD_ID <> p.OWNER_THREAD_ID \
        AND g.OBJECT_TYPE = p.OBJECT_TYPE AND g.OBJECT_SCHEMA <=> p.OBJECT_SCHEMA AND g.OBJECT_NAME <=> p.OBJECT_NAME \
    LEFT JOIN performance_schema.threads b ON b.THREAD_ID = g.OWNER_THREAD_ID \
    WHERE w.STATE LIKE 'Waiting for % lock' AND w.STATE <> 'Waiting for table level lock'";

pub(super) const TABLE_SIZES: &str = "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name, ENGINE AS engine, TABLE_ROWS AS row_count, \
    DATA_LENGTH AS data_bytes, INDEX_LENGTH AS index_bytes, DATA_LENGTH + INDEX_LENGTH AS total_bytes \
    FROM information_schema.TABLES \
    WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND TABLE_SCHEMA NOT IN ('mysql', 'sys', 'performance_schema', 'information_schema') \
    ORDER BY DATA_LENGTH + INDEX_LENGTH DESC";
