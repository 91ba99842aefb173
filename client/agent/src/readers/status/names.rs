//! The kind and unit of status variables. No server reports them, so they are derived from the names.
//!
//! The first matching pattern wins. A name that matches none has no kind, which is safer than a guess.

use std::sync::LazyLock;

use regex::{Regex, RegexBuilder};

pub(super) const GAUGE: &str = "gauge";
const COUNTER: &str = "counter";

/// A label and the names that it applies to.
type Rules = &'static [(&'static str, &'static str)];

const MYSQL_KINDS: Rules = &[
    (COUNTER, r"^aborted_clients$"),
    (
        GAUGE,
        r"^(writes\.|acl_|open_|threads_(cached|connected|running)|threadpool_|max_used_|memory_used|global_connection_memory
            |ddl_schema_version|prepared_stmt_count|not_flushed_|ongoing_|slaves_|slave_heartbeat_period|delayed_insert_threads
            |error_log_(buffered|latest)|key_blocks_|aria_pagecache_blocks_|tc_log_(max_pages_used|page_size)
            |qcache_(free|total|queries)|table_open_cache_active|binlog_(total_bytes|snapshot|disk_use)
            |ssl_(ctx|default|verify|used|session_cache_(size|timeout$))|wsrep_cluster_|wsrep_local_(index|state))
          | ^innodb_(buffer_pool_(bytes_|resize|pages_(data|dirty|free|latched|misc|old|total))|checkpoint_|history_list
            |ibuf_(free_list|segment_size|size)|mem_|num_open_files|page_size|available_undo|undo_tablespaces|onlineddl
            |redo_log_(uuid|\w+_size|capacity)|row_lock_(current|time_(avg|max))|encryption_rotation_estimated)
          | _pending_ | open_temp_tables | _avg_ | _(clients|wait_sessions|thread_count|timestamp|longest_seen)$",
    ),
    (
        COUNTER,
        r"^(aborted_|access_denied|aria_|binlog_(bytes_written|commits|group_commit|cache_|stmt_cache_)|busy_time|bytes_
            |column_|com_|connections$|connection_errors|cpu_time|created_|delayed_|empty_queries|executed_|feature_
            |flush_commands|handler_|key_(read|write)|locked_connects|master_gtid_wait|max_(execution|statement)_time
            |opened_|qcache_|queries|questions|rows_|select_|slow_|sort_|statements\.|subquery_cache|syncs|table_locks
            |table_open_cache|tc_log_page_waits|threads_created|transactions_|uptime|(update|delete)_scan
            |rpl_semi_sync_\w+_(tx|ack|times|waits|time|failures)$|ssl_\w*(accept|connect|hits|misses|overflows|reused)
            |slave_(connections|received|retried|skipped)|performance_schema_\w+_lost)
          | ^innodb_(adaptive_hash|buffer_pool_|data_|dblwr|deadlocks|ibuf_|log_(wait|write)|lsn|os_log|pages_|row_lock
            |rows_|system_rows|sampled|redo_log_\w+_lsn|truncated|undo_truncations|master_thread|num_page)",
    ),
];

const MYSQL_UNITS: Rules = &[
    ("seconds", r"^(uptime|busy_time|cpu_time|slave_heartbeat_period) | _s$"),
    ("milliseconds", r"^innodb_row_lock_time"),
    ("microseconds", r"^(rpl_semi_sync|master_gtid)\w*_wait_time$"),
    (
        "bytes",
        r"bytes | _memory$ | ^memory_used | page_size$ | lsn | ^binlog_disk_use
          | ^innodb_(data_(read|written)$|os_log_written|mem_|checkpoint_|redo_log_(\w+_size|capacity))",
    ),
    ("pages", r"^innodb_(buffer_pool_pages|pages|dblwr_pages)_"),
];

const POSTGRES_KINDS: Rules = &[
    (GAUGE, r"^(numbackends|connections|slot\..*)$ | _age(_s)?$ | _per_second$"),
    (
        COUNTER,
        r"^(xact_|blks?_|tup_|temp_|session|parallel_workers|conflicts|deadlocks|checksum_failures|active_time
            |idle_in_transaction_time|bgwriter\.|wal\.|checkpointer\.|archiver\.\w+_count|statements\.dealloc
            |writes\.)",
    ),
];

const POSTGRES_UNITS: Rules =
    &[("seconds", r"_s$"), ("milliseconds", r"_time$"), ("bytes", r"_bytes$"), ("pages", r"^blks_ | \.buffers_")];

const REDIS_KINDS: Rules = &[
    (
        COUNTER,
        r"^(total_(connections|commands|net_|forks|error|reads|writes|eviction|active_defrag)|rejected_connections|sync_
            |expired_(keys|fields|subkeys)$|expired_time_cap|expire_cycle_cpu|evicted_|keyspace_|used_cpu_|lazyfreed
            |active_defrag_(hits|misses|key_)|rdb_saves|aof_rewrites$|aof_delayed_fsync|io_threaded_|acl_access_denied
            |errorstat_|eventloop_(cycles|duration_(cmd_)?sum)|reply_buffer_|unexpected_error|uptime_in_
            |(master|slave)_repl_offset|writes\.) | _disconnections$",
    ),
    (
        GAUGE,
        r"^(used_memory|total_(system_memory|watched|blocking)|allocator_|mem_|rss_|max|connected_|clients_|client_recent
            |cluster_|tracking_|pubsub|instantaneous_|current_|latest_|latency|number_of_|db\d+\.|repl_backlog_|rdb_
            |aof_|lazyfree_|loading|master_last_io|hz$) | _clients$",
    ),
];

