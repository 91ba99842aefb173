//! The PostgreSQL query for each table.

use std::time::Duration;

use super::session::lossy;

/// The databases besides the session's.
pub(super) const OTHER_DATABASES: &str = "SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate AND datname <> current_database() ORDER BY 1";

/// The name of a relation in the session's database, with its schema unless that is `public`.
pub(super) fn relation_name(oid: &str) -> String {
    format!("regexp_replace({oid}::regclass::text, '^public[.]', '')")
}

pub(super) fn processlist(version: u32, most: usize) -> String {
    // Of a session that does nothing `query` is the statement before.
    let info = lossy("CASE WHEN state = 'active' THEN query END", "info");
    let digest = if version >= 140_000 { ", query_id::text AS digest" } else { "" };
    format!(
        "SELECT pid AS id, usename AS \"user\", coalesce(host(client_addr), 'local') AS host, datname AS db, backend_type AS command, \
         extract(epoch FROM now() - coalesce(CASE WHEN state = 'active' THEN query_start ELSE state_change END, backend_start))::bigint AS time, \
         state, {info}, CASE WHEN wait_event IS NOT NULL THEN wait_event_type || ': ' || wait_event END AS wait, \
         nullif(application_name, '') AS application, extract(epoch FROM now() - xact_start) AS transaction_s, \
         CASE WHEN wait_event_type = 'Lock' THEN nullif(array_to_string(pg_blocking_pids(pid), ','), '') END AS blocked_by{digest} \
         FROM pg_stat_activity WHERE pid <> pg_backend_pid() ORDER BY state = 'active' DESC NULLS LAST, query_start LIMIT {most}"
    )
}

/// Slow statements that are running, then the finished ones that idle sessions still show.
pub(super) fn slow(version: u32, than: Duration, most: usize) -> String {
    let query = lossy("query", "query");
    let digest = if version >= 140_000 { ", query_id::text AS digest" } else { "" };
    format!(
        "SELECT pid || ' ' || query_start AS key, state AS session_state, extract(epoch FROM until) AS time, usename AS \"user\", \
         coalesce(host(client_addr), 'local') AS host, pid AS conn_id, extract(epoch FROM until - query_start) AS query_time, \
         datname AS db, {query}{digest} FROM (SELECT *, CASE state WHEN 'active' THEN clock_timestamp() ELSE state_change END AS until \
         FROM pg_stat_activity) a WHERE backend_type = 'client backend' AND pid <> pg_backend_pid() \
         AND until - query_start >= interval '{} ms' ORDER BY state <> 'active', query_start LIMIT {most}",
        than.as_millis()
    )
}

/// Names and values. Those of one database have its `schema`.
pub(super) fn status(version: u32) -> String {
    let counters = |from: &str, prefix: &str| {
        format!("SELECT NULL, '{prefix}.' || key, value FROM {from} s, jsonb_each_text(to_jsonb(s))")
    };
    let mut all = vec![
        "SELECT datname::text AS schema, key AS name, value FROM pg_stat_database s, \
         jsonb_each_text(to_jsonb(s) - 'datid' - 'datname') WHERE datname IS NOT NULL"
            .to_owned(),
        "SELECT datname::text, 'xid_age', age(datfrozenxid)::text FROM pg_database".to_owned(),
        "SELECT datname::text, 'multixact_age', mxid_age(datminmxid)::text FROM pg_database".to_owned(),
        counters("pg_stat_bgwriter", "bgwriter"),
        counters("pg_stat_archiver", "archiver"),
    ];
    if version >= 140_000 {
        all.push(counters("pg_stat_wal", "wal"));
    }
    if version >= 170_000 {
        all.push(counters("pg_stat_checkpointer", "checkpointer"));
    }
    let server_wide = [
        "'connections', count(*)::text FROM pg_stat_activity WHERE backend_type = 'client backend'",
        "'wal_receiver.last_message_age_s', extract(epoch FROM now() - last_msg_receipt_time)::text FROM pg_stat_wal_receiver",
        // The oldest transaction ID that keeps VACUUM from removing rows.
        "'oldest_xmin_age', coalesce(max(age(x)), 0)::text FROM (SELECT unnest(ARRAY[backend_xmin, backend_xid]) FROM pg_stat_activity \
         UNION ALL SELECT unnest(ARRAY[xmin, catalog_xmin]) FROM pg_replication_slots \
         UNION ALL SELECT transaction FROM pg_prepared_xacts) horizons (x)",
        "'slot.' || slot_name || '.retained_bytes', pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() \
         ELSE pg_current_wal_lsn() END, restart_lsn)::text FROM pg_replication_slots",
    ];
    all.extend(server_wide.map(|select| format!("SELECT NULL, {select}")));
    all.join(" UNION ALL ")
}

