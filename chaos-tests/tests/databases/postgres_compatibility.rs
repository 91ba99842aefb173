//! Source keys that restore the PostgreSQL rows of release 0.2.0. Expected values come from that release's queries.

use super::postgres::start;
use super::{Monitor, node};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn compatibility_key_restores_the_table_sizes_and_sequences_of_0_2() -> anyhow::Result<()> {
    let Some((server, url)) = start(&["--max_prepared_transactions=1"]).await? else { return Ok(()) };
    server.query(
        "CREATE TABLE locked AS SELECT generate_series(1, 1000) AS id; ANALYZE locked; \
         CREATE TABLE parent (id INT) PARTITION BY LIST (id); CREATE TABLE leaf PARTITION OF parent DEFAULT; \
         CREATE TABLE b (id BIGSERIAL PRIMARY KEY); CREATE TABLE c (b_id INT REFERENCES b); \
         CREATE SEQUENCE ring MAXVALUE 100 CYCLE; SELECT setval('b_id_seq', 7), setval('ring', 95); \
         GRANT SELECT ON ALL SEQUENCES IN SCHEMA public TO unum",
    )?;
    let size = server.query("SELECT pg_relation_size('locked')")?;
    server.query("BEGIN; LOCK locked; PREPARE TRANSACTION 'x'")?;
    let mut monitor = Monitor::start(&node("n", &url, "compatibility = '0.2'")).await?;

    monitor.expect("SELECT table_name FROM cluster_table_sizes ORDER BY 1", "b\nc\nleaf\nlocked").await;
    let locked = "SELECT data_bytes, total_bytes FROM cluster_table_sizes WHERE table_name = 'locked'";
    monitor.expect(locked, &format!("NULL {size}")).await;
    let sequences = "SELECT sequence_name, column_name, remaining FROM cluster_sequence_usage ORDER BY 1";
    monitor.expect(sequences, &format!("b_id_seq id {}\nring NULL 5", i64::MAX - 7)).await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn search_path_key_enables_shadowing_views_and_unqualified_object_names() -> anyhow::Result<()> {
    let Some((server, url)) = start(&["--max_prepared_transactions=1"]).await? else { return Ok(()) };
    server.query(
        "CREATE SCHEMA \"Ann's\"; CREATE VIEW \"Ann's\".pg_stat_archiver AS SELECT 42 AS archived_count; \
         GRANT USAGE ON SCHEMA \"Ann's\" TO unum; GRANT SELECT ON \"Ann's\".pg_stat_archiver TO unum; \
         CREATE TABLE ext.t (id INT)",
    )?;
    server.query("BEGIN; LOCK ext.t; PREPARE TRANSACTION 'x'")?;
    let _waiter = server.begin("SELECT 1 FROM ext.t")?;
    let archived = "SELECT value FROM cluster_status WHERE name = 'archiver.archived_count'";
    let object = "SELECT object FROM cluster_lock_waits";

    let mut monitor = Monitor::start(&node("n", &url, "")).await?;
    monitor.expect(archived, "0").await;
    monitor.expect(object, "ext.t").await;
    monitor.restart(&node("n", &url, "search_path = [\"Ann's\", 'pg_catalog', 'ext']"))?;
    monitor.expect(archived, "42").await;
    monitor.expect(object, "t").await;
    monitor.finish()
}
