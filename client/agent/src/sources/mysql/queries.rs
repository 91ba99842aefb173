//! The query and required grant for each table, by server flavour.

use unum_proto::schemas;
use unum_proto::schemas::PublishedTable;

use super::session::{Flavor, Server};

/// How a table is filled.
#[derive(Debug)]
pub(super) struct Query {
    pub(super) table: &'static PublishedTable,
    pub(super) sql: Sql,
}

/// A statement whose columns are the table's.
#[derive(Debug)]
pub(super) enum Sql {
    Text(String),
    /// Those columns of a table of `information_schema` that ours has, too: versions differ.
    Columns {
        of: &'static str,
        rest: String,
    },
}

/// What a server is asked for a table; none if it has nothing of the kind.
pub(super) fn of(table: &str, server: &Server, most: usize) -> Option<Query> {
    use Flavor::{Mariadb, Mysql, Tidb};
    let columns = |of, rest: String| Sql::Columns { of, rest };
    let busiest = || format!("WHERE ID <> CONNECTION_ID() ORDER BY COMMAND = 'Sleep', TIME DESC LIMIT {most}");
    let (table, sql) = match (table, server.flavor) {
        ("processlist", Mysql) if server.has_performance_schema && (server.number, server.patch) >= (800, 22) => {
            // The other one locks all sessions while it is read.
            let from = "SELECT ID AS id, USER AS user, HOST AS host, DB AS db, COMMAND AS command, TIME AS time, STATE AS state, \
                        LEFT(INFO, 16384) AS info FROM performance_schema.processlist";
            (&schemas::processlist::TABLE, Sql::Text(format!("{from} {}", busiest())))
        }
        ("processlist", _) => (&schemas::processlist::TABLE, columns("PROCESSLIST", busiest())),
        ("statements_summary", Tidb) => {
            let rest = format!("ORDER BY SUM_LATENCY DESC LIMIT {most}");
            (&schemas::statements_summary::TABLE, columns("STATEMENTS_SUMMARY", rest))
        }
        ("statements_summary", flavor) => {
            (&schemas::statements_summary::TABLE, Sql::Text(digests(flavor == Mysql, most)))
        }
        ("transactions", Tidb) => return None,
        ("transactions", _) => (&schemas::TRANSACTIONS, Sql::Text(format!("{TRANSACTIONS} LIMIT {most}"))),
        ("lock_waits", Mysql) => (&schemas::LOCK_WAITS, Sql::Text(format!("{LOCK_WAITS_MYSQL} LIMIT {most}"))),
        ("lock_waits", Mariadb) => (&schemas::LOCK_WAITS, Sql::Text(format!("{LOCK_WAITS_MARIADB} LIMIT {most}"))),
        ("table_sizes", _) => (&schemas::TABLE_SIZES, Sql::Text(format!("{TABLE_SIZES} LIMIT {most}"))),
        ("memory_usage", Tidb) => (&schemas::MEMORY_USAGE, columns("MEMORY_USAGE", String::new())),
        ("tidb_trx", Tidb) => (&schemas::TIDB_TRX, columns("TIDB_TRX", format!("LIMIT {most}"))),
        ("deadlocks", Tidb) => (&schemas::DEADLOCKS, columns("DEADLOCKS", format!("LIMIT {most}"))),
        _ => return None,
    };
    Some(Query { table, sql })
}

/// Picoseconds are nanoseconds here.
fn digests(has_sample: bool, most: usize) -> String {
    let sample = if has_sample { ", QUERY_SAMPLE_TEXT AS query_sample_text" } else { "" };
    format!(
        "SELECT SCHEMA_NAME AS schema_name, DIGEST AS digest, DIGEST_TEXT AS digest_text, SUBSTRING_INDEX(DIGEST_TEXT, ' ', 1) AS stmt_type, \
         COUNT_STAR AS exec_count, SUM_ERRORS AS sum_errors, SUM_WARNINGS AS sum_warnings, SUM_TIMER_WAIT DIV 1000 AS sum_latency, \
         MAX_TIMER_WAIT DIV 1000 AS max_latency, MIN_TIMER_WAIT DIV 1000 AS min_latency, AVG_TIMER_WAIT DIV 1000 AS avg_latency, \
         SUM_LOCK_TIME DIV 1000 AS sum_lock_time, SUM_ROWS_EXAMINED AS sum_rows_examined, \
         SUM_ROWS_SENT / GREATEST(COUNT_STAR, 1) AS avg_result_rows, SUM_ROWS_AFFECTED / GREATEST(COUNT_STAR, 1) AS avg_affected_rows, \
         UNIX_TIMESTAMP(FIRST_SEEN) AS first_seen, UNIX_TIMESTAMP(LAST_SEEN) AS last_seen{sample} \
         FROM performance_schema.events_statements_summary_by_digest ORDER BY SUM_TIMER_WAIT DESC LIMIT {most}"
    )
}

