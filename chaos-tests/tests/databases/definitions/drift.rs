//! Differences that change what a table stores, or which writes fail.

use anyhow::Result;
use unum_chaos_tests::harness::cluster::until;
use unum_chaos_tests::harness::databases::Kind;

use super::Server;
use crate::databases::{Monitor, node};

const DRIFT: &str = "SELECT node_id, table_name, object, reason FROM inspection.schema_drift ORDER BY 2, 3";

/// A script for both servers, one for the second, and the drift that it causes.
const POSTGRES: [[&str; 3]; 13] = [
    [
        "CREATE TABLE a (n int) PARTITION BY LIST (n); CREATE TABLE a1 PARTITION OF a FOR VALUES IN (1)",
        "DROP TABLE a1",
        "a partition a1 missing",
    ],
    ["CREATE TABLE b (n int)", "ALTER TABLE b FORCE ROW LEVEL SECURITY", "b row security extra"],
    ["CREATE MATERIALIZED VIEW c AS SELECT 1 AS n; CREATE INDEX c_n ON c (n)", "DROP INDEX c_n", "c index c_n missing"],
    ["CREATE TABLE d (n int)", "ALTER TABLE d SET (autovacuum_enabled = false)", "d option autovacuum_enabled extra"],
    ["CREATE TABLE e (n serial)", "ALTER SEQUENCE e_n_seq MAXVALUE 99", "e sequence of n different"],
    [
        "CREATE DOMAIN age int; CREATE TABLE f (n age)",
        "ALTER DOMAIN age ADD CHECK (VALUE > 0)",
        "f type of n different",
    ],
    ["CREATE TABLE g (n int)", "ALTER TABLE g INHERIT b", "g parents extra"],
    ["CREATE TABLE h (n int)", "CREATE RULE r AS ON INSERT TO h DO INSTEAD NOTHING", "h rule r extra"],
    [
        "CREATE TABLE i (n int PRIMARY KEY, m int NOT NULL UNIQUE); ALTER TABLE i REPLICA IDENTITY USING INDEX i_pkey",
        "ALTER TABLE i REPLICA IDENTITY USING INDEX i_m_key",
        "i replica identity different",
    ],
    ["CREATE TABLE j (n int); CREATE POLICY p ON j USING (n > 0)", "DROP POLICY p ON j", "j policy p missing"],
    [
        "CREATE TYPE mood AS ENUM ('ok'); CREATE TABLE k (m mood)",
        "ALTER TYPE mood ADD VALUE 'new'",
        "k type of m different",
    ],
    [
        r#"CREATE EXTENSION pgcrypto; CREATE TABLE l (s text); CREATE INDEX l_s ON l (hmac(s, 'hush', 'sha256'));
           CREATE TRIGGER t BEFORE UPDATE ON l FOR EACH ROW
           EXECUTE FUNCTION suppress_redundant_updates_trigger('{"Authorization":"Bearer hushhushhushhush"}')"#,
        "DROP INDEX l_s",
        "l index l_s missing",
    ],
    [
        "CREATE TABLE m (n int); CREATE POLICY p ON m USING (n IN (SELECT n FROM b))",
        "DROP POLICY p ON m",
        "m policy p missing",
    ],
];

fn labelled(id: &str, server: &Server) -> String {
    node(id, &server.url, "cost_budget = 100").replacen("\nttl", "\nlabels = { schema_group = 'g' }\nttl", 1)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn subscriber_is_compared_with_its_publisher() -> Result<()> {
    let Some(publisher) = Server::start(Kind::Postgres, &["--wal_level=logical"]).await? else { return Ok(()) };
    let Some(subscriber) = Server::start(Kind::Postgres, &[]).await? else { return Ok(()) };
    for [script, change, _] in POSTGRES {
        publisher.run(script)?;
        subscriber.run(&format!("{script}; {change}"))?;
    }
    publisher.run("CREATE PUBLICATION p FOR TABLE d")?;
    let address = format!("host=127.0.0.1 port={} user=postgres dbname=app", publisher.database.port);
    subscriber.run(&format!("CREATE SUBSCRIPTION s CONNECTION '{address}' PUBLICATION p"))?;
    let mut monitor = Monitor::start(&[labelled("a", &publisher), labelled("b", &subscriber)].concat()).await?;
    monitor.expect(DRIFT, &POSTGRES.map(|[.., drift]| format!("b {drift}")).join("\n")).await;
    monitor.expect("SELECT COUNT(*) FROM cluster_table_definitions WHERE definition LIKE '%hush%'", "0").await;
    monitor.expect("SELECT LEFT(expected, 9) FROM inspection.schema_drift WHERE table_name = 'l'", "-- CREATE").await;
    assert_eq!(monitor.client.query(DRIFT).await?.warnings, [""; 0]);

    // An agent that starts while a table is locked cannot read it, its child, or a policy that uses it.
    subscriber.run("CREATE POLICY p ON m USING (n IN (SELECT n FROM b))")?;
    let _holder = subscriber.database.begin_in("app", "BEGIN; LOCK b; SELECT pg_sleep(600)")?;
    subscriber.wait_for("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'").await?;
    monitor.restart(&[labelled("a", &publisher), labelled("b", &subscriber)].concat())?;
    monitor.expect("SELECT COUNT(*) FROM cluster_table_definitions WHERE is_unverified", "3").await;
    let warnings = monitor.client.query(DRIFT).await?.warnings;
    assert!(warnings.iter().any(|warning| warning.contains("node db/b are unread")), "{warnings:?}");
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replica_differs_in_column_order_table_options_and_a_whole_database() -> Result<()> {
    let Some(primary) = Server::start(Kind::Mariadb, &["--log-bin", "--server-id=1"]).await? else { return Ok(()) };
    primary.run(
        "GRANT REFERENCES ON *.* TO unum; CREATE TABLE a (x INT, y INT); CREATE TABLE b (n INT); CREATE TABLE c (n INT);
         CREATE TABLE d (x INT, y INT); CREATE DATABASE crm; CREATE TABLE crm.e (n INT)",
    )?;
    let database = primary.database.replica().await?;
    let url = format!("mysql://unum:hush@127.0.0.1:{}", database.port);
    let replica = Server { kind: Kind::Mariadb, url, database };
    replica.wait_for("SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'crm'").await?;
    replica.run(
        "ALTER TABLE a MODIFY x INT AFTER y; ALTER TABLE b DEFAULT CHARSET ascii; ALTER TABLE c ROW_FORMAT = COMPACT;
         ALTER TABLE d DROP x; DROP DATABASE crm",
    )?;
    let mut monitor = Monitor::start(&[labelled("a", &primary), labelled("b", &replica)].concat()).await?;
    let drift = "b a column order different\nb b default collation different\nb c row format different\n\
                 b d column x missing\nb e table missing";
    monitor.expect(DRIFT, drift).await;

    replica.database.query("DROP DATABASE app")?;
    monitor.restart(&[labelled("a", &primary), labelled("b", &replica)].concat())?;
    monitor.expect("SELECT COUNT(*) FROM cluster_table_definitions WHERE node_id = 'b'", "0").await;
    let is_warned = async || {
        let warnings = monitor.client.query(DRIFT).await.ok()?.warnings;
        warnings.iter().any(|warning| warning.contains("node db/b are missing")).then_some(())
    };
    until("the replica without tables has a warning", is_warned).await?;
    monitor.finish()
}
