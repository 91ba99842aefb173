//! What other databases and monitoring tools call Unum's tables, columns and functions.

/// Pairs of Unum's term and its space-separated synonyms, which are lowercase.
type Equivalents = &'static [(&'static str, &'static str)];

/// Unum's terms for `name`, in order of preference.
pub(super) fn find(equivalents: Equivalents, name: &str) -> impl Iterator<Item = &'static str> {
    let matching = equivalents.iter().filter(move |(_, synonyms)| synonyms.split(' ').any(|synonym| synonym == name));
    matching.map(|(own, _)| *own)
}

#[rustfmt::skip]
pub(super) const TABLES: Equivalents = &[
    ("cluster_processlist", "pg_stat_activity threads session sessions connections clients activity events_statements_current v$session gv$session sysprocesses dm_exec_sessions dm_exec_requests"),
    ("cluster_statements_summary", "pg_stat_statements pg_stat_monitor events_statements_summary_by_digest statement_analysis statements queries top_queries digests commandstats v$sql v$sqlarea dm_exec_query_stats"),
    ("cluster_slow_query", "slow slow_log slowlog slow_queries slow_query_log query_log events_statements_history events_statements_history_long"),
    ("cluster_lock_waits", "pg_locks data_locks innodb_locks innodb_lock_waits metadata_locks schema_table_lock_waits locks blocking v$lock dm_tran_locks"),
    ("cluster_transactions", "innodb_trx pg_prepared_xacts events_transactions_current v$transaction"),
    ("cluster_replication", "pg_stat_replication pg_stat_wal_receiver pg_replication_slots pg_stat_subscription replication_connection_status replication_applier_status replica_status slave_status replication_lag"),
    ("cluster_config", "pg_settings pg_file_settings global_variables system_variables variables settings parameters configuration v$parameter"),
    ("cluster_status", "global_status pg_stat_database pg_stat_bgwriter pg_stat_checkpointer pg_stat_wal pg_stat_archiver innodb_metrics stats counters v$sysstat"),
    ("cluster_table_activity", "pg_stat_user_tables pg_stat_all_tables pg_statio_user_tables table_io_waits_summary_by_table schema_table_statistics table_statistics bloat"),
    ("cluster_table_sizes", "pg_class pg_tables innodb_table_stats dba_segments"),
    ("cluster_index_usage", "pg_stat_user_indexes pg_stat_all_indexes pg_statio_user_indexes pg_indexes pg_index schema_unused_indexes table_io_waits_summary_by_index_usage index_statistics indexes"),
    ("cluster_database_sizes", "pg_database"),
    ("cluster_sequence_usage", "pg_sequences schema_auto_increment_columns sequences"),
    ("cluster_io_stats", "pg_stat_io file_summary_by_event_name io"),
    ("cluster_maintenance_progress", "pg_stat_progress_vacuum pg_stat_progress_create_index pg_stat_progress_analyze"),
    ("cluster_session_samples", "ash v$active_session_history pg_wait_sampling_profile waits"),
    ("cluster_wait_events", "events_waits_summary_global_by_event_name v$system_event dm_os_wait_stats"),
    ("cluster_database_log", "error_log log logs"),
    ("cluster_database_errors", "errors events_errors_summary_global_by_error"),
    ("cluster_database_events", "events annotations"),
    ("cluster_statement_plans", "plans v$sql_plan"),
    ("cluster_node_infos", "hosts cpu memory disk disks"),
    ("cluster_audit_log", "audit"),
    ("nodes", "servers instances services targets databases inventory"),
    ("replicas", "members peers leader cluster"),
    ("config_changes", "change changes rollout rollouts"),
    ("config_drift", "drift"),
    ("inspection.findings", "alerts problems issues incidents inspection_result"),
    ("inspection.rules", "alert_rules checks advisors inspection_rules"),
    ("information_schema.accounts", "users roles pg_user pg_roles pg_authid dba_users"),
    ("information_schema.history_samples", "history samples snapshots dba_hist_snapshot"),
    ("information_schema.history_baselines", "baselines"),
    ("information_schema.tables", "sqlite_master all_tables user_tables"),
];

