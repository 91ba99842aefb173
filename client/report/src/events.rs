//! Changes on nodes: settings, schemas, restarts, versions and new statements.
//!
//! The same queries fill the tables of the report and list what changed before a finding.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use unum_proto::schemas::measures::IS_APPLICATION;
use unum_sdk::Error;

use crate::context::{Context, Layout, NODE, STATEMENT_CHARS_MAX};
use crate::model::Unit::{Node, Number, Statement, Text, Time};
use crate::model::{Change, Column, Range, Table};
use crate::scope::{Scope, candidate_columns};
use crate::{Nodes, Record, database_events};

/// Settings that are replication positions, and change with every write.
const POSITIONS: &str = "'gtid_binlog_pos', 'gtid_binlog_state', 'gtid_current_pos', 'gtid_executed', 'gtid_owned',
      'gtid_purged', 'gtid_slave_pos', 'wsrep_start_position'";

/// The maximum number of characters of a setting's value.
pub(crate) const SETTING_CHARS_MAX: usize = 200;

/// The number of executions per node at which a `TRUNCATE` counts as a routine job instead of a schema change.
const ROUTINE_EXECUTIONS: u64 = 2;

/// A condition for statements that change a schema. TiDB's types are words such as `DropIndex`.
const IS_DDL: &str = "UPPER(stmt_type) REGEXP '^(ALTER|CREATE|DROP|RENAME|TRUNCATE)'";

/// The maximum time between a node's report that it applied a setting and its push of the new value.
const APPLY_SLACK_S: u32 = 15;

/// Start times are computed from uptimes, so they vary this much without a restart.
const START_JITTER_S: u32 = 5;

pub(crate) const SETTINGS: Layout = Layout {
    id: "settings",
    title: "Changed settings",
    note: "The user is known for changes made with SET CONFIG. A value that was restored before the next sample is \
           not listed.",
    columns: &[
        Column::new("seen_at", "Seen at", Time),
        Column::new("node", "Node", Node),
        Column::new("setting", "Setting", Text),
        Column::new("old_value", "Old value", Text),
        Column::new("new_value", "New value", Text),
        Column::new("who", "User", Text),
        Column::new("change_id", "Change", Text),
    ],
};

/// Builds the query for setting changes. It omits `in_hot_standby`, which only reflects a promotion that is already
/// reported as an event. TiDB repeats a variable `x` as `instance.x` and within `tidb_config`, but the change is listed
/// once.
pub(crate) fn settings_sql(range: &Range, nodes: &Nodes) -> String {
    let (changes, nodes, samples) = (range.call("changes", "config"), nodes.condition(), range.condition());
    format!(
        "WITH changed AS (
  SELECT node_type, node_id, `key`, sample_id, sampled_at,
    MAX(IF(change_type = 'removed', value, NULL)) AS old_value, MAX(IF(change_type = 'added', value, NULL)) AS new_value,
    MIN(LENGTH(`key`)) OVER (PARTITION BY node_type, node_id, REPLACE(`key`, 'instance.', '')) AS shortest_name
  FROM {changes}
  WHERE {nodes} AND `key` NOT IN ({POSITIONS}, 'tidb_config', 'in_hot_standby')
  GROUP BY node_type, node_id, `key`, sample_id, sampled_at
  HAVING COUNT(*) = 2
), intervals AS (
  SELECT sample_id, LAG(sampled_at) OVER (ORDER BY sample_id) AS previous_at
  FROM information_schema.history_samples WHERE NOT is_lost AND {samples}
), made AS (
  SELECT n.node_type, n.node_id, n.`key`, n.old, n.applied_at, n.change_id, c.who, c.created_at
  FROM config_change_nodes n LEFT JOIN config_changes c ON c.id = n.change_id
  WHERE n.state IN ('applied', 'rolled back')
)
SELECT s.sampled_at AS seen_at, MIN(CONCAT(s.node_type, '/', s.node_id)) AS node, COUNT(*) AS nodes, s.`key` AS setting,
  LEFT(s.old_value, {SETTING_CHARS_MAX}) AS old_value, LEFT(s.new_value, {SETTING_CHARS_MAX}) AS new_value, m.who, m.change_id, MIN(m.applied_at) AS applied_at
FROM changed s JOIN intervals i ON i.sample_id = s.sample_id
LEFT JOIN made m ON m.node_type = s.node_type AND m.node_id = s.node_id AND m.`key` = s.`key` AND m.old <=> s.old_value
  AND m.created_at <= s.sampled_at AND m.applied_at > i.previous_at - INTERVAL {APPLY_SLACK_S} SECOND
  AND m.applied_at <= s.sampled_at + INTERVAL {APPLY_SLACK_S} SECOND
WHERE NOT (s.old_value <=> s.new_value) AND LENGTH(s.`key`) = s.shortest_name
GROUP BY s.sampled_at, s.`key`, s.old_value, s.new_value, m.who, m.change_id
ORDER BY seen_at DESC, setting"
    )
}

