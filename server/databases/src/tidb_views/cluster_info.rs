//! `information_schema.cluster_info`: all nodes (TiDB-compatible).

use unum_catalog::{Node, NodeStatus, Publisher};
use unum_dialect::syntax::names::INFORMATION_SCHEMA;
use unum_proto::model::{TableName, ValueRef};
use unum_proto::typed_rows;
use unum_sql::tables::information_schema::pushed;
use unum_sql::tables::read_context::{ReadContext, Reads, RowIter, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(node: &Node, publisher: Option<&Publisher>, reported_start: Option<i64>) {
        let description = &node.description;
        let label = |name: &str| description.labels.get(name);
        let of_epoch = publisher.filter(|publisher| publisher.epoch == node.epoch);
        // An unregistered publisher's epoch is its start time in microseconds, if it is a plausible timestamp.
        let clock = i64::try_from(node.epoch).ok().filter(|epoch| (EPOCH_MIN..=node.received_at_us).contains(epoch));
        let started = reported_start.or(of_epoch.map(|publisher| publisher.since_us)).or(clock);
    }
    "TYPE": Text, "Node type" => description.key.node_type.as_str();
    "INSTANCE": Text, "The node's instance label, or its ID if the label is not set" => pushed::instance(node);
    "STATUS_ADDRESS": Text, "The node's status_address label, or else its IP address" => label("status_address").unwrap_or(&description.ip).as_str();
    "VERSION": Text, "Software version reported by the node" => description.version.as_str();
    "GIT_HASH": Text, "Source commit, from the git_hash label" => label("git_hash");
    "START_TIME": Timestamp, "Start time from node_info, or else of the node's current epoch" => started;
    "UPTIME": Text, "Uptime as of the last push" => started.map(|started| uptime(node.received_at_us - started));
    "SERVER_ID": Int64, "Value of the server_id label" => label("server_id").and_then(|id| id.parse::<i64>().ok());
}

/// Every node that is not removed.
pub(super) static TABLE: SystemTable = SystemTable {
    schema: INFORMATION_SCHEMA,
    name: "cluster_info",
    comment: "All nodes except removed ones",
    columns: COLUMNS,
    reads: Reads::Nodes,
    rows: |view| rows(view).collect(),
};

pub(crate) fn rows(view: &ReadContext) -> RowIter<'_> {
    let known = view.state.nodes.values().filter(|node| node.status != NodeStatus::Removed);
    let publisher =
        move |node: &Node| view.state.publishers.get(&node.description.key).map(|publisher| publisher.value());
    let node_info = "node_info".parse::<TableName>().ok().and_then(|name| view.table(&name));
    let reported_start = move |node: &Node| {
        let table = node_info.as_ref()?;
        let info = table.node_rows(&node.description.key).next()?;
        match info.value(table.schema.position("started_at")?) {
            ValueRef::Timestamp(at) => Some(node.received_at_us.min(at)),
            _ => None,
        }
    };
    Box::new(known.map(move |node| row(node, publisher(node), reported_start(node))))
}

/// 2000-01-01 in microseconds. Lower epochs are counters, not timestamps.
const EPOCH_MIN: i64 = 946_684_800_000_000;

/// Formats a duration as TiDB does: `26h7m14.5s`.
pub(super) fn uptime(micros: i64) -> String {
    let seconds = micros as f64 / 1e6;
    let whole = seconds as i64;
    let (hours, minutes) = (whole / 3600, whole / 60 % 60);
    let rest = seconds - (hours * 3600 + minutes * 60) as f64;
    match (hours, minutes) {
        (0, 0) => format!("{rest:.1}s"),
        (0, _) => format!("{minutes}m{rest:.1}s"),
        _ => format!("{hours}h{minutes}m{rest:.1}s"),
    }
}
