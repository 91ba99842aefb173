//! Administrative requests: cluster status, membership changes and catalog changes.
//!
//! Any replica accepts them. Changes run on the leader; other replicas forward them, at most one hop, and return its
//! response.

use std::time::Duration;

use unum_catalog::access::{ActiveRoles, Denied, Privilege};
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_proto::model::{Change, ChangeRequest, MemberStatus, Principal, ReplicaStatus, Who};
use unum_proto::stored::AuditEntry;
use unum_raft::{Group, ProposeError, Route};

use crate::audit::{AuditLog, Entry, Outcome, atomic_entry, commit_entry};
use crate::auth::principal::granted;
use crate::cluster::peer_monitor::PeerMonitor;
use crate::history::check_removal;
use crate::maintenance::node_gc;
use crate::mutation::catalog::check_node;

/// Timeout for a change, including forwarding to the leader.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);

/// Serves administrators on one replica.
#[derive(Debug, Clone)]
pub struct AdminService {
    group: Group,
    audit: AuditLog,
    /// The latest peer probes, from which status replies list the other replicas' endpoints.
    pub peers: PeerMonitor,
}

impl AdminService {
    /// Creates the service for the local replica.
    pub fn new(group: Group, audit: AuditLog) -> Self {
        Self { group, audit, peers: PeerMonitor::default() }
    }

    /// Returns the local view of the cluster without contacting peers.
    pub fn status(&self) -> ReplicaStatus {
        let members = self.group.members();
        let state = self.group.state_reader().newest();
        let member = |member: unum_raft::Member| MemberStatus {
            id: member.id,
            addr: member.addr,
            role: member.role.as_str().to_owned(),
        };
        ReplicaStatus {
            cluster_id: Some(self.group.cluster_id()),
            replica: self.group.replica(),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            term: members.term,
            leader: members.leader,
            revision: state.revision,
            state_hash: state.hash(),
            members: members.members.into_iter().map(member).collect(),
            alarms: self.group.alarm_lines(),
        }
    }

    /// Applies and audits a change, forwarding it to the leader if necessary. Returns a description of the result.
    pub async fn change(&self, request: ChangeRequest, address: String) -> Result<String, ProposeError> {
        let is_first = !request.forwarded;
        let (user, statement) = (request.user.clone(), request.change.to_string());
        let pending = is_first.then(|| self.audit.begin(user, address.clone(), statement));
        let is_leaving = removes_self(&self.group, &request.change);
        let changed = change(&self.group, request, &address, &ActiveRoles::All).await;
        match pending {
            Some(pending) if is_leaving => pending.ended(Outcome::of_proposal(&changed)),
            Some(pending) => pending.commit(&self.group, &changed).await,
            None => {}
        }
        changed
    }
}

impl AdminService {
    /// Audits a backup request, since a backup exposes all data.
    pub fn audit_backup(&self, user: String, address: String, refused: Option<String>) {
        self.audit_read(user, address, "backup save".to_owned(), refused);
    }

    /// Audits a request that reads every table.
    pub fn audit_read(&self, user: String, address: String, statement: String, refused: Option<String>) {
        let outcome = refused.map_or(Outcome::Done, Outcome::Refused);
        self.audit.record(Entry { user, address, statement, outcome });
    }
}

/// Applies a membership or catalog change, forwarding it to the leader if necessary, and describes the result. `roles`
/// are the requester's active roles.
pub(crate) async fn change(
    group: &Group,
    request: ChangeRequest,
    address: &str,
    roles: &ActiveRoles,
) -> Result<String, ProposeError> {
    let changed = tokio::time::timeout(CHANGE_TIMEOUT, change_at_leader(group, request, address, roles)).await;
    changed.unwrap_or_else(|_| {
        Err(ProposeError::OutcomeUnknown(format!("not committed within {} ms", CHANGE_TIMEOUT.as_millis())))
    })
}

async fn change_at_leader(
    group: &Group,
    request: ChangeRequest,
    address: &str,
    roles: &ActiveRoles,
) -> Result<String, ProposeError> {
    // The leader checks again, because its grants may be newer.
    granted(group, &request.by, |state| permit(state, &request, roles)).await?;
    record_intent(group, &request, address).await?;
    match group.route() {
        Route::Here => change_here(group, request.change, &request.by).await,
        Route::To(leader) if !request.forwarded => {
            let forwarded = ChangeRequest { forwarded: true, ..request };
            Ok(group.peer_client().change(leader.to(), &forwarded).await?)
        }
        Route::To(_) | Route::Nowhere => Err(group.not_leader()),
    }
}

