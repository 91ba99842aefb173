//! Tests that need the exact recorded values.

use serde_json::Value as Json;
use unum_chaos_tests::harness::cluster::until;

use super::server::{Server, file};
use super::{Monitor, sql_source};

const SLOW_LOG: &str = include_str!("../../../../client/tests/outputs/tidb-slow.log");

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn recorded_tidb_responses_are_published_in_tidb_compatible_tables() -> anyhow::Result<()> {
    let Some(server) = Server::mock().await? else { return Ok(()) };
    server.run("LOAD cluster/show-global-status;; LOAD jobs/analyze").await?;
    let monitor = Monitor::of(&server, "redact = false\nallow_kill = true").await?;
    // The definitions of TiDB 8.5.6, which has more columns than the recorded version.
    let definitions = std::fs::read_to_string(file("columns.tsv"))?.to_lowercase();
    for table in
        "processlist slow_query statements_summary memory_usage tidb_trx deadlocks data_lock_waits tidb_index_usage \
        client_errors_summary_global client_errors_summary_by_user client_errors_summary_by_host"
            .split(' ')
    {
        let recorded: Json = serde_json::from_slice(&std::fs::read(file(&format!("recorded/tables/{table}.json")))?)?;
        let prefix = if table == "processlist" { "cluster_" } else { "" };
        let result = monitor.client.query(&format!("SELECT * FROM information_schema.{prefix}{table}")).await?;
        let names: Vec<_> = result.schema.fields().iter().map(|field| field.name()).collect();
        let defined =
            definitions.lines().filter_map(|line| line.strip_prefix(table)?.strip_prefix('\t')?.split('\t').nth(1));
        assert!(table == "processlist" || names.iter().map(|name| name.to_lowercase()).eq(defined), "{table}");
        for (at, column) in recorded["columns"].as_array().unwrap().iter().enumerate() {
            // Go's zero time is published as NULL.
            let Some(expected) = recorded["rows"][0][at].as_str().filter(|text| !text.starts_with("0001-")) else {
                continue;
            };
            let name = names.iter().find(|name| name.eq_ignore_ascii_case(column.as_str().unwrap())).expect(table);
            // The mock shifts times.
            let is_time = matches!(recorded["type_codes"][at].as_u64(), Some(7 | 12));
            let is_equal = |value: String| {
                let value = value.parse::<bool>().map_or(value, |is_set| u8::from(is_set).to_string());
                is_time || value == expected || value.parse::<f64>().is_ok_and(|number| expected.parse() == Ok(number))
            };
            assert!(
                result.rows().filter_map(|row| row.get(name).ok()).any(is_equal),
                "{table}.{name} lacks {expected}"
            );
        }
    }
    monitor
        .assert_mentions("ADMIN SHOW SLOW TOP 100", &["ALTER TABLE invoices ADD COLUMN memo INT", "00:00:05.2"])
        .await;
    monitor.expect("SELECT table_name, remaining FROM cluster_sequence_usage", "tiny|7").await;
    // The start time of `/info`, which is 7 s after that of `/metrics`.
    monitor.expect("SELECT started_at FROM cluster_node_info WHERE node_id = 'a'", "2026-12-26 13:35:24.000000").await;
    monitor
        .expect("SELECT value FROM cluster_status WHERE name = 'tidb_gc_safe_point'", "20261228-08:02:22.571 +0000")
        .await;

    // The job's recorded start is after the mock's clock.
    let analyze =
        "SELECT object, phase, FLOOR(seconds) = 40 FROM cluster_maintenance_progress WHERE operation = 'ANALYZE'";
    monitor.expect(analyze, "app.orders|running|NULL").await;
    server.run("UPDATE ANALYZE_STATUS SET START_TIME = '2026-12-26 13:35:00'").await?;
    monitor.expect(analyze, "app.orders|running|1").await;
    server.run("LOAD tables/analyze_status").await?;
    monitor.expect(analyze, "").await;

    // A poll must not match the last slow query again, or TiDB reads its whole log.
    let second_poll =
        async || server.process.log().lines().filter(|line| line.contains("`SLOW_QUERY`")).nth(1).map(str::to_owned);
    let poll = until("the slow log is polled again", second_poll).await?;
    assert!(poll.starts_with("0 rows") && poll.contains("Time <="), "{poll}");

    server.run("DENY;; UPDATE PROCESSLIST SET ID = 999998 WHERE ID = 2097156").await?;
    let remedy =
        "SELECT state FROM cluster_sources WHERE message LIKE '%GRANT SELECT ON mysql.tidb_mdl_view TO `unum`%'";
    monitor.expect(remedy, "partial").await;
    monitor.expect("SELECT blocking_id FROM cluster_lock_waits", "2097160").await;
    monitor.expect("SELECT `user` FROM cluster_processlist WHERE id = 999998", "root").await;
    monitor.assert_mentions("KILL 999998 ON NODE 'a'", &["KILL remote connection failed"]).await;
    monitor.client.query(&format!("KILL QUERY 2097162 ON NODE '127.0.0.1:{}'", server.port)).await?;
    // The mock rejects one session variable. The agent must still set the other variables.
    for sent in ["KILL TIDB QUERY 2097162", "autocommit = 1", "max_execution_time = 5000"] {
        assert!(server.process.log().contains(sent), "{sent}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn statement_totals_include_evicted_statements_and_cpu_time() -> anyhow::Result<()> {
    let Some(server) = Server::mock().await? else { return Ok(()) };
    server.run("DELETE FROM STATEMENTS_SUMMARY_HISTORY;; LOAD eviction/1").await?;
    let monitor = Monitor::of(&server, "").await?;
    let totals = "SELECT SUM(exec_count), MAX(sum_cpu_time) FROM cluster_statements_summary WHERE node_id = 'a'";
    let cpu = "SELECT avg_tidb_cpu_time, sum_cpu_time FROM cluster_statements_summary \
        WHERE node_id = 'a' AND digest_text LIKE '%benchmark%'";
    for (recording, sql, expected) in [
        ("eviction/1", totals, "6|NULL"),
        ("eviction/2", totals, "17|NULL"),
        ("eviction/3", totals, "27|NULL"),
        ("cpu/1", cpu, "1695000000|3390000000"),
        // TiDB sampled none of the 300 further executions.
        ("cpu/2", cpu, "11225165|3390000000"),
    ] {
        server.run(&format!("LOAD {recording}")).await?;
        monitor.expect(sql, expected).await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn many_tables_are_read_in_turns_and_reported_as_partial_until_then() -> anyhow::Result<()> {
    let Some(server) = Server::mock().await? else { return Ok(()) };
    server
        .run(
            "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 600) \
         INSERT INTO TABLES (TABLE_SCHEMA, TABLE_NAME, TABLE_TYPE, DATA_LENGTH, INDEX_LENGTH) \
         SELECT IIF(i > 550, 'skipped', 'wide'), 't' || i, TABLE_TYPE, DATA_LENGTH, INDEX_LENGTH \
         FROM n, TABLES WHERE TABLE_NAME = 'orders'",
        )
        .await?;
    let source = sql_source(&server, "exclude_databases = ['skip*']\ntimeout = '60s'").replace("500ms", "2s");
    let monitor = Monitor::start(&format!("type = 'tidb'\nid = 'a'\n{source}")).await?;
    monitor.expect("SELECT state FROM cluster_sources WHERE message LIKE '%not been read yet%'", "partial").await;
    monitor.expect("SELECT schema_name FROM cluster_database_sizes", "app").await;
    // The recorded table has 120,000 bytes.
    monitor.expect("SELECT total_bytes FROM cluster_database_sizes WHERE schema_name <> 'app'", "66000000").await;
    monitor.expect("SELECT state FROM cluster_sources WHERE unavailable LIKE '%read in turns%'", "ok").await;
    let log = server.process.log();
    let sizes = log.lines().filter(|line| line.contains("AS data_bytes"));
    assert_eq!(sizes.filter_map(|line| line.split(' ').next()?.parse::<u32>().ok()).max(), Some(100));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn truncated_table_list_is_reported_and_yields_no_database_sizes() -> anyhow::Result<()> {
    let Some(server) = Server::mock().await? else { return Ok(()) };
    server
        .run(
            "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 200000) \
         INSERT INTO TABLES (TABLE_SCHEMA, TABLE_NAME) SELECT 'skipped', 't' || i FROM n",
        )
        .await?;
    let source = sql_source(&server, "exclude_databases = ['skipped']\ntimeout = '60s'").replace("500ms", "2s");
    let monitor = Monitor::start(&format!("type = 'tidb'\nid = 'a'\n{source}")).await?;
    monitor.expect("SELECT state FROM cluster_sources WHERE message LIKE '%only 200000 tables%'", "partial").await;
    monitor.expect("SELECT total_bytes FROM cluster_table_sizes WHERE table_name = 'orders'", "120000").await;
    monitor.expect("SELECT COUNT(*) FROM cluster_database_sizes", "0").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn known_auto_increment_headroom_is_kept_when_the_server_forgets_it() -> anyhow::Result<()> {
    let Some(server) = Server::mock().await? else { return Ok(()) };
    let monitor = Monitor::of(&server, "").await?;
    server.run("UPDATE TABLES SET AUTO_INCREMENT = 1;; UPDATE COLUMNS SET DATA_TYPE = 'smallint'").await?;
    // The recorded table has used 120 values.
    monitor.expect("SELECT 32767 - remaining FROM cluster_sequence_usage", "120").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn slow_log_that_appears_later_is_read_as_a_file() -> anyhow::Result<()> {
    let Some(server) = Server::mock().await? else { return Ok(()) };
    server.run("DELETE FROM SLOW_QUERY").await?;
    let monitor = Monitor::of(&server, "").await?;
    std::fs::write(server.dir.path().join("tidb-slow.log"), SLOW_LOG)?;
    monitor.expect("SELECT COUNT(*) FROM cluster_slow_query WHERE node_id = 'a'", "6").await;
    Ok(())
}

/// The file and the table were recorded from the same server. The mock shifts the table's times.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn local_slow_log_is_preferred_and_gives_the_rows_of_the_slow_query_table() -> anyhow::Result<()> {
    let (Some(a), Some(b)) = tokio::try_join!(Server::mock(), Server::mock())? else { return Ok(()) };
    a.run("LOAD statements/slow-log-rows").await?;
    std::fs::write(b.dir.path().join("tidb-slow.log"), SLOW_LOG)?;
    let nodes = [("table", &a), ("file", &b)]
        .map(|(id, server)| format!("type = 'tidb'\nid = '{id}'\n{}", sql_source(server, "")));
    let monitor = Monitor::start(&nodes.join("[[node]]\n")).await?;
    let first = "SELECT `time`, `user`, succ, query FROM cluster_slow_query WHERE node_id = 'file' ORDER BY 1 LIMIT 1";
    monitor.expect(first, "2026-12-28 03:22:24.609864|shop|true|SELECT SLEEP(?), ? AS document").await;
    let recorded: Json = serde_json::from_slice(&std::fs::read(file("recorded/tables/slow_query.json"))?)?;
    let columns: Vec<_> = recorded["columns"].as_array().unwrap().iter().skip(1).filter_map(Json::as_str).collect();
    let select = format!("SELECT `{}` FROM cluster_slow_query WHERE node_id =", columns.join("`, `"));
    let from_file = monitor.text(&format!("{select} 'file'")).await;
    assert_eq!(from_file.lines().count(), 6, "{from_file}");
    monitor.expect(&format!("{select} 'table'"), &from_file).await;
    assert!(!b.process.log().contains("`SLOW_QUERY`"));
    Ok(())
}
