//! Database monitoring, as an application of the catalog.
//!
//! **Internal to Unum; no stability guarantee.**
//!
//! [`Databases`] registers these parts with a replica:
//!
//! - `tidb_views` and `schema_drift`: system tables that are computed from what agents push.
//! - `rules.sql`: the built-in rules about databases.
//! - `diagnosis`: the functions `diagnose()` and `current_incidents()`.
//! - `per_node`: the settings that may differ between servers.

mod diagnosis;
mod per_node;
mod schema_drift;
mod tidb_views;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use unum_catalog::settings::{ConfigRow, Setting};
use unum_catalog::{Database, State};
use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::{Diagnostic, NodeKey};
use unum_proto::schemas::measures::HOT_STANDBY_LIMITS;
use unum_sql::analysis::Analyzer;
use unum_sql::tables::Entry;
use unum_sql::{Application, Engine, ReadContext};

static TABLES: LazyLock<Vec<Entry>> =
    LazyLock::new(|| [tidb_views::ENTRIES, &[Entry::stateful(&schema_drift::TABLE, schema_drift::rows)]].concat());

/// The application.
#[derive(Debug)]
pub struct Databases;

impl Application for Databases {
    fn tables(&self) -> &[Entry] {
        &TABLES
    }

    fn warning(&self, view: &ReadContext, tables: &[(&str, &str)]) -> Option<Diagnostic> {
        schema_drift::warning(view, tables)
    }

    fn first_push_hint(&self, view: &ReadContext, table: &str) -> &'static str {
        match table {
            "deadlocks" => ", which only TiDB does: for other databases, read cluster_database_events",
            "statements_summary_history" => ", which only TiDB does: use totals('statements_summary', from, to)",
            "metrics" => ", which needs a Prometheus endpoint or TiDB: for a database's counters, read cluster_status",
            _ if table.starts_with("pd_") || table.starts_with("tidb_") => {
                ": add a TiDB cluster (see docs/databases/TIDB-SETUP.md)"
            }
            _ if view.has_table(DEFAULT_SCHEMA, "cluster_sources") => {
                ": if a database should have rows, see SELECT node_id, message, unavailable FROM cluster_sources"
            }
            _ => ": add a database with `unum database add URL`, and keep `unum agent` running",
        }
    }

    fn rules(&self) -> &'static str {
        include_str!("rules.sql")
    }

    fn analyzer(&self, engine: Arc<Engine>) -> Option<Arc<dyn Analyzer>> {
        Some(Arc::new(diagnosis::ReportAnalyzer::new(engine)))
    }

    fn is_node_state(&self, state: &State, node: &NodeKey, key: &str) -> bool {
        per_node::is_per_node(key) && state.is_database(node)
    }

    fn retain_comparable(&self, state: &State, node: &NodeKey, settings: &mut BTreeMap<&str, ConfigRow<'_>>) {
        let (database, hostname) = (Database::of(state, node), settings.get("hostname").and_then(|row| row.value));
        settings.retain(|key, row| per_node::is_comparable(database, hostname, key, row.value));
    }

    fn is_standby_limit(&self, state: &State, setting: &Setting) -> bool {
        HOT_STANDBY_LIMITS.contains(&setting.key.as_str())
            && Database::of(state, &setting.node) == Some(Database::Postgres)
    }
}
