//! Finds a comparison with a value that a column never has. The column's comment is the list of its values.

use datafusion::physical_expr::expressions::Column;
use unum_proto::schemas::current;

use crate::syntax::names::cluster_table;
use crate::tables::read_context::Source;
use crate::tables::scan::TableScan;

/// Columns whose comment lists all their values, each with the space-separated tables in which it does.
const ENUMERATED: &[(&str, &str)] = &[
    ("direction", "replication_topology"),
    ("holder", "catalog_usage"),
    ("kind", "sources status accounts"),
    ("problem", "cluster_agents"),
    ("reason", "config_drift history_gaps"),
    ("role", "replication replicas pd_members"),
    ("scope", "client_errors"),
    ("server_role", "replication_topology"),
    ("severity", "findings rules database_log inspection_result"),
    ("state", "findings sources config_changes config_change_nodes rollouts pd_stores"),
    ("status", "nodes publishers rules"),
    ("verdict", "rollout_evidence"),
    ("wait_class", "session_samples wait_events"),
];

const NODE_STATUS: &str = "status is that of the row's node: up, stale or down";

/// Returns a hint if the scan requires a value that its column never has.
pub(super) fn unmatched(scan: &TableScan) -> Option<String> {
    scan.string_alternatives().find_map(|(column, values)| unlisted(scan, column, &values))
}

/// Returns a hint if the scan excludes a value that its column never has, as in `status <> 'ok'`.
pub(super) fn needless_exclusion(scan: &TableScan) -> Option<String> {
    let mut exclusions = scan.string_exclusions().filter(|(_, values)| values != &[""]);
    let hint = exclusions.find_map(|(column, values)| unlisted(scan, column, &values))?;
    Some(format!("a value after <> or NOT IN excludes no rows: {hint}"))
}

fn unlisted(scan: &TableScan, column: &Column, values: &[&str]) -> Option<String> {
    // This also runs for cached plans, so rule out other columns before looking up the table.
    let &(column, tables) = ENUMERATED.iter().find(|(name, _)| name.eq_ignore_ascii_case(column.name()))?;
    let (_, source) = scan.bound_source()?;
    let (table, columns) = match &source {
        Source::System(table) => (table.name, table.columns),
        _ => {
            let name = cluster_table(scan.table_name()).unwrap_or(scan.table_name());
            (name, current::table(name).map_or(&[][..], |table| table.columns))
        }
    };
    let has_node_status = match &source {
        Source::Cluster(table) => table.schema.position("status").is_none(),
        Source::History(_) => !columns.is_empty() && columns.iter().all(|(name, ..)| *name != "status"),
        _ => false,
    };
    let is_unlisted = |comment: &str| values.iter().any(|value| !lists(comment, value));
    if column == "status" && has_node_status {
        let remedy = match scan.table_has_column("state") {
            true => "did you mean the column state?",
            false => "DESCRIBE lists the table's own columns",
        };
        return is_unlisted(NODE_STATUS).then(|| format!("{NODE_STATUS}; {remedy}"));
    }
    tables.split(' ').find(|name| *name == table)?;
    let (.., comment) = columns.iter().find(|(name, ..)| name.eq_ignore_ascii_case(column))?;
    is_unlisted(comment).then(|| format!("{column} never has this value; use one of these. {comment}"))
}

/// Whether `value` is an item of a comment such as `State: a, b (explanation) or c`.
fn lists(comment: &str, value: &str) -> bool {
    let outside_parentheses = comment.split(['(', ')']).step_by(2);
    let mut items =
        outside_parentheses.flat_map(|text| text.split([':', ',', ';'])).flat_map(|text| text.split(" or "));
    !value.is_empty() && items.any(|item| item.trim_start_matches("One of ").trim_matches([' ', '\'']) == value)
}
