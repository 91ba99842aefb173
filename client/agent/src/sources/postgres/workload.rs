//! The queries of the workload tables: statements, active sessions, I/O, table and index usage, and maintenance.

use super::queries::relation_name;
use super::session::{is_not_agent, lossy};
use crate::sources::rows::{Named, text_ref};
use crate::sources::samples::{SESSIONS_MAX, STATEMENT_CHARS};
use crate::sources::statements::TOTALS_MAX;

/// The installed `pg_stat_statements`, whose columns depend on the extension's version rather than the server's.
#[derive(Debug)]
pub(super) struct Extension {
    /// The quoted schema name.
    pub(super) schema: String,
    /// 11 for version 1.11.
    pub(super) minor: u32,
}

pub(super) const EXTENSION: &str = "SELECT extnamespace::regnamespace::text AS schema, split_part(extversion, '.', 2) AS minor \
    FROM pg_extension WHERE extname = 'pg_stat_statements'";

impl Extension {
    fn time(&self) -> &'static str {
        if self.minor >= 8 { "exec_time" } else { "time" }
    }

    /// The key and the totals of a statement. Times are in nanoseconds.
    fn key_and_totals(&self) -> String {
        let mut columns = format!(
            "s.dbid || '/' || s.userid AS entry, s.queryid::text AS digest, s.calls AS exec_count, \
             (s.total_{} * 1e6)::bigint AS sum_latency",
            self.time()
        );
        if self.minor >= 9 {
            columns += ", s.toplevel AS is_top_level";
        }
        if self.minor >= 11 {
            columns += ", extract(epoch FROM s.stats_since) AS first_seen";
        }
        columns
    }

    /// The totals of all statements. This does not read the file of statement texts.
    pub(super) fn totals(&self) -> String {
        format!("SELECT {} FROM {}.pg_stat_statements(false) s LIMIT {TOTALS_MAX}", self.key_and_totals(), self.schema)
    }

    /// All columns of the statements that match `filter`.
    pub(super) fn details(&self, filter: &str) -> String {
        let (totals, time, schema) = (self.key_and_totals(), self.time(), &self.schema);
        let io_time = match self.minor {
            ..=9 => "s.blk_read_time + s.blk_write_time",
            10 => "s.blk_read_time + s.blk_write_time + s.temp_blk_read_time + s.temp_blk_write_time",
            _ => {
                "s.shared_blk_read_time + s.shared_blk_write_time + s.local_blk_read_time + s.local_blk_write_time \
                 + s.temp_blk_read_time + s.temp_blk_write_time"
            }
        };
        let more = match self.minor {
            ..=7 => "",
            _ => ", s.wal_bytes AS sum_wal_bytes, (s.total_plan_time * 1e6)::bigint AS sum_compile_latency",
        };
        // If the agent logs in as a superuser, other clients may share its role, so `is_monitoring` is NULL and the
        // text decides.
        format!(
            "SELECT {totals}, d.datname AS schema_name, r.rolname AS sample_user, s.query AS digest_text, \
             upper(substring(s.query FROM '^(?:[[:space:](]|/[*][^*]*[*]/)*([[:alpha:]]+)')) AS stmt_type, \
             (s.mean_{time} * 1e6)::bigint AS avg_latency, (s.min_{time} * 1e6)::bigint AS min_latency, \
             (s.max_{time} * 1e6)::bigint AS max_latency, s.rows::float8 / greatest(s.calls, 1) AS avg_result_rows, \
             s.rows AS sum_result_rows, s.shared_blks_hit AS sum_blocks_hit, s.shared_blks_read AS sum_blocks_read, \
             s.temp_blks_written * current_setting('block_size')::bigint AS sum_temp_bytes, \
             (({io_time}) * 1e6)::bigint AS sum_io_time, \
             r.rolname = current_user AND nullif(NOT r.rolsuper, false) AS is_monitoring{more} \
             FROM {schema}.pg_stat_statements s LEFT JOIN pg_database d ON d.oid = s.dbid \
             LEFT JOIN pg_roles r ON r.oid = s.userid WHERE {filter}"
        )
    }

    /// The eviction count and the reset time, as status variables.
    pub(super) fn info(&self) -> Option<String> {
        let from = format!("{}.pg_stat_statements_info s, jsonb_each_text(to_jsonb(s))", self.schema);
        (self.minor >= 9)
            .then(|| format!("SELECT NULL::text AS schema, 'statements.' || key AS name, value FROM {from}"))
    }
}

