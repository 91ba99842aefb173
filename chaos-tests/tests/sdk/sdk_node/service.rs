//! A service's settings and secrets, as its nodes come and go.

use std::time::Duration;

use anyhow::Result;
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, WAIT_TIMEOUT, until};
use unum_chaos_tests::harness::query::{last_change, texts};
use unum_client::{Setting, SettingsOrigin};

use super::{builder, push_all};

const DRIFT: &str = "SELECT CONCAT_WS(' ', `key`, state) FROM config_drift WHERE reason = 'desired' ORDER BY 1";

#[tokio::test(flavor = "multi_thread")]
async fn service_without_nodes_is_listed_set_and_rolled_back() -> Result<()> {
    const LISTED: &str =
        "SELECT CONCAT_WS(' ', `key`, value, default_value, nodes) FROM information_schema.service_config";
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let run_once = async || {
        let workers = Setting::new(4_u32);
        let node = builder(&cluster, "a").setting("workers", workers.clone()).remove_on_stop().start()?;
        assert_eq!(node.wait_for_settings(WAIT_TIMEOUT), SettingsOrigin::Cluster);
        let first = workers.get();
        push_all(&node).await.map(|_| first)
    };
    assert_eq!(run_once().await?, 4);
    assert_fails(client.query("SET CONFIG test worker = 8").await, "did you mean workers?");
    assert_fails(client.query("SET CONFIG test workers = 'many'").await, "not a valid integer");
    assert_fails(client.query("SET CONFIG test workers = 8 CANARY 1").await, "no nodes on which to test");
    let result = client.query("SET CONFIG test workers = 8 WAIT").await?;
    assert!(result.warnings[0].contains("type test has no nodes"), "{:?}", result.warnings);
    assert_eq!(texts(&client, LISTED).await?, ["workers 8 4 0"]);
    assert_eq!(run_once().await?, 8);
    client.query(&format!("ROLLBACK CHANGE {}", last_change(&client).await?)).await?;
    assert_eq!(run_once().await?, 4);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn new_node_reports_the_secret_that_it_lacks() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let client = cluster.client(1)?;
    let start = async |id: &str| {
        let node = builder(&cluster, id).certs(authority.issue(&format!("node/test/{id}"))?);
        let node = node
            .interval(Duration::from_secs(1))
            .setting("password", Setting::new(String::new()))
            .remove_on_stop()
            .start()?;
        push_all(&node).await.map(|_| node)
    };
    // A node registers its key shortly after its first push.
    let set = async || client.query("SET CONFIG test password = 'hunter2' WAIT 30s").await.ok();
    let first = start("a").await?;
    until("the secret is set", set).await?;
    let second = start("b").await?;
    assert!(second.status().setting_errors["password"].contains("not encrypted for this node"));
    assert_eq!(texts(&client, DRIFT).await?, ["password missing secret"]);
    until("the secret is set again", set).await?;
    assert!(second.status().setting_errors.is_empty() && texts(&client, DRIFT).await?.is_empty());
    drop((first, second));
    // The service remembers the keys of its nodes.
    client.query("SET CONFIG test password = 'hunter3'").await?;
    Ok(())
}