/// Synonyms for column names. If a synonym maps to several columns, the hint suggests the first one that exists in the
/// query's tables.
#[rustfmt::skip]
pub(super) const COLUMNS: Equivalents = &[
    ("node_id", "node instance server hostname host service_name node_name"),
    ("node_type", "type engine"),
    ("id", "pid sid session_id thread_id processlist_id node_id node instance hostname"),
    ("instance", "node_id node"),
    ("type", "node_type"),
    ("user", "usename username user_name rolname"),
    ("host", "client_addr client"),
    ("db", "datname dbname database schema schema_name"),
    ("schema_name", "datname dbname database db schema schemaname table_schema"),
    ("table_name", "relname object_name"),
    ("index_name", "indexrelname"),
    ("info", "query sql sql_text statement"),
    ("digest_text", "query sql sql_text statement fingerprint"),
    ("query", "sql sql_text statement info"),
    ("digest", "queryid query_id sql_id"),
    ("exec_count", "calls count_star executions"),
    ("sum_latency", "total_exec_time total_time sum_timer_wait"),
    ("avg_latency", "mean_exec_time mean_time avg_timer_wait avg_time"),
    ("max_latency", "max_exec_time max_time max_timer_wait"),
    ("query_time", "duration elapsed latency"),
    ("time", "duration elapsed query_start"),
    ("transaction_s", "xact_start"),
    ("lag_s", "lag seconds_behind_master seconds_behind_source replay_lag"),
    ("dead_rows", "n_dead_tup"),
    ("row_count", "n_live_tup reltuples table_rows"),
    ("table_scans", "seq_scan"),
    ("index_scans", "idx_scan"),
    ("scans", "idx_scan"),
    ("total_bytes", "size bytes"),
    ("key", "name variable_name parameter"),
    ("name", "variable_name key"),
    ("value", "setting variable_value"),
    ("number", "value rate delta"),
    ("bucket", "time timestamp ts sampled_at"),
    ("sampled_at", "time timestamp ts"),
    ("collected_at", "time timestamp ts"),
];

#[rustfmt::skip]
pub(super) const FUNCTIONS: Equivalents = &[
    ("KILL id ON NODE 'type/id'", "pg_terminate_backend"),
    ("KILL QUERY id ON NODE 'type/id'", "pg_cancel_backend"),
    ("SET CONFIG, which also reloads the setting", "pg_reload_conf set_config"),
    ("SHOW CONFIG LIKE 'name'", "current_setting"),
    ("the table cluster_lock_waits", "pg_blocking_pids"),
    ("the table cluster_database_sizes", "pg_database_size"),
    ("the table cluster_table_sizes", "pg_relation_size pg_total_relation_size pg_table_size pg_indexes_size"),
    ("the table cluster_replication", "pg_is_in_recovery pg_last_xact_replay_timestamp pg_wal_lsn_diff pg_current_wal_lsn"),
    ("FROM rates('table', from, to)", "rate irate derivative"),
    ("FROM totals('table', from, to)", "increase delta pg_stat_statements_reset pg_stat_reset"),
    ("FORMAT_BYTES(bytes)", "pg_size_pretty formatreadablesize"),
    ("DATE_FORMAT(time, '%Y-%m-%d')", "to_char strftime"),
    ("STR_TO_DATE(text, '%Y-%m-%d') or FROM_UNIXTIME(seconds)", "to_date to_timestamp datetime todatetime"),
    ("DATE_BIN(INTERVAL 5 MINUTE, time)", "time_bucket time_bucket_gapfill date_bin_gapfill tostartofinterval"),
    ("TIMESTAMPDIFF(SECOND, from, to)", "age date_diff months_between"),
    ("NOW() - INTERVAL 1 HOUR", "ago dateadd add_months"),
    ("NOW()", "getdate getutcdate sysdatetime clock_timestamp statement_timestamp"),
    ("GROUP_CONCAT(value)", "listagg array_to_string array_agg grouparray collect_list"),
    ("WITH RECURSIVE", "generate_series"),
    ("JSON_OBJECT('name', value)", "json_build_object jsonb_build_object row_to_json to_json to_jsonb"),
    ("JSON_ARRAYAGG(value)", "json_agg jsonb_agg"),
    ("CASE WHEN condition THEN a ELSE b END", "iif decode"),
    ("SUM(IF(condition, 1, 0))", "countif count_if sumif"),
    ("CAST(value AS DOUBLE)", "to_number"),
    ("CAST(value AS CHAR), or another type", "convert try_convert"),
    ("LOCATE(part, text)", "charindex"),
    ("EXTRACT(HOUR FROM time)", "datepart"),
    ("ORDER BY with LIMIT, or FIRST_VALUE(value) OVER (ORDER BY …)", "first last top topk max_by min_by argmax"),
    ("AVG(value)", "average avg_over_time"),
    ("PERCENTILE_CONT(0.95) WITHIN GROUP (ORDER BY value), or HISTOGRAM_QUANTILE(0.95, le, count) for buckets", "percentile quantile p95 p99"),
    ("JSON_EXTRACT(json, '$.name')", "json_extract_path_text jsonb_extract_path_text"),
    ("CHAR_LENGTH(text)", "len"),
    ("SLEEP(seconds)", "pg_sleep"),
    ("CONNECTION_ID()", "pg_backend_pid"),
    ("DATABASE()", "current_database db_name"),
];

#[cfg(test)]
mod tests {
    use unum_dialect::syntax::names::{DEFAULT_SCHEMA, cluster_table};

    use super::*;
    use crate::tables::information_schema::pushed::is_documented;

    #[test]
    fn suggested_tables_exist() {
        for (own, _) in TABLES {
            let (schema, name) = own.split_once('.').unwrap_or((DEFAULT_SCHEMA, own));
            let is_system =
                crate::system_tables(&crate::NoApplication).any(|table| table.schema == schema && table.name == name);
            assert!(is_system || name == "cluster_config" || cluster_table(name).is_some_and(is_documented), "{own}");
        }
    }
}
