//! The queries of the workload tables: active sessions, I/O, table and index usage, and maintenance.

use super::activity::{self, IN_TRANSACTION};
use super::queries::relation_name;
use super::session::{Server, is_not_agent, lossy};
use crate::readers::rows::{Named, text_ref};
use crate::readers::samples::{SESSIONS_MAX, STATEMENT_CHARS};

/// The sessions that are running a statement, with their wait class.
pub(super) fn active_sessions(server: &Server) -> String {
    let sessions = activity::sessions(server, IN_TRANSACTION);
    let digest = if server.has_query_ids() { "query_id" } else { "NULL" };
    let (query, is_not_agent) = (lossy("query", "query"), is_not_agent());
    format!(
        "SELECT datname AS schema_name, {digest}::text AS digest, left(query_hex, 2 * {STATEMENT_CHARS}) AS query_hex, \
         usename AS \"user\", nullif(application_name, '') AS application, \
         CASE WHEN client_port = -1 THEN 'local' ELSE host(client_addr) END AS client, \
         wait_event_type || ': ' || wait_event AS wait_event, \
         CASE WHEN wait_event_type IS NULL THEN 'cpu' \
            WHEN lower(wait_event) IN ('syncrep', 'walsync', 'walwrite', 'walwritelock') THEN 'commit' \
            WHEN wait_event_type IN ('LWLock', 'BufferPin', 'Buffer') THEN 'latch' \
            WHEN wait_event_type = 'Timeout' THEN 'sleep' \
            WHEN wait_event_type IN ('Lock', 'IO', 'IPC', 'Client') THEN lower(wait_event_type) ELSE 'other' END AS wait_class \
         FROM {sessions}, LATERAL (SELECT {query}) q WHERE state = 'active' AND {is_not_agent} \
         AND backend_type IN ('client backend', 'parallel worker', 'autovacuum worker') LIMIT {SESSIONS_MAX}"
    )
}

/// `pg_stat_io`, which PostgreSQL 16 added. Extending a file counts as a write.
pub(super) fn io_stats(version: u32) -> Option<String> {
    let (read, written) = match version {
        ..160_000 => return None,
        160_000..180_000 => ("reads * op_bytes", "(writes + coalesce(extends, 0)) * op_bytes"),
        _ => ("read_bytes", "write_bytes + coalesce(extend_bytes, 0)"),
    };
    Some(format!(
        "SELECT backend_type AS backend, object, context, reads AS read_count, {read} AS read_bytes, read_time / 1000 AS read_s, \
         writes + coalesce(extends, 0) AS write_count, {written} AS write_bytes, \
         (write_time + coalesce(extend_time, 0)) / 1000 AS write_s, fsyncs AS other_count, fsync_time / 1000 AS other_s \
         FROM pg_stat_io WHERE reads > 0 OR writes > 0 OR extends > 0 OR fsyncs > 0"
    ))
}

/// The size is NULL if the role may not measure the database, which would fail the query.
pub(super) fn database_sizes(databases: &[Named]) -> String {
    let oids = databases.iter().filter_map(|row| text_ref(row, "oid")).collect::<Vec<_>>().join(",");
    format!(
        "SELECT datname AS schema_name, CASE WHEN has_database_privilege(oid, 'CONNECT') OR pg_has_role('pg_read_all_stats', 'USAGE') \
         THEN pg_database_size(oid) END AS total_bytes FROM pg_database WHERE oid = ANY ('{{{oids}}}') ORDER BY 2 DESC NULLS LAST"
    )
}

