//! Errors, log messages, session samples, topology and events of Redis.

use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::markers;

use super::{Monitor, node};

const MARKER: &str = "zq7marker";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn failover_between_two_samples_is_recorded_without_leaking_user_data() -> anyhow::Result<()> {
    let options = [
        "--logfile",
        "redis.log",
        "--repl-diskless-sync-delay",
        "0",
        "--enable-debug-command",
        "yes",
        "--crash-memcheck-enabled",
        "no",
    ];
    let Some(mut server) = Database::start_current(Kind::Redis, &options).await? else { return Ok(()) };
    let user = "ACL SETUSER unum on >hush +info +client|list +slowlog|get +config|get";
    server.query(user)?;
    let (replica, port) = (server.replica().await?, server.port);
    let nodes = node("n", &format!("redis://unum:hush@127.0.0.1:{port}"), "")
        + &node("r", &format!("redis://127.0.0.1:{}", replica.port), "");
    let mut monitor = Monitor::start(&nodes).await?;
    let links = "SELECT r.node_id, p.node_id AS peer, p.direction, r.is_synchronous FROM cluster_replication_topology r \
        JOIN cluster_replication_topology p ON p.group_id = r.group_id AND p.port = r.peer_port AND p.peer_port = r.port \
        WHERE r.server_role = 'replica' AND r.is_connected";
    monitor.expect(links, "r n downstream false").await;
    let sources = "SELECT state, unavailable LIKE '%standard output%' AS no_log FROM cluster_sources ORDER BY node_id";
    monitor.expect(sources, "ok NULL\nok 1").await;
    monitor.expect("SELECT COUNT(*) FROM cluster_database_log WHERE message LIKE 'Ready to accept%'", "1").await;
    monitor.client.query("CREATE SAMPLE").await?;

    let _blocked = [server.begin("WAIT 2 0")?, server.begin(&format!("BLPOP {MARKER}s 0"))?];
    server.query(&format!("SET {MARKER} {MARKER}"))?;
    for _ in 0..3 {
        server.query(&format!("LPOP {MARKER}"))?;
    }
    std::fs::rename(server.path("redis.log"), server.path("redis.log.1"))?;
    let script = "redis.log(redis.LOG_WARNING,'invalid',ARGV[1]);return{err=ARGV[1]..'\\32failed'}";
    server.query(&format!("EVAL {script} 0 {MARKER}"))?;
    assert!(server.query("INFO errorstats")?.contains(MARKER));
    let errors =
        |from: &str| format!("SELECT code, SUM(error_count) FROM {from} WHERE node_id = 'n' GROUP BY code ORDER BY 2");
    monitor.expect(&errors("cluster_database_errors"), "? 1\nWRONGTYPE 3").await;
    let logged = "SELECT severity FROM cluster_database_log WHERE message LIKE '%invalid ?' AND ABS(TIMESTAMPDIFF(MINUTE, time, NOW())) < 5";
    monitor.expect(logged, "warning").await;
    let waits = |from: &str| format!("SELECT digest_text, user, client, wait_class FROM {from} WHERE samples > 1");
    monitor.expect(&waits("cluster_session_activity"), "WAIT default 127.0.0.1 commit").await;
    monitor.client.query("CREATE SAMPLE").await?;
    let totals = |table: &str| format!("totals('{table}', NOW() - INTERVAL 1 HOUR, NOW(6))");
    monitor.expect(&errors(&totals("database_errors")), "? 1\nWRONGTYPE 3").await;
    monitor.expect(&waits(&totals("session_activity")), "WAIT default 127.0.0.1 commit").await;
    assert_eq!(server.query("ACL LOG")?, "");

    server.query("DEBUG SEGFAULT").expect_err("the server crashes");
    replica.query("REPLICAOF NO ONE")?;
    let events = "SELECT node_id, kind, duration_s > 0 AS has_ended FROM cluster_database_events ORDER BY 1, 2";
    monitor.expect(events, "n crash NULL\nn outage NULL\nr promotion NULL").await;
    server.serve(&[&options[..], &["--replicaof", "127.0.0.1", &replica.port.to_string()]].concat()).await?;
    server.query(user)?;
    monitor.expect(events, "n crash NULL\nn demotion NULL\nn outage 1\nn restart NULL\nr promotion NULL").await;
    markers::assert_absent(&monitor.cluster, &[MARKER]).await;
    let report = markers::report(&monitor.cluster, &["--node", "db/n"])?;

    // The old log file must not look current once the server no longer writes to it.
    server.kill()?;
    server.serve(&[]).await?;
    server.query(user)?;
    let lost = "SELECT DISTINCT s.state, l.status FROM cluster_sources s JOIN cluster_database_log l USING (node_id)";
    monitor.expect(lost, "partial stale").await;
    monitor.finish()?;
    assert!(report.contains("crashed with signal") && !report.contains("became a primary"), "{report}");
    Ok(())
}