fn removes_self(group: &Group, change: &Change) -> bool {
    matches!(change, Change::RemoveMember { id, .. } | Change::ReplaceMember { old: id, .. } if *id == group.replica())
}

/// Commits an audit log entry before this replica removes itself, because it may exit before publishing the outcome.
async fn record_intent(group: &Group, request: &ChangeRequest, address: &str) -> Result<(), ProposeError> {
    if request.forwarded || !removes_self(group, &request.change) {
        return Ok(());
    }
    let entry = atomic_entry(group, &request.user, address, &format!("begin {}", request.change));
    let recorded = commit_entry(group, AuditEntry { is_intent: true, ..entry }).await;
    // The change itself has not been attempted, so the client can retry.
    recorded.map_err(|error| ProposeError::Unavailable(format!("cannot write the audit log: {error}")))
}

/// Authorizes a change. A replica may add or update its own membership.
fn permit(state: &State, ChangeRequest { change, by, .. }: &ChangeRequest, roles: &ActiveRoles) -> Result<(), Denied> {
    let privilege = match change {
        Change::AddMember { id, .. } | Change::UpdateMember { id, .. }
            if *by == Principal::Known(Who::Replica(*id)) =>
        {
            return Ok(());
        }
        Change::RemoveNode { .. } | Change::ReapNodes { .. } => Privilege::NodeAdmin,
        Change::AddMember { .. }
        | Change::PromoteMember { .. }
        | Change::UpdateMember { .. }
        | Change::ReplaceMember { .. }
        | Change::RemoveMember { .. }
        | Change::TransferLeader { .. } => Privilege::ReplicationAdmin,
    };
    state.rights(by, roles)?.authorize(&privilege, &format!("run `{change}`"))
}

async fn change_here(group: &Group, change: Change, by: &Principal) -> Result<String, ProposeError> {
    let done = match change {
        Change::AddMember { id, addr } => {
            group.add_learner(id, addr.to_string()).await?;
            format!("replica {id} at {addr} is a learner; if it is not running yet, start it with --join")
        }
        Change::PromoteMember { id, force } => {
            group.promote(id, force).await?;
            format!("replica {id} is a voter")
        }
        Change::UpdateMember { id, addr } => {
            group.update_member(id, &addr).await?;
            format!("replica {id} is at {addr}")
        }
        Change::ReplaceMember { old, new, force } => {
            if !force {
                // The client retries while the new member copies the files.
                check_removal(group, old).await.map_err(ProposeError::Unavailable)?;
            }
            group.replace(old, new, force).await?;
            format!("replica {new} replaced replica {old} as a voter; the removed id must not be used again")
        }
        Change::RemoveMember { id, force } => {
            if !force {
                check_removal(group, id).await.map_err(ProposeError::Refused)?;
            }
            group.remove(id, force).await?;
            format!("replica {id} is removed; its id must not be used again")
        }
        Change::TransferLeader { to } => {
            let leader = group.transfer_leader(to).await?;
            if let Some(to) = to.filter(|to| *to != leader) {
                let why =
                    format!("replica {to} did not take over, and replica {leader} was elected; check replica {to}");
                return Err(ProposeError::Refused(why));
            }
            format!("replica {leader} is the leader")
        }
        Change::ReapNodes { node_type, down_for } => {
            let gone = node_gc::reap(group, by, node_type.as_ref(), down_for).await?;
            format!("removed {gone} nodes")
        }
        Change::RemoveNode { node } => {
            check_node(group, &node.to_string()).map_err(ProposeError::Refused)?;
            let proposal = Proposal::remove_node(clock::now_us(), node.clone()).by(by, &ActiveRoles::All);
            match group.propose(&proposal).await? {
                Ok(()) => {
                    format!("node {node} is removed; it reappears only if its publisher restarts")
                }
                Err(why) => return Err(ProposeError::Refused(why)),
            }
        }
    };
    tracing::info!(done, "administrative change applied");
    Ok(done)
}
