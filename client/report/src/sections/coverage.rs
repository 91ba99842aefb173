//! What the report could and could not see: nodes, outages, failing sources and gaps.

use unum_sdk::Error;

use crate::context::{Context, Layout, NODE, gaps_sql};
use crate::model::Unit::{Node, Number, Percent, Seconds, Text, Time};
use crate::model::{Column, Range, Table};
use crate::slices::{self, Leaders, Ranking, descending};

const NODES: Layout = Layout {
    id: "node_types",
    title: "Nodes",
    note: "Coverage is the share of samples in which a node existed and was up.",
    columns: &[
        Column::new("node_type", "Node type", Text),
        Column::new("node_count", "Nodes", Number),
        Column::new("mean_percent", "Average coverage", Percent),
        Column::new("lowest_percent", "Lowest coverage", Percent),
        Column::new("lowest_version", "Version", Text),
        Column::new("other_version", "Other version", Text),
    ],
};

const OUTAGES: Layout = Layout {
    id: "outages",
    title: "Nodes that were not up",
    note: "A node is stale or down if its agent stopped pushing or cannot read its database, and stopped after its program's clean exit. The latest outage is first.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::new("worst_status", "Status", Text),
        Column::new("samples", "Samples", Number),
        Column::new("since", "First seen at", Time),
        Column::new("seen_at", "Last seen at", Time),
    ],
};

pub(crate) const SOURCES: Layout = Layout {
    id: "source_problems",
    title: "Source problems",
    note: "Tables that an agent could not read are missing from the other sections.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::new("state", "State", Text),
        Column::new("seen_at", "Last seen at", Time),
        Column::new("message", "Message", Text),
    ],
};

const GAPS: Layout = Layout {
    id: "gaps",
    title: "Gaps in history",
    note: "Counters are averaged over a gap. Lock holders and gauges within it are unknown.",
    columns: &[
        Column::new("started_at", "From", Time),
        Column::new("ended_at", "To", Time),
        Column::new("seconds", "Length", Seconds),
        Column::new("reason", "Reason", Text),
    ],
};

pub(super) async fn tables(context: &Context<'_>) -> Result<Vec<Table>, Error> {
    let (range, by_id) = (context.range.condition(), context.nodes.condition_on("id"));
    let samples = context.samples.within(&context.range).len();
    let nodes = format!(
        "SELECT node_type, COUNT(*) AS node_count, AVG(percent) AS mean_percent, MIN(percent) AS lowest_percent,
  MIN(lowest) AS lowest_version, NULLIF(MAX(highest), MIN(lowest)) AS other_version
FROM (SELECT node_type, 1e2 * SUM(IF(status = 'up', 1, 0)) / {samples} AS percent,
    MIN(NULLIF(version, '')) AS lowest, MAX(NULLIF(version, '')) AS highest
  FROM history.nodes WHERE {range} AND {by_id} AND status <> 'removed' GROUP BY node_type, id) n
GROUP BY node_type ORDER BY node_count DESC, node_type"
    );
    let outages = format!(
        "SELECT CONCAT(node_type, '/', id) AS node, MIN(status) AS worst_status, COUNT(*) AS samples,
  MIN(sampled_at) AS since, MAX(sampled_at) AS seen_at, MIN(sample_id) AS onset_sample, MAX(sample_id) AS last_sample,
  COUNT(*) OVER () AS affected
FROM history.nodes WHERE {range} AND {by_id} AND status IN ('stale', 'stopped', 'down')
GROUP BY node_type, id ORDER BY since DESC, node"
    );
    let sources = |range: &Range, leaders: &Leaders| {
        format!(
            "SELECT MIN({NODE}) AS node, COUNT(DISTINCT {NODE}) AS nodes,
  state, MAX(sampled_at) AS seen_at, message
FROM history.sources WHERE {} AND {} AND state <> 'ok' AND {}
GROUP BY state, message ORDER BY state, nodes DESC, seen_at DESC",
            range.condition(),
            context.nodes.condition(),
            leaders.condition("message", "message")
        )
    };
    let ranking = Ranking {
        key: &["state", "message"],
        order: |a, b| {
            let by_time = b.time("seen_at").cmp(&a.time("seen_at"));
            a.text("state").cmp(&b.text("state")).then(descending("nodes", a, b)).then(by_time)
        },
    };
    Ok(vec![
        context.table(NODES, nodes).await?,
        context.table(OUTAGES, outages).await?,
        slices::highest(context, SOURCES, &context.range, ranking, sources).await?,
        context.table(GAPS, gaps_sql(&context.range)).await?,
    ])
}
