//! The system tables that grow with the catalog. Scans build their rows on demand instead of all at once.
//!
//! This is a separate list because the fields of [`SystemTable`] are part of the released API.

use unum_history::{Refused, Reservation};

use super::information_schema::{
    client_errors, cluster_info, columns, create_statements, data_lock_waits, history, pushed, tidb_index_usage,
    tikv_store_status, views,
};
use super::unum::config;
use super::view::{Reads, RowIter, SystemTable, View};
use super::{inspection, registry, unum};
use crate::syntax::names::{DEFAULT_SCHEMA, INFORMATION_SCHEMA, INSPECTION};

/// Returns the same rows as `table.rows`, or `None` if the table is small. `memory` accounts for the iterator's state.
pub(super) fn rows<'a>(
    table: &SystemTable,
    view: &'a View,
    memory: &mut Reservation,
) -> Result<Option<RowIter<'a>>, Refused> {
    if !registry::SYSTEM_TABLES.iter().any(|built_in| std::ptr::eq(*built_in, table)) {
        return Ok(None);
    }
    Ok(Some(match (table.schema, table.name) {
        (DEFAULT_SCHEMA, "catalog_usage") => unum::catalog_usage::rows(view),
        (DEFAULT_SCHEMA, "cluster_agents") => unum::agents::rows(view),
        (DEFAULT_SCHEMA, "columns") => unum::columns::rows(view),
        (DEFAULT_SCHEMA, "config_change_nodes") => config::change_nodes::rows(view),
        (DEFAULT_SCHEMA, "config_changes") => config::changes::rows(view),
        (DEFAULT_SCHEMA, "config_history") => config::history::rows(view),
        (DEFAULT_SCHEMA, "nodes") => unum::nodes::rows(view),
        (DEFAULT_SCHEMA, "publishers") => unum::publishers::rows(view),
        (DEFAULT_SCHEMA, "config_drift") => config::drift::rows(view, memory)?,
        (INSPECTION, "findings") => inspection::finding_rows(view),
        (INSPECTION, "rules") => inspection::rule_rows(view),
        (INFORMATION_SCHEMA, name) => match (name, table.reads) {
            ("client_errors_summary_by_host", _) => client_errors::rows(view, "host", table.columns),
            ("client_errors_summary_by_user", _) => client_errors::rows(view, "user", table.columns),
            ("client_errors_summary_global", _) => client_errors::rows(view, "global", table.columns),
            ("cluster_tidb_index_usage" | "tidb_index_usage", _) => tidb_index_usage::rows(view, table.columns),
            ("history_samples", _) => history::sample_rows(view),
            ("inspection_result", _) => inspection::result_rows(view),
            ("cluster_info", _) => cluster_info::rows(view),
            ("columns", _) => columns::rows(view),
            ("create_statements", _) => create_statements::rows(view),
            ("data_lock_waits", _) => data_lock_waits::rows(view),
            ("tikv_store_status", _) => tikv_store_status::rows(view),
            ("views", _) => views::rows(view),
            // A table that renames, converts or filters pushed values needs its own line above.
            (_, Reads::Pushed(source)) => pushed::mapped_rows(view, source, table.columns, &[]),
            _ => return Ok(None),
        },
        _ => return Ok(None),
    }))
}