pub(crate) const SCHEMA: Layout = Layout {
    id: "schema_changes",
    title: "Schema changes",
    note: "Successful ALTER, CREATE, DROP, RENAME and TRUNCATE statements, except ALTER SYSTEM and those on \
           temporary tables.",
    columns: &[
        Column::new("seen_at", "Last seen at", Time),
        Column::new("node", "Node", Node),
        Column::new("executions", "Executions", Number),
        Column::new("statement", "Statement", Statement),
    ],
};

fn is_schema_change() -> String {
    format!("{IS_DDL} AND is_monitoring IS NOT TRUE\n    AND NOT (UPPER(digest_text) REGEXP '^[A-Z]+ +(TEMP|SYSTEM )')")
}

pub(crate) async fn schema_changes(context: &Context<'_>) -> Result<Table, Error> {
    // `totals()` gives the time of a statement's last success, unless the statement has also failed or dropped out of
    // the summary. Select those ambiguous statements.
    let candidates = format!(
        "SELECT {}, MAX(last_sample_id) AS weight
  FROM (SELECT *, MAX(sum_errors > 0 OR is_lower_bound) OVER (PARTITION BY digest) AS is_ambiguous FROM (
    SELECT node_type, node_id, digest, previous_sample_id, last_sample_id, exec_count, sum_errors, is_lower_bound
    FROM {} WHERE {} AND digest IS NOT NULL AND {}) t) marked
  WHERE is_ambiguous AND exec_count > COALESCE(sum_errors, 0) GROUP BY node_type, node_id, digest",
        candidate_columns(),
        context.range.call("totals", "statements_summary"),
        context.nodes.databases(),
        is_schema_change()
    );
    Ok(match Scope::find(context, &candidates).await? {
        Ok(scope) => scope.annotate(context.table(SCHEMA, schema_sql(&context.range, context.nodes, &scope)).await?),
        Err(source) => SCHEMA.with(source, Vec::new()),
    })
}

/// Reads the increases of the statements in `scope`, and the totals of all others.
pub(crate) fn schema_sql(range: &Range, nodes: &Nodes, scope: &Scope) -> String {
    let successes = |sample: &str, from: String, condition: String| {
        format!(
            "SELECT {NODE} AS node, digest, MAX({sample}) AS last_sample, SUM(exec_count) AS executions,
    MIN(LEFT(digest_text, {STATEMENT_CHARS_MAX})) AS statement
  FROM {from}
  WHERE {condition} AND {} AND exec_count > COALESCE(sum_errors, 0)
  GROUP BY node_type, node_id, digest",
            is_schema_change()
        )
    };
    let mut parts = vec![successes("sample_id", scope.range.call("deltas", "statements_summary"), scope.condition())];
    if let Some(statements) = scope.statements() {
        let others = format!("{} AND ({statements}) IS NOT TRUE", nodes.databases());
        parts.push(successes("last_sample_id", range.call("totals", "statements_summary"), others));
    }
    format!(
        "WITH per_node AS (
  {}
)
SELECT MAX(sampled_at) AS seen_at, MIN(node) AS node, COUNT(*) AS nodes, SUM(executions) AS executions,
  MIN(statement) AS statement
FROM information_schema.history_samples JOIN per_node ON last_sample = sample_id
GROUP BY digest ORDER BY seen_at DESC, statement",
        parts.join("\n  UNION ALL\n  ")
    )
}

pub(crate) const RESTARTS: Layout = Layout {
    id: "restarts",
    title: "Restarts and new versions",
    note: "The process is the node's database or, if it has none, its agent. Of several restarts between two samples, \
           only the last is listed.",
    columns: &[
        Column::new("seen_at", "Seen at", Time),
        Column::new("node", "Node", Node),
        Column::new("restarted_at", "Restarted at", Time),
        Column::new("old_version", "Previous version", Text),
        Column::new("version", "Version", Text),
    ],
};

pub(crate) fn restarts_sql(range: &Range, nodes: &Nodes) -> String {
    format!(
        "WITH runs AS (
  SELECT node_type, node_id, started_at, version, MIN(sampled_at) AS seen_at FROM history.node_info
  WHERE {} AND {} AND started_at IS NOT NULL GROUP BY node_type, node_id, started_at, version
), steps AS (
  SELECT seen_at, {NODE} AS node, version, LAG(version) OVER w AS old_version,
    IF(started_at > LAG(started_at) OVER w + INTERVAL {START_JITTER_S} SECOND, started_at, NULL) AS restarted_at
  FROM runs WINDOW w AS (PARTITION BY node_type, node_id ORDER BY seen_at)
)
SELECT seen_at, MIN(node) AS node, COUNT(*) AS nodes, MIN(restarted_at) AS restarted_at, old_version, version
FROM steps WHERE restarted_at IS NOT NULL OR version <> old_version
GROUP BY seen_at, old_version, version, restarted_at IS NULL ORDER BY seen_at DESC, node",
        range.condition(),
        nodes.condition()
    )
}

/// Used only to list the changes that precede a finding.
pub(crate) const NEW_STATEMENTS: Layout =
    Layout { id: "new_statements", title: "New statements", note: "", columns: &[] };

