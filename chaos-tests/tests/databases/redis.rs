//! Redis and Valkey.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use unum_chaos_tests::harness::cluster::ports;
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host;

use super::{Monitor, check, node};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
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
#[ignore = "area tier"]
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
    monitor.expect(&format!("SELECT status {polls} AND exec_count > {before} + 14"), "up").await;
    monitor
        .expect(
            "SELECT status, number IN (1, 2) AS is_rare FROM cluster_status \
             WHERE node_id = 'older' AND name = 'acl_access_denied_cmd'",
            "up 1",
        )
        .await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn lost_cluster_slot_is_published_and_many_clients_are_listed_in_part() -> anyhow::Result<()> {
    if let Some(why) = host::too_few_files(2_000) {
        host::skip(&why);
        return Ok(());
    }
    let bus_ports = [ports::free()?.to_string(), ports::free()?.to_string()];
    let [more, more_of_7_0] = bus_ports.each_ref().map(|port| ["--cluster-enabled", "yes", "--cluster-port", port]);
    let Some(server) = Database::start_current(Kind::Redis, &more).await? else { return Ok(()) };
    // Unlike Valkey 9, Redis 7.0 has the state only in `CLUSTER INFO`.
    let redis_7_0 = Database::start(Kind::Redis, &more_of_7_0).await?;
    let documented = "on >hush +info +client|list +slowlog|get +config|get";
    for member in [&server, &redis_7_0] {
        member.query("CLUSTER ADDSLOTSRANGE 0 16383")?;
        member.query(&format!("ACL SETUSER unum {documented} +cluster|info"))?;
    }
    redis_7_0.query(&format!("ACL SETUSER older {documented}"))?;
    let url = |user, member: &Database| format!("redis://{user}:hush@127.0.0.1:{}", member.port);
    let nodes = node("n", &url("unum", &server), "rows_max = 1050")
        + &node("o", &url("unum", &redis_7_0), "tables = ['status']")
        + &node("older", &url("older", &redis_7_0), "tables = ['status']");
    let mut monitor = Monitor::start(&nodes).await?;
    let state = "SELECT value FROM cluster_status \
        WHERE name IN ('cluster_is_down', 'cluster_slots_ok', 'cluster_state') ORDER BY node_id, name";
    monitor.expect(state, "0\n16384\nok\n0\n16384\nok").await;
    server.query("CLUSTER DELSLOTS 0")?;
    redis_7_0.query("CLUSTER DELSLOTS 0")?;
    monitor.expect(state, "1\n16383\nfail\n1\n16383\nfail").await;
    let older = "SELECT state, unavailable LIKE '%ACL SETUSER older +cluster|info%' AS remedy FROM cluster_sources \
        WHERE node_id = 'older'";
    monitor.expect(older, "ok 1").await;

    let mut clients =
        (0..1_100).map(|_| TcpStream::connect(("127.0.0.1", server.port))).collect::<Result<Vec<_>, _>>()?;
    clients[0].write_all(b"CLIENT SETNAME oldest\r\n")?;
    clients[1_099].write_all(b"CLIENT SETNAME newest\r\n")?;
    let source = "SELECT state, message LIKE '%would stall the server%' AS is_marked FROM cluster_sources \
        WHERE node_id = 'n'";
    monitor.expect(source, "partial 1").await;
    // With more candidates than rows, the most recently active clients are published. The server counts idle time in
    // whole seconds, so all clients would tie if this second were also the one in which they connected.
    tokio::time::sleep(Duration::from_secs(2)).await;
    for index in [0, 1_099] {
        clients[index].write_all(b"PING\r\n")?;
    }
    let named = "SELECT session_alias FROM cluster_processlist WHERE session_alias IS NOT NULL ORDER BY 1";
    monitor.expect(named, "newest\noldest").await;
    monitor.finish()?;
    let denied = server.query("ACL LOG")?;
    assert!(!denied.lines().any(|line| line == "unum"), "{denied}");
    Ok(())
}

#[test]
#[ignore = "area tier"]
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
