//! The events that agents detected or users recorded.

use crate::context::{Layout, NODE, STATEMENT_CHARS_MAX};
use crate::model::Unit::{Node, Number, Seconds, Statement, Text, Time};
use crate::model::{Column, Range};
use crate::sql::quote_all;
use crate::{Nodes, Record};

/// Events that ended more than this long before the range are ignored: a restarted agent has merely read them again.
const DELAY_MAX_S: u32 = 300;

pub(crate) const EVENTS: Layout = Layout {
    id: "events",
    title: "Events",
    note: "Detected by agents, or recorded with RECORD EVENT. Equal events between two samples share a row.",
    columns: &[
        Column::new("started_at", "Started at", Time),
        Column::new("node", "Node", Node),
        Column::new("kind", "Kind", Text),
        Column::new("message", "Description", Text),
        Column::new("occurrences", "Count", Number),
        Column::new("duration_s", "Duration", Seconds),
        Column::new("statement", "Statement", Statement),
    ],
};

pub(crate) fn sql(range: &Range, nodes: &Nodes) -> String {
    let names = nodes.names();
    // An event from `RECORD EVENT` is stored under a Unum replica. It applies to its `target`, or to every node if it
    // has none.
    let selected = match quote_all(names.iter().map(String::as_str)) {
        _ if names.is_empty() => "TRUE".into(),
        names => format!(
            "({} OR node_type = 'unum')\n    AND (target IS NULL OR target IN ({names}) OR SUBSTRING_INDEX(target, '/', 1) IN ({names}))",
            nodes.condition()
        ),
    };
    format!(
        "WITH added AS (
  SELECT IF(node_type = 'unum', COALESCE(target, 'all nodes'), {NODE}) AS node, node_type = 'unum' AS is_recorded,
    time, kind, message, digest_text, MAX(duration_s) AS duration_s, MIN(sampled_at) AS seen_at
  FROM {}
  WHERE change_type = 'added' AND {selected}
    AND TIMESTAMPDIFF(SECOND, time, {}) <= COALESCE(duration_s, 0) + {DELAY_MAX_S}
  GROUP BY node_type, node_id, target, time, kind, message, digest_text, session_id
)
SELECT seen_at, MIN(time) AS started_at, node, kind, message, COUNT(*) AS occurrences, SUM(duration_s) AS duration_s,
  LEFT(digest_text, {STATEMENT_CHARS_MAX}) AS statement, IF(is_recorded, 'user', 'agent') AS origin
FROM added GROUP BY seen_at, node, kind, message, digest_text, is_recorded
ORDER BY seen_at DESC, started_at DESC, node, kind",
        range.call("changes", "database_events"),
        range.from.literal(),
    )
}

/// Describes an event as a change. Other events are symptoms, or changes that another table already has.
pub(crate) fn describe(row: &Record) -> Option<String> {
    let (kind, message) = (row.text("kind")?, row.text("message")?.trim_end_matches('.'));
    match kind {
        _ if row.text("origin") == Some("user") => Some(format!("Recorded {kind}: {message}.")),
        "crash" | "promotion" | "demotion" | "server_change" | "plan_change" => Some(format!("{message}.")),
        "ddl" if row.text("statement").is_none() => Some(format!("{message}.")),
        // The statement may have run on another server of the cluster.
        "ddl" => Some("A DDL job finished:".into()),
        _ => None,
    }
}