/// The sessions that are running a statement, with their wait class.
pub(super) fn active_sessions(version: u32) -> String {
    let digest = if version >= 140_000 { "query_id" } else { "NULL" };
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
         FROM pg_stat_activity, LATERAL (SELECT {query}) q WHERE state = 'active' AND {is_not_agent} \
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

pub(super) fn database_sizes(databases: &[Named]) -> String {
    let oids = databases.iter().filter_map(|row| text_ref(row, "oid")).collect::<Vec<_>>().join(",");
    format!(
        "SELECT datname AS schema_name, pg_database_size(oid) AS total_bytes FROM pg_database \
         WHERE oid = ANY ('{{{oids}}}') ORDER BY 2 DESC"
    )
}

/// Builds the query for the progress of maintenance operations. For a table in another database, `object` is its OID
/// and `database` is set.
pub(super) fn maintenance_progress(version: u32) -> String {
    let mut views = vec![
        "SELECT pid, datname, relid, 'VACUUM' AS operation, phase, heap_blks_scanned AS done, heap_blks_total AS total FROM pg_stat_progress_vacuum",
        "SELECT pid, datname, relid, command, phase, heap_blks_scanned, heap_blks_total FROM pg_stat_progress_cluster",
        "SELECT pid, datname, relid, command, phase, blocks_done, blocks_total FROM pg_stat_progress_create_index",
    ];
    if version >= 130_000 {
        views.push("SELECT pid, datname, relid, 'ANALYZE', phase, sample_blks_scanned, sample_blks_total FROM pg_stat_progress_analyze");
    }
    let name = relation_name("p.relid");
    format!(
        "SELECT p.pid AS session_id, p.operation, p.phase, p.done::float8 / nullif(p.total, 0) AS done_ratio, \
         CASE WHEN p.datname = current_database() THEN {name} ELSE p.relid::text END AS object, \
         nullif(p.datname, current_database()) AS database, extract(epoch FROM clock_timestamp() - a.query_start) AS seconds \
         FROM ({}) p LEFT JOIN pg_stat_activity a USING (pid)",
        views.join(" UNION ALL ")
    )
}

/// Selects the table activity of the current database. Rows from all databases are merged by descending `rank`.
pub(super) const TABLE_ACTIVITY: &str = "SELECT s.schemaname AS schema_name, s.relname AS table_name, \
    s.seq_tup_read + coalesce(s.idx_tup_fetch, 0) AS rows_read, s.seq_tup_read AS rows_scanned, s.n_tup_ins AS rows_inserted, \
    s.n_tup_upd AS rows_updated, s.n_tup_del AS rows_deleted, s.seq_scan AS table_scans, s.idx_scan AS index_scans, \
    EXISTS (SELECT FROM pg_index i WHERE i.indrelid = s.relid AND i.indisprimary) AS has_primary_key, s.n_dead_tup AS dead_rows, \
    extract(epoch FROM greatest(s.last_vacuum, s.last_autovacuum)) AS last_vacuum, \
    extract(epoch FROM greatest(s.last_analyze, s.last_autoanalyze)) AS last_analyze, \
    CASE WHEN c.relkind <> 'p' THEN age(c.relfrozenxid) END AS xid_age, c.relpages AS rank \
    FROM pg_stat_user_tables s JOIN pg_class c ON c.oid = s.relid ORDER BY rank DESC";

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

/// Selects the sequence usage of the current database. A sequence is limited by the narrowest column that stores its
/// values: the owning column, a column whose default uses the sequence without arithmetic, or a foreign key to either.
/// A sequence that cycles within that limit cannot run out, and is omitted. Release 0.2 listed every sequence, and
/// considered only the owning column.
pub(super) fn sequence_usage(is_0_2: bool) -> String {
    format!(
        "WITH direct (seq, rel, num, distance) AS ( \
        SELECT objid, refobjid, refobjsubid, 0 FROM pg_depend WHERE classid = 'pg_class'::regclass \
            AND refclassid = 'pg_class'::regclass AND deptype IN ('a', 'i') \
        UNION ALL SELECT d.refobjid, f.adrelid, f.adnum, 1 FROM pg_depend d JOIN pg_attrdef f ON f.oid = d.objid \
            WHERE d.classid = 'pg_attrdef'::regclass AND d.refclassid = 'pg_class'::regclass AND d.deptype = 'n' \
            AND f.adbin::text NOT LIKE '%OPEXPR%'), \
    narrowest AS (SELECT DISTINCT ON (seq) seq, rel, a.attname, \
            CASE coalesce(nullif(y.typbasetype, 0), y.oid) WHEN 'int2'::regtype THEN 32767 WHEN 'int4'::regtype THEN 2147483647 END AS high \
        FROM (TABLE direct UNION ALL SELECT seq, k.conrelid, k.conkey[array_position(k.confkey, num::int2)], 2 \
            FROM direct JOIN pg_constraint k ON k.confrelid = rel) u \
        JOIN pg_attribute a ON a.attrelid = rel AND a.attnum = num JOIN pg_type y ON y.oid = a.atttypid \
        WHERE distance = 0 OR NOT {is_0_2} ORDER BY seq, high, distance, rel), \
    sequences AS (SELECT n.nspname AS schema_name, c.relname AS sequence_name, k.rel, k.attname AS column_name, \
            s.seqincrement::numeric AS step, s.seqstart::numeric - s.seqincrement AS origin, \
            CASE WHEN has_sequence_privilege(c.oid, 'SELECT,USAGE') \
                THEN coalesce(pg_sequence_last_value(c.oid), s.seqstart::numeric - s.seqincrement) END AS value, \
            CASE WHEN s.seqincrement > 0 THEN least(s.seqmax, k.high) ELSE greatest(s.seqmin, -k.high - 1) END::numeric AS bound \
        FROM pg_sequence s JOIN pg_class c ON c.oid = s.seqrelid JOIN pg_namespace n ON n.oid = c.relnamespace \
        LEFT JOIN narrowest k ON k.seq = c.oid WHERE (c.relpersistence = 'p' OR c.relpersistence = 'u' AND NOT pg_is_in_recovery()) \
            AND ({is_0_2} OR NOT s.seqcycle OR s.seqmax > k.high OR s.seqmin < -k.high - 1)) \
    SELECT schema_name, sequence_name, (SELECT relname FROM pg_class WHERE oid = rel) AS table_name, column_name, \
        CASE WHEN value IS NOT NULL THEN greatest(div(bound - value, step), 0) END AS remaining, used_ratio, used_ratio AS rank, \
        (SELECT string_agg(quote_ident(schema_name), ', ') FROM (SELECT DISTINCT schema_name FROM sequences \
            WHERE value IS NULL ORDER BY 1 LIMIT 10) first) AS unreadable_schemas \
    FROM sequences, LATERAL (SELECT ((value - origin) / nullif(bound - origin, 0))::float8 AS used_ratio) ratio \
    ORDER BY rank DESC NULLS LAST"
    )
}
