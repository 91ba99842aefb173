//! `unum.replicas`: the Raft group's members, as seen by the local replica.

use unum_dialect::syntax::names::DEFAULT_SCHEMA;
use unum_proto::model::{NodeKey, Row};
use unum_proto::typed_rows;

use crate::tables::read_context::{ReadContext, Reads, ReplicaRow, SystemTable};

typed_rows! {
    const COLUMNS;
    fn row(view: &ReadContext, replica: &ReplicaRow) {
        let node = view.state.nodes.get(&NodeKey::of_replica(replica.id));
    }
    "id": UInt64, "Replica ID" => replica.id;
    "addr": Text, "gRPC address" => replica.addr.as_str();
    "role": Text, "Raft role: leader, follower or learner" => replica.role;
    "term": UInt64, "Raft term of the serving replica" => replica.term;
    "last_log": UInt64, "Last log index, as last reported" => replica.last_log;
    "applied": UInt64, "Applied revision, as last reported" => replica.applied;
    "lag": UInt64, "Number of log entries behind the leader, as last reported; NULL if it is unknown" => replica.lag;
    "state_hash": Text, "State hash at the applied revision; replicas at the same revision have the same hash" => replica.state_hash.map(|hash| format!("{hash:016x}"));
    "version": Text, "Unum version, as last published by the replica" => node.map(|node| node.description.version.as_str());
    "status": Text, "Status of the replica's own node, as in nodes; a replica that is not up may be dead, whatever its role" => node.map(|node| node.status_of(None).as_str());
}

/// One row per member, ordered by ID. Another replica's progress comes from its last report to the leader, at most a
/// second old.
pub static TABLE: SystemTable = SystemTable {
    schema: DEFAULT_SCHEMA,
    name: "replicas",
    comment: "Cluster members, as seen by the serving replica",
    columns: COLUMNS,
    reads: Reads::Nothing,
    rows,
};

fn rows(view: &ReadContext) -> Vec<Row> {
    view.live.replicas().iter().map(|replica| row(view, replica)).collect()
}