const REDIS_UNITS: Rules = &[
    ("seconds", r"_s$ | _time_sec$ | _seconds(_ago)?$ | ^used_cpu_"),
    ("milliseconds", r"_milliseconds$ | \.avg_ttl$ | _(eviction_exceeded|active_defrag)_time$"),
    ("microseconds", r"_usec\b | ^eventloop_duration"),
    (
        "bytes",
        r"_bytes$ | _size$ | _offset$ | ^(used_memory|total_system_memory$|maxmemory$|client_recent_max)
          | ^allocator_(allocated|active|resident|muzzy)$ | ^mem_(not_|replica|total_|clients_|cluster_|aof_|overhead_)",
    ),
];

/// The family of servers that a name comes from.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Names {
    Mysql,
    Postgres,
    Redis,
}

/// How to interpret a numeric status variable.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Meaning {
    pub(super) kind: Option<&'static str>,
    pub(super) unit: Option<&'static str>,
}

type Compiled = [Vec<(&'static str, Regex)>; 2];

fn compile(rules: [Rules; 2]) -> Compiled {
    let regex = |pattern: &str| RegexBuilder::new(pattern).ignore_whitespace(true).build().expect("a valid pattern");
    rules.map(|rules| rules.iter().map(|(label, pattern)| (*label, regex(pattern))).collect())
}

impl Names {
    pub(super) fn meaning(self, name: &str) -> Meaning {
        static MYSQL: LazyLock<Compiled> = LazyLock::new(|| compile([MYSQL_KINDS, MYSQL_UNITS]));
        static POSTGRES: LazyLock<Compiled> = LazyLock::new(|| compile([POSTGRES_KINDS, POSTGRES_UNITS]));
        static REDIS: LazyLock<Compiled> = LazyLock::new(|| compile([REDIS_KINDS, REDIS_UNITS]));
        let [kinds, units] = match self {
            Self::Mysql => &*MYSQL,
            Self::Postgres => &*POSTGRES,
            Self::Redis => &*REDIS,
        };
        let name = name.to_ascii_lowercase();
        let first = |rules: &[(&'static str, Regex)]| {
            rules.iter().find(|(_, pattern)| pattern.is_match(&name)).map(|(label, _)| *label)
        };
        Meaning { kind: first(kinds), unit: first(units) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected values are from the servers' reference manuals.
    #[test]
    fn similarly_named_status_variables_get_their_documented_kind_and_unit() {
        use Names::{Mysql, Postgres, Redis};
        for (names, name, kind, unit) in [
            (Mysql, "Aborted_clients", COUNTER, ""),
            (Mysql, "Rpl_semi_sync_master_clients", GAUGE, ""),
            (Mysql, "Open_tables", GAUGE, ""),
            (Mysql, "Opened_tables", COUNTER, ""),
            (Mysql, "Threads_running", GAUGE, ""),
            (Mysql, "Threads_created", COUNTER, ""),
            (Mysql, "Innodb_data_read", COUNTER, "bytes"),
            (Mysql, "Innodb_data_reads", COUNTER, ""),
            (Mysql, "Innodb_data_pending_reads", GAUGE, ""),
            (Mysql, "Innodb_row_lock_time", COUNTER, "milliseconds"),
            (Mysql, "Innodb_row_lock_time_max", GAUGE, "milliseconds"),
            (Mysql, "Innodb_buffer_pool_pages_dirty", GAUGE, "pages"),
            (Mysql, "Innodb_buffer_pool_pages_flushed", COUNTER, "pages"),
            (Mysql, "Some_plugin_value", "", ""),
            (Postgres, "numbackends", GAUGE, ""),
            (Postgres, "blk_read_time", COUNTER, "milliseconds"),
            (Postgres, "checkpointer.buffers_written", COUNTER, "pages"),
            (Postgres, "wal.wal_buffers_full", COUNTER, ""),
            (Postgres, "wal.wal_bytes", COUNTER, "bytes"),
            (Redis, "used_memory", GAUGE, "bytes"),
            (Redis, "mem_fragmentation_ratio", GAUGE, ""),
            (Redis, "total_net_input_bytes", COUNTER, "bytes"),
            (Redis, "total_blocking_keys", GAUGE, ""),
            (Redis, "evicted_clients", COUNTER, ""),
            (Redis, "instantaneous_ops_per_sec", GAUGE, ""),
            (Redis, "rdb_last_bgsave_time_sec", GAUGE, "seconds"),
            (Redis, "db0.keys", GAUGE, ""),
        ] {
            let meaning = names.meaning(name);
            assert_eq!((meaning.kind.unwrap_or(""), meaning.unit.unwrap_or("")), (kind, unit), "{name}");
        }
    }
}