/// Builds the query for the progress of maintenance operations. For a table in another database, `object` is its OID
/// and `database` is set.
pub(super) fn maintenance_progress(server: &Server) -> String {
    let mut views = vec![
        "SELECT pid, datname, relid, 'VACUUM' AS operation, phase, heap_blks_scanned AS done, heap_blks_total AS total FROM pg_stat_progress_vacuum",
        "SELECT pid, datname, relid, command, phase, heap_blks_scanned, heap_blks_total FROM pg_stat_progress_cluster",
        "SELECT pid, datname, relid, command, phase, blocks_done, blocks_total FROM pg_stat_progress_create_index",
    ];
    if server.number >= 130_000 {
        views.push("SELECT pid, datname, relid, 'ANALYZE', phase, sample_blks_scanned, sample_blks_total FROM pg_stat_progress_analyze");
    }
    let (name, sessions) = (relation_name("p.relid"), activity::sessions(server, IN_TRANSACTION));
    format!(
        "SELECT p.pid AS session_id, p.operation, p.phase, p.done::float8 / nullif(p.total, 0) AS done_ratio, \
         CASE WHEN p.datname = current_database() THEN {name} ELSE p.relid::text END AS object, \
         nullif(p.datname, current_database()) AS database, has_database_privilege(a.datid, 'CONNECT') AS may_connect, \
         extract(epoch FROM clock_timestamp() - a.query_start) AS seconds \
         FROM ({}) p LEFT JOIN (SELECT * FROM {sessions}) a USING (pid)",
        views.join(" UNION ALL ")
    )
}

/// Selects the table activity of the current database. Rows from all databases are merged by descending `rank`.
/// Choosing the `most` largest tables first keeps the server from looking up the statistics of the others.
pub(super) fn table_activity(version: u32, most: usize) -> String {
    let kinds = if version >= 140_000 { "'r', 'm', 'p'" } else { "'r', 'm'" };
    format!(
        "SELECT s.schemaname AS schema_name, s.relname AS table_name, \
         s.seq_tup_read + coalesce(s.idx_tup_fetch, 0) AS rows_read, s.seq_tup_read AS rows_scanned, s.n_tup_ins AS rows_inserted, \
         s.n_tup_upd AS rows_updated, s.n_tup_del AS rows_deleted, s.seq_scan AS table_scans, s.idx_scan AS index_scans, \
         EXISTS (SELECT FROM pg_index i WHERE i.indrelid = s.relid AND i.indisprimary) AS has_primary_key, s.n_dead_tup AS dead_rows, \
         extract(epoch FROM greatest(s.last_vacuum, s.last_autovacuum)) AS last_vacuum, \
         extract(epoch FROM greatest(s.last_analyze, s.last_autoanalyze)) AS last_analyze, \
         CASE WHEN c.relkind <> 'p' THEN age(c.relfrozenxid) END AS xid_age, c.relpages AS rank \
         FROM pg_stat_user_tables s JOIN pg_class c ON c.oid = s.relid WHERE s.relid = ANY (ARRAY(SELECT oid FROM pg_class \
            WHERE relkind IN ({kinds}) AND relnamespace NOT IN ('pg_catalog'::regnamespace, 'information_schema'::regnamespace) \
            ORDER BY relpages DESC, oid LIMIT {most})) ORDER BY rank DESC"
    )
}

/// Builds the query for the index usage of the current database. Sizes are the planner's estimates, because measuring
/// them would wait for locks.
pub(super) fn index_usage(version: u32) -> String {
    let last_used = if version >= 160_000 { ", extract(epoch FROM s.last_idx_scan) AS last_used" } else { "" };
    format!(
        "SELECT s.schemaname AS schema_name, s.relname AS table_name, s.indexrelname AS index_name, s.idx_tup_read AS rows_read, \
         s.idx_scan AS scans, i.indisunique AS is_unique, i.indisprimary AS is_primary, i.indisvalid AS is_valid, \
         c.relpages * current_setting('block_size')::bigint AS total_bytes, c.relpages AS rank{last_used} \
         FROM pg_stat_user_indexes s JOIN pg_index i ON i.indexrelid = s.indexrelid JOIN pg_class c ON c.oid = s.indexrelid \
         ORDER BY rank DESC"
    )
}

/// Divides the sequences of the current database into ranges of OIDs. Reading a sequence locks it until the end of the
/// transaction, and too many locks would fill the table that the server shares among all sessions.
pub(super) const SEQUENCE_RANGES: &str = "SELECT min(seqrelid) || ' AND ' || max(seqrelid) AS range \
    FROM (SELECT seqrelid::bigint, row_number() OVER (ORDER BY seqrelid) AS place FROM pg_sequence) s GROUP BY (place - 1) / 1000";

