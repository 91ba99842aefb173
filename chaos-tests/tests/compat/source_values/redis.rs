//! Redis and Valkey.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use unum_chaos_tests::harness::databases::{Database, Kind};

use super::{Monitor, check, node};

#[tokio::test(flavor = "multi_thread")]
async fn published_values_match_redis_and_rows_of_a_dead_replica_become_stale() -> anyhow::Result<()> {
    let Some(server) = Database::start_current(Kind::Redis, &["--repl-diskless-sync-delay", "0"]).await? else {
        return Ok(());
    };
    server
        .query("ACL SETUSER unum on >hush +info +client|list +slowlog|get +config|get +config|set +config|rewrite")?;
    server.query("MSET a 1 b 2")?;
    let mut replica = server.replica().await?;
    let command = "[[node.source]]\nkind = 'command'\ntable = 'other'\ncommand = 'echo a=1 b=2'\ninterval = '1s'";
    let nodes = node("n", &format!("redis://unum:hush@127.0.0.1:{}", server.port), "")
        + &node("r", &format!("redis://127.0.0.1:{}", replica.port), command);
    let mut monitor = Monitor::start(&nodes).await?;
    monitor
        .expect("SELECT number FROM cluster_status WHERE node_id = 'r' AND name = 'db0.keys'", &server.query("DBSIZE")?)
        .await;
    monitor
        .expect_secrets("'masterauth', 'primaryauth', 'requirepass', 'tls-client-key-file-pass', 'tls-key-file-pass'")
        .await;
    monitor.client.query("SET CONFIG 'n' lazyfree-lazy-expire = false").await?;
    monitor.expect("SELECT state FROM config_change_nodes", "applied").await;
    let rates = "SELECT exec_count, exec_per_second, p99_latency > 0 AS has_p99 FROM cluster_statements_summary \
        WHERE node_id = 'n' AND digest = 'mset'";
    monitor.expect(rates, "1 0 1").await;
    let idle = "SELECT lag_s FROM cluster_replication r JOIN cluster_status s ON s.node_id = r.node_id \
        WHERE name = 'master_last_io_seconds_ago' AND number > 1";
    monitor.expect(idle, "0").await;

    let own = "SELECT r.status, is_running, n.status AS node, o.status AS other FROM cluster_replication r, nodes n, cluster_other o \
        WHERE r.node_id = 'r' AND n.id = 'r'";
    monitor.expect(own, "up true up up").await;
    replica.kill()?;
    monitor.expect(own, "stale true stale up").await;
    let result = monitor.client.query("SELECT role FROM cluster_replication").await?;
    replica.serve(&["--replicaof", "127.0.0.1", &server.port.to_string()]).await?;
    monitor.expect(own, "up true up up").await;
    monitor.finish()?;
    assert!(result.nodes_up < result.nodes_total);
    assert!(result.warnings.concat().contains("db/r"), "{:?}", result.warnings);
    assert_eq!(server.query("ACL LOG")?, "");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn latencies_are_published_in_seconds_and_keyspace_statistics_as_numbers() -> anyhow::Result<()> {
    let more = ["--enable-debug-command", "yes", "--latency-monitor-threshold", "150"];
    let Some(server) = Database::start_current(Kind::Redis, &more).await? else { return Ok(()) };
    let documented = "on >hush +info +client|list +slowlog|get +config|get";
    server.query(&format!("ACL SETUSER unum {documented} +latency|latest"))?;
    server.query(&format!("ACL SETUSER older {documented}"))?;
    server.query("SET a 1 EX 100000")?;
    server.query("DEBUG SLEEP 0.2")?;
    let url = |user| format!("redis://{user}:hush@127.0.0.1:{}", server.port);
    let mut monitor = Monitor::start(&(node("n", &url("unum"), "") + &node("older", &url("older"), ""))).await?;
    let near = |name: &str, expected: &str, tolerance: f64| {
        format!(
            "SELECT ABS(number - ({expected})) <= {tolerance} AS near FROM cluster_status WHERE node_id = 'n' AND name = '{name}'"
        )
    };
    let info = server.query("INFO everything")?;
    let field = |start: &str| info.split_once(start).unwrap().1.split([',', '\r']).next().unwrap().to_owned();
    let median = format!("{} / 1e6", field("latency_percentiles_usec_debug:p50="));
    monitor.expect(&near("latency_percentiles.debug.p50_s", &median, 1e-9), "1").await;
    let started = format!("FLOOR({} / 1e6) - {}", field("server_time_usec:"), field("uptime_in_seconds:"));
    monitor.expect(&near("start_time_s", &started, 1.0), "1").await;
    monitor.expect(&near("db0.expires", "1", 0.0), "1").await;
    monitor.expect(&near("db0.avg_ttl_s", "100000", 600.0), "1").await;
    let events = server.query("LATENCY LATEST")?;
    let max_ms = events.lines().skip_while(|line| *line != "command").nth(3).unwrap();
    monitor.expect(&near("latency_events.command.max_s", &format!("{max_ms} / 1e3"), 1e-9), "1").await;

    let older = "SELECT state, message LIKE '%ACL SETUSER older +latency|latest' AS remedy FROM cluster_sources WHERE node_id = 'older'";
    monitor.expect(older, "partial 1").await;
    let polls = "FROM cluster_statements_summary WHERE node_id = 'older' AND digest = 'info'";
    let before = monitor.text(&format!("SELECT exec_count {polls}")).await;
    monitor.expect(&format!("SELECT status {polls} AND exec_count > {before} + 6"), "up").await;
    monitor
        .expect(
            "SELECT status, number FROM cluster_status WHERE node_id = 'older' AND name = 'acl_access_denied_cmd'",
            "up 1",
        )
        .await;
    monitor.finish()
}

#[test]
fn an_array_in_the_settings_is_skipped() -> anyhow::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let url = format!("redis://{}", listener.local_addr()?);
    let server = std::thread::spawn(move || -> std::io::Result<()> {
        let mut stream = listener.accept()?.0;
        for line in BufReader::new(stream.try_clone()?).lines().map_while(Result::ok) {
            match line.as_str() {
                "everything" => stream.write_all(b"$19\r\nredis_version:6.3.4\r\n")?,
                "*" => stream.write_all(b"*4\r\n$13\r\ntls-allowlist\r\n*0\r\n$2\r\nhz\r\n$2\r\n10\r\n")?,
                _ => {}
            }
        }
        Ok(())
    });
    let report = check(&url, "tables = ['config']").unwrap();
    assert!(report.contains("config: 1 "), "{report}");
    Ok(server.join().unwrap()?)
}
