//! Random forged messages that the Byzantine member sends to all peers concurrently.

use std::sync::Arc;
use std::time::Duration;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::task::JoinSet;

use super::member::Member;
use super::messages::{Append, Candidacy, Liar, Payload, Vote, encoded, snapshot_head};
use crate::harness::cluster::Cluster;

/// Between two lies to one replica, at most.
const PAUSE_MAX: Duration = Duration::from_millis(20);

/// Lies that go on until they are ended.
#[derive(Debug)]
pub struct Lies {
    member: Arc<Member>,
    tasks: JoinSet<()>,
}

impl Lies {
    /// A voter comes into the group that lies to all others, as itself and in their names.
    pub async fn begin(cluster: &mut Cluster, seed: u64) -> anyhow::Result<Self> {
        let member = Arc::new(Member::join(cluster, true).await?);
        let mut tasks = JoinSet::new();
        let ids: Vec<u64> = cluster.members.iter().filter(|member| member.runs()).map(|member| member.id).collect();
        for &to in &ids {
            for &from in ids.iter().filter(|from| **from != to).take(1).chain([&member.id]) {
                // A replica that just died hears nothing.
                let Ok(liar) = member.speak(cluster, from, to).await else { continue };
                let random = SmallRng::seed_from_u64(seed ^ (to << 8) ^ from);
                tasks.spawn(lie(Arc::clone(&member), liar, random));
            }
        }
        Ok(Self { member, tasks })
    }

    /// The last one was told, and the liar is out.
    pub async fn end(mut self, cluster: &Cluster) -> anyhow::Result<()> {
        self.tasks.shutdown().await;
        match Arc::into_inner(self.member) {
            Some(member) => member.leave(cluster).await,
            None => anyhow::bail!("the liar still speaks"),
        }
    }
}

async fn lie(member: Arc<Member>, mut liar: Liar, mut random: SmallRng) {
    loop {
        let (leader, (_, last)) = (member.leader(), member.last().unwrap_or_default());
        let known = leader.map_or(1, |leader| leader.term);
        let term = match random.random_range(0..4) {
            0 => random.random(),
            1 => known,
            _ => known + random.random_range(1..100),
        };
        let vote = Vote { term, replica: liar.from, leads: true };
        let index = if random.random() { last + random.random_range(0..9) } else { random.random() };
        if liar.from == member.id {
            member.claim(vote);
        }
        // What it is answered does not matter.
        let _ = match random.random_range(0..9) {
            0 => liar.append(encoded(&Append::heartbeat(vote))).await,
            1 => {
                // In a term that cannot be: entries of one who may lead are what nobody can tell from the truth.
                let vote = Vote { term: term | 1 << 50, ..vote };
                let entries = vec![((term, index.wrapping_add(1)), Payload::Command(vec![1, 0, random.random()]))];
                let append = Append { vote, after: Some((term, index)), entries, committed: Some((term, index)) };
                liar.append(encoded(&append)).await
            }
            2 | 3 => {
                let candidacy = Candidacy {
                    vote: Vote { leads: false, ..vote },
                    last: Some((random.random_range(0..=term), random.random())),
                    transfer: random.random(),
                };
                liar.vote(encoded(&candidacy)).await
            }
            4 => liar.transfer(encoded(&(vote, liar.from, Some((term, index))))).await,
            5 => liar.snapshot(Some(snapshot_head(vote, (term, index), &[liar.from])), vec![vec![3, 0, 0]]).await,
            6 => {
                let before = liar.to_store;
                liar.to_store = random.random();
                let told = liar.append(encoded(&Append::heartbeat(vote))).await;
                liar.to_store = before;
                told
            }
            7 => liar.report(last, random.random(), vec![(random.random_range(1..99), 1)]).await.map(drop),
            _ => liar.propose((0..random.random_range(0..40)).map(|_| random.random()).collect()).await,
        };
        tokio::time::sleep(PAUSE_MAX.mul_f64(random.random())).await;
    }
}
