//! The PostgreSQL query for each table.

use std::time::Duration;

use super::activity::{self, IN_TRANSACTION};
use super::session::{Server, is_not_agent, lossy};

/// The name of a relation in the session's database, with its schema unless that is `public`.
pub(super) fn relation_name(oid: &str) -> String {
    format!("regexp_replace({oid}::regclass::text, '^public[.]', '')")
}

pub(super) fn processlist(version: u32, most: usize) -> String {
    // For an idle session, `query` holds the previous statement.
    let info = lossy("CASE WHEN state = 'active' THEN query END", "info");
    let digest = if version >= 140_000 { ", query_id::text AS digest" } else { "" };
    format!(
        "SELECT pid AS id, usename AS \"user\", coalesce(host(client_addr), 'local') AS host, datname AS db, backend_type AS command, \
         extract(epoch FROM now() - coalesce(CASE WHEN state = 'active' THEN query_start ELSE state_change END, backend_start))::bigint AS time, \
         state, {info}, CASE WHEN wait_event IS NOT NULL THEN wait_event_type || ': ' || wait_event END AS wait, \
         nullif(application_name, '') AS application, extract(epoch FROM now() - xact_start) AS transaction_s{digest} \
         FROM pg_stat_activity WHERE pid <> pg_backend_pid() ORDER BY state = 'active' DESC NULLS LAST, query_start LIMIT {most}"
    )
}

/// Slow statements that are running, then the finished ones that idle sessions still show. `pids` lists the sessions
/// whose finished statements matter.
pub(super) fn slow(server: &Server, pids: &str, than: Duration, most: usize) -> String {
    let (query, is_not_agent) = (lossy("query", "query"), is_not_agent());
    let digest = if server.has_query_ids() { ", query_id::text AS digest" } else { "" };
    let is_watched = activity::is_among(&format!("SELECT unnest('{{{pids}}}'::int[])"));
    let sessions = activity::sessions(server, &format!("{IN_TRANSACTION} OR {is_watched}"));
    format!(
        "SELECT pid || ' ' || query_start AS key, state AS session_state, extract(epoch FROM until) AS time, usename AS \"user\", \
         coalesce(host(client_addr), 'local') AS host, pid AS conn_id, extract(epoch FROM until - query_start) AS query_time, \
         datname AS db, {query}{digest} FROM (SELECT *, CASE state WHEN 'active' THEN clock_timestamp() ELSE state_change END AS until \
         FROM {sessions}) a WHERE backend_type = 'client backend' AND {is_not_agent} \
         AND until - query_start >= interval '{} ms' ORDER BY state <> 'active', query_start LIMIT {most}",
        than.as_millis()
    )
}

/// Open and prepared transactions. A prepared one has no session, and its age counts from PREPARE.
pub(super) fn transactions(server: &Server, most: usize) -> String {
    let (query, sessions) = (lossy("query", "query"), activity::sessions(server, IN_TRANSACTION));
    format!(
        "SELECT coalesce(backend_xid::text, 'pid ' || pid) AS id, pid AS session_id, usename AS \"user\", state, \
         extract(epoch FROM xact_start) AS started_at, extract(epoch FROM now() - xact_start) AS seconds, {query}, \
         backend_xid, backend_xmin, greatest(age(backend_xid), age(backend_xmin)) AS xmin_age \
         FROM {sessions} WHERE xact_start IS NOT NULL AND pid <> pg_backend_pid() \
         UNION ALL SELECT transaction::text, NULL, owner, 'prepared', extract(epoch FROM prepared), \
         extract(epoch FROM now() - prepared), NULL, transaction, NULL, age(transaction) FROM pg_prepared_xacts \
         ORDER BY started_at LIMIT {most}"
    )
}

