//! The PostgreSQL query for each table.

use std::time::Duration;

use unum_proto::schemas;
use unum_proto::schemas::PublishedTable;

/// A statement whose columns are the table's.
#[derive(Debug)]
pub(super) struct Query {
    pub(super) table: &'static PublishedTable,
    pub(super) sql: String,
}

/// What a server of that version is asked for a table; none if it has nothing of the kind.
pub(super) fn of(table: &str, version: u32, most: usize) -> Option<Query> {
    let (table, sql) = match table {
        "processlist" => (&schemas::processlist::TABLE, processlist(version, most)),
        "statements_summary" => (&schemas::statements_summary::TABLE, digests(version, most)),
        "replication" => (&schemas::REPLICATION, REPLICATION.to_owned()),
        "transactions" => (&schemas::TRANSACTIONS, format!("{TRANSACTIONS} LIMIT {most}")),
        "lock_waits" => (&schemas::LOCK_WAITS, format!("{LOCK_WAITS} LIMIT {most}")),
        "table_sizes" => (&schemas::TABLE_SIZES, format!("{TABLE_SIZES} LIMIT {most}")),
        _ => return None,
    };
    Some(Query { table, sql })
}

fn processlist(version: u32, most: usize) -> String {
    // Of a session that does nothing `query` is the statement before.
    let digest = if version >= 140_000 { ", query_id::text AS digest" } else { "" };
    format!(
        "SELECT pid AS id, usename AS \"user\", coalesce(host(client_addr), 'local') AS host, datname AS db, backend_type AS command, \
         extract(epoch FROM now() - coalesce(CASE WHEN state = 'active' THEN query_start ELSE state_change END, backend_start))::bigint AS time, \
         state, CASE WHEN state = 'active' THEN query END AS info, CASE WHEN wait_event IS NOT NULL THEN wait_event_type || ': ' || wait_event END AS wait, \
         nullif(application_name, '') AS application, extract(epoch FROM now() - xact_start) AS transaction_s, \
         CASE WHEN wait_event_type = 'Lock' THEN nullif(array_to_string(pg_blocking_pids(pid), ','), '') END AS blocked_by{digest} \
         FROM pg_stat_activity WHERE pid <> pg_backend_pid() ORDER BY state = 'active' DESC, query_start LIMIT {most}"
    )
}

/// Statements that run for long now.
pub(super) fn slow(than: Duration, most: usize) -> String {
    format!(
        "SELECT pid || ' ' || query_start AS key, extract(epoch FROM clock_timestamp()) AS time, usename AS \"user\", \
         coalesce(host(client_addr), 'local') AS host, pid AS conn_id, extract(epoch FROM clock_timestamp() - query_start) AS query_time, \
         datname AS db, query FROM pg_stat_activity \
         WHERE state = 'active' AND backend_type = 'client backend' AND pid <> pg_backend_pid() \
         AND clock_timestamp() - query_start >= interval '{} ms' ORDER BY query_start LIMIT {most}",
        than.as_millis()
    )
}

/// Milliseconds are nanoseconds here.
fn digests(version: u32, most: usize) -> String {
    let (total, mean, least, longest) = match version >= 130_000 {
        true => ("total_exec_time", "mean_exec_time", "min_exec_time", "max_exec_time"),
        false => ("total_time", "mean_time", "min_time", "max_time"),
    };
    format!(
        "SELECT d.datname AS schema_name, s.queryid::text AS digest, s.query AS digest_text, upper(split_part(ltrim(s.query), ' ', 1)) AS stmt_type, \
         r.rolname AS sample_user, s.calls AS exec_count, (s.{total} * 1000000)::numeric(30, 0) AS sum_latency, \
         (s.{mean} * 1000000)::numeric(30, 0) AS avg_latency, (s.{least} * 1000000)::numeric(30, 0) AS min_latency, \
         (s.{longest} * 1000000)::numeric(30, 0) AS max_latency, s.rows::float8 / greatest(s.calls, 1) AS avg_result_rows, \
         s.shared_blks_hit AS sum_blocks_hit, s.shared_blks_read AS sum_blocks_read \
         FROM pg_stat_statements s LEFT JOIN pg_database d ON d.oid = s.dbid LEFT JOIN pg_roles r ON r.oid = s.userid \
         ORDER BY s.{total} DESC LIMIT {most}"
    )
}