/// InnoDB reports times in the system's time zone, whatever the session's is.
const TRANSACTIONS: &str = "SELECT t.trx_id AS id, t.trx_mysql_thread_id AS session_id, p.USER AS user, t.trx_state AS state, \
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

/// Every other holder of a lock on the object is listed, as in `sys.schema_table_lock_waits`. Without the metadata lock
/// instrument, only the waiting session is known.
pub(super) const METADATA_LOCK_WAITS: &str = "SELECT DISTINCT w.ID AS waiting_id, b.PROCESSLIST_ID AS blocking_id, w.TIME AS seconds, \
    COALESCE(CONCAT(p.OBJECT_SCHEMA, '.', p.OBJECT_NAME), p.OBJECT_SCHEMA, p.OBJECT_TYPE) AS object, \
    CONCAT_WS(' ', 'METADATA', p.LOCK_TYPE) AS mode, LEFT(w.INFO, 16384) AS waiting_query, b.PROCESSLIST_INFO AS blocking_query \
    FROM information_schema.PROCESSLIST w LEFT JOIN performance_schema.threads t ON t.PROCESSLIST_ID = w.ID \
    LEFT JOIN performance_schema.metadata_locks p ON p.OWNER_THREAD_ID = t.THREAD_ID AND p.LOCK_STATUS = 'PENDING' \
    LEFT JOIN performance_schema.metadata_locks g ON g.LOCK_STATUS = 'GRANTED' AND g.OWNER_THREAD_ID <> p.OWNER_THREAD_ID \
        AND g.OBJECT_TYPE = p.OBJECT_TYPE AND g.OBJECT_SCHEMA <=> p.OBJECT_SCHEMA AND g.OBJECT_NAME <=> p.OBJECT_NAME \
    LEFT JOIN performance_schema.threads b ON b.THREAD_ID = g.OWNER_THREAD_ID \
    WHERE w.STATE LIKE 'Waiting for % lock' AND w.STATE <> 'Waiting for table level lock'";

const TABLE_SIZES: &str = "SELECT TABLE_SCHEMA AS schema_name, TABLE_NAME AS table_name, ENGINE AS engine, TABLE_ROWS AS row_count, \
    DATA_LENGTH AS data_bytes, INDEX_LENGTH AS index_bytes, DATA_LENGTH + INDEX_LENGTH AS total_bytes \
    FROM information_schema.TABLES \
    WHERE TABLE_TYPE IN ('BASE TABLE', 'SYSTEM VERSIONED') AND TABLE_SCHEMA NOT IN ('mysql', 'sys', 'performance_schema', 'information_schema') \
    ORDER BY DATA_LENGTH + INDEX_LENGTH DESC";

/// What mends it when a table is refused, as SQL to paste.
pub(super) fn grant(table: &str, server: &Server) -> String {
    let user = &server.user;
    let privilege = match (table, server.flavor) {
        ("statements_summary", Flavor::Mysql | Flavor::Mariadb) => "SELECT ON performance_schema.*",
        ("lock_waits", Flavor::Mysql | Flavor::Mariadb) if server.sees_all => "SELECT ON performance_schema.*",
        ("slow_query", Flavor::Mysql | Flavor::Mariadb) => "SELECT ON mysql.slow_log",
        ("replication", Flavor::Mariadb) => "SLAVE MONITOR ON *.*",
        ("replication", _) => "REPLICATION CLIENT ON *.*",
        _ => "PROCESS ON *.*",
    };
    format!("GRANT {privilege} TO {user};")
}
