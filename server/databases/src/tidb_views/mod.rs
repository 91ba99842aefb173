//! TiDB's tables in `information_schema`.
//!
//! They match TiDB's column names, order and case, so queries written for TiDB run unchanged. Pushed tables fill them,
//! and columns that no node reports are NULL.

mod client_errors;
mod cluster_deadlocks;
mod cluster_hardware;
mod cluster_info;
mod cluster_load;
mod cluster_memory_usage;
mod cluster_slow_query;
mod cluster_statements_summary;
mod cluster_systeminfo;
mod cluster_tidb_trx;
mod data_lock_waits;
mod tidb_index_usage;
mod tidb_servers_info;
mod tikv_store_status;
mod unprefixed;

use unum_sql::tables::Entry;

pub(crate) const ENTRIES: &[Entry] = &[
    Entry::streamed(&cluster_info::TABLE, cluster_info::rows),
    Entry::pushed(&cluster_hardware::TABLE),
    Entry::pushed(&cluster_load::TABLE),
    Entry::pushed(&cluster_systeminfo::TABLE),
    Entry::pushed(&cluster_slow_query::TABLE),
    Entry::pushed(&cluster_statements_summary::TABLE),
    Entry::pushed(&cluster_statements_summary::HISTORY),
    Entry::pushed(&cluster_memory_usage::TABLE),
    Entry::pushed(&cluster_tidb_trx::TABLE),
    Entry::pushed(&cluster_deadlocks::TABLE),
    Entry::streamed(&tidb_index_usage::CLUSTER, |view| tidb_index_usage::rows(view, tidb_index_usage::CLUSTER.columns)),
    Entry::pushed(&unprefixed::SLOW_QUERY),
    Entry::pushed(&unprefixed::STATEMENTS_SUMMARY),
    Entry::pushed(&unprefixed::STATEMENTS_SUMMARY_HISTORY),
    Entry::pushed(&unprefixed::MEMORY_USAGE),
    Entry::pushed(&unprefixed::TIDB_TRX),
    Entry::pushed(&unprefixed::DEADLOCKS),
    Entry::streamed(&tidb_index_usage::TABLE, |view| tidb_index_usage::rows(view, tidb_index_usage::TABLE.columns)),
    Entry::streamed(&data_lock_waits::TABLE, data_lock_waits::rows),
    Entry::streamed(&client_errors::GLOBAL, |view| client_errors::rows(view, "global", client_errors::GLOBAL.columns)),
    Entry::streamed(&client_errors::BY_USER, |view| client_errors::rows(view, "user", client_errors::BY_USER.columns)),
    Entry::streamed(&client_errors::BY_HOST, |view| client_errors::rows(view, "host", client_errors::BY_HOST.columns)),
    Entry::pushed(&tidb_servers_info::TABLE),
    Entry::streamed(&tikv_store_status::TABLE, tikv_store_status::rows),
];