/// Names and values: of each database, and of what writes in the background.
pub(super) fn status(version: u32) -> String {
    let counters = |from: &str, prefix: &str, filter: &str| {
        format!(
            "SELECT {prefix} || key AS name, value FROM {from} s, jsonb_each_text(to_jsonb(s) - 'datid' - 'datname') {filter}"
        )
    };
    let mut all = vec![
        counters("pg_stat_database", "datname || '.'", "WHERE datname IS NOT NULL"),
        counters("pg_stat_bgwriter", "'bgwriter.'", ""),
    ];
    if version >= 140_000 {
        all.push(counters("pg_stat_wal", "'wal.'", ""));
    }
    if version >= 170_000 {
        all.push(counters("pg_stat_checkpointer", "'checkpointer.'", ""));
    }
    all.push(
        "SELECT 'connections', count(*)::text FROM pg_stat_activity WHERE backend_type = 'client backend'".to_owned(),
    );
    all.join(" UNION ALL ")
}

/// A replica that has lost its source is in it, too.
const REPLICATION: &str = "SELECT 'source' AS role, application_name AS channel, coalesce(host(client_addr), 'local') AS peer, state, \
    state = 'streaming' AS is_running, extract(epoch FROM replay_lag) AS lag_s, \
    pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, replay_lsn) AS lag_bytes, \
    replay_lsn::text AS position FROM pg_stat_replication \
    UNION ALL SELECT 'replica', slot_name, sender_host || ':' || sender_port, coalesce(status, 'not connected'), coalesce(status = 'streaming', false), \
    CASE WHEN status = 'streaming' AND pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn() THEN 0 \
        ELSE extract(epoch FROM now() - pg_last_xact_replay_timestamp()) END, \
    greatest(pg_wal_lsn_diff(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()), 0), pg_last_wal_replay_lsn()::text \
    FROM (SELECT 1 WHERE pg_is_in_recovery()) is_replica LEFT JOIN pg_stat_wal_receiver ON true";

const TRANSACTIONS: &str = "SELECT coalesce(backend_xid::text, 'pid ' || pid) AS id, pid AS session_id, usename AS \"user\", state, \
    extract(epoch FROM xact_start) AS started_at, extract(epoch FROM now() - xact_start) AS seconds, query \
    FROM pg_stat_activity WHERE xact_start IS NOT NULL AND pid <> pg_backend_pid() ORDER BY xact_start";

const LOCK_WAITS: &str = "SELECT w.pid AS waiting_id, b.pid AS blocking_id, extract(epoch FROM clock_timestamp() - w.query_start) AS seconds, \
    coalesce(l.relation::regclass::text, l.locktype) AS object, l.mode, w.query AS waiting_query, b.query AS blocking_query \
    FROM pg_stat_activity w CROSS JOIN LATERAL unnest(CASE WHEN w.wait_event_type = 'Lock' THEN pg_blocking_pids(w.pid) END) AS blocker(pid) \
    JOIN pg_stat_activity b ON b.pid = blocker.pid \
    LEFT JOIN LATERAL (SELECT relation, locktype, mode FROM pg_locks WHERE pid = w.pid AND NOT granted LIMIT 1) l ON true \
    ORDER BY seconds DESC";

/// The size of a table that somebody has locked is the one that was last counted: who asks for it anew would wait.
const TABLE_SIZES: &str = "SELECT n.nspname AS schema_name, c.relname AS table_name, a.amname AS engine, \
    CASE WHEN c.reltuples >= 0 THEN c.reltuples::bigint END AS row_count, CASE WHEN l.relation IS NULL THEN pg_table_size(c.oid) END AS data_bytes, \
    CASE WHEN l.relation IS NULL THEN pg_indexes_size(c.oid) END AS index_bytes, \
    CASE WHEN l.relation IS NULL THEN pg_total_relation_size(c.oid) \
        ELSE c.relpages * current_setting('block_size')::bigint END AS total_bytes \
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_am a ON a.oid = c.relam \
    LEFT JOIN (SELECT DISTINCT coalesce(i.indrelid, k.relation) AS relation FROM pg_locks k \
        LEFT JOIN pg_index i ON i.indexrelid = k.relation WHERE k.mode = 'AccessExclusiveLock') l ON l.relation = c.oid \
    WHERE c.relkind IN ('r', 'm') AND n.nspname NOT IN ('pg_catalog', 'information_schema') ORDER BY total_bytes DESC";
