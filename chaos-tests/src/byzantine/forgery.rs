//! Random forged messages that the Byzantine member sends to all peers concurrently.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::task::JoinSet;

use super::member::Member;
use super::messages::{Append, Forger, Payload, Vote, VoteRequest, encoded, snapshot_head};
use crate::harness::cluster::Cluster;

/// Maximum delay between forged messages to one replica.
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// Background tasks that send forged messages until stopped.
#[derive(Debug)]
pub struct Forgery {
    member: Arc<Member>,
    tasks: JoinSet<()>,
}

impl Forgery {
    /// Adds a voter that sends forged messages to all replicas, both as itself and impersonating others.
    pub async fn begin(cluster: &mut Cluster, seed: u64) -> anyhow::Result<Self> {
        let member = Arc::new(Member::join(cluster, true).await?);
        let mut tasks = JoinSet::new();
        let ids: Vec<u64> =
            cluster.members.iter().filter(|member| member.is_running()).map(|member| member.id).collect();
        for &to in &ids {
            for &from in ids.iter().filter(|from| **from != to).take(1).chain([&member.id]) {
                // Skip a replica that has just died.
                let Ok(forger) = member.connect_as(cluster, from, to).await else { continue };
                let random = SmallRng::seed_from_u64(seed ^ (to << 8) ^ from);
                tasks.spawn(send_forged_messages(Arc::clone(&member), forger, random));
            }
        }
        Ok(Self { member, tasks })
    }

    /// Stops the forged messages and removes the Byzantine member.
    pub async fn end(mut self, cluster: &Cluster) -> anyhow::Result<()> {
        self.tasks.shutdown().await;
        match Arc::into_inner(self.member) {
            Some(member) => member.leave(cluster).await,
            None => anyhow::bail!("the byzantine member is still running"),
        }
    }
}

async fn send_forged_messages(member: Arc<Member>, mut forger: Forger, mut random: SmallRng) {
    loop {
        let (leader, (_, last)) = (member.leader(), member.last().unwrap_or_default());
        let known = leader.map_or(1, |leader| leader.term);
        let term = match random.random_range(0..4) {
            0 => random.random(),
            1 => known,
            _ => known + random.random_range(1..100),
        };
        let vote = Vote { term, replica: forger.from, leads: true };
        let index = if random.random() { last + random.random_range(0..9) } else { random.random() };
        if forger.from == member.id {
            member.claim(vote);
        }
        // The response is irrelevant.
        let _ = match random.random_range(0..9) {
            0 => forger.append(encoded(&Append::heartbeat(vote))).await,
            1 => {
                // Use an impossible term, because forged entries from a plausible leader are undetectable.
                let vote = Vote { term: term | 1 << 50, ..vote };
                let entries = vec![((term, index.wrapping_add(1)), Payload::Command(vec![1, 0, random.random()]))];
                let append = Append { vote, after: Some((term, index)), entries, committed: Some((term, index)) };
                forger.append(encoded(&append)).await
            }
            2 | 3 => {
                let candidacy = VoteRequest {
                    vote: Vote { leads: false, ..vote },
                    last: Some((random.random_range(0..=term), random.random())),
                    transfer: random.random(),
                };
                forger.vote(encoded(&candidacy)).await
            }
            4 => forger.transfer(encoded(&(vote, forger.from, Some((term, index))))).await,
            5 => forger.snapshot(Some(snapshot_head(vote, (term, index), &[forger.from])), vec![vec![3, 0, 0]]).await,
            6 => {
                let before = forger.to_store;
                forger.to_store = random.random();
                let told = forger.append(encoded(&Append::heartbeat(vote))).await;
                forger.to_store = before;
                told
            }
            7 => forger.report(last, random.random(), vec![(random.random_range(1..99), 1)]).await.map(drop),
            _ => forger.propose((0..random.random_range(0..40)).map(|_| random.random()).collect()).await,
        };
        tokio::time::sleep(PAUSE_MAX.mul_f64(random.random())).await;
    }
}
