//! The row keys of built-in tables.

/// The columns that identify a row of a built-in table within one node. Empty if each node has one row.
pub fn key_of(table: &str) -> Option<&'static [&'static str]> {
    Some(match table {
        "nodes" | "node_info" | "raft_status" | "memory_usage" | "tidb_server" => &[],
        "config" => &["key"],
        "status" => &["name"],
        "metrics" => &["name", "labels"],
        "hardware" | "load" => &["device_type", "device_name", "name"],
        "systeminfo" => &["system_type", "system_name", "name"],
        "collector_runs" => &["collector"],
        "sources" => &["source"],
        "replication" => &["role", "channel", "peer"],
        "database_sizes" => &["schema_name"],
        "table_sizes" | "table_activity" | "table_definitions" => &["schema_name", "table_name"],
        "index_usage" => &["schema_name", "table_name", "index_name"],
        "sequence_usage" => &["schema_name", "sequence_name", "table_name", "column_name"],
        "session_samples" => &["schema_name", "digest", "wait_class", "wait_event"],
        "session_activity" => &["schema_name", "digest", "user", "application", "client", "wait_class", "wait_event"],
        "database_errors" => &["code", "schema_name", "user", "digest"],
        "replication_topology" => &["direction", "channel", "peer_id", "peer_host", "peer_port"],
        "statement_plans" => &["schema_name", "digest", "plan_digest"],
        "memory_consumers" => &["consumer"],
        "wait_events" => &["wait_event"],
        "io_stats" => &["object", "backend", "context"],
        "client_errors" => &["scope", "user", "host", "error_number"],
        "statements_summary" => &[
            "schema_name",
            "digest",
            "is_top_level",
            "sample_user",
            "summary_begin_time",
            "plan_digest",
            "prev_sample_text",
            "resource_group",
        ],
        _ => return None,
    })
}
