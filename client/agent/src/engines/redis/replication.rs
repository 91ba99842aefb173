//! The `replication` table.

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas;

use super::Info;
use crate::readers::rows::Rows;

/// The time without traffic from the primary after which a replica counts as lagging. An idle primary pings its
/// replicas every 10 s by default.
const PING_PERIOD_S: i64 = 11;

pub(super) fn table(info: &Info<'_>) -> TableSnapshot {
    let mut table = Rows::of(&schemas::REPLICATION);
    let number = |name: &str| info.get(name).and_then(|value| value.parse::<i64>().ok());
    if info.get("role") == Some("slave") {
        let host = info.get("master_host").unwrap_or_default();
        let behind = number("master_repl_offset").zip(number("slave_repl_offset"));
        table.add([
            ("role", "replica".into()),
            ("peer", format!("{host}:{}", info.get("master_port").unwrap_or_default()).into()),
            ("state", info.get("master_link_status").map_or(Value::Null, Into::into)),
            ("is_running", (info.get("master_link_status") == Some("up")).into()),
            (
                "lag_s",
                number("master_last_io_seconds_ago")
                    .filter(|seconds| *seconds >= 0)
                    .map(|seconds| if seconds <= PING_PERIOD_S { 0 } else { seconds })
                    .map_or(Value::Null, Into::into),
            ),
            ("lag_bytes", behind.map_or(Value::Null, |(master, own)| (master - own).into())),
            ("position", number("slave_repl_offset").map_or(Value::Null, |at| at.to_string().into())),
        ]);
    }
    for replica in info.replicas() {
        let of = |name: &str| replica.split(',').filter_map(|pair| pair.split_once('=')).find(|(own, _)| *own == name);
        let text = |name: &str| of(name).map_or(Value::Null, |(_, value)| value.into());
        let at = of("offset").and_then(|(_, at)| at.parse::<i64>().ok());
        table.add([
            ("role", "source".into()),
            (
                "peer",
                format!("{}:{}", of("ip").map_or("", |(_, ip)| ip), of("port").map_or("", |(_, port)| port)).into(),
            ),
            ("state", text("state")),
            ("is_running", of("state").is_some_and(|(_, state)| state == "online").into()),
            ("lag_s", text("lag")),
            ("lag_bytes", number("master_repl_offset").zip(at).map_or(Value::Null, |(own, at)| (own - at).into())),
            ("position", text("offset")),
        ]);
    }
    table.snapshot()
}
