//! `RECORD EVENT`.

use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::{assert_fails, markers};
use unum_client::{Client, DataType, NodeDescription, NodeKey, Table};

async fn publish_nodes(client: &Client) -> anyhow::Result<()> {
    for id in ["a", "b"] {
        let table = Table::new("t", &[("n", DataType::Int64, "")])?.snapshot();
        client.publisher(NodeDescription::new(NodeKey::parse("db", id)?)).push(vec![table]).await?;
    }
    let has_nodes = async || (client.query("SELECT id FROM nodes").await.ok()?.row_count() == 3).then_some(());
    until("the replica has published its node", has_nodes).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_recorded_event_reaches_the_table_the_history_and_the_report_once() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    publish_nodes(&client).await?;
    client.query("CREATE SAMPLE").await?;
    for _ in 0..2 {
        client.query("RECORD EVENT 'Shop42' KIND 'deploy' CHANGE KEY 'k'").await?;
    }
    client.query("record event 'DiskA' on node 'db/a'").await?;
    client.query("record event 'DiskB' on node 'db/b'").await?;
    for (rest, error) in [
        ("''", "0 bytes"),
        ("'x' KIND 'A b'", "invalid event kind"),
        ("'x' ON NODE 'db/c'", "unknown node db/c"),
        ("'x' ON NODE ''", "is empty"),
    ] {
        assert_fails(client.query(&format!("RECORD EVENT {rest}")).await, error);
    }
    assert_eq!(client.query("SELECT * FROM cluster_database_events").await?.row_count(), 3);

    // This also serves as a control for `markers::find`, which must detect the marker in a table, the history, the
    // report and a file.
    let found = markers::find(&cluster, &["Shop42"]).await?.join("\n");
    for place in ["table cluster_database_events", "table history.`database_events`", "the report", "/history/"] {
        assert!(found.contains(place), "{place} is not among:\n{found}");
    }
    let report = markers::report(&cluster, &["--node", "db/a"])?;
    assert_eq!(
        ["Recorded deploy: Shop42", "Recorded note: DiskA", "DiskB"].map(|text| report.contains(text)),
        [true, true, false],
        "{report}"
    );

    client.query("DROP TABLE cluster_database_events").await?;
    client.query("PURGE HISTORY OF cluster_database_events").await?;
    assert!(!markers::report(&cluster, &[])?.contains("Shop42"));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_user_records_events_only_for_granted_nodes() -> anyhow::Result<()> {
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let user = |name: &str| cluster.client_as(authority.certificates(name)?);
    let (root, ci) = (user("user/root")?, user("user/ci")?);
    publish_nodes(&root).await?;
    for sql in ["CREATE USER ci", "GRANT reader TO ci", "GRANT PUSH AS TYPE db TO ci"] {
        root.query(sql).await?;
    }
    ci.query("RECORD EVENT 'x' ON NODE 'db/a'").await?;
    for sql in ["RECORD EVENT 'x'", "RECORD EVENT 'x' ON NODE 'unum/unum_1'", "SELECT * FROM cluster_database_events"] {
        assert_fails(ci.query(sql).await, "ci may not");
    }
    assert_eq!(root.query("SELECT * FROM cluster_database_events WHERE user = 'ci'").await?.row_count(), 1);
    Ok(())
}
