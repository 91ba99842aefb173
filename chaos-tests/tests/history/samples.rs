//! Tests of history samples on real replicas. Expected rows come from a model of the acknowledged pushes.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use futures::future::try_join_all;
use unum_chaos_tests::counter::{counter, counter_with, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, Setup, binary, run, until};
use unum_chaos_tests::harness::query::first;
use unum_chaos_tests::sample_model::{Model, as_of, samples_where};
use unum_client::{Change, Error};

fn files(cluster: &Cluster, replica: u64) -> Vec<PathBuf> {
    let entries = cluster.member(replica).data_dir.join("history").read_dir().unwrap();
    entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_file()).collect()
}

fn disk_bytes(cluster: &Cluster, replica: u64) -> u64 {
    files(cluster, replica).iter().flat_map(std::fs::metadata).map(|file| file.len()).sum()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn samples_survive_failover_restarts_joins_and_corruption() -> anyhow::Result<()> {
    // A joining replica gets a Raft snapshot, so it cannot write the earlier samples itself.
    let config = "[raft]\nraft_snapshot_entries = 100\nraft_log_entries_kept = 0";
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, encrypted: true, ..Setup::plain(3, config) })?;
    cluster.start_all().await?;
    let mut model = Model::new(&cluster).await?;
    model.sample(20).await?;
    let leader = cluster.leader(1).await?;
    cluster.kill(leader)?;
    model.sample(20).await?;
    cluster.spawn(leader)?;
    model.sample(25).await?;
    for replica in 1..=3 {
        until("the first block is sealed", async || (files(&cluster, replica).len() == 6).then_some(())).await?;
        model.verify(&cluster, replica, (1..=65).filter(|id| id % 3 == replica % 3)).await?;
    }

    cluster.join(4)?;
    model.verify(&cluster, 4, [1, 30, 60, 61, 65]).await?;
    assert!(cluster.metric(4, "unum_history_fetched_bytes_total") > Some(0.0));

    (1..=4).try_for_each(|replica| cluster.kill(replica))?;
    for file in files(&cluster, 2) {
        let mut bytes = std::fs::read(&file)?;
        bytes[100] ^= 1;
        std::fs::write(file, bytes)?;
    }
    cluster.start_all().await?;
    for replica in 1..=4 {
        model.verify(&cluster, replica, [1, 21, 60, 63, 65]).await?;
    }
    assert!(cluster.metric(2, "unum_history_fetched_bytes_total") > Some(0.0));
    assert_eq!(samples_where(&model.client, "is_lost").await?, [0; 0]);
    cluster.verify_equal_states().await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn automatic_sampling_continues_after_failover() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    client.query("ALTER HISTORY INTERVAL 1 SECOND").await?;
    let until_count = async |count: usize| {
        until("samples are taken", async || samples_where(&client, "TRUE").await.ok().filter(|ids| ids.len() >= count))
            .await
    };
    until_count(2).await?;
    cluster.kill(cluster.leader(1).await?)?;
    until_count(until_count(2).await?.len() + 2).await?;
    let too_close = "SELECT 1 FROM information_schema.history_samples a JOIN information_schema.history_samples b \
        ON b.sample_id = a.sample_id + 1 WHERE TIMESTAMPDIFF(MICROSECOND, a.sampled_at, b.sampled_at) < 900000";
    assert_eq!(client.query(too_close).await?.row_count(), 0);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_statements_lose_no_samples() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = Model::new(&cluster).await?.client;
    let mut ids = try_join_all((0..24).map(|_| first::<u64>(&client, "CREATE SAMPLE", "sample_id"))).await?;
    ids.sort_unstable();
    assert_eq!(ids, (1..=24).collect::<Vec<_>>());
    assert_eq!(samples_where(&client, "NOT is_lost").await?, ids);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn blocks_expire_by_size_and_age_unless_pinned() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut model = Model::new(&cluster).await?;
    let client = model.client.clone();
    model.sample(121).await?;
    client.query("CREATE BASELINE normal FROM SAMPLE 2 TO SAMPLE 5").await?;
    client.query("ALTER HISTORY SIZE 1 KIB").await?;
    let pinned: Vec<u64> = (1..=60).chain([121]).collect();
    until("the second block expires", async || samples_where(&client, "TRUE").await.ok().filter(|ids| *ids == pinned))
        .await?;
    until("its files are deleted", async || (files(&cluster, 1).len() == 2).then_some(())).await?;
    model.verify(&cluster, 1, [2, 60, 121]).await?;
    assert!(matches!(as_of(&client, 61).await, Err(Error::Statement(_))));
    let refused = client.query("CREATE BASELINE more FROM SAMPLE 1 TO SAMPLE 9").await.unwrap_err();
    assert!(refused.to_string().contains("ALTER HISTORY SIZE"), "{refused}");

    client.query("ALTER HISTORY SIZE 1 GIB").await?;
    client.query("DROP BASELINE normal").await?;
    assert_eq!(samples_where(&client, "TRUE").await?, pinned);
    client.query("ALTER HISTORY ON INTERVAL 1 SECOND RETENTION 1 SECOND").await?;
    until("the first block expires", async || {
        samples_where(&client, "sample_id < 121").await.ok().filter(Vec::is_empty)
    })
    .await?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn dropped_data_stays_in_history_until_purged() -> anyhow::Result<()> {
    const PAYLOAD_BYTES: usize = 60_000;
    let cluster = Cluster::start(2).await?;
    let mut model = Model::new(&cluster).await?;
    let client = model.client.clone();
    publisher(&client, "d").push(counter_with(1, PAYLOAD_BYTES)).await?;
    model.sample(2).await?;
    let dropped = client.query("DROP TABLE cluster_payload").await?;
    assert!(dropped.warnings.concat().contains("PURGE HISTORY OF cluster_payload"), "{:?}", dropped.warnings);
    let past = "SELECT text FROM cluster_payload AS OF SAMPLE 2";
    assert_eq!(client.query(past).await?.row_count(), 1);

    let before = [1, 2].map(|replica| disk_bytes(&cluster, replica));
    client.query("PURGE HISTORY OF cluster_payload").await?;
    for (replica, before) in (1..).zip(before) {
        assert!(matches!(cluster.client(replica)?.query(past).await, Err(Error::Statement(_))));
        let has_shrunk = async || (disk_bytes(&cluster, replica) + PAYLOAD_BYTES as u64 / 2 < before).then_some(());
        until("the files are rewritten", has_shrunk).await?;
    }
    client.query("ALTER HISTORY EXCLUDE cluster_counter").await?;
    model.sample(1).await?;
    assert_eq!(client.query("SELECT * FROM cluster_counter AS OF SAMPLE 2").await?.row_count(), 1);
    assert!(matches!(client.query("SELECT * FROM cluster_counter AS OF SAMPLE 3").await, Err(Error::Statement(_))));
    model.verify(&cluster, 2, 1..=3).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn samples_are_lost_only_when_no_member_has_them() -> anyhow::Result<()> {
    let mut cluster = Cluster::start_with(3, "[raft]\nraft_snapshot_entries = 100").await?;
    let mut model = Model::new(&cluster).await?;
    let client = model.client.clone();
    model.sample(2).await?;
    // Push until every replica has taken Raft snapshots. Otherwise, a restart would recreate the samples by replaying
    // the log.
    let mut filler = publisher(&client, "filler");
    let mut value = 0;
    while (1..=3).any(|replica| cluster.metric(replica, "unum_raft_snapshots_asked_total") < Some(2.0)) {
        for _ in 0..50 {
            value += 1;
            filler.push(counter(value)).await?;
        }
    }
    model.verify(&cluster, 3, 1..=2).await?;
    (1..=3).try_for_each(|replica| cluster.kill(replica))?;
    (1..=2).flat_map(|replica| files(&cluster, replica)).try_for_each(std::fs::remove_file)?;
    (1..=2).try_for_each(|replica| cluster.spawn(replica))?;
    let alarms = "SELECT 1 FROM alarms WHERE alarm = 'history_incomplete' AND value = 2";
    until("both raise an alarm", async || client.query(alarms).await.ok().filter(|rows| rows.row_count() == 2)).await?;
    assert_eq!(samples_where(&client, "is_lost").await?, [0; 0]);
    cluster.spawn(3)?;
    model.verify(&cluster, 1, 1..=2).await?;

    (1..=3).try_for_each(|replica| cluster.kill(replica))?;
    (1..=3).flat_map(|replica| files(&cluster, replica)).try_for_each(std::fs::remove_file)?;
    cluster.start_all().await?;
    until("the samples are lost", async || samples_where(&client, "is_lost").await.ok().filter(|ids| *ids == [1, 2]))
        .await?;
    assert!(matches!(as_of(&client, 2).await, Err(Error::Statement(_))));
    model.sample(1).await?;
    model.verify(&cluster, 2, [3]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_replica_that_is_low_on_space_skips_samples_and_copies_them_later() -> anyhow::Result<()> {
    let cluster = Cluster::start(2).await?;
    let mut model = Model::new(&cluster).await?;
    let client = model.client.clone();
    cluster.make_leader(1).await?;
    // Wait for both replicas to publish their settings. A replica that published them after the change below would
    // inherit the huge disk reserve.
    let nodes = "SELECT DISTINCT node_id FROM cluster_config";
    until("both publish their settings", async || client.query(nodes).await.ok().filter(|rows| rows.row_count() == 2))
        .await?;
    client.query("SET CONFIG 'unum/unum_2' storage.disk_reserve_bytes = 1099511627776 WAIT 30s").await?;
    let hasty = cluster.client(1)?.with_timeout(Duration::from_secs(2));
    let unfinished = hasty.query("CREATE SAMPLE").await;
    assert!(matches!(unfinished, Err(Error::OutcomeUnknown { .. })), "{unfinished:?}");
    let alarm = "SELECT 1 FROM alarms WHERE alarm = 'history_skipped' AND replica = 2";
    until("an alarm is raised", async || client.query(alarm).await.ok().filter(|rows| rows.row_count() == 1)).await?;
    until("replica 1 has the sample", async || hasty.query("SELECT * FROM nodes AS OF SAMPLE 1").await.ok()).await?;
    let refused = client.change(Change::RemoveMember { id: 1.into(), force: false }).await.unwrap_err();
    assert!(refused.to_string().contains("only reachable copy of history sample 1"), "{refused}");

    client.query("SET CONFIG 'unum/unum_2' storage.disk_reserve_bytes = 1048576 WAIT 30s").await?;
    until("replica 2 copies the sample", async || cluster.metric(2, "unum_history_fetched_bytes_total")).await?;
    model.samples.insert(1, Vec::new());
    model.sample(1).await?;
    until("the alarm clears", async || client.query(alarm).await.ok().filter(|rows| rows.row_count() == 0)).await?;
    model.verify(&cluster, 2, [2]).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn recovery_and_backups_with_history_keep_the_samples() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare_with(Setup { encrypted: true, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let mut model = Model::new(&cluster).await?;
    model.sample(3).await?;
    let [with, without] = ["with", "without"].map(|name| cluster.dir().join(name).display().to_string());
    for args in [&[with.as_str()][..], &[&without, "--no-history"]] {
        let saved =
            run(&binary("unum")?, &[&["backup", "save", "--endpoints", &cluster.member(1).addr], args].concat(), "")?;
        assert_eq!(saved.code, Some(0), "{saved:?}");
    }
    let members = cluster.initial_cluster();
    let dir = cluster.member(1).data_dir.display().to_string();
    for (backup, expected) in [(&without, "0 samples restored; 3 have no files"), (&with, "3 samples restored\n")] {
        cluster.kill(1)?;
        cluster.wipe(1)?;
        let restored = cluster.run_offline(&[
            "restore",
            backup,
            "--id",
            "1",
            "--data-dir",
            &dir,
            "--initial-cluster",
            &members,
        ])?;
        assert!(restored.code == Some(0) && restored.stdout.contains(expected), "{restored:?}");
        cluster.start_all().await?;
        if *backup == without {
            let client = cluster.client(1)?;
            until("all are lost", async || samples_where(&client, "NOT is_lost").await.ok().filter(Vec::is_empty))
                .await?;
        }
    }
    model.verify(&cluster, 1, 1..=3).await?;

    cluster.kill(1)?;
    let recovered = cluster.recover(&[1])?;
    model.verify(&cluster, recovered, 1..=3).await
}

#[tokio::test(flavor = "multi_thread")]
async fn history_statements_require_node_admin_and_history_reads_require_current_grants() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let mut model = Model::new(&cluster).await?;
    let root = model.client.clone();
    root.query("CREATE USER ann").await?;
    root.query("GRANT SELECT ON cluster_items TO ann").await?;
    model.sample(2).await?;
    let ann = cluster.client_as(authority.certificates("user/ann")?)?;
    assert_eq!(as_of(&ann, 2).await?, model.samples[&2]);
    root.query("REVOKE SELECT ON cluster_items FROM ann").await?;
    assert!(matches!(as_of(&ann, 2).await, Err(Error::NotPermitted(_))));

    for sql in [
        "CREATE SAMPLE",
        "ALTER HISTORY RETENTION 2 DAYS",
        "CREATE BASELINE b FROM '2020-01-01' TO '2200-01-01 12:00'",
        "DROP BASELINE b",
        "PURGE HISTORY OF cluster_items",
    ] {
        let denied = ann.query(sql).await;
        assert!(matches!(&denied, Err(Error::NotPermitted(why)) if why.contains("NODE_ADMIN")), "{sql}: {denied:?}");
        root.query("GRANT NODE_ADMIN TO ann").await?;
        ann.query(sql).await.context(sql)?;
        root.query("REVOKE NODE_ADMIN FROM ann").await?;
    }
    let once = "CREATE SAMPLE CHANGE KEY 'deploy'";
    assert_eq!([first::<u64>(&root, once, "sample_id").await?, first::<u64>(&root, once, "sample_id").await?], [4, 4]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn hidden_history_schemas_are_not_listed_but_stay_readable() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[sql]\nhide_history_schemas = 1\n").await?;
    let client = cluster.client(1)?;
    let listed = client.query("SHOW DATABASES").await?;
    let column = listed.schema.field(0).name();
    let names = listed.rows().map(|row| row.get(column)).collect::<Result<Vec<String>, Error>>()?;
    assert_eq!(names, ["information_schema", "unum"]);
    client.query("SELECT name FROM inspection.rules").await?;
    Ok(())
}