/// Selects the usage of the sequences in one `range`. A sequence is limited by the narrowest column that stores its
/// values: the owning column, a column whose default uses the sequence without arithmetic, or a foreign key to either.
/// A sequence that cycles within that limit cannot run out, and is omitted. Release 0.2 listed every sequence, and
/// considered only the owning column. `OFFSET 0` keeps the planner from scanning whole catalogs for each range.
pub(super) fn sequence_usage(is_0_2: bool, range: &str) -> String {
    format!(
        "WITH direct (seq, rel, num, distance) AS ( \
        SELECT objid, refobjid, refobjsubid, 0 FROM pg_depend WHERE classid = 'pg_class'::regclass \
            AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i') AND objid BETWEEN {range} \
            AND objid IN (SELECT seqrelid FROM pg_sequence WHERE seqrelid BETWEEN {range}) \
        UNION ALL SELECT d.refobjid, f.adrelid, f.adnum, 1 FROM pg_depend d, LATERAL (SELECT * FROM pg_attrdef WHERE oid = d.objid OFFSET 0) f \
            WHERE d.classid = 'pg_attrdef'::regclass AND d.refclassid = 'pg_class'::regclass AND d.deptype = 'n' \
            AND d.refobjid BETWEEN {range} AND f.adbin::text NOT LIKE '%OPEXPR%'), \
    narrowest AS (SELECT DISTINCT ON (seq) seq, rel, a.attname, \
            CASE coalesce(nullif(y.typbasetype, 0), y.oid) WHEN 'int2'::regtype THEN 32767 WHEN 'int4'::regtype THEN 2147483647 END AS high \
        FROM (TABLE direct UNION ALL SELECT seq, k.conrelid, k.conkey[array_position(k.confkey, num::int2)], 2 \
            FROM direct JOIN pg_constraint k ON k.confrelid = rel) u \
        CROSS JOIN LATERAL (SELECT attname, atttypid FROM pg_attribute WHERE attrelid = rel AND attnum = num OFFSET 0) a \
        CROSS JOIN LATERAL (SELECT oid, typbasetype FROM pg_type WHERE oid = a.atttypid OFFSET 0) y \
        WHERE distance = 0 OR NOT {is_0_2} ORDER BY seq, high, distance, rel), \
    sequences AS (SELECT n.nspname AS schema_name, c.relname AS sequence_name, k.rel, k.attname AS column_name, \
            s.seqincrement::numeric AS step, s.seqstart::numeric - s.seqincrement AS origin, \
            CASE WHEN has_sequence_privilege(c.oid, 'SELECT,USAGE') \
                THEN coalesce(pg_sequence_last_value(c.oid), s.seqstart::numeric - s.seqincrement) END AS value, \
            CASE WHEN s.seqincrement > 0 THEN least(s.seqmax, k.high) ELSE greatest(s.seqmin, -k.high - 1) END::numeric AS bound \
        FROM pg_sequence s JOIN pg_class c ON c.oid = s.seqrelid JOIN pg_namespace n ON n.oid = c.relnamespace \
        LEFT JOIN narrowest k ON k.seq = c.oid WHERE s.seqrelid BETWEEN {range} AND c.oid BETWEEN {range} \
            AND (c.relpersistence = 'p' OR c.relpersistence = 'u' AND NOT pg_is_in_recovery()) \
            AND ({is_0_2} OR NOT s.seqcycle OR s.seqmax > k.high OR s.seqmin < -k.high - 1)) \
    SELECT schema_name, sequence_name, (SELECT relname FROM pg_class WHERE oid = rel) AS table_name, column_name, \
        CASE WHEN value IS NOT NULL THEN greatest(div(bound - value, step), 0) END AS remaining, used_ratio, used_ratio AS rank, \
        (SELECT string_agg(quote_ident(schema_name), ', ') FROM (SELECT DISTINCT schema_name FROM sequences \
            WHERE value IS NULL ORDER BY 1 LIMIT 10) first) AS unreadable_schemas \
    FROM sequences, LATERAL (SELECT ((value - origin) / nullif(bound - origin, 0))::float8 AS used_ratio) ratio \
    ORDER BY rank DESC NULLS LAST"
    )
}
