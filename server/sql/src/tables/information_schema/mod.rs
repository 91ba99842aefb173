//! `information_schema`: MySQL-compatible metadata tables and TiDB's `cluster_*` tables.
//!
//! The TiDB tables match TiDB's column names, order and case, so queries written for TiDB run unchanged. [`pushed`]
//! fills them from pushed tables; columns that no node reports are NULL.

pub mod absent;
pub mod accounts;
pub mod character_sets;
pub mod client_errors;
pub mod cluster_config;
pub mod cluster_deadlocks;
pub mod cluster_hardware;
pub mod cluster_info;
pub mod cluster_load;
pub mod cluster_memory_usage;
pub mod cluster_processlist;
pub mod cluster_slow_query;
pub mod cluster_statements_summary;
pub mod cluster_systeminfo;
pub mod cluster_tidb_trx;
pub mod collation_applicability;
pub mod collations;
pub mod columns;
pub mod create_statements;
pub mod data_lock_waits;
pub mod enabled_roles;
pub mod engines;
pub mod grants;
pub(super) mod history;
pub mod keywords;
pub mod privileges;
pub mod processlist;
pub(crate) mod pushed;
pub mod schemata;
pub mod session_status;
pub mod session_variables;
pub mod session_warnings;
pub mod tables;
pub mod tidb_index_usage;
pub mod tidb_servers_info;
pub mod tikv_store_status;
pub mod unprefixed;
pub mod views;

use super::view::SystemTable;

/// All of them.
pub const TABLES: &[&SystemTable] = &[
    &tables::TABLE,
    &columns::TABLE,
    &schemata::TABLE,
    &create_statements::TABLE,
    &session_variables::TABLE,
    &session_status::TABLE,
    &session_warnings::TABLE,
    &keywords::TABLE,
    &processlist::TABLE,
    &accounts::TABLE,
    &grants::TABLE,
    &privileges::TABLE,
    &enabled_roles::TABLE,
    &history::SAMPLES,
    &history::GAPS,
    &history::BASELINES,
    &history::POLICY,
    &history::TABLES,
    &history::USAGE,
    &cluster_info::TABLE,
    &cluster_config::TABLE,
    &cluster_hardware::TABLE,
    &cluster_load::TABLE,
    &cluster_systeminfo::TABLE,
    &cluster_processlist::TABLE,
    &cluster_slow_query::TABLE,
    &cluster_statements_summary::TABLE,
    &cluster_statements_summary::HISTORY,
    &cluster_memory_usage::TABLE,
    &cluster_tidb_trx::TABLE,
    &cluster_deadlocks::TABLE,
    &tidb_index_usage::CLUSTER,
    &unprefixed::SLOW_QUERY,
    &unprefixed::STATEMENTS_SUMMARY,
    &unprefixed::STATEMENTS_SUMMARY_HISTORY,
    &unprefixed::MEMORY_USAGE,
    &unprefixed::TIDB_TRX,
    &unprefixed::DEADLOCKS,
    &tidb_index_usage::TABLE,
    &data_lock_waits::TABLE,
    &client_errors::GLOBAL,
    &client_errors::BY_USER,
    &client_errors::BY_HOST,
    &tidb_servers_info::TABLE,
    &tikv_store_status::TABLE,
    &character_sets::TABLE,
    &collations::TABLE,
    &collation_applicability::TABLE,
    &engines::TABLE,
    &absent::CHECK_CONSTRAINTS,
    &absent::COLUMN_PRIVILEGES,
    &absent::EVENTS,
    &absent::FILES,
    &absent::KEY_COLUMN_USAGE,
    &absent::PARAMETERS,
    &absent::PARTITIONS,
    &absent::PLUGINS,
    &absent::REFERENTIAL_CONSTRAINTS,
    &absent::ROUTINES,
    &absent::SCHEMA_PRIVILEGES,
    &absent::STATISTICS,
    &absent::TABLE_CONSTRAINTS,
    &absent::TABLE_PRIVILEGES,
    &absent::TRIGGERS,
    &absent::USER_PRIVILEGES,
    &views::TABLE,
];
