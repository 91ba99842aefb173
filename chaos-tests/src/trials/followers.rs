//! Trial of many followers with their own connections, through the loss of the leader.

use std::time::{Duration, Instant};

use anyhow::ensure;
use serde::Deserialize;
use unum_client::Follower;

use super::trial::{Trial, case};
use crate::counter::{counter, publisher};
use crate::harness::cluster::{Cluster, WAIT_TIMEOUT, until};

pub(super) const TRIAL: Trial = Trial {
    name: "followers",
    about: "followers of a live query are current again soon after a leader kill, without another election",
    cases: &[case!(Area 120 three_hundred), case!(Manual 300 ten_thousand)],
};

const RECOVERY_MAX: Duration = Duration::from_secs(10);

/// How many followers connect at a time before the kill.
const OPENING_MAX: usize = 100;

#[derive(Debug, Deserialize)]
struct Counter {
    value: i64,
}

async fn three_hundred(_: u64) -> anyhow::Result<()> {
    recover(300).await
}

/// Needs a release build, and an open file limit of 16,000.
async fn ten_thousand(_: u64) -> anyhow::Result<()> {
    recover(10_000).await
}

async fn recover(count: usize) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let mut node = publisher(&cluster.client_of_all()?, "a");
    node.push(counter(1)).await?;
    let mut followers: Vec<Follower<Counter>> = Vec::new();
    while followers.len() < count {
        let opened = followers.len();
        for _ in 0..OPENING_MAX {
            followers.push(cluster.client_of_all()?.follow("SELECT value FROM cluster_counter"));
        }
        for follower in &followers[opened..] {
            follower.wait_for_result(WAIT_TIMEOUT).await?;
        }
    }

    let leader = cluster.leader(1).await?;
    let term_before = cluster.term().await?;
    let killed_at = Instant::now();
    cluster.kill(leader)?;
    node.push(counter(2)).await?;
    let term = cluster.term().await?;
    let is_current =
        |follower: &Follower<Counter>| follower.get().is_some_and(|now| now.is_current() && now.rows[0].value == 2);
    until("all followers are current", async || followers.iter().all(is_current).then_some(())).await?;
    let took = killed_at.elapsed();
    eprintln!("{count} followers were current {took:.1?} after the kill; the term went from {term_before} to {term}");
    ensure!(took <= RECOVERY_MAX, "the followers took {took:.1?}");
    ensure!(cluster.term().await? == term, "the reconnecting followers caused another election");
    Ok(())
}
