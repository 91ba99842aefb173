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
mod freshness;
pub mod grants;
pub(super) mod history;
pub mod keywords;
mod pace;
pub mod privileges;
pub mod processlist;
pub(crate) mod pushed;
pub(crate) mod pushed_audit_log;
pub mod schemata;
pub mod session_status;
pub mod session_variables;
pub mod session_warnings;
mod statement_help;
mod table_options;
pub mod tables;
pub mod tidb_index_usage;
pub mod tidb_servers_info;
pub mod tikv_store_status;
pub mod unprefixed;
pub mod views;

use super::entry::{self, Entry};
use super::read_context::SystemTable;
use super::unum::config::services;

/// The tables of this module.
pub const TABLES: &[&SystemTable] = &entry::tables::<{ ENTRIES.len() }>(&[ENTRIES]);

/// The registry entries of this module's tables.
pub(super) const ENTRIES: &[Entry] = &[
    Entry::stateful(&tables::TABLE, |view, equalities, _| Ok(tables::rows(view, equalities))),
    Entry::stateful(&columns::TABLE, |view, equalities, _| Ok(columns::rows(view, equalities))),
    Entry::small(&schemata::TABLE),
    Entry::streamed(&create_statements::TABLE, create_statements::rows),
    Entry::small(&session_variables::TABLE),
    Entry::small(&session_status::TABLE),
    Entry::small(&session_warnings::TABLE),
    Entry::small(&keywords::TABLE),
    Entry::small(&statement_help::TABLE),
    Entry::small(&processlist::TABLE),
    Entry::small(&accounts::TABLE),
    Entry::small(&grants::TABLE),
    Entry::small(&privileges::TABLE),
    Entry::small(&enabled_roles::TABLE),
    Entry::streamed(&pushed_audit_log::TABLE, pushed_audit_log::rows),
    Entry::stateful(&freshness::TABLES, |view, equalities, _| Ok(freshness::table_rows(view, equalities))),
    Entry::stateful(&freshness::NODE_TABLES, |view, equalities, _| Ok(freshness::node_rows(view, equalities))),
    Entry::streamed(&history::SAMPLES, history::sample_rows),
    Entry::small(&history::GAPS),
    Entry::small(&history::BASELINES),
    Entry::small(&history::POLICY),
    Entry::small(&history::RETENTION),
    Entry::small(&history::TABLES),
    Entry::small(&history::USAGE),
    Entry::streamed(&services::TABLE, services::rows),
    Entry::streamed(&table_options::TABLE, table_options::rows),
    Entry::small(&pace::TABLE),
    Entry::streamed(&cluster_info::TABLE, cluster_info::rows),
    Entry::pushed(&cluster_config::TABLE),
    Entry::pushed(&cluster_hardware::TABLE),
    Entry::pushed(&cluster_load::TABLE),
    Entry::pushed(&cluster_systeminfo::TABLE),
    Entry::pushed(&cluster_processlist::TABLE),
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
    Entry::small(&character_sets::TABLE),
    Entry::small(&collations::TABLE),
    Entry::small(&collation_applicability::TABLE),
    Entry::small(&engines::TABLE),
    Entry::small(&absent::CHECK_CONSTRAINTS),
    Entry::small(&absent::COLUMN_PRIVILEGES),
    Entry::small(&absent::EVENTS),
    Entry::small(&absent::FILES),
    Entry::small(&absent::KEY_COLUMN_USAGE),
    Entry::small(&absent::PARAMETERS),
    Entry::small(&absent::PARTITIONS),
    Entry::small(&absent::PLUGINS),
    Entry::small(&absent::REFERENTIAL_CONSTRAINTS),
    Entry::small(&absent::ROUTINES),
    Entry::small(&absent::SCHEMA_PRIVILEGES),
    Entry::small(&absent::STATISTICS),
    Entry::small(&absent::TABLE_CONSTRAINTS),
    Entry::small(&absent::TABLE_PRIVILEGES),
    Entry::small(&absent::TRIGGERS),
    Entry::small(&absent::USER_PRIVILEGES),
    Entry::streamed(&views::TABLE, views::rows),
];
