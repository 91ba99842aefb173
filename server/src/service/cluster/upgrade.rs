//! Rolling upgrades: reports the members' versions and raises the cluster's feature level.
//!
//! Members are asked directly for each request, so the result is current and does not depend on the leader's version. A
//! member that is rolled back or added just after the check rejects the new level's entry and stalls, undamaged, until
//! it is upgraded.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;
use unum_catalog::rbac::{ActiveRoles, Privilege};
use unum_catalog::{Proposal, State};
use unum_common::clock;
use unum_common::fault_injection::{Bug, planted};
use unum_proto::model::{Build, FeatureLevel, MemberVersion, Principal, UpgradeStatus};
use unum_raft::transport::Destination;
use unum_raft::{Group, Member, ProposeError};

use crate::service::audit::AuditLog;
use crate::service::auth::principal::granted;

/// How long a member may take to report its version.
const PROBE_TIMEOUT: Duration = Duration::from_millis(1500);

/// How long a read barrier or a commit may take.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a new cluster's first replica delays serving clients until the level is set.
const INITIAL_LEVEL_TIMEOUT: Duration = Duration::from_secs(10);

/// The delay between attempts to set a new cluster's feature level.
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Serves the upgrade commands on one replica.
#[derive(Debug, Clone)]
pub struct UpgradeService {
    group: Group,
    audit: AuditLog,
    /// The level that the cluster reaches without an operator.
    initial_level: FeatureLevel,
}

impl UpgradeService {
    /// `initial_level` is set on the replica that bootstrapped the cluster.
    pub fn new(group: Group, audit: AuditLog, initial_level: Option<FeatureLevel>) -> Self {
        let unfinalized = if planted(Bug::UngatedCommand) { FeatureLevel::NEWEST } else { FeatureLevel::V1 };
        Self { group, audit, initial_level: initial_level.unwrap_or(unfinalized) }
    }

    /// Raises a new cluster to its initial level, then waits as long as the replica runs.
    pub async fn initialize(self) {
        while let Err(error) = self.raise_to(self.initial_level).await {
            tracing::debug!(%error, "cannot set the initial feature level yet");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        std::future::pending().await
    }

    /// Waits for [`Self::initialize`], so that a new cluster's first clients are not told to upgrade. It gives up after
    /// a while, because probes and diagnostics must work without a quorum.
    pub(crate) async fn wait_until_initialized(&self) {
        let deadline = Instant::now() + INITIAL_LEVEL_TIMEOUT;
        while self.group.state_reader().newest().level() < self.initial_level {
            if Instant::now() >= deadline {
                tracing::warn!("the initial feature level is not committed yet; serving clients at a lower level");
                return;
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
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
        self.committed_level().await?;
        let checked = status.members.iter().map(|member| member.id);
        if self.group.is_changing_members() || !checked.eq(self.group.members().members.iter().map(|member| member.id))
        {
            return Err(ProposeError::Unavailable("a membership change is in progress".into()));
        }
        self.raise_to(FeatureLevel::NEWEST).await
    }

    async fn probe(&self) -> Result<UpgradeStatus, ProposeError> {
        // A request right after `unum init` must not overtake `initialize`.
        self.raise_to(self.initial_level).await?;
        let level = self.committed_level().await?;
        let probes = self.group.members().members.into_iter().map(|member| self.version_of(member));
        Ok(UpgradeStatus::new(level, join_all(probes).await))
    }

    async fn version_of(&self, member: Member) -> MemberVersion {
        let build = if member.id == self.group.replica() {
            Ok(Build::new(env!("CARGO_PKG_VERSION").to_owned(), FeatureLevel::NEWEST))
        } else {
            self.group.peer_client().build(Destination { replica: member.id, addr: &member.addr }, PROBE_TIMEOUT).await
        };
        MemberVersion::new(member.id, member.role.as_str().to_owned(), build.map_err(|error| error.to_string()))
    }

    /// Waits until this replica has applied everything that is committed, and returns the level.
    async fn committed_level(&self) -> Result<FeatureLevel, ProposeError> {
        let state = self.group.read_barrier(Instant::now() + QUORUM_TIMEOUT).await;
        Ok(state.map_err(|error| ProposeError::Unavailable(error.to_string()))?.level())
    }

    async fn raise_to(&self, target: FeatureLevel) -> Result<(), ProposeError> {
        if self.group.state_reader().newest().level() >= target {
            return Ok(());
        }
        for level in self.committed_level().await?.get() + 1..=target.get() {
            let proposal = Proposal::set_level(clock::now_us(), FeatureLevel::new(level));
            let raised = tokio::time::timeout(QUORUM_TIMEOUT, self.group.propose_anywhere(&proposal)).await;
            let late =
                |_| ProposeError::OutcomeUnknown(format!("not committed within {} ms", QUORUM_TIMEOUT.as_millis()));
            raised.map_err(late)??.map_err(ProposeError::Refused)?;
            tracing::info!(feature_level = level, "feature level raised");
        }
        Ok(())
    }
}
