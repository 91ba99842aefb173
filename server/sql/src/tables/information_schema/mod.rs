//! `information_schema`: MySQL-compatible metadata tables and Unum's own.
//!
//! [`pushed`] fills a system table from a pushed one; columns that no node reports are NULL.

pub mod absent;
pub mod accounts;
pub mod character_sets;
pub mod cluster_config;
pub mod cluster_processlist;
pub mod collation_applicability;
pub mod collations;
pub mod columns;
pub mod create_statements;
pub mod enabled_roles;
pub mod engines;
mod freshness;
pub mod grants;
pub(super) mod history;
pub mod keywords;
pub(crate) mod operator_tables;
mod pace;
pub mod privileges;
pub mod processlist;
pub mod pushed;
pub(crate) mod pushed_audit_log;
pub mod schemata;
pub mod session_status;
pub mod session_variables;
pub mod session_warnings;
mod statement_help;
mod table_options;
pub mod tables;
pub mod views;

use super::entry::Entry;
use super::unum::config::services;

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
    Entry::pushed(&cluster_config::TABLE),
    Entry::pushed(&cluster_processlist::TABLE),
    Entry::small(&character_sets::TABLE),
    Entry::small(&collations::TABLE),
    Entry::small(&collation_applicability::TABLE),
    Entry::small(&engines::TABLE),
    Entry::small(&absent::CHECK_CONSTRAINTS),
    Entry::small(&absent::COLUMN_PRIVILEGES),
    Entry::small(&absent::EVENTS),
    Entry::small(&absent::FILES),
    Entry::small(&operator_tables::KEY_COLUMN_USAGE),
    Entry::small(&absent::PARAMETERS),
    Entry::small(&absent::PARTITIONS),
    Entry::small(&absent::PLUGINS),
    Entry::small(&absent::REFERENTIAL_CONSTRAINTS),
    Entry::small(&absent::ROUTINES),
    Entry::small(&absent::SCHEMA_PRIVILEGES),
    Entry::small(&operator_tables::STATISTICS),
    Entry::small(&operator_tables::TABLE_CONSTRAINTS),
    Entry::small(&absent::TABLE_PRIVILEGES),
    Entry::small(&absent::TRIGGERS),
    Entry::small(&absent::USER_PRIVILEGES),
    Entry::streamed(&views::TABLE, views::rows),
];
