//! Raises a cluster to the feature level at which this replica serves: the floor, or a new cluster's initial level.
//!
//! The previous release supports the floor, so the raise needs no operator and still allows a rollback. Until then,
//! `Group::commit` accepts nothing else, and the replica's services wait.

use std::time::Duration;

use tokio::sync::watch;
use unum_proto::model::{FeatureLevel, Invalid, MemberVersion};
use unum_raft::{Group, ProposeError, Role};

use super::upgrade::{committed_level, member_versions, raise_to};

/// How long a replica delays serving clients until the level is reached.
const SERVE_DELAY_MAX: Duration = Duration::from_secs(10);

/// The delay between attempts to raise the level.
const RETRY_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Clone)]
pub struct Floor {
    group: Group,
    /// Set on the replica that bootstrapped the cluster, which has asked the initial members for their levels.
    initial_level: Option<FeatureLevel>,
    /// Set once the level is reached or refused.
    outcome: watch::Sender<Option<Result<(), Invalid>>>,
}

impl Floor {
    pub fn new(group: Group, initial_level: Option<FeatureLevel>) -> Self {
        let initial_level = initial_level.filter(|level| *level >= FeatureLevel::FLOOR);
        Self { group, initial_level, outcome: watch::Sender::new(None) }
    }

    /// Whether the data directory has an earlier release's state. A new one is at revision 0.
    fn has_old_state(&self) -> bool {
        self.group.require_floor().is_err() && self.group.state_reader().newest().revision > 0
    }

    /// Fails if old data could not be raised. Call it before serving peers, so that the directory stays as it is.
    pub async fn check_members(&self) -> Result<(), Invalid> {
        if self.has_old_state() {
            quorum_supports_floor(&member_versions(&self.group).await)?;
        }
        Ok(())
    }

    /// Raises the level, and then waits as long as the replica runs.
    pub async fn run(self) {
        self.outcome.send_replace(Some(self.raise().await));
        std::future::pending().await
    }

    async fn raise(&self) -> Result<(), Invalid> {
        let target = self.initial_level.unwrap_or(FeatureLevel::FLOOR);
        while self.group.state_reader().newest().level() < target {
            match self.try_raise(target).await {
                Ok(outcome) => return outcome,
                Err(error) => {
                    tracing::debug!(%error, "cannot raise the feature level yet");
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
        Ok(())
    }

    async fn try_raise(&self, target: FeatureLevel) -> Result<Result<(), Invalid>, ProposeError> {
        // This replica may only lag behind a cluster that has reached the level.
        if committed_level(&self.group).await? >= target {
            return Ok(Ok(()));
        }
        if self.initial_level.is_none() {
            match quorum_supports_floor(&member_versions(&self.group).await) {
                Ok(true) => {}
                Ok(false) => return Err(ProposeError::Unavailable("too few voters report their versions".into())),
                Err(refusal) => return Ok(Err(refusal)),
            }
        }
        tracing::info!(feature_level = target.get(), "raising the feature level");
        raise_to(&self.group, target).await.map(Ok)
    }

    async fn outcome(&self) -> Result<(), Invalid> {
        let mut outcomes = self.outcome.subscribe();
        let outcome = outcomes.wait_for(Option::is_some).await.ok().and_then(|outcome| outcome.clone());
        outcome.expect("the sender is alive")
    }

    /// Waits until the raise is refused. The replica must then exit.
    pub async fn refusal(&self) -> Invalid {
        match self.outcome().await {
            Ok(()) => std::future::pending().await,
            Err(refusal) => refusal,
        }
    }

    /// Waits for a raise that is due now, so that the first clients need not retry. It gives up after a while, because
    /// probes and diagnostics must work without a quorum.
    pub async fn wait_before_serving(&self) -> Result<(), Invalid> {
        if self.initial_level.is_none() && !self.has_old_state() {
            return Ok(());
        }
        tokio::select! {
            outcome = self.outcome() => return outcome,
            () = tokio::time::sleep(SERVE_DELAY_MAX) => {
                tracing::warn!("the feature level is not raised yet; this replica accepts no change until a quorum runs");
            }
        }
        Ok(())
    }
}

/// Whether a quorum of the voters reports that it supports the floor.
///
/// # Errors
/// If a member reports a lower level. It would stop replicating at the raise.
fn quorum_supports_floor(members: &[MemberVersion]) -> Result<bool, Invalid> {
    let too_old = members.iter().filter_map(|member| {
        let build = member.build.as_ref().ok().filter(|build| build.feature_level_max < FeatureLevel::FLOOR)?;
        Some(format!("replica {} runs version {}", member.id, build.version))
    });
    let too_old: Vec<_> = too_old.collect();
    if !too_old.is_empty() {
        return Err(Invalid::new(
            format!("this version needs feature level {}, but {}", FeatureLevel::FLOOR, too_old.join(", and ")),
            "upgrade every replica to 0.5.0 first, or stop all replicas and start them with this version \
             (docs/operate/UPGRADES.md)",
        ));
    }

    let voters = || members.iter().filter(|member| member.role != Role::Learner.as_str());
    Ok(voters().filter(|voter| voter.build.is_ok()).count() > voters().count() / 2)
}

#[cfg(test)]
mod tests {
    use unum_proto::model::Build;

    use super::*;

    /// One character for each member: its highest level, or `-` if it is unreachable.
    fn members(role: Role, levels: &str) -> impl Iterator<Item = MemberVersion> {
        levels.chars().map(move |level| {
            let build = level.to_digit(10).map(|level| Build::new(format!("0.{level}.0"), FeatureLevel::new(level)));
            MemberVersion::new(1.into(), role.as_str().to_owned(), build.ok_or_else(String::new))
        })
    }

    #[test]
    fn the_raise_needs_a_quorum_of_voters_and_no_reachable_member_below_the_floor() {
        for (voters, learners, expected) in [
            ("5", "", Some(true)),
            ("56-", "-", Some(true)),
            ("5--", "55", Some(false)),
            ("5-", "", Some(false)),
            ("554", "", None),
            ("555", "4", None),
        ] {
            let all: Vec<_> = members(Role::Follower, voters).chain(members(Role::Learner, learners)).collect();
            assert_eq!(quorum_supports_floor(&all).ok(), expected, "{voters} {learners}");
        }
    }
}
