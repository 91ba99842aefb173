//! Maps the configuration file to the settings that running components read.

use std::time::Duration;

use unum_common::tunable::Tunable;
use unum_host::memory;
use unum_raft::CompactionBounds;
use unum_service::ingest::quota;
use unum_service::query_registry;

use super::file::File;

/// The settings that can change without a restart.
#[derive(Debug, Clone)]
pub(crate) struct Tunables {
    /// Pushes are refused when the disk has fewer bytes free.
    pub disk_reserve_bytes: Tunable<u64>,
    /// The store is compacted when it exceeds twice its live data by this amount.
    pub disk_spare_bytes: Tunable<u64>,
    /// The catalog's quotas.
    pub limits: Tunable<quota::Limits>,
    /// The retention of empty tables and all-NULL columns. Zero keeps them indefinitely.
    pub unused_kept: Tunable<Duration>,
    /// The downtime after which a node is removed. Zero disables removal.
    pub reap_after: Tunable<Duration>,
    /// The per-query resource limits.
    pub sql: Tunable<unum_sql::Limits>,
    /// The slow query threshold and the limits across all queries.
    pub query_log: Tunable<query_registry::Options>,
    /// The interval at which the replica pushes its own tables.
    pub publish_interval: Tunable<Duration>,
    /// When to build a Raft snapshot, and how much log to retain.
    pub compaction: Tunable<CompactionBounds>,
}

impl Tunables {
    pub(crate) fn new(file: &File) -> Self {
        Self {
            disk_reserve_bytes: Tunable::new(file.storage.disk_reserve_bytes),
            disk_spare_bytes: Tunable::new(file.storage.disk_spare_bytes),
            limits: Tunable::new(limits(file)),
            unused_kept: Tunable::new(Duration::from_millis(file.limits.unused_kept_ms)),
            reap_after: Tunable::new(Duration::from_millis(file.nodes.reap_after_ms)),
            sql: Tunable::new(sql_limits(file)),
            query_log: Tunable::new(query_registry_options(file)),
            publish_interval: Tunable::new(Duration::from_millis(file.publish.interval_ms)),
            compaction: Tunable::new(compaction(file)),
        }
    }

    pub(super) fn set(&self, file: &File) {
        self.disk_reserve_bytes.set(file.storage.disk_reserve_bytes);
        self.disk_spare_bytes.set(file.storage.disk_spare_bytes);
        self.limits.set(limits(file));
        self.unused_kept.set(Duration::from_millis(file.limits.unused_kept_ms));
        self.reap_after.set(Duration::from_millis(file.nodes.reap_after_ms));
        self.sql.set(sql_limits(file));
        self.query_log.set(query_registry_options(file));
        self.publish_interval.set(Duration::from_millis(file.publish.interval_ms));
        self.compaction.set(compaction(file));
    }
}

fn limits(file: &File) -> quota::Limits {
    let limits = &file.limits;
    quota::Limits {
        nodes: limits.nodes_max,
        tables: limits.tables_max,
        columns: limits.columns_max,
        schema_bytes: limits.schema_bytes_max,
        table_rows: limits.table_rows_max,
        table_bytes: limits.table_bytes_max,
        node_bytes: limits.node_bytes_max,
        catalog_bytes: match limits.catalog_bytes_max {
            0 => memory::limit_bytes() / SHARE_OF_MEMORY,
            set => set,
        },
        node_pushes_per_second: limits.node_pushes_per_second_max,
        address_pushes_per_second: limits.address_pushes_per_second_max,
    }
}

fn sql_limits(file: &File) -> unum_sql::Limits {
    unum_sql::Limits {
        memory_bytes: file.sql.query_memory_bytes_max,
        rows: file.sql.result_rows_max,
        bytes: file.sql.result_bytes_max,
    }
}

/// By default, queries and the catalog each get 1/8 of memory. The catalog occupies twice its data size, and three
/// replicas may share a machine.
const SHARE_OF_MEMORY: u64 = 8;

fn query_registry_options(file: &File) -> query_registry::Options {
    let memory_bytes_max = match file.sql.queries_memory_bytes_max {
        0 => usize::try_from(memory::limit_bytes() / SHARE_OF_MEMORY).unwrap_or(usize::MAX),
        set => set,
    };
    query_registry::Options {
        queries_max: file.sql.queries_max,
        memory_bytes_max,
        slow_threshold: Duration::from_millis(file.sql.slow_query_threshold_ms),
    }
}

fn compaction(file: &File) -> CompactionBounds {
    CompactionBounds {
        snapshot_entries: file.raft.raft_snapshot_entries,
        snapshot_bytes: file.raft.raft_snapshot_log_bytes,
        kept_entries: file.raft.raft_log_entries_kept,
        kept_bytes: file.raft.raft_log_bytes_kept,
    }
}
