//! Rolling upgrades: reports the members' versions and raises the cluster's feature level.
//!
//! Members are asked directly for each request, so the result is current and does not depend on the leader's version. A
//! member that is rolled back or added just after the check rejects the new level's entry and stalls, undamaged, until
//! it is upgraded.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use unum_catalog::access::{ActiveRoles, Privilege};
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_proto::model::{Build, FeatureLevel, MemberVersion, Principal, UpgradeStatus};
use unum_raft::transport::Destination;
use unum_raft::{Group, Member, ProposeError};

use crate::audit::AuditLog;
use crate::auth::principal::granted;

/// How long a member may take to report its version.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);

/// How long a read barrier or a commit may take.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);

/// Serves the upgrade commands on one replica.
#[derive(Debug, Clone)]
pub struct UpgradeService {
    group: Group,
    audit: AuditLog,
}

impl UpgradeService {
    pub fn new(group: Group, audit: AuditLog) -> Self {
        Self { group, audit }
    }

    /// The committed feature level and the binary of every member.
    pub async fn status(&self, who: &Principal) -> Result<UpgradeStatus, ProposeError> {
        granted(&self.group, who, |state| state.rights(who, &ActiveRoles::All)).await?;
        self.probe().await
    }

    /// Raises the level to the newest that this build supports, if every member supports it.
    pub async fn finalize(&self, who: &Principal, user: String, address: String) -> Result<FeatureLevel, ProposeError> {
        let pending = self.audit.begin(user, address, "upgrade finalize".to_owned());
        let result = self.check_and_raise(who).await;
        pending.commit(&self.group, &result).await;
        result.map(|()| FeatureLevel::NEWEST)
    }

    async fn check_and_raise(&self, who: &Principal) -> Result<(), ProposeError> {
        let permit = |state: &State| {
            state.rights(who, &ActiveRoles::All)?.authorize(&Privilege::ReplicationAdmin, "finalize an upgrade")
        };
        granted(&self.group, who, permit).await?;
        let status = self.probe().await?;
        if status.feature_level == FeatureLevel::NEWEST {
            return Ok(());
        }
        let blockers = status.blockers(FeatureLevel::NEWEST);
        if !blockers.is_empty() {
            return Err(ProposeError::Refused(format!("cannot finalize the upgrade; first {}", blockers.join("; "))));
        }
        committed_level(&self.group).await?;
        let checked = status.members.iter().map(|member| member.id);
        if self.group.is_changing_members() || !checked.eq(self.group.members().members.iter().map(|member| member.id))
        {
            return Err(ProposeError::Unavailable("a membership change is in progress".into()));
        }
        raise_to(&self.group, FeatureLevel::NEWEST).await
    }

    async fn probe(&self) -> Result<UpgradeStatus, ProposeError> {
        let level = committed_level(&self.group).await?;
        // A request right after `unum init` or a restart must not overtake the raise to the floor.
        self.group.require_floor().map_err(ProposeError::Unavailable)?;
        Ok(UpgradeStatus::new(level, member_versions(&self.group).await))
    }
}

/// Asks each member for the binary that it runs.
pub(super) async fn member_versions(group: &Group) -> Vec<MemberVersion> {
    join_all(group.members().members.into_iter().map(|member| version_of(group, member))).await
}

async fn version_of(group: &Group, member: Member) -> MemberVersion {
    let build = if member.id == group.replica() {
        Ok(Build::new(env!("CARGO_PKG_VERSION").to_owned(), FeatureLevel::NEWEST))
    } else {
        group.peer_client().build(Destination { replica: member.id, addr: &member.addr }, PROBE_TIMEOUT).await
    };
    MemberVersion::new(member.id, member.role.as_str().to_owned(), build.map_err(|error| error.to_string()))
}

/// Waits until this replica has applied everything that is committed, and returns the level.
pub(super) async fn committed_level(group: &Group) -> Result<FeatureLevel, ProposeError> {
    let state = group.read_barrier(Instant::now() + QUORUM_TIMEOUT).await;
    Ok(state.map_err(|error| ProposeError::Unavailable(error.to_string()))?.level())
}

/// Raises the level by one step at a time. Returns when this replica has applied the last.
pub(super) async fn raise_to(group: &Group, target: FeatureLevel) -> Result<(), ProposeError> {
    loop {
        let committed = committed_level(group).await?;
        if committed >= target {
            return Ok(());
        }
        let next = FeatureLevel::new(committed.get() + 1);
        let proposal = Proposal::set_level(clock::now_us(), next);
        let raised = tokio::time::timeout(QUORUM_TIMEOUT, group.propose_anywhere(&proposal)).await;
        let late = |_| ProposeError::OutcomeUnknown(format!("not committed within {} ms", QUORUM_TIMEOUT.as_millis()));
        raised.map_err(late)??.map_err(ProposeError::Refused)?;
        tracing::info!(feature_level = next.get(), "feature level raised");
    }
}
