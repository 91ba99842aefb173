//! History is kept when files go missing or the disk is small, its loss raises alarms, and a purge erases every copy.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};
use unum_chaos_tests::counter::{counter_with, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::host::{Mount, missing, sh, skip};
use unum_chaos_tests::sample_model::{Model, samples_where};
use unum_client::{Client, DataType, Table};

const MIB: u64 = 1024 * 1024;

/// Waits until an alarm is raised or cleared. Returns its message.
async fn until_alarm(client: &Client, alarm: &str, is_raised: bool) -> Result<String> {
    let sql = format!("SELECT message FROM alarms WHERE alarm = '{alarm}'");
    until(&format!("{alarm} is raised: {is_raised}"), async || {
        let result = client.query(&sql).await.ok()?;
        let message: Option<String> = result.rows().next().and_then(|row| row.get("message").ok());
        (message.is_some() == is_raised).then(|| message.unwrap_or_default())
    })
    .await
}

async fn until_samples(client: &Client, condition: &str, expected: &[u64]) -> Result<()> {
    let matches = async || (samples_where(client, condition).await.ok()? == expected).then_some(());
    until(&format!("the samples where {condition} are {expected:?}"), matches).await
}

fn file_sizes(directory: &std::path::Path) -> Vec<u64> {
    let entries = directory.read_dir().into_iter().flatten().flatten().flat_map(|entry| entry.metadata());
    entries.filter(|entry| entry.is_file()).map(|file| file.len()).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn lost_samples_are_readable_after_their_files_return() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let mut model = Model::new(&cluster).await?;
    let client = model.client.clone();
    model.sample(8).await?;
    let (directory, away) = (cluster.member(1).data_dir.join("history"), cluster.dir().join("away"));
    fs::rename(&directory, &away)?;
    model.sample(1).await?;
    until_samples(&client, "NOT is_lost", &[9]).await?;
    until_alarm(&client, "history_lost", true).await?;
    assert_eq!(cluster.metric(1, "unum_history_lost_samples"), Some(8.0));

    cluster.kill(1)?;
    for file in away.read_dir()?.flatten().filter(|file| file.path().is_file()) {
        fs::rename(file.path(), directory.join(file.file_name()))?;
    }
    cluster.start_all().await?;
    model.verify(&cluster, 1, 1..=9).await?;
    until_alarm(&client, "history_lost", false).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn full_disk_deletes_the_oldest_block_locally_and_the_block_expires_once_no_quorum_stores_it() -> Result<()> {
    if let Some(why) = missing(true, &["mount"]) {
        skip(&why);
        return Ok(());
    }
    let cluster = Cluster::start_with(3, "[storage]\ndisk_reserve_bytes = 1048576").await?;
    let mut model = Model::new(&cluster).await?;
    let client = model.client.clone();
    let directories = [1, 2, 3].map(|replica| cluster.member(replica).data_dir.join("history"));
    let _disks = [Mount::tmpfs(&directories[0], 256)?, Mount::tmpfs(&directories[1], 256)?];
    let mut noisy = publisher(&client, "noisy");
    for id in 1..=61 {
        if id <= 20 {
            noisy.push(counter_with(id, 60_000)).await?;
        }
        client.query("CREATE SAMPLE").await?;
    }
    model.samples.insert(61, Vec::new());
    let until_files = async |replica: usize, count: usize| {
        let has_count = async || (file_sizes(&directories[replica - 1]).len() == count).then_some(());
        until(&format!("replica {replica} has {count} files"), has_count).await.with_context(|| {
            format!("sizes: {:?}\n{}", file_sizes(&directories[replica - 1]), cluster.log(replica as u64))
        })
    };
    // The first block has 1 MB, and a sample needs 5 MiB of free space.
    let shrink = |replica: usize| {
        let options = format!("remount,size={}", 5 * MIB + MIB / 2);
        sh("mount", &["-o", &options, &directories[replica - 1].to_string_lossy()])
    };
    // Wait until every replica has sealed the block. Before that, a replica with a full disk could still copy the
    // block's samples that fit.
    for replica in 1..=3 {
        until_files(replica, 2).await?;
    }

    shrink(1)?;
    model.sample(1).await?;
    model.verify(&cluster, 1, [62]).await?;
    until_files(1, 2).await?;
    assert_eq!(client.query("SELECT 1 FROM cluster_payload AS OF SAMPLE 1").await?.row_count(), 1);

    shrink(2)?;
    model.sample(1).await?;
    until_samples(&client, "NOT is_lost", &[61, 62, 63]).await?;
    model.verify(&cluster, 2, [63]).await?;
    until_alarm(&client, "history_retention", true).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn early_expiry_raises_an_alarm_that_names_the_largest_table_and_node() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = Model::new(&cluster).await?.client;
    publisher(&client, "quiet").push(counter_with(0, 10)).await?;
    let mut noisy = publisher(&client, "noisy");
    for id in 1..=65 {
        if id > 60 {
            noisy.push(counter_with(id, 60_000)).await?;
        }
        client.query("CREATE SAMPLE").await?;
    }
    client.query("ALTER HISTORY SIZE 1 KIB").await?;
    let message = until_alarm(&client, "history_retention", true).await?;
    assert!(message.contains("cluster_payload") && message.contains("test/noisy"), "{message}");
    until("the metric has the size of the files", async || {
        let directory = cluster.member(1).data_dir.join("history");
        let bytes: u64 = [directory.join("derived"), directory].iter().flat_map(|one| file_sizes(one)).sum();
        (cluster.metric(1, "unum_history_bytes")? == bytes as f64).then_some(())
    })
    .await?;
    client.query("ALTER HISTORY SIZE 1 GIB").await?;
    until_alarm(&client, "history_retention", false).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn frozen_follower_does_not_delay_samples() -> Result<()> {
    let cluster = Cluster::start(3).await?;
    Model::new(&cluster).await?;
    let leader = cluster.leader(1).await?;
    cluster.signal(leader % 3 + 1, "STOP")?;
    let client = cluster.client(leader)?;
    // A request to the frozen replica times out after 2 s.
    until("a sample takes less than that", async || {
        tokio::time::timeout(Duration::from_millis(1500), client.query("CREATE SAMPLE")).await.ok()?.ok().map(drop)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn purge_erases_a_setting_from_samples_findings_and_config_history() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = Model::new(&cluster).await?.client;
    let mut node = publisher(&client, "a");
    let mut publish = async |value: &str| {
        let table = Table::new("config", &[("key", DataType::Text, ""), ("value", DataType::Text, "")])?;
        node.push(vec![table.row(["motd".into(), value.into()]).snapshot()]).await?;
        anyhow::Ok(())
    };
    let copies = async || {
        let mut counts = Vec::new();
        for table in ["history.config", "config_history", "inspection.findings"] {
            counts.push(client.query(&format!("SELECT 1 FROM {table} WHERE value = 'hunter2'")).await?.row_count());
        }
        anyhow::Ok(counts)
    };
    publish("hunter2").await?;
    client
        .query(
            "CREATE RULE motd SEVERITY INFO AS SELECT node_type, node_id, `key` AS item, value, NULL AS reference \
             FROM cluster_config WHERE `key` = 'motd'",
        )
        .await?;
    client.query("CREATE SAMPLE").await?;
    until("the rule fires", async || copies().await.ok().filter(|counts| *counts == [1, 1, 1])).await?;
    client.query("DROP RULE motd").await?;
    publish("hello").await?;
    assert_eq!(copies().await?, [1, 1, 1]);
    client.query("PURGE HISTORY OF cluster_config").await?;
    client.query("CREATE SAMPLE").await?;
    assert_eq!(copies().await?, [0, 0, 0]);
    Ok(())
}
