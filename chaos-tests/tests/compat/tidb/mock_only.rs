//! Tests that need the exact recorded values, or states that a single real server cannot reach.

use serde_json::Value as Json;
use unum_chaos_tests::harness::cluster::until;

use super::server::{Server, file};
use super::{EXECUTIONS, Monitor, sql_source};

#[tokio::test(flavor = "multi_thread")]
async fn recorded_tidb_responses_are_published_in_tidb_compatible_tables() -> anyhow::Result<()> {
    let Some(server) = Server::mock().await? else { return Ok(()) };
    // Only a server with TiKV has this variable. Its name and format are from the source code of TiDB's GC worker.
    let safe_point = "20261226-13:25:24.123 +0000";
    server
        .run(&format!("INSERT INTO status VALUES ('tidb_gc_safe_point', '{safe_point}');; LOAD jobs/analyze"))
        .await?;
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
    monitor.expect("SELECT value FROM cluster_status WHERE name = 'tidb_gc_safe_point'", safe_point).await;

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
    // The mock rejects one session variable, which must not cost the others.
    for sent in ["KILL TIDB QUERY 2097162", "autocommit = 1", "max_execution_time = 5000"] {
        assert!(server.process.log().contains(sent), "{sent}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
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

/// Makes two mocks a cluster, with the recorded lock holder on `b` and its waiters on `a`. The status ports stand in
/// for those of a TiKV and a PD server.
async fn form_cluster(a: &Server, b: &Server) -> anyhow::Result<()> {
    let [status_a, status_b] = [a, b].map(|server| format!("'127.0.0.1:{}'", server.status_port));
    for (server, Server { port, status_port, .. }, others) in [(a, b, "="), (b, a, "<>")] {
        let sql = format!(
            "INSERT INTO CLUSTER_INFO (TYPE, INSTANCE, STATUS_ADDRESS) VALUES \
               ('tidb', '127.0.0.1:{port}', '127.0.0.1:{status_port}'), ('tikv', {status_b}, {status_b}), ('pd', {status_a}, {status_a});;
             INSERT INTO TIDB_SERVERS_INFO (IP, PORT, STATUS_PORT) VALUES ('127.0.0.1', {port}, {status_port});;
             UPDATE CLUSTER_TIDB_TRX SET INSTANCE = IIF(SESSION_ID = 2097160, {status_b}, {status_a});;
             DELETE FROM TIDB_TRX WHERE SESSION_ID {others} 2097160;; DELETE FROM PROCESSLIST WHERE ID {others} 2097160;;
             AFTER 349"
        );
        server.run(&sql).await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn one_address_monitors_the_cluster_and_the_report_names_causes_on_other_nodes() -> anyhow::Result<()> {
    let (Some(a), Some(b)) = tokio::try_join!(Server::mock(), Server::mock())? else { return Ok(()) };
    form_cluster(&a, &b).await?;
    a.stage_window("1-before").await?;
    a.run("LOAD statements/slow-log-rows").await?;
    let slow = include_str!("../../../../client/tests/outputs/tidb-slow.log");
    std::fs::write(b.dir.path().join("tidb-slow.log"), slow)?;
    let monitor =
        Monitor::start(&format!("type = 'tidb_cluster'\nid = 'shop'\ndiscover = true\n{}", sql_source(&a, ""))).await?;
    let [on_a, on_b] = [&a, &b].map(|server| format!("shop-127.0.0.1-{}", server.port));
    for (sql, expected) in [
        ("node_type, COUNT(*) FROM cluster_sources GROUP BY 1", "pd|1\ntidb_cluster|1\ntidb|4\ntikv|1"),
        ("node_id, SUM(row_count) FROM cluster_table_sizes GROUP BY 1", "shop|3100"),
        ("node_id FROM cluster_config WHERE `key` = 'tidb_index_lookup_size'", "shop"),
        ("node_type FROM cluster_config WHERE `key` = 'max_connections' AND node_type <> 'unum'", "tidb\ntidb"),
        ("DISTINCT node_id FROM cluster_database_events WHERE kind = 'ddl'", "shop"),
        (
            "node_id, mode, blocking_instance FROM cluster_lock_waits WHERE blocking_id = 2097160",
            &format!("{on_a}|METADATA|127.0.0.1:{0}\n{on_a}|X|127.0.0.1:{0}", b.port),
        ),
        (
            &format!("`time`, `user`, succ, query FROM cluster_slow_query WHERE node_id = '{on_b}' ORDER BY 1 LIMIT 1"),
            "2026-12-28 03:22:24.609864|shop|true|SELECT SLEEP(?), ? AS document",
        ),
    ] {
        monitor.expect(&format!("SELECT {sql}"), expected).await;
    }
    assert_slow_file_equals_table(&monitor, &on_b, &on_a).await?;
    assert!(!b.process.log().contains("`SLOW_QUERY`"));
    let held = "update `invoices` set `paid` = ? where `id` = ?";
    for (rule, expected) in [
        ("lock_wait", format!("tidb|{on_a}|session 2097160|blocks 2 for up to 354 s on app.invoices: {held}|< 10 s")),
        ("idle_in_transaction", format!("tidb|{on_b}|sessions|354 s in session 2097160 of shop|< 300 s")),
        ("long_query", String::new()),
    ] {
        let definition = format!("SELECT definition FROM inspection.rules WHERE name = '{rule}'");
        let select =
            until(&definition, async || Some(monitor.text(&definition).await).filter(|text| !text.is_empty())).await?;
        monitor.expect(&select, &expected).await;
    }
    monitor.assert_mentions("SET CONFIG tidb tidb_index_lookup_size = 1", &["applies to the whole cluster"]).await;
    monitor.assert_mentions("SET CONFIG tidb_cluster tidb_index_lookup_size = 1 WAIT 20s", &["applied"]).await;

    let report = report_of_a_dropped_index(&monitor, &a).await?;
    let finding = |kind: &str| {
        let found = report["findings"].as_array().unwrap().iter().find(|finding| finding["kind"] == kind);
        found.unwrap_or_else(|| panic!("no {kind} in {}", report["findings"])).to_string()
    };
    for (kind, part) in [
        ("slower_statement", "plan changed from 173ec73e2681 to 41467083304a"),
        ("slower_statement", "DROP INDEX orders_unused"),
        ("lock_waits", "Session 2097160 directly blocked 2 sessions on app.invoices"),
        ("lock_waits", &format!(r#""id":"lock_holder","node":"tidb/{on_b}""#)),
        ("lock_waits", "Session 2097160 (user shop"),
    ] {
        assert!(finding(kind).contains(part), "{part}: {}", finding(kind));
    }
    let tables =
        || report["sections"].as_array().unwrap().iter().flat_map(|section| section["tables"].as_array().unwrap());
    for id in ["load_by_node", "load_profile", "long_transactions"] {
        assert!(tables().any(|table| table["id"] == id && table["rows"][0].is_object()), "{id}");
    }

    // The cluster's node moves to another server, and the lost one is reported although it is no longer listed.
    b.run(&format!("DELETE FROM CLUSTER_INFO WHERE INSTANCE = '127.0.0.1:{}'", a.port)).await?;
    a.process.kill()?;
    monitor
        .expect(
            "SELECT address, state FROM cluster_sources WHERE node_id = 'shop'",
            &format!("127.0.0.1:{}|ok", b.port),
        )
        .await;
    monitor.expect(&format!("SELECT DISTINCT state FROM cluster_sources WHERE node_id = '{on_a}'"), "failing").await;
    b.run("DELETE FROM CLUSTER_INFO").await?;
    monitor.expect("SELECT node_id FROM cluster_sources WHERE message LIKE '%cannot list the cluster%'", "shop").await;
    Ok(())
}

/// The file and the table were recorded from the same server. The mock shifts the table's times.
async fn assert_slow_file_equals_table(monitor: &Monitor, file_node: &str, table_node: &str) -> anyhow::Result<()> {
    let recorded: Json = serde_json::from_slice(&std::fs::read(file("recorded/tables/slow_query.json"))?)?;
    let columns: Vec<_> = recorded["columns"].as_array().unwrap().iter().skip(1).filter_map(Json::as_str).collect();
    let select = format!("SELECT `{}` FROM cluster_slow_query WHERE node_id =", columns.join("`, `"));
    let from_file = monitor.text(&format!("{select} '{file_node}'")).await;
    assert_eq!(from_file.lines().count(), 6, "{from_file}");
    monitor.expect(&format!("{select} '{table_node}'"), &from_file).await;
    Ok(())
}

/// Replays the recorded change of plan, with a higher cost and with the recorded `DROP INDEX` job moved to the present.
async fn report_of_a_dropped_index(monitor: &Monitor, server: &Server) -> anyhow::Result<Json> {
    let mut times = Vec::new();
    for (sql, total) in [
        ("LOAD rollover/1-before", 20),
        ("LOAD rollover/3-after", 32),
        (
            "LOAD rollover/4-second-plan;; UPDATE STATEMENTS_SUMMARY SET SUM_LATENCY = 9000000000 WHERE EXEC_COUNT = 2;;
             LOAD jobs/drop-index;;
             UPDATE DDL_JOBS SET START_TIME = FROM_UNIXTIME(UNIXEPOCH()), END_TIME = FROM_UNIXTIME(UNIXEPOCH() + 1)",
            34,
        ),
    ] {
        server.run(sql).await?;
        monitor.expect(EXECUTIONS, &total.to_string()).await;
        monitor.expect("SELECT SUM(number) FROM cluster_status WHERE name = 'Questions'", &(total - 20).to_string()).await;
        if total == 34 {
            let waited = "SELECT SUM(db_time_s) FROM cluster_session_samples WHERE wait_class = 'lock'";
            monitor.expect(&format!("SELECT ({waited}) > {} + 3", monitor.text(waited).await), "1").await;
            monitor.expect("SELECT kind FROM cluster_database_events WHERE object = 'app.orders'", "ddl").await;
        }
        times.push(monitor.sample().await?);
    }
    monitor.report(&times[1], &times[2])
}
