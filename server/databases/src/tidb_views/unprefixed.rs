//! TiDB's per-instance tables, such as `information_schema.slow_query`.
//!
//! A Unum client is not connected to any one database, so each has the rows of its `cluster_` table, without `INSTANCE`.

use unum_sql::tables::information_schema::pushed;
use unum_sql::tables::read_context::SystemTable;

use super::{
    cluster_deadlocks, cluster_memory_usage, cluster_slow_query, cluster_statements_summary, cluster_tidb_trx,
};

macro_rules! unprefixed {
    ($($table:ident: $name:literal of $cluster:expr;)+) => {$(
        #[doc = concat!("`cluster_", $name, "` without `INSTANCE`.")]
        pub(super) static $table: SystemTable = SystemTable {
            name: $name,
            comment: concat!("The rows of cluster_", $name, ", without INSTANCE"),
            columns: $cluster.columns.split_at(1).1,
            rows: |view| pushed::rows(view, $name, $table.columns),
            ..$cluster
        };
    )+};
}

unprefixed! {
    SLOW_QUERY: "slow_query" of cluster_slow_query::TABLE;
    STATEMENTS_SUMMARY: "statements_summary" of cluster_statements_summary::TABLE;
    STATEMENTS_SUMMARY_HISTORY: "statements_summary_history" of cluster_statements_summary::HISTORY;
    MEMORY_USAGE: "memory_usage" of cluster_memory_usage::TABLE;
    TIDB_TRX: "tidb_trx" of cluster_tidb_trx::TABLE;
    DEADLOCKS: "deadlocks" of cluster_deadlocks::TABLE;
}
