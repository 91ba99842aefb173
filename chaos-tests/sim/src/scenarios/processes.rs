//! How soon results follow a process that stops, crashes or is replaced, and that nothing else looks like its end.

use std::ops::Range;
use std::time::Duration;

use anyhow::ensure;
use tokio::time::sleep;
use unum_catalog::NodeStatus;
use unum_chaos_tests::harness::query::texts;

use super::Setup;
use super::timers::{INTERVAL, SECOND, TTL, check_presence, expect_status, expect_within, nodes_at_a_follower};
use crate::cluster::Cluster;
use crate::faults::random_time;
use crate::fleet::{App, Run};
use crate::trace;

async fn start(setup: &mut Setup, nodes: u8) -> anyhow::Result<(Cluster, Vec<App>)> {
    let cluster = setup.start_cluster(3, "").await?;
    let mut apps = Vec::from_iter((1..=nodes).map(|number| App::new(number, INTERVAL)));
    apps.iter_mut().for_each(|app| app.start(&cluster.endpoints()));
    sleep(INTERVAL + random_time(&mut setup.random, 0.1, 5.0)).await;
    Ok((cluster, apps))
}

fn within(time: Duration) -> Range<Duration> {
    trace::now()..trace::now() + time
}

async fn expect_listed(cluster: &Cluster, apps: &[App], time: Duration) -> anyhow::Result<()> {
    let are_listed = async || apps.iter().all(|app| app.is_listed_in(&cluster.observer.state())).then_some(());
    expect_within("the successors publish", within(time), are_listed).await?;
    check_presence(cluster, apps)
}

pub(super) async fn departure(mut setup: Setup) -> anyhow::Result<()> {
    let (cluster, mut apps) = start(&mut setup, 4).await?;
    let (client, ended) = (cluster.client()?, trace::now());
    apps[0].runs[0].stop();
    apps[1].runs[0].kill();
    apps[2].host.power_off();
    apps[2].runs[0].kill();

    expect_status(&cluster, &apps[0].key, NodeStatus::Stopped, within(SECOND / 10)).await?;
    expect_status(&cluster, &apps[1].key, NodeStatus::Stale, ended + SECOND / 2..ended + SECOND).await?;
    let listed = texts(&client, "SELECT CONCAT(node_id, ' ', status) FROM cluster_work ORDER BY 1").await?;
    ensure!(listed == ["n2 stale", "n3 up", "n4 up"], "the result has {listed:?}");

    let after = |time: Duration| ended + time - INTERVAL..ended + time + SECOND;
    expect_status(&cluster, &apps[2].key, NodeStatus::Stale, after(TTL)).await?;
    sleep(2 * TTL + 2 * SECOND + INTERVAL).await;
    let result = client.query("SELECT node_id FROM cluster_work").await?;
    let (counts, warnings) = ((result.row_count(), result.nodes_up, result.nodes_total), result.warnings.join("\n"));
    ensure!(counts == (1, 1, 3), "the rows, the nodes that are up and all nodes number {counts:?}");
    ensure!(warnings.contains("app/n2 is down") && !warnings.contains("app/n1"), "wrong warnings: {warnings}");

    let known = texts(&client, "SELECT node_id FROM last_known.work WHERE status = 'down' ORDER BY 1").await?;
    ensure!(known == ["n1", "n2", "n3"], "last_known has {known:?}");
    check_presence(&cluster, &apps)
}

pub(super) async fn successor(mut setup: Setup) -> anyhow::Result<()> {
    let (cluster, mut apps) = start(&mut setup, 8).await?;
    apps.iter_mut().for_each(|app| app.restart(&cluster.endpoints()));
    expect_listed(&cluster, &apps, SECOND).await?;

    // A power cut closes no connection, so the TTL applies.
    sleep(random_time(&mut setup.random, 0.1, 5.0)).await;
    for app in &mut apps {
        app.host.power_off();
        app.restart(&cluster.endpoints());
    }
    expect_listed(&cluster, &apps, TTL + 3 * SECOND).await
}

pub(super) async fn restarts_in_outage(mut setup: Setup) -> anyhow::Result<()> {
    let (mut cluster, mut apps) = start(&mut setup, 8).await?;
    cluster.ids().into_iter().for_each(|id| cluster.kill(id, &mut setup.random));
    for app in &mut apps {
        sleep(random_time(&mut setup.random, 0.1, 10.0)).await;
        app.restart(&cluster.endpoints());
    }

    sleep(2 * SECOND).await;
    cluster.ids().into_iter().for_each(|id| cluster.launch(id));
    expect_listed(&cluster, &apps, 2 * TTL).await
}

pub(super) async fn standby(mut setup: Setup) -> anyhow::Result<()> {
    let (cluster, mut apps) = start(&mut setup, 8).await?;
    apps.iter_mut().for_each(|app| app.start(&cluster.endpoints()));
    for round in 0..20 {
        sleep(random_time(&mut setup.random, 0.05, 3.0)).await;
        let hosts = if round % 2 == 0 { cluster.hosts() } else { apps.iter().map(|app| app.host).collect() };
        hosts.into_iter().for_each(|host| host.reset_connections());
    }
    sleep(INTERVAL + SECOND).await;
    check_presence(&cluster, &apps)?;

    apps.iter_mut().for_each(|app| app.running().take(1).for_each(Run::kill));
    expect_listed(&cluster, &apps, 2 * SECOND).await
}

pub(super) async fn replica_restarts(mut setup: Setup) -> anyhow::Result<()> {
    let (mut cluster, _, mut apps) = nodes_at_a_follower(&mut setup).await?;
    for (round, id) in cluster.ids().repeat(2).into_iter().enumerate() {
        match round % 2 {
            0 => cluster.kill(id, &mut setup.random),
            _ => cluster.stop(id).await?,
        }
        sleep(random_time(&mut setup.random, 0.01, 5.0)).await;
        cluster.launch(id);
        sleep(TTL).await;
    }

    // Every node has a stream again.
    let crashed = within(SECOND);
    apps.iter_mut().flat_map(App::running).for_each(Run::kill);
    let is_stale =
        |app: &App| cluster.observer.state().nodes.get(&app.key).is_some_and(|node| node.status == NodeStatus::Stale);
    expect_within("all nodes are stale", crashed, async || apps.iter().all(is_stale).then_some(())).await?;
    check_presence(&cluster, &apps)
}
