//! The totals of expired samples are replicated, repaired and backed up.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use unum_chaos_tests::counter::{counter_with, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::query::{first, reaches};
use unum_chaos_tests::sample_model::Model;
use unum_client::{Change, Client, DataType, Table};

/// The counter grows by 10 in each of 64 intervals.
const TOTAL: &str = "SELECT CAST(SUM(number) AS SIGNED) AS n FROM totals('status', 1, 65) WHERE node_id = 'a'";

fn files(cluster: &Cluster, replica: u64) -> Vec<PathBuf> {
    let entries = cluster.member(replica).data_dir.join("history/derived").read_dir();
    entries.into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// Takes 65 samples, and expires those of the first block.
async fn summarize_a_block(cluster: &Cluster, client: &Client, replicas: &[u64]) -> Result<()> {
    let (mut node, mut noisy) = (publisher(client, "a"), publisher(client, "noisy"));
    let columns =
        [("name", DataType::Text), ("metric", DataType::Text), ("kind", DataType::Text), ("number", DataType::Float64)];
    for id in 1..=65 {
        let status = Table::new("status", &columns.map(|(name, data_type)| (name, data_type, "")))?;
        let status = status.row(["Questions".into(), "Questions".into(), "counter".into(), (10.0 * id as f64).into()]);
        node.push(vec![status.snapshot()]).await?;
        if id <= 20 {
            noisy.push(counter_with(id, 60_000)).await?;
        }
        client.query("CREATE SAMPLE").await?;
    }
    let is_merged = |replica: &u64| {
        files(cluster, *replica).iter().any(|file| file.to_string_lossy().contains("0000000001-0000000060-"))
    };
    until("the block's increases are merged", async || replicas.iter().all(is_merged).then_some(())).await?;
    client.query("ALTER HISTORY SIZE 900 KIB").await?;
    reaches(client, "SELECT CAST(MIN(sample_id) AS CHAR) FROM information_schema.history_samples", &["61"]).await?;
    client.query("ALTER HISTORY SIZE 1 GIB").await?;
    Ok(())
}

/// Fails on any result but the right one. The replica may be unavailable for a while.
async fn check_total(cluster: &Cluster, replica: u64) -> Result<()> {
    let client = cluster.client(replica)?;
    let result = until(&format!("replica {replica} answers"), async || client.query(TOTAL).await.ok()).await?;
    let total: Option<i64> = result.rows().next().context("no row")?.get("n")?;
    ensure!(total == Some(640), "replica {replica} has the total {total:?}: {:?}", result.warnings);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn totals_outlive_an_absence_corruption_and_the_replacement_of_every_replica() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = Model::new(&cluster).await?.client;
    cluster.stop(3)?;
    summarize_a_block(&cluster, &client, &[1, 2]).await?;
    cluster.spawn(3)?;
    for replica in 1..=3 {
        check_total(&cluster, replica).await?;
    }

    for file in files(&cluster, 3) {
        std::fs::write(file, "damaged")?;
    }
    check_total(&cluster, 3).await?;

    for old in 1..=3 {
        let new = cluster.new_id();
        cluster.choose_join_target().await?;
        cluster.join(new)?;
        cluster.wait_until_answers(new).await?;
        check_total(&cluster, new).await?;
        let client = cluster.client(new)?;
        let change = Change::ReplaceMember { old: old.into(), new: new.into(), force: false };
        until("the member is replaced", async || client.change(change.clone()).await.ok()).await?;
        cluster.wait_until_ended(old).await?;
        cluster.forget(old);
    }
    for member in &cluster.members {
        check_total(&cluster, member.id).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replica_without_totals_defers_to_the_one_that_has_them() -> Result<()> {
    let cluster = Cluster::start(2).await?;
    let client = Model::new(&cluster).await?.client;
    cluster.make_leader(1).await?;
    summarize_a_block(&cluster, &client, &[1, 2]).await?;
    client.query("SET CONFIG 'unum/unum_2' storage.disk_reserve_bytes = 1099511627776 WAIT 30s").await?;
    // Replica 2 has no space to copy its totals back.
    let hasty = cluster.client(2)?.with_timeout(Duration::from_secs(6));
    until("replica 2 refuses the query", async || {
        files(&cluster, 2).iter().for_each(|file| drop(std::fs::remove_file(file)));
        hasty.query(TOTAL).await.err().filter(|error| error.to_string().contains("totals"))
    })
    .await?;
    let both = Client::builder([2, 1].map(|id| cluster.member(id).addr.clone())).timeout(Duration::from_secs(30));
    assert_eq!(first::<i64>(&both.build()?, TOTAL, "n").await?, 640);
    reaches(&client, "SELECT alarm FROM alarms WHERE alarm = 'history_incomplete'", &["history_incomplete"]).await?;
    let refused = client.change(Change::RemoveMember { id: 1.into(), force: false }).await.unwrap_err();
    assert!(refused.to_string().contains("only reachable copy of the totals"), "{refused}");

    client.query("SET CONFIG 'unum/unum_2' storage.disk_reserve_bytes = 1048576 WAIT 30s").await?;
    check_total(&cluster, 2).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn totals_survive_a_restore_and_a_recovery() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let client = Model::new(&cluster).await?.client;
    summarize_a_block(&cluster, &client, &[1]).await?;
    let backup = cluster.dir().join("backup").display().to_string();
    let saved = cluster.unum(&["backup", "save", &backup, "--history"])?;
    assert_eq!(saved.code, Some(0), "{saved:?}");

    cluster.kill(1)?;
    cluster.wipe(1)?;
    let (dir, members) = (cluster.member(1).data_dir.display().to_string(), cluster.initial_cluster());
    let restored =
        cluster.run_offline(&["restore", &backup, "--id", "1", "--data-dir", &dir, "--initial-cluster", &members])?;
    assert_eq!(restored.code, Some(0), "{restored:?}");
    cluster.start_all().await?;
    check_total(&cluster, 1).await?;

    cluster.kill(1)?;
    let recovered = cluster.recover(&[1])?;
    check_total(&cluster, recovered).await
}
