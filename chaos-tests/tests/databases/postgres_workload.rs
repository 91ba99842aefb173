//! The workload tables of PostgreSQL.

use unum_chaos_tests::harness::cluster::until;

use super::postgres::start;
use super::{Monitor, OF_ONE_SESSION, node};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn published_workload_statistics_match_the_postgres_server() -> anyhow::Result<()> {
    let more = [
        "-c",
        "pg_stat_statements.track=all",
        "-c",
        "autovacuum=off",
        "-c",
        "archive_mode=on",
        "-c",
        "archive_command=false",
    ];
    let Some((server, url)) = start(&more).await? else { return Ok(()) };
    let version: u32 = server.query("SHOW server_version_num")?.parse()?;
    let ask = |sql: &str| server.query_in("app", sql).map(|rows| rows.replace('\t', " "));
    server.query("CREATE DATABASE app")?;
    ask(
        "CREATE TABLE t (id SMALLINT PRIMARY KEY, v INT); CREATE SEQUENCE wide OWNED BY t.id; SELECT setval('wide', 32000); \
         CREATE SEQUENCE down INCREMENT -2 MINVALUE -21; SELECT nextval('down'); \
         GRANT SELECT ON wide, down TO unum; CREATE TABLE heap AS SELECT generate_series(1, 200000) AS a; \
         INSERT INTO t VALUES (1, 1), (2, 1), (3, 2); DELETE FROM t WHERE id = 3; SELECT pg_switch_wal()",
    )?;
    assert!(ask("CREATE UNIQUE INDEX CONCURRENTLY failed ON t (v)").is_err());
    ask("SET work_mem = '64kB'; SELECT count(*) AS spilled FROM (SELECT a FROM heap ORDER BY -a) s")?;
    ask("ANALYZE t; DO $$ BEGIN PERFORM 1 AS nested; END $$")?;
    let counts = "SELECT seq_tup_read, n_tup_ins, n_tup_del, n_dead_tup, 'true 1' FROM pg_stat_user_tables WHERE relname = 't' \
        AND n_tup_del = 1 AND last_analyze IS NOT NULL";
    let counts = until("the statistics are flushed", async || ask(counts).ok().filter(|row| !row.is_empty())).await?;
    // On a busy host, the budget would slow the sampling of sessions.
    let mut monitor = Monitor::start(&node("n", &url, "cost_budget = 100")).await?;

    let activity = "SELECT rows_scanned, rows_inserted, rows_deleted, dead_rows, has_primary_key, last_vacuum IS NULL \
        AND last_analyze IS NOT NULL AS analyzed FROM cluster_table_activity WHERE schema_name = 'app.public' AND table_name = 't'";
    monitor.expect(activity, &counts).await;
    monitor.expect("SELECT table_name FROM cluster_table_activity WHERE NOT has_primary_key", "heap").await;
    monitor
        .expect(
            "SELECT index_name, is_valid, is_primary FROM cluster_index_usage ORDER BY 1",
            "failed false false\nt_pkey true true",
        )
        .await;
    let sequences = "SELECT sequence_name, column_name, remaining FROM cluster_sequence_usage ORDER BY 1";
    monitor.expect(sequences, "down NULL 10\nwide id 767").await;
    let size = server.query("SELECT pg_database_size('app')")?;
    monitor
        .expect(
            &format!(
                "SELECT ABS(total_bytes - {size}) < 1e6 AS same FROM cluster_database_sizes WHERE schema_name = 'app'"
            ),
            "1",
        )
        .await;
    let age = server.query("SELECT age(datfrozenxid) FROM pg_database WHERE datname = 'app'")?;
    monitor
        .expect(
            "SELECT value, kind FROM cluster_status WHERE schema_name = 'app' AND metric = 'xid_age'",
            &format!("{age} gauge"),
        )
        .await;
    monitor
        .expect(
            "SELECT number > 0 AS fails, kind FROM cluster_status WHERE name = 'archiver.failed_count'",
            "1 counter",
        )
        .await;
    if version >= 160_000 {
        monitor
            .expect("SELECT SUM(write_bytes) > 7e6 AS heap FROM cluster_io_stats WHERE object = 'relation'", "1")
            .await;
    }

    let spilled =
        "SELECT temp_blks_written * 8192, rows, 'false' FROM ext.pg_stat_statements WHERE query LIKE '%AS spilled%'";
    let summary = "FROM cluster_statements_summary WHERE node_id = 'n'";
    let published =
        format!("SELECT sum_temp_bytes, sum_result_rows, is_monitoring {summary} AND digest_text LIKE '%AS spilled%'");
    monitor.expect(&published, &server.query(spilled)?.replace('\t', " ")).await;
    monitor.expect(&format!("SELECT DISTINCT is_monitoring {summary} AND sample_user = 'unum'"), "true").await;
    if version >= 140_000 {
        let nested = format!(
            "SELECT stmt_type, is_top_level {summary} AND (stmt_type = 'DO' OR digest_text LIKE '%AS nested%') ORDER BY 1"
        );
        monitor.expect(&nested, "DO true\nSELECT false").await;
        monitor.expect("SELECT value FROM cluster_status WHERE name = 'statements.dealloc'", "0").await;
    }
    monitor.expect("SELECT state FROM cluster_sources", "ok").await;

    // One session sleeps, one waits for its lock, and one vacuums slowly.
    let _holder = server.begin("SELECT pg_advisory_lock(1), pg_sleep(600)")?;
    let held = "SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND granted";
    until("the lock is held", async || server.query(held).ok().filter(|row| row == "1")).await?;
    server.query("SELECT pg_advisory_xact_lock(2) AS waits")?;
    let _waiter = server.begin("SELECT pg_advisory_xact_lock(1) AS waits")?;
    let sampled = format!(
        "SELECT s.wait_class, s.db_time_per_second, m.exec_count FROM cluster_session_samples s \
        LEFT JOIN cluster_statements_summary m ON m.digest = s.digest AND m.schema_name = s.schema_name AND m.exec_count > 0 \
        WHERE {OF_ONE_SESSION} ORDER BY 1"
    );
    monitor.expect(&sampled, "lock 1 1\nsleep 1 NULL").await;
    server.query("ALTER DATABASE app SET vacuum_cost_delay = 100; ALTER DATABASE app SET vacuum_cost_limit = 1")?;
    let _vacuum = server.begin_in("app", "VACUUM heap")?;
    let progress =
        "SELECT operation, object, phase, done_ratio BETWEEN 0 AND 1 AS partial FROM cluster_maintenance_progress";
    monitor.expect(progress, "VACUUM app.public.heap scanning heap 1").await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn statement_texts_cause_no_temporary_files_and_an_unreadable_one_costs_no_counters() -> anyhow::Result<()> {
    let more = ["-c", "pg_stat_statements.track=all", "-c", "work_mem=64kB", "-c", "log_temp_files=0"];
    let Some((server, url)) = start(&more).await? else { return Ok(()) };
    server.query("CREATE DATABASE legacy ENCODING 'SQL_ASCII' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0")?;
    server.query(
        "DO $$ BEGIN FOR i IN 1..100 LOOP EXECUTE 'SELECT 1 AS wide' || repeat(' ', 2000) || repeat(', 1', i); END LOOP; END $$",
    )?;
    let mut monitor = Monitor::start(&node("n", &url, "tables = ['statements_summary']")).await?;
    let summary = "FROM cluster_statements_summary WHERE node_id = 'n'";
    let wide = format!("SELECT COUNT(*) {summary} AND stmt_type = 'SELECT' AND digest_text LIKE '%AS wide%'");
    monitor.expect(&wide, "100").await;

    // The server now fails every call that returns texts.
    let invalid = "DO $$ BEGIN EXECUTE 'SELECT 1 AS m' || chr(252); END $$";
    for count in 1..=2 {
        server.query_in("legacy", invalid)?;
        let counted = format!("SELECT DISTINCT exec_count, digest_text {summary} AND schema_name = 'legacy'");
        monitor.expect(&counted, &format!("{count} NULL")).await;
    }
    monitor.expect(&wide, "100").await;
    monitor
        .expect("SELECT state FROM cluster_sources WHERE message LIKE '%pg_stat_statements_reset%'", "partial")
        .await;
    let log = std::fs::read_to_string(server.path("log"))?;
    assert_eq!((log.matches("ERROR:").count(), log.matches("temporary file").count()), (1, 0), "{log}");
    monitor.finish()
}
