//! Many publishers, and members that change under running agents.

use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, until};
use unum_client::Change;
use unum_client::config::{ConfigEntry, ConfigOutcome, ConfigType, config_table};

use crate::count;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn one_client_carries_2000_publishers_with_subscriptions() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?.with_timeout(WAIT_TIMEOUT);
    let mut publishers: Vec<_> = (0..2000).map(|number| publisher(&client, &format!("n{number}"))).collect();
    let mut subscriptions = Vec::new();
    for batch in publishers.chunks_mut(100) {
        futures::future::try_join_all(batch.iter_mut().map(|publisher| publisher.push(counter(1)))).await?;
        subscriptions
            .extend(batch.iter_mut().map(|publisher| publisher.on_config(|_| async { ConfigOutcome::Applied })));
    }
    assert_eq!(count(&client, "SELECT 1 FROM nodes WHERE node_type = 'test'").await, Some(subscriptions.len()));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_forwards_registrations_and_reports_in_batches() -> anyhow::Result<()> {
    const NODES: usize = 100;
    let cluster = Cluster::start(2).await?;
    let follower = 3 - cluster.leader(1).await?;
    let client = cluster.client(follower)?.with_timeout(WAIT_TIMEOUT);
    let mut publishers: Vec<_> = (0..NODES).map(|number| publisher(&client, &format!("n{number}"))).collect();
    let settings = config_table([ConfigEntry::new("level", "info", ConfigType::Text)])?;
    futures::future::try_join_all(publishers.iter_mut().map(|publisher| publisher.push(vec![settings.clone()])))
        .await?;
    let _subscriptions: Vec<_> =
        publishers.iter().map(|publisher| publisher.on_config(|_| async { ConfigOutcome::Applied })).collect();

    let result = client.query("SET CONFIG test level = 'debug' WAIT 30s").await?;
    let states = result.rows().map(|row| row.get::<String>("state")).collect::<Result<Vec<_>, _>>()?;
    assert_eq!(states, ["applied"; NODES]);
    let metric = |name: &str| cluster.metric(follower, name).expect("the follower has forwarded writes");
    let (entries, writes) = (metric("unum_node_write_entries_total"), metric("unum_node_writes_total"));
    assert!(writes >= 2.0 * NODES as f64 && entries < writes, "{writes} writes took {entries} entries");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_inherits_only_cluster_wide_settings() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(2).await?;
    let client = cluster.client_of_all()?;
    let have = async |key: &str, value: &str, replicas: usize| {
        let sql = format!("SELECT 1 FROM cluster_config WHERE `key` = '{key}' AND value = '{value}'");
        until(&format!("{replicas} replicas have {key} = {value}"), async || {
            count(&client, &sql).await.filter(|n| *n == replicas)
        })
        .await
    };
    have("sql.queries_max", "512", 2).await?;
    client.query("SET CONFIG 'unum_1' limits.tables_max = 400").await?;
    client.query("SET CONFIG unum sql.queries_max = 300").await?;
    cluster.join(3)?;
    have("sql.queries_max", "300", 3).await?;
    have("limits.tables_max", "500", 2).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn an_agent_survives_signals_and_the_replacement_of_its_only_endpoint() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let args = format!("agent --node-type=test --id=a --endpoints={}", cluster.member(1).addr);
    let args: Vec<_> =
        args.split(' ').map(str::to_owned).chain([format!("--state-dir={}", cluster.dir().display())]).collect();
    let agent = Process::spawn(&binary("unum")?, &args, &cluster.dir().join("agent.log"))?;
    cluster.join(2)?;
    cluster.wait_until_answers(2).await?;
    until("the agent discovers replica 2", async || agent.log().contains(&cluster.member(2).addr).then_some(()))
        .await?;
    for signal in ["USR1", "USR2"] {
        agent.signal(signal)?;
        cluster.signal(2, signal)?;
    }
    let client = cluster.client(2)?;
    let replace = Change::ReplaceMember { old: 1.into(), new: 2.into(), force: false };
    until("replica 1 is replaced", async || client.change(replace.clone()).await.ok()).await?;
    cluster.wait_until_ended(1).await?;
    let pushed =
        format!("SELECT 1 FROM nodes WHERE id = 'a' AND revision > {}", client.query("SELECT 1").await?.revision);
    until("the agent pushes to replica 2", async || (count(&client, &pushed).await? == 1).then_some(())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_transfer_to_a_frozen_replica_fails() -> anyhow::Result<()> {
    let cluster = Cluster::start(3).await?;
    cluster.make_leader(1).await?;
    cluster.signal(2, "STOP")?;
    let reply = cluster.client(1)?.change(Change::TransferLeader { to: Some(2.into()) }).await;
    assert_fails(reply, "did not");
    Ok(())
}
