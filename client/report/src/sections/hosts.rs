//! Host resources and replication. These are gauges: the report has their values at the samples, not in between.

use unum_sdk::Error;

use super::chart::{Values, chart};
use crate::context::{Context, Layout, NODE};
use crate::model::Unit::{Node, Number, Percent, Seconds, Text};
use crate::model::{Chart, Column, Range, Table};

/// The replication lag at which a replica is reported as lagging.
const LAG_MAX_S: f64 = 60.0;

const HOSTS: Layout = Layout {
    id: "host_usage",
    title: "Host usage",
    note: "Nodes on the same host report the same figures. Process CPU is in percent of one core.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::new("cpu", "CPU", Percent),
        Column::new("reference_cpu", "Reference", Percent),
        Column::new("peak_cpu", "Peak CPU", Percent),
        Column::new("peak_iowait", "Peak I/O wait", Percent),
        Column::new("peak_memory", "Peak memory", Percent),
        Column::new("peak_disk", "Peak disk", Percent),
        Column::new("process_cpu", "Process CPU", Percent),
        Column::new("reference_process_cpu", "Reference", Percent),
    ],
};

const REPLICATION: Layout = Layout {
    id: "replication",
    title: "Replication",
    note: "Each replica's own view of its channels.",
    columns: &[
        Column::new("node", "Node", Node),
        Column::new("channel", "Channel", Text),
        Column::new("peer", "Source", Text),
        Column::new("peak_lag_s", "Peak lag", Seconds),
        Column::new("stopped_samples", "Samples while stopped", Number),
        Column::new("error", "Error", Text),
    ],
};

pub(super) async fn charts(context: &Context<'_>) -> Result<Vec<Chart>, Error> {
    let (range, nodes) = (&context.range, context.nodes.condition());
    let usage = |bucket: &str| {
        format!(
            "WITH buckets AS (
  SELECT {bucket} AS bucket, MAX(cpu) AS peak_cpu, AVG(cpu) AS mean_cpu, MAX(memory) AS peak_memory
  FROM history.node_info WHERE sample_id BETWEEN {} AND {} AND {nodes} AND status = 'up' GROUP BY 1
)
SELECT bucket, series, CASE series WHEN 'highest CPU' THEN peak_cpu WHEN 'average CPU' THEN mean_cpu ELSE peak_memory END AS value
FROM buckets CROSS JOIN (SELECT 'highest CPU' AS series UNION ALL SELECT 'average CPU' UNION ALL SELECT 'highest memory') names",
            range.first_sample + 1,
            range.last_sample
        )
    };
    Ok(vec![chart(context, ("host_usage_over_time", "Host usage in percent", Values::Gauges), usage).await?])
}

pub(super) async fn tables(context: &Context<'_>) -> Result<Vec<Table>, Error> {
    let nodes = context.nodes.condition();
    let hosts = |range: &Range| {
        format!(
            "SELECT {NODE} AS node, AVG(cpu) AS cpu, MAX(cpu) AS peak_cpu, MAX(cpu_iowait) AS peak_iowait,
    MAX(memory) AS peak_memory, MAX(disk) AS peak_disk, AVG(process_cpu) AS process_cpu
  FROM history.node_info WHERE {} AND {nodes} AND status = 'up' AND memory IS NOT NULL GROUP BY node_type, node_id",
            range.condition()
        )
    };
    let is_behind = format!("is_running IS FALSE OR lag_s >= {LAG_MAX_S}");
    let replication = format!(
        "SELECT {NODE} AS node, channel, MAX(peer) AS peer, MAX(lag_s) AS peak_lag_s,
  SUM(IF(is_running IS FALSE, 1, 0)) AS stopped_samples, MAX(LEFT(error, 300)) AS error,
  MIN(IF({is_behind}, sample_id, NULL)) AS onset_sample,
  MAX(IF({is_behind}, sample_id, NULL)) AS last_sample,
  SUM(MAX(IF({is_behind}, 1, 0))) OVER () AS affected
FROM history.replication WHERE {} AND {nodes} AND status = 'up' AND role = 'replica'
GROUP BY node_type, node_id, channel ORDER BY stopped_samples DESC, peak_lag_s DESC",
        context.range.condition()
    );
    Ok(vec![
        context.compared(HOSTS, context.both(hosts), &["node"], "c.peak_cpu DESC, c.node").await?,
        context.table(REPLICATION, replication).await?,
    ])
}