/// Includes a standby that has lost its primary, and inactive slots with the WAL that they retain.
pub(super) const REPLICATION: &str = "SELECT 'source' AS role, application_name AS channel, coalesce(host(client_addr), 'local') AS peer, state, \
    state = 'streaming' AS is_running, extract(epoch FROM replay_lag) AS lag_s, \
    pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, replay_lsn) AS lag_bytes, \
    replay_lsn::text AS position FROM pg_stat_replication \
    UNION ALL SELECT 'replica', slot_name, sender_host || ':' || sender_port, coalesce(status, 'not connected'), coalesce(status = 'streaming', false), \
    CASE WHEN status = 'streaming' AND pg_last_wal_receive_lsn() = pg_last_wal_replay_lsn() THEN 0 \
        ELSE extract(epoch FROM now() - pg_last_xact_replay_timestamp()) END, \
    greatest(pg_wal_lsn_diff(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn()), 0), pg_last_wal_replay_lsn()::text \
    FROM (SELECT 1 WHERE pg_is_in_recovery()) is_replica LEFT JOIN pg_stat_wal_receiver ON true \
    UNION ALL SELECT 'source', slot_name, NULL, 'inactive ' || slot_type || ' slot', false, NULL, \
    pg_wal_lsn_diff(CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_lsn() END, restart_lsn), \
    restart_lsn::text FROM pg_replication_slots WHERE NOT active";

/// Open and prepared transactions. A prepared one has no session, and its age counts from PREPARE.
pub(super) fn transactions(most: usize) -> String {
    let query = lossy("query", "query");
    format!(
        "SELECT coalesce(backend_xid::text, 'pid ' || pid) AS id, pid AS session_id, usename AS \"user\", state, \
         extract(epoch FROM xact_start) AS started_at, extract(epoch FROM now() - xact_start) AS seconds, {query} \
         FROM pg_stat_activity WHERE xact_start IS NOT NULL AND pid <> pg_backend_pid() \
         UNION ALL SELECT transaction::text, NULL, owner, 'prepared', extract(epoch FROM prepared), \
         extract(epoch FROM now() - prepared), NULL FROM pg_prepared_xacts ORDER BY started_at LIMIT {most}"
    )
}

/// A prepared transaction blocks with ID 0. For a relation in another database, `object` is its OID and `database` is set.
pub(super) fn lock_waits(version: u32, most: usize) -> String {
    let since = if version >= 140_000 { "coalesce(l.waitstart, clock_timestamp())" } else { "w.query_start" };
    let (waiting, blocking) = (lossy("w.query", "waiting_query"), lossy("b.query", "blocking_query"));
    let name = relation_name("l.relation");
    format!(
        "SELECT w.pid AS waiting_id, blocker.pid AS blocking_id, extract(epoch FROM clock_timestamp() - {since}) AS seconds, \
         coalesce(CASE WHEN w.datname = current_database() THEN {name} ELSE l.relation::text END, l.locktype) AS object, \
         CASE WHEN l.relation IS NOT NULL THEN nullif(w.datname, current_database()) END AS database, l.mode, {waiting}, {blocking} \
         FROM pg_stat_activity w CROSS JOIN LATERAL unnest(CASE WHEN w.wait_event_type = 'Lock' THEN pg_blocking_pids(w.pid) END) AS blocker(pid) \
         LEFT JOIN pg_stat_activity b ON b.pid = blocker.pid \
         LEFT JOIN LATERAL (SELECT * FROM pg_locks WHERE pid = w.pid AND NOT granted LIMIT 1) l ON true \
         ORDER BY seconds DESC LIMIT {most}"
    )
}

/// The size of a table that somebody has locked is the one that was last counted: who asks for it anew would wait.
pub(super) const TABLE_SIZES: &str = "SELECT n.nspname AS schema_name, c.relname AS table_name, a.amname AS engine, \
    CASE WHEN c.reltuples >= 0 THEN c.reltuples::bigint END AS row_count, CASE WHEN l.relation IS NULL THEN pg_table_size(c.oid) END AS data_bytes, \
    CASE WHEN l.relation IS NULL THEN pg_indexes_size(c.oid) END AS index_bytes, \
    CASE WHEN l.relation IS NULL THEN pg_total_relation_size(c.oid) \
        ELSE c.relpages * current_setting('block_size')::bigint END AS total_bytes \
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_am a ON a.oid = c.relam \
    LEFT JOIN (SELECT DISTINCT coalesce(i.indrelid, k.relation) AS relation FROM pg_locks k \
        LEFT JOIN pg_index i ON i.indexrelid = k.relation WHERE k.mode = 'AccessExclusiveLock') l ON l.relation = c.oid \
    WHERE c.relkind IN ('r', 'm') AND n.nspname NOT IN ('pg_catalog', 'information_schema') ORDER BY total_bytes DESC";
