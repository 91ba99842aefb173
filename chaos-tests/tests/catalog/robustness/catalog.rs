//! Tests that pushed data and settings are limited by quotas, attributed to their origin and removable.

use unum_chaos_tests::counter::publisher;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::query::texts;
use unum_client::{DataType, Error, Table, TableSnapshot, Value};

fn table(name: &str, columns: &[(&str, DataType, &str)], rows: Vec<Vec<Value>>) -> anyhow::Result<TableSnapshot> {
    Ok(rows.into_iter().fold(Table::new(name, columns)?, Table::row).snapshot())
}

#[tokio::test(flavor = "multi_thread")]
async fn pushed_columns_cannot_shadow_builtin_columns() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let plain = [("a", DataType::Int64, "")];
    publisher(&client, "first").push(vec![table("t", &plain, vec![vec![1i64.into()]])?]).await?;
    for (number, name) in
        ["node_type", "node_id", "status", "collected_at", "received_at", "revision"].into_iter().enumerate()
    {
        let columns = [("a", DataType::Int64, ""), (name, DataType::Text, "")];
        let own = table("t", &columns, vec![vec![2i64.into(), "mine".into()]])?;
        let ack = publisher(&client, &format!("other_{number}")).push(vec![own]).await?;
        assert!(ack.refused[0].why.contains(&format!("rename it to {name}_")), "{:?}", ack.refused);
    }
    let known =
        "SELECT node_id FROM cluster_t WHERE node_type = 'test' AND status = 'up' AND revision > 0 AND received_at > 0";
    assert_eq!(texts(&client, known).await?, ["first"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn timestamps_are_stored_or_their_table_is_refused() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    // 0001-01-01, Go's zero time.
    let never = Value::Timestamp(-62_135_596_800_000_000);
    let columns = [("at", DataType::Timestamp, "")];
    let tables =
        vec![table("t", &columns, vec![vec![never]])?, table("u", &columns, vec![vec![Value::Timestamp(i64::MAX)]])?];
    let refused = publisher(&client, "a").push(tables).await?.refused;
    assert!(refused.len() == 1 && refused[0].why.starts_with("u.at has a time outside the years"), "{refused:?}");
    assert_eq!(texts(&client, "SELECT DATE_FORMAT(at, '%Y-%m-%d') FROM cluster_t").await?, ["0001-01-01"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn quotas_keep_one_publisher_from_filling_the_catalog() -> anyhow::Result<()> {
    let limits = "[limits]\nnode_bytes_max = 2000000\ncatalog_bytes_max = 6000000\ncolumns_max = 3000\n";
    let cluster = Cluster::start_with(1, limits).await?;
    let client = cluster.client(1)?;
    let columns = [("text", DataType::Text, "")];
    let large = |name: &str| table(name, &columns, (0..8).map(|_| vec!["x".repeat(50_000).into()]).collect());
    let mut greedy = publisher(&client, "greedy");
    let mut refused = Vec::new();
    for number in 0..8 {
        refused.extend(greedy.push(vec![large(&format!("t{number}"))?]).await?.refused);
    }
    assert!(
        refused[0].why.contains("node test/greedy already uses") && refused[0].why.contains("node_bytes_max"),
        "{refused:?}"
    );
    // Replacing an existing table is allowed at the quota.
    assert!(greedy.push(vec![large("t0")?]).await?.refused.is_empty());
    let mut why = String::new();
    for number in 0..16 {
        let ack = publisher(&client, &format!("n{number}")).push(vec![large("t")?]).await?;
        why.extend(ack.refused.into_iter().map(|refusal| refusal.why));
    }
    // All publishers share one address, which may use only three quarters of the catalog.
    assert!(why.contains("address") && why.contains("catalog_usage"), "{why}");
    let is_raised = async || client.status().await.ok()?.alarms.concat().contains("catalog_full").then_some(());
    until("catalog_full accompanies the rejections", is_raised).await?;
    let most = "SELECT name FROM catalog_usage WHERE holder = 'node' ORDER BY bytes DESC LIMIT 1";
    assert_eq!(texts(&client, most).await?, ["test/greedy"]);
    let wide: Vec<(String, DataType, &str)> =
        (0..500).map(|number| (format!("c{number}"), DataType::Int64, "")).collect();
    let wide: Vec<(&str, DataType, &str)> = wide.iter().map(|(name, of, about)| (name.as_str(), *of, *about)).collect();
    let mut refused = Vec::new();
    for number in 0..7 {
        refused
            .extend(publisher(&client, "wide").push(vec![table(&format!("w{number}"), &wide, vec![])?]).await?.refused);
    }
    assert!(refused[0].why.contains("limits.columns_max"), "{refused:?}");
    // Dropping a node frees its quota.
    client.query("DROP NODE 'test/greedy'").await?;
    assert!(publisher(&client, "late").push(vec![large("t")?]).await?.refused.is_empty());
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn column_limit_counts_all_tables_of_a_push() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[limits]\ncolumns_max = 150\n").await?;
    let names: Vec<String> = (0..40).map(|number| format!("c{number}")).collect();
    let columns: Vec<_> = names.iter().map(|name| (name.as_str(), DataType::Int64, "")).collect();
    let tables = (0..6).map(|number| table(&format!("t{number}"), &columns, Vec::new())).collect::<Result<_, _>>()?;
    let ack = publisher(&cluster.client(1)?, "a").push(tables).await?;
    assert!(ack.refused.len() >= 3 && ack.refused[0].why.contains("columns_max"), "{:?}", ack.refused);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn catalog_removals_succeed_and_are_audited() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(3, "[publish]\ninterval_ms = 200\n").await?;
    let client = cluster.client_of_all()?.with_user("alice");
    publisher(&client, "a").push(vec![table("t", &[("a", DataType::Int64, "")], vec![vec![1i64.into()]])?]).await?;
    let refused = client.query("DROP NODE 'test/b'").await.expect_err("the node does not exist");
    assert!(matches!(&refused, Error::Statement(why) if why.message.contains("unknown node test/b")), "{refused}");
    client.query("DROP NODE IF EXISTS 'b'").await?;
    client.query("DROP NODE a").await?;
    assert_eq!(texts(&client, "SELECT status FROM last_known.nodes WHERE id = 'a'").await?, ["removed"]);
    assert_eq!(texts(&client, "SELECT node_id FROM cluster_t").await?, Vec::<String>::new());

    until("all replicas have published their settings", async || {
        let ids = texts(&client, "SELECT DISTINCT node_id FROM cluster_config WHERE node_type = 'unum'").await.ok()?;
        (ids.len() == 3).then_some(())
    })
    .await?;
    client.query("SET CONFIG unum sql.queries_max = 300 WAIT 30s").await?;
    client.query("RESET CONFIG unum sql.queries_max").await?;
    let again = client.query("RESET CONFIG unum sql.queries_max").await.expect_err("the setting has no desired value");
    assert!(again.to_string().contains("has no value set through SQL"), "{again}");

    client.query("DROP REPLICA 3").await?;
    assert_eq!(texts(&client, "SELECT CAST(id AS CHAR) FROM replicas ORDER BY id").await?, ["1", "2"]);
    let _ = client.query("KILL 7").await;
    for (statement, outcome) in [
        ("DROP NODE 'test/b'", "refused"),
        ("DROP NODE a", "done"),
        ("SET CONFIG unum sql.queries_max = 300 WAIT 30s", "done"),
        ("RESET CONFIG unum sql.queries_max", "refused"),
        ("DROP REPLICA 3", "done"),
        ("KILL 7", "refused"),
    ] {
        let sql = "SELECT outcome FROM cluster_audit_log WHERE statement = ? AND user = 'alice' AND host = '127.0.0.1'";
        until(&format!("{statement} is in the audit log"), async || {
            let found = client.query_with(sql, [statement.into()]).await.ok()?;
            found.rows().any(|row| row.get::<String>("outcome").is_ok_and(|found| found == outcome)).then_some(())
        })
        .await?;
    }
    Ok(())
}