/// Builds the query for a node's new statements: those that ran in `range` but are absent from the node's first reading
/// in the range.
pub(crate) fn new_statements_sql(range: &Range, node: &Nodes, except_digest: &str) -> String {
    format!(
        "SELECT MIN(sampled_at) AS seen_at, MIN({NODE}) AS node, MIN(LEFT(digest_text, {STATEMENT_CHARS_MAX})) AS statement
FROM {}
WHERE {} AND digest <> {except_digest} AND {IS_APPLICATION}
  AND NOT ({IS_DDL})
GROUP BY digest HAVING MIN(IF(delta_kind = 'new', sample_id, NULL)) = MIN(sample_id)
  AND MIN(COALESCE(summary_begin_time, {from})) <= {from}
ORDER BY seen_at DESC, SUM(sum_latency) DESC",
        range.call("deltas", "statements_summary"),
        node.condition(),
        from = range.from.literal(),
    )
}

/// The rows of a table with one of this module's layouts, as changes. Other tables have none.
pub(crate) fn changes(table: &Table) -> impl Iterator<Item = Change> {
    table.rows.iter().filter_map(|row| {
        let (kind, text, exact_time) = match table.id {
            id if id == SETTINGS.id => ("setting", describe_setting(row), row.time("applied_at")),
            id if id == SCHEMA.id && is_routine(row) => return None,
            id if id == SCHEMA.id && is_account_change(row.string("statement")) => {
                ("schema", "An account changed:".into(), None)
            }
            id if id == SCHEMA.id => ("schema", "The schema changed:".into(), None),
            id if id == NEW_STATEMENTS.id => ("new_statement", "A statement ran for the first time:".into(), None),
            id if id == RESTARTS.id => {
                let (kind, text) = describe_restart(row);
                (kind, text, row.time("restarted_at"))
            }
            id if id == database_events::EVENTS.id => {
                ("event", database_events::describe(row)?, row.time("started_at"))
            }
            _ => return None,
        };
        Some(Change {
            kind,
            node: row.node(),
            other_nodes: row.count("nodes").saturating_sub(1),
            time: exact_time.or(row.time("seen_at"))?,
            is_time_exact: exact_time.is_some(),
            text,
            statement: row.text("statement").map(str::to_owned),
            sql: table.source.sql.clone(),
        })
    })
}

pub(crate) fn describe_setting(row: &Record) -> String {
    let [setting, old, new] = ["setting", "old_value", "new_value"].map(|column| match row.text(column) {
        None => "NULL",
        Some("") => "''",
        Some(text) => text,
    });
    let origin = match (row.count("change_id"), row.text("who").filter(|who| !who.is_empty())) {
        (0, _) => "; no SET CONFIG statement is recorded".into(),
        (id, Some(who)) => format!(" by {who} (change {id})"),
        (id, None) => format!(" (change {id})"),
    };
    format!("Setting {setting} was changed from {old} to {new}{origin}.")
}

pub(crate) fn describe_restart(row: &Record) -> (&'static str, String) {
    let versions = row.text("old_version").zip(row.text("version")).filter(|(old, new)| old != new);
    match (versions, row.time("restarted_at")) {
        (Some((old, new)), Some(_)) => ("version", format!("The process restarted with version {new}, after {old}.")),
        (Some((old, new)), None) => ("version", format!("The version changed from {old} to {new}.")),
        (None, _) => ("restart", "The process restarted.".into()),
    }
}

/// Whether the statement changes or drops a user, role or password. MySQL's digests spell `USER` as `SYSTEM_USER`.
pub(crate) fn is_account_change(statement: &str) -> bool {
    let statement = statement.to_uppercase();
    matches!(
        statement.split_whitespace().take(2).collect::<Vec<_>>()[..],
        ["ALTER" | "DROP" | "RENAME", "USER" | "SYSTEM_USER" | "ROLE"]
            | ["SET", "PASSWORD"]
            | ["ACL", "SETUSER" | "DELUSER"]
    )
}

fn is_routine(row: &Record) -> bool {
    row.string("statement").to_uppercase().starts_with("TRUNCATE")
        && row.count("executions") >= ROUTINE_EXECUTIONS * row.count("nodes")
}

/// Returns at most `most` changes, the latest first. Selects round-robin by kind, so that the settings that a restart
/// changed do not displace the restart itself.
pub(crate) fn latest(mut changes: Vec<Change>, most: usize) -> Vec<Change> {
    changes.sort_by_key(|change| Reverse(change.time));
    let mut counts = BTreeMap::new();
    let turn = |change: Change| (*counts.entry(change.kind).and_modify(|count| *count += 1).or_insert(0), change);
    let mut turns: Vec<(usize, Change)> = changes.into_iter().map(turn).collect();
    turns.sort_by_key(|(turn, _)| *turn);
    let mut chosen: Vec<_> = turns.into_iter().take(most).map(|(_, change)| change).collect();
    chosen.sort_by_key(|change| Reverse(change.time));
    chosen
}
