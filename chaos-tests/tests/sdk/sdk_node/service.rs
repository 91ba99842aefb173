//! A service's settings across deploys, crashes, pauses and outages.

use std::time::Duration;

use anyhow::{Context, Result};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, until};
use unum_chaos_tests::harness::query::{last_change, reaches, texts};
use unum_client::{Client, Setting, SettingsOrigin};

use super::{builder, push_all};

const DRIFT: &str = "SELECT CONCAT_WS(' ', `key`, state) FROM config_drift WHERE reason = 'desired' ORDER BY 1";
const STATUS: &str = "SELECT CONCAT_WS(' ', version, status) FROM last_known.nodes WHERE id = 'w'";

/// Starts `unum-test-service`, and checks the values with which it would serve its first request.
async fn start(cluster: &Cluster, arguments: &[&str], expected: &str) -> Result<Process> {
    let mut all = vec![cluster.endpoints().join(",")];
    all.extend(arguments.iter().map(ToString::to_string));
    let log = cluster.dir().join(format!("service-{}.log", rand::random::<u64>()));
    let program = Process::spawn(&binary("unum-test-service")?, &all, &log)?;
    let started = async || Some(program.log().split_once("started from ")?.1.split_once('\n')?.0.to_owned());
    assert_eq!(until("the program starts", started).await.with_context(|| program.log())?, expected, "{arguments:?}");
    Ok(program)
}

async fn deploy(cluster: &Cluster, version: &str, expected: &str) -> Result<Process> {
    let program = start(cluster, &[version], expected).await?;
    reaches(&cluster.client(1)?, STATUS, &[&format!("{version} up")]).await?;
    Ok(program)
}

async fn set(client: &Client, assignments: &str) -> Result<()> {
    let result = client.query(&format!("SET CONFIG {assignments} WAIT 30s")).await?;
    assert!(result.warnings.is_empty(), "{assignments}: {:?}", result.warnings);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn value_survives_deploys_that_rename_retype_or_reject_its_key() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut program = deploy(&cluster, "usual", "Cluster: true 1 10 []").await?;
    set(&client, "web pay = false").await?;
    for (version, values, drift) in [
        ("renamed", "Cluster: true 1 10 []", "pay applied"),
        ("retyped", "Cluster: true 1 10 [\"pay\"]", "pay rejected"),
        ("broken", "Cluster: true 1 10 [\"pay\"]", "pay rejected"),
    ] {
        program.kill()?;
        program = deploy(&cluster, version, values).await?;
        reaches(&client, DRIFT, &[drift]).await?;
        program.kill()?;
        program = deploy(&cluster, "usual", "Cluster: false 1 10 []").await?;
        reaches(&client, DRIFT, &[]).await?;
        reaches(&client, "SELECT state FROM config_change_nodes", &["applied"]).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn dependent_values_move_together_and_reach_a_successor_that_lacks_the_lease() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let program = deploy(&cluster, "long-lease", "Cluster: true 1 10 []").await?;
    for assignments in ["min = 50, max = 100", "min = 2, max = 5", "max = 100", "min = 50", "max = 200"] {
        set(&client, &format!("web {assignments}")).await?;
    }
    program.kill()?;
    start(&cluster, &["usual"], "Cluster: true 50 200 []").await?;
    assert_eq!(texts(&client, STATUS).await?, ["long-lease up"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn removal_changes_no_running_value() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let program = deploy(&cluster, "usual", "Cluster: true 1 10 []").await?;
    set(&client, "web pay = false").await?;
    client.query("DROP NODE 'w'").await?;
    reaches(&client, STATUS, &["usual up"]).await?;
    set(&client, "'w' min = 3").await?;

    program.signal("STOP")?;
    reaches(&client, STATUS, &["usual removed"]).await?;
    program.signal("CONT")?;
    reaches(&client, STATUS, &["usual up"]).await?;
    // The program has then seen all earlier messages.
    set(&client, "web max = 11").await?;
    assert_eq!(program.log().matches("changed to").count(), 2, "{}", program.log());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn file_provides_the_values_during_an_outage_and_has_no_secret() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let file = cluster.dir().join("settings.json").display().to_string();
    let program = start(&cluster, &["usual", &file], "Cluster: true 1 10 []").await?;
    reaches(&client, STATUS, &["usual up"]).await?;
    set(&client, "web pay = false, password = 'hunter2', min = 50, max = 60").await?;
    let saved =
        until("the file is saved", async || std::fs::read_to_string(&file).ok().filter(|text| text.contains("pay")))
            .await?;
    assert!(!saved.contains("hunter2"), "{saved}");
    program.kill()?;
    client.query("RESET CONFIG web pay").await?;
    cluster.kill(1)?;

    std::fs::write(&file, &saved[..saved.len() / 2])?;
    let log = start(&cluster, &["impatient", &file], "Defaults: true 1 10 []").await?.log();
    assert!(log.contains(&format!("cannot read {file}")), "{log}");
    std::fs::write(&file, &saved)?;
    let program = start(&cluster, &["impatient", &file], "File: false 50 60 []").await?;
    cluster.spawn(1)?;
    until("the reset arrives", async || program.log().contains("pay changed to true").then_some(())).await
}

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
