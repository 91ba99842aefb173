//! Selection of the replicas that a fault affects.

use std::fmt;
use std::time::Duration;

use rand::Rng;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;

use crate::harness::cluster::{Cluster, until_in};

/// How long to wait for a leader before skipping the fault. Another active fault may leave the cluster without a
/// leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// The replicas that a fault affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Target {
    /// The current leader.
    Leader,
    /// A random voter other than the leader.
    Follower,
    /// A random non-voting replica.
    Learner,
    /// Enough voters to lose quorum.
    Majority,
    /// Every running replica.
    All,
}

impl Target {
    /// Selects matching replicas that are running and not `spared`. Returns `None` if none is found in time.
    pub(super) async fn choose(self, cluster: &Cluster, spared: &[u64], random: &mut SmallRng) -> Option<Vec<u64>> {
        let running = cluster.members.iter().filter(|member| member.is_running()).map(|member| member.id);
        let running: Vec<u64> = running.filter(|id| !spared.contains(id)).collect();
        if running.is_empty() || self == Self::All {
            return Some(running).filter(|some| !some.is_empty());
        }
        let look = async || {
            let roles = tokio::time::timeout(LEADER_TIMEOUT, cluster.roles()).await.ok()?.ok()?;
            Some(self.of(&running, &roles, random)).filter(|some| !some.is_empty())
        };
        until_in(LEADER_TIMEOUT, "a replica has the target role", look).await.ok()
    }

    /// Selects among the running replicas by role.
    fn of(self, running: &[u64], roles: &[(u64, String)], random: &mut SmallRng) -> Vec<u64> {
        let with = |role: &str| {
            let ids = roles.iter().filter(|(id, is)| is == role && running.contains(id));
            ids.map(|(id, _)| *id).collect::<Vec<u64>>()
        };
        let (leaders, followers) = (with("leader"), with("follower"));
        match self {
            Self::Leader => leaders,
            Self::Follower => one(&followers, random),
            Self::Learner => one(&with("learner"), random),
            Self::Majority => {
                let mut voters: Vec<u64> = leaders.into_iter().chain(followers).collect();
                // Shuffle, so that the leader sometimes survives.
                voters.shuffle(random);
                let lost = voters.len().div_ceil(2);
                voters.into_iter().take(lost).collect()
            }
            Self::All => running.to_vec(),
        }
    }
}

fn one(ids: &[u64], random: &mut SmallRng) -> Vec<u64> {
    if ids.is_empty() { Vec::new() } else { vec![ids[random.random_range(0..ids.len())]] }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
            Self::Learner => "learner",
            Self::Majority => "majority",
            Self::All => "all",
        })
    }
}
