//! Clients whose cluster is replaced.

use anyhow::Result;
use serde_json::{Value as Json, json};
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, until};
use unum_chaos_tests::harness::query;

use super::{COUNTER, reaches};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn follower_moves_to_a_new_cluster_and_an_agent_exits() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    publisher(&client, "a").push(counter(1)).await?;
    let follower = client.follow::<Json>(COUNTER);
    reaches(&follower, json!([{"value": 1}])).await?;

    let (file, state, endpoints) = (cluster.dir().join("agent.toml"), cluster.dir().join("state"), cluster.endpoints());
    let node = "[[node]]\ntype = 'host'\nid = 'h'\n";
    std::fs::write(&file, format!("endpoints = {endpoints:?}\nstate_dir = {state:?}\n{node}"))?;
    let arguments = ["agent", "--config", &file.to_string_lossy()].map(str::to_owned);
    let mut agent = Process::spawn(&binary("unum")?, &arguments, &cluster.dir().join("agent.log"))?;
    query::reaches(&client, "SELECT status FROM nodes WHERE id = 'h'", &["up"]).await?;

    cluster.kill(1)?;
    cluster.wipe(1)?;
    cluster.spawn(1)?;
    publisher(&cluster.client(1)?, "a").push(counter(2)).await?;
    reaches(&follower, json!([{"value": 2}])).await?;
    let (code, log) = until("the agent exits", async || agent.ended().ok()?).await?;
    assert!(code.is_some_and(|code| code != 0) && log.contains("cluster"), "{code:?}: {log}");
    Ok(())
}
