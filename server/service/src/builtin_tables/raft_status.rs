//! The `raft_status` table: one replica's view of the Raft group.

use unum_proto::model::{Invalid, TableSnapshot};
use unum_proto::typed_rows;
use unum_raft::{Group, Role};
use unum_sdk::Table;

typed_rows! {
    /// The columns of `raft_status`, which has one row per replica.
    pub const COLUMNS;
    fn row(group: &Group) {
        let members = group.members();
        let own = members.members.iter().find(|member| member.id == group.replica());
        let learners = members.members.iter().filter(|member| member.role == Role::Learner).count();
    }
    "replica": UInt64, "Replica ID" => group.replica();
    "addr": Text, "Peer address of the replica" => own.map(|own| own.addr.as_str());
    "role": Text, "Raft role: leader, follower or learner" => own.map(|own| own.role.as_str());
    "term": UInt64, "Current Raft term" => members.term;
    "leader": UInt64, "ID of the leader known to this replica" => members.leader;
    "last_log": UInt64, "Index of the last log entry" => own.and_then(|own| own.last_log);
    "first_log": UInt64, "Index of the first retained log entry. Followers that need earlier entries receive a Raft snapshot" => group.first_log();
    "applied": UInt64, "Last applied revision" => own.and_then(|own| own.applied);
    "state_hash": Text, "Hash of the state at the applied revision" => own.and_then(|own| own.state_hash).map(|hash| format!("{hash:016x}"));
    "log_bytes": UInt64, "Approximate size of the retained log entries, in bytes" => group.log_bytes();
    "voters": UInt64, "Number of voting members" => (members.members.len() - learners) as u64;
    "learners": UInt64, "Number of non-voting members" => learners as u64;
}

/// The table as of now.
pub fn table(group: &Group) -> Result<TableSnapshot, Invalid> {
    Ok(Table::new("raft_status", COLUMNS)?.row(row(group)).snapshot())
}
