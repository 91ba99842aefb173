//! The replication links in `INFO`. They are always asynchronous; only a client's `WAIT` waits for a replica.

use unum_proto::model::{TableSnapshot, Value};
use unum_proto::schemas::evidence::TOPOLOGY;

use super::{Info, field};
use crate::readers::rows::Rows;

pub(super) fn table(info: &Info<'_>) -> TableSnapshot {
    let is_replica = info.get("role") == Some("slave");
    let server: [(&str, Value); 4] = [
        ("server_id", info.get("run_id").into()),
        ("group_id", info.get("master_replid").into()),
        ("server_role", if is_replica { "replica" } else { "primary" }.into()),
        ("port", info.get("tcp_port").into()),
    ];
    let mut links = Vec::new();
    if is_replica {
        links.push(("upstream", info.get("master_host"), info.get("master_port"), info.get("master_link_status")));
    }
    for replica in info.replicas() {
        let [ip, port, state] = ["ip", "port", "state"].map(|name| field(replica, ',', name));
        links.push(("downstream", ip, port, state));
    }
    let mut table = Rows::of(&TOPOLOGY);
    if links.is_empty() {
        table.add(server.clone());
    }
    for (direction, host, port, state) in links {
        table.add(server.clone().into_iter().chain([
            ("direction", direction.into()),
            ("peer_host", host.into()),
            ("peer_port", port.into()),
            ("sync_state", "async".into()),
            ("is_synchronous", false.into()),
            ("is_connected", matches!(state, Some("up" | "online")).into()),
        ]));
    }
    table.snapshot()
}
