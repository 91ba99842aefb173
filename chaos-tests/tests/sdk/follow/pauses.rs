//! Live queries on a replica that is paused, or busy with slow ones.

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::json;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::faults::process::pause;
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT, until};

use super::{COUNTER, reaches};

/// Far more than a recovery takes, and far less than a feed would rest if it were charged for the pause.
const RECOVERY_MAX: Duration = Duration::from_secs(15);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn pause_of_a_replica_freezes_no_cheap_query() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut node = publisher(&client, "a");
    node.push(counter(0)).await?;
    let followers =
        Vec::from_iter((0..30).map(|number| client.follow(&format!("{COUNTER} WHERE value > -{number} - 1"))));
    for (value, pause_s) in [(1, 3), (2, 20)] {
        for follower in &followers {
            reaches(follower, json!([{"value": value - 1}])).await?;
        }
        // Every query is due now, so the pause interrupts some runs.
        node.push(counter(100)).await?;
        let paused = pause(&cluster, &[1])?;
        tokio::time::sleep(Duration::from_secs(pause_s)).await;
        drop(paused);
        let resumed = Instant::now();
        node.push(counter(value)).await?;
        for follower in &followers {
            reaches(follower, json!([{"value": value}])).await?;
        }
        println!("after a pause of {pause_s} s, all were current in {:?}", resumed.elapsed());
        assert!(resumed.elapsed() < RECOVERY_MAX);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_queries_of_an_address_do_not_block_its_quick_one() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?.with_timeout(2 * WAIT_TIMEOUT);
    let mut node = publisher(&client, "a");
    node.push(counter(1)).await?;
    let sleep = |number| client.follow::<serde_json::Value>(&format!("SELECT SLEEP(100), {number}"));
    let slow = Vec::from_iter((0..12).map(sleep));
    until("all have started", async || cluster.metric(1, "unum_live_runs_total").filter(|runs| *runs >= 12.0)).await?;
    let quick = client.follow(COUNTER);
    reaches(&quick, json!([{"value": 1}])).await?;
    node.push(counter(2)).await?;
    reaches(&quick, json!([{"value": 2}])).await?;
    assert!(slow.iter().all(|follower| follower.get().is_none()));
    Ok(())
}
