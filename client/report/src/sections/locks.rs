//! Blocking sessions and long transactions, as the samples caught them.

use unum_sdk::Error;

use crate::Nodes;
use crate::context::{Context, Layout, NODE, STATEMENT_CHARS_MAX};
use crate::model::Unit::{Node, Number, Seconds, Statement, Text, Time};
use crate::model::{Column, Range, Table};
use crate::slices::{self, Leaders, Ranking, descending};

/// The minimum duration of a transaction that the report lists.
const TRANSACTION_MIN_S: u32 = 10;

const HOLDERS: Layout = Layout {
    id: "lock_holders",
    title: "Lock holders",
    note: "Sessions that blocked others when a sample was taken and were not waiting themselves, each with a \
           statement that waited. Waits between two samples appear only in the database time by wait.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::new("blocking_id", "Session", Text),
        Column::new("object", "Object", Text),
        Column::new("waiters", "Sessions blocked", Number),
        Column::new("longest_s", "Longest wait", Seconds),
        Column::new("seen_at", "First seen at", Time),
        Column::new("waiting_statement", "Waiting statement", Statement),
    ],
};

const TRANSACTIONS: Layout = Layout {
    id: "long_transactions",
    title: "Long transactions",
    note: "Transactions that were at least 10 seconds old when a sample was taken.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::new("session_id", "Session", Text),
        Column::new("user_name", "User", Text),
        Column::new("age_s", "Greatest age", Seconds),
        Column::new("seen_at", "Last seen at", Time),
        Column::new("statement", "Statement", Statement),
    ],
};

/// The sessions at the heads of the wait chains.
async fn holders(context: &Context<'_>, range: &Range, nodes: &Nodes) -> Result<Table, Error> {
    let query = |range: &Range, leaders: &Leaders| {
        format!(
            "WITH waits AS (
  SELECT {NODE} AS node, sample_id, sampled_at, waiting_id, blocking_id, object, seconds,
    LEFT(waiting_query, {STATEMENT_CHARS_MAX}) AS waiting_query, LEFT(blocking_query, {STATEMENT_CHARS_MAX}) AS blocking_query
  FROM history.lock_waits WHERE {} AND {} AND status = 'up'
)
SELECT w.node, w.blocking_id, MIN(w.object) AS object, COUNT(DISTINCT w.waiting_id) AS waiters, MAX(w.seconds) AS longest_s,
  MIN(w.sampled_at) AS seen_at, MAX(w.sample_id) AS last_sample, MIN(w.waiting_query) AS waiting_statement,
  MIN(w.blocking_query) AS blocking_statement
FROM (SELECT node, sample_id, waiting_id FROM waits WHERE {}) b
RIGHT JOIN waits w ON b.node = w.node AND b.sample_id = w.sample_id AND b.waiting_id = w.blocking_id
WHERE b.waiting_id IS NULL AND {}
GROUP BY w.node, w.blocking_id ORDER BY longest_s DESC, waiters DESC",
            range.condition(),
            leaders.nodes(nodes),
            leaders.condition("waiting_id", "blocking_id"),
            leaders.condition("w.blocking_id", "blocking_id")
        )
    };
    let ranking = Ranking {
        key: &["node", "blocking_id"],
        order: |a, b| descending("longest_s", a, b).then(descending("waiters", a, b)),
    };
    slices::highest(context, HOLDERS, range, ranking, query).await
}

pub(super) async fn tables(context: &Context<'_>) -> Result<Vec<Table>, Error> {
    let transactions = |range: &Range, leaders: &Leaders| {
        format!(
            "SELECT {NODE} AS node, session_id, MIN(`user`) AS user_name, MAX(seconds) AS age_s,
  MAX(sampled_at) AS seen_at, MIN(LEFT(query, {STATEMENT_CHARS_MAX})) AS statement
FROM history.transactions WHERE {} AND {} AND status = 'up' AND seconds >= {TRANSACTION_MIN_S} AND {}
GROUP BY node_type, node_id, session_id ORDER BY age_s DESC",
            range.condition(),
            leaders.nodes(context.nodes),
            leaders.condition("session_id", "session_id")
        )
    };
    let ranking = Ranking { key: &["node", "session_id"], order: |a, b| descending("age_s", a, b) };
    Ok(vec![
        holders(context, &context.range, context.nodes).await?,
        slices::highest(context, TRANSACTIONS, &context.range, ranking, transactions).await?,
    ])
}
