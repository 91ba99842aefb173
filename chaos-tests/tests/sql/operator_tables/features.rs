//! Operator tables are followed, sampled, granted, audited and backed up like other tables.

use std::path::Path;
use std::time::Duration;

use anyhow::Result;
use unum_chaos_tests::counter::{counter, publisher};
use unum_chaos_tests::harness::cluster::{Cluster, run, until};
use unum_chaos_tests::harness::query::first;
use unum_chaos_tests::harness::{assert_denied, assert_fails};

use super::{affected, shown};

const DRAINED: &str = "CREATE TABLE drained (node_id VARCHAR(64) PRIMARY KEY, reason TEXT)";

#[derive(serde::Deserialize)]
struct Drain {
    reason: Option<String>,
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_sees_each_write() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    client.query(DRAINED).await?;
    let follower = client.follow::<Drain>("SELECT * FROM drained WHERE node_id <> 'other'");
    for (sql, expected) in [
        ("INSERT INTO drained VALUES ('a', NULL)", Some(None)),
        ("UPDATE drained SET reason = 'disk'", Some(Some("disk"))),
        ("DELETE FROM drained", None),
    ] {
        let revision = client.query(sql).await?.revision;
        let result = follower.wait_for_revision(revision, Duration::from_secs(30)).await?;
        assert_eq!(result.rows.first().map(|drain| drain.reason.as_deref()), expected, "{sql}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn history_has_the_rows_and_can_restore_them() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let sample = async || first::<u64>(&client, "CREATE SAMPLE", "sample_id").await;
    client.query(DRAINED).await?;
    sample().await?;
    client.query("INSERT INTO drained VALUES ('a', 'disk'), ('b', NULL)").await?;
    let before = sample().await?;
    client.query("UPDATE drained SET reason = 'fan' WHERE node_id = 'a'").await?;
    let after = sample().await?;

    let history = format!(
        "SELECT node_id, reason FROM history.drained WHERE node_id = 'a' AND sample_id IN ({before}, {after}) ORDER BY sample_id"
    );
    assert_eq!(shown(&client, &history).await?, "a,disk a,fan");
    let diff = format!("SELECT change_type, old_reason, new_reason FROM diff('drained', {before}, {after})");
    assert_eq!(shown(&client, &diff).await?, "changed,disk,fan");

    client.query("DROP TABLE drained").await?;
    let past = format!("SELECT * FROM drained AS OF SAMPLE {before}");
    let result = client.query(&past).await?;
    assert_eq!((result.row_count(), result.nodes_total, result.warnings), (2, 0, Vec::new()));
    client.query(DRAINED).await?;
    assert_eq!(affected(&client, &format!("INSERT INTO drained {past}")).await?, 2);
    assert_eq!(shown(&client, "SELECT * FROM drained").await?, "a,disk b,NULL");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn writing_is_granted_per_table_and_audited_once() -> Result<()> {
    let (cluster, authority) = Cluster::start_secured(3).await?;
    let root = cluster.client_of_all()?;
    for sql in [DRAINED, "CREATE TABLE owners (id INT PRIMARY KEY)", "CREATE USER ann", "GRANT SELECT ON owners TO ann"]
    {
        root.query(sql).await?;
    }
    let follower = cluster.member(cluster.leader(1).await? % 3 + 1).addr.clone();
    let ann =
        unum_client::Client::builder([follower]).certificates(Some(authority.certificates("user/ann")?)).build()?;

    let insert = async || ann.query_with("INSERT INTO drained VALUES (?, 'disk')", ["api3".into()]).await;
    assert_fails(insert().await, "WRITE ON drained");
    root.query("GRANT WRITE ON drained TO ann").await?;
    insert().await?;
    assert_eq!(shown(&ann, "SELECT node_id FROM drained").await?, "api3");
    assert_eq!(shown(&ann, "SHOW GRANTS").await?, "GRANT SELECT ON owners TO ann GRANT WRITE ON drained TO ann");
    for sql in [
        "DELETE FROM owners",
        "INSERT INTO drained SELECT id, '' FROM nodes",
        "DROP TABLE drained",
        "CREATE TABLE t (id INT PRIMARY KEY)",
    ] {
        assert_denied(sql, ann.query(sql).await);
    }
    root.query("REVOKE ALL ON drained FROM ann").await?;
    assert_denied("after the revocation", ann.query("DELETE FROM drained").await);

    let entries =
        "SELECT outcome, user, times FROM cluster_audit_log WHERE statement LIKE 'INSERT%api3%' ORDER BY outcome";
    let is_complete = async || shown(&root, entries).await.ok().filter(|entries| entries.contains("refused"));
    assert_eq!(until("the refusal is audited", is_complete).await?, "done,ann,1 refused,ann,1");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn drain_survives_restarts_and_a_restore() -> Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    let (host, port) = cluster.member(2).mysql_addr.split_once(':').unwrap();
    let script =
        format!("{DRAINED}; INSERT INTO drained VALUES ('a', 'disk'); SELECT ROW_COUNT(), reason FROM drained");
    let shell = run(Path::new("mariadb"), &["--no-defaults", "-h", host, "-P", port, "-uann", "-N", "unum"], &script)?;
    assert_eq!(shell.stdout, "1\tdisk\n", "{shell:?}");

    // Each call is a new process of both nodes.
    let serving = async |cluster: &Cluster| {
        let client = cluster.client_of_all()?;
        for id in ["a", "b"] {
            client.query(&format!("DROP NODE IF EXISTS 'test/{id}'")).await?;
            publisher(&client, id).push(counter(1)).await?;
        }
        shown(&client, "SELECT node_id FROM cluster_counter WHERE node_id NOT IN (SELECT node_id FROM drained)").await
    };
    for _ in 0..2 {
        assert_eq!(serving(&cluster).await?, "b");
    }

    (1..=3).try_for_each(|id| cluster.kill(id))?;
    cluster.start_all().await?;
    assert_eq!(serving(&cluster).await?, "b");

    let file = cluster.dir().join("backup").display().to_string();
    let saved = cluster.unum(&["backup", "save", &file])?;
    assert_eq!(saved.code, Some(0), "{saved:?}");
    client.query("DELETE FROM drained").await?;
    let mut restored = Cluster::prepare(1, "")?;
    let (dir, members) = (restored.member(1).data_dir.display().to_string(), restored.initial_cluster());
    let restore =
        restored.run_offline(&["restore", &file, "--id", "1", "--data-dir", &dir, "--initial-cluster", &members])?;
    assert_eq!(restore.code, Some(0), "{restore:?}");
    restored.spawn(1)?;
    restored.wait_until_answers(1).await?;
    assert_eq!(serving(&restored).await?, "b");
    assert_eq!(affected(&restored.client(1)?, "DELETE FROM drained").await?, 1);
    Ok(())
}