/// Selects the table sizes of the current database. Measuring a locked table would block, so its sizes are NULL and it
/// is ranked by the planner's estimate. A partitioned table has one row, with the sum of its partitions.
/// `pg_partition_tree` is avoided because it locks them. Release 0.2 omitted partitioned tables, and estimated a locked table's total.
///
/// Measuring a table opens it and examines each of its files. Apart from partitions, only the `most` largest tables are
/// therefore measured, by the planner's estimate and the rows that were written since.
pub(super) fn table_sizes(is_0_2: bool, most: usize) -> String {
    format!(
        "WITH RECURSIVE locked AS (SELECT coalesce(i.indrelid, k.relation) AS oid FROM pg_locks k \
        LEFT JOIN pg_index i ON i.indexrelid = k.relation WHERE k.mode = 'AccessExclusiveLock' AND k.relation IS NOT NULL \
        AND k.database = (SELECT oid FROM pg_database WHERE datname = current_database())), \
    ranked AS (SELECT c.oid, c.relkind, c.reltuples, c.reltoastrelid, c.relispartition, row_number() OVER (ORDER BY \
            c.relpages + pg_stat_get_mod_since_analyze(c.oid) / 10.0::float8 + coalesce(i.pages, 0) \
            + coalesce(greatest(t.relpages, pg_stat_get_live_tuples(t.oid) / 4), 0) DESC, c.oid) AS place \
        FROM pg_class c LEFT JOIN pg_class t ON t.oid = c.reltoastrelid \
        LEFT JOIN (SELECT indrelid, sum(relpages) AS pages FROM pg_index JOIN pg_class ON oid = indexrelid GROUP BY 1) i ON i.indrelid = c.oid \
        WHERE c.relkind IN ('r', 'm', 'p') AND c.relnamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace)), \
    sizes AS (SELECT oid, CASE WHEN reltuples >= 0 AND relkind <> 'p' THEN reltuples::bigint END AS row_count, \
            CASE WHEN is_free THEN pg_table_size(oid) END AS data_bytes, CASE WHEN is_free THEN pg_indexes_size(oid) END AS index_bytes, \
            CASE WHEN NOT is_free THEN (SELECT sum(relpages) FROM pg_class WHERE oid IN (c.oid, c.reltoastrelid)) END AS pages \
        FROM (SELECT oid, relkind, reltuples, reltoastrelid, oid NOT IN (TABLE locked) AND reltoastrelid NOT IN (TABLE locked) AS is_free \
            FROM ranked WHERE place <= {most} OR relispartition OR relkind = 'p' OFFSET 0) c \
        UNION ALL SELECT p.oid, s.row_count, s.data_bytes, s.index_bytes, s.pages FROM sizes s \
        JOIN pg_inherits h ON h.inhrelid = s.oid JOIN pg_class p ON p.oid = h.inhparent AND p.relkind = 'p') \
    SELECT n.nspname AS schema_name, c.relname AS table_name, CASE c.relkind WHEN 'p' THEN 'partitioned' ELSE a.amname END AS engine, \
        s.row_count, s.data_bytes, s.index_bytes, coalesce(s.data_bytes + s.index_bytes, \
            CASE WHEN {is_0_2} THEN c.relpages * current_setting('block_size')::bigint END) AS total_bytes, s.rank \
    FROM (SELECT oid, sum(row_count) AS row_count, CASE WHEN count(pages) = 0 THEN sum(data_bytes) END AS data_bytes, \
            CASE WHEN count(pages) = 0 THEN sum(index_bytes) END AS index_bytes, \
            sum(coalesce(data_bytes + index_bytes, pages * current_setting('block_size')::int, 0)) AS rank FROM sizes GROUP BY oid) s \
    JOIN pg_class c USING (oid) JOIN pg_namespace n ON n.oid = c.relnamespace LEFT JOIN pg_am a ON a.oid = c.relam \
    WHERE CASE WHEN {is_0_2} THEN c.relkind <> 'p' ELSE NOT c.relispartition END ORDER BY rank DESC, c.oid"
    )
}
