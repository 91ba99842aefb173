//! `SET CONFIG` on a `Setting`.

use std::time::Duration;

use anyhow::Result;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::query::{last_change, reaches, texts};
use unum_client::{Client, Setting};

use super::{builder, push_all};

/// A query for the state and the error of the latest change.
async fn outcome_sql(client: &Client) -> Result<String> {
    let change = last_change(client).await?;
    Ok(format!("SELECT CONCAT_WS(': ', state, NULLIF(error, '')) FROM config_change_nodes WHERE change_id = {change}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn setting_is_applied_rejected_rolled_back_restored_after_a_restart_and_reset() -> Result<()> {
    const PUBLISHED: &str =
        "SELECT CONCAT_WS(' ', `key`, `type`, value) FROM cluster_config WHERE node_id = 'a' ORDER BY 1";
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let start = || -> Result<_> {
        let workers = Setting::new(4_u32).validate(|count| if *count > 0 { Ok(()) } else { Err("use at least 1") });
        let level = Setting::one_of("info", ["debug", "info"]);
        // With this interval, only a change causes a push.
        let node = builder(&cluster, "a").interval(Duration::from_secs(3600));
        let node = node.setting("workers", workers.clone()).setting("level", level.clone());
        Ok((node.setting("timeout", Setting::new(Duration::from_secs(90))).start()?, workers, level))
    };
    let (node, workers, level) = start()?;
    push_all(&node).await?;
    let defaults = ["level enum(debug,info) info", "timeout duration 90s", "workers integer 4"];
    assert_eq!(texts(&client, PUBLISHED).await?, defaults);

    client.query("SET CONFIG test workers = 8, level = 'DEBUG' WAIT 30s").await?;
    assert_eq!((workers.get(), level.get()), (8, "debug"));
    let changed = ["level enum(debug,info) debug", "timeout duration 90s", "workers integer 8"];
    assert_eq!(texts(&client, PUBLISHED).await?, changed);

    assert_fails(client.query("SET CONFIG test level = 'loud'").await, "use one of debug, info");
    client.query("SET CONFIG test workers = 0").await?;
    reaches(&client, &outcome_sql(&client).await?, &["rejected: use at least 1"]).await?;
    assert_eq!(workers.get(), 8);

    client.query("SET CONFIG test workers = 16 WAIT 30s").await?;
    assert_eq!(workers.get(), 16);
    client.query(&format!("ROLLBACK CHANGE {} WAIT 30s", last_change(&client).await?)).await?;
    assert_eq!(workers.get(), 8);

    drop(node);
    let (_node, workers, level) = start()?;
    until("the values are restored", async || (workers.get() == 8 && level.get() == "debug").then_some(())).await?;
    let warnings = client.query("RESET CONFIG test workers").await?.warnings;
    assert!(warnings.is_empty(), "{warnings:?}");
    reaches(&client, PUBLISHED, &[changed[0], changed[1], defaults[2]]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn node_with_more_than_1_mib_of_settings_gets_changes() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?.with_timeout(Duration::from_secs(60));
    let settings: Vec<_> = (0..300).map(|number| (format!("k{number}"), Setting::new(String::new()))).collect();
    let node = settings.iter().fold(builder(&cluster, "a"), |node, (key, setting)| node.setting(key, setting.clone()));
    let node = node.start()?;
    push_all(&node).await?;
    let value = "x".repeat(4_000);
    for some in settings.chunks(10) {
        let assignments: Vec<_> = some.iter().map(|(key, _)| format!("{key} = '{value}'")).collect();
        client.query(&format!("SET CONFIG test {} WAIT 30s", assignments.join(", "))).await?;
        assert!(some.iter().all(|(_, setting)| setting.get() == value), "{}", some[0].0);
    }
    Ok(())
}
