//! `START TRANSACTION WITH CONSISTENT SNAPSHOT` on MySQL connections.

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder, SslOpts};
use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::cluster::Cluster;
use unum_chaos_tests::harness::databases::{Database, Kind};

const START: &str = "START TRANSACTION /*!40100 WITH CONSISTENT SNAPSHOT */";
const READ: &str = "SELECT value FROM cluster_counter WHERE node_id = 'a'";

async fn read(connection: &mut Conn) -> mysql_async::Result<i64> {
    Ok(connection.query_first(READ).await?.unwrap())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn snapshot_transaction_is_ended_by_the_same_statements_as_in_mariadb() -> anyhow::Result<()> {
    let Some(server) = Database::start_current(Kind::Mariadb, &[]).await? else { return Ok(()) };
    server.query("CREATE DATABASE unum; CREATE TABLE unum.cluster_counter AS SELECT 'a' AS node_id, 0 AS value")?;
    let cluster = Cluster::start(1).await?;
    let mut publisher = publisher(&cluster.client(1)?, "a");
    publisher.push(counter(0)).await?;
    let urls = [format!("127.0.0.1:{}", server.port), cluster.member(1).mysql_addr.clone()];
    // Each case has the statements to run before the snapshot starts, and the statements to run after another session
    // has written.
    let cases = [
        ("SELECT 1", "SELECT 1"),
        ("SELECT 1", "UNLOCK TABLES; SAVEPOINT sp; ROLLBACK TO SAVEPOINT sp; RELEASE SAVEPOINT sp"),
        ("SELECT 1", "SET autocommit = 1"),
        ("SELECT 1", "COMMIT"),
        ("SELECT 1", "ROLLBACK"),
        ("SELECT 1", "BEGIN"),
        ("SELECT 1", START),
        ("SELECT 1", "reset"),
        ("SET autocommit = 0", "SET autocommit = 1"),
    ];
    for (value, (before, after)) in (1..).zip(cases) {
        let mut connections = Vec::new();
        for url in &urls {
            let mut connection = Conn::from_url(format!("mysql://root@{url}/unum")).await?;
            connection.query_drop(format!("{before}; {START}")).await?;
            connections.push(connection);
        }
        server.query(&format!("UPDATE unum.cluster_counter SET value = {value}"))?;
        publisher.push(counter(value)).await?;
        let mut seen = Vec::new();
        for connection in &mut connections {
            // Later reads use a cached plan.
            assert_eq!([read(connection).await?, read(connection).await?], [value - 1; 2]);
            assert_eq!(connection.exec_first(READ, ()).await?, Some(value - 1));
            match after {
                "reset" => assert!(connection.reset().await?),
                after => connection.query_drop(after).await?,
            }
            seen.push(read(connection).await?);
        }
        assert_eq!(seen[1], seen[0], "{before}; {START}; {after}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn ordinary_transactions_read_current_data_and_snapshot_transactions_use_current_grants() -> anyhow::Result<()> {
    let (cluster, _authority) = Cluster::start_secured(1).await?;
    let root = cluster.client_of_all()?;
    let mut publisher = publisher(&root, "a");
    publisher.push(counter(1)).await?;
    root.query("CREATE USER ann IDENTIFIED BY 'correct horse'").await?;
    root.query("GRANT reader TO ann").await?;
    let url = format!("mysql://ann:correct%20horse@{}/unum", cluster.member(1).mysql_addr);
    let tls = SslOpts::default().with_danger_accept_invalid_certs(true);
    let mut ann = Conn::new(OptsBuilder::from_opts(url.as_str()).ssl_opts(tls)).await?;

    ann.query_drop("SET autocommit = 0; BEGIN").await?;
    assert_eq!(read(&mut ann).await?, 1);
    let warnings = root.query(START).await?.warnings;
    assert!(warnings.concat().contains("require a MySQL connection"), "{warnings:?}");
    let revision = publisher.push(counter(2)).await?.revision;
    assert_eq!((read(&mut ann).await?, read_counter(&root, "a").await?), (2, 2));

    ann.query_drop(START).await?;
    assert_eq!(ann.get_warnings(), 0);
    assert!(ann.query_first::<u64, _>("SELECT @@snapshot_revision").await?.unwrap() >= revision);
    publisher.push(counter(3)).await?;
    root.query("REVOKE reader FROM ann").await?;
    assert!(read(&mut ann).await.unwrap_err().to_string().contains("ann may not read"));
    root.query("GRANT SELECT ON cluster_counter TO ann").await?;
    assert_eq!(read(&mut ann).await?, 2);
    Ok(())
}
