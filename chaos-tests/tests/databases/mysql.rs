//! MySQL and MariaDB.

use unum_chaos_tests::harness::cluster::until;
use unum_chaos_tests::harness::databases::{Database, Kind};

use super::{Monitor, check, node};

pub(super) async fn start(kind: Kind, more: &[&str]) -> anyhow::Result<Option<(Database, String)>> {
    let Some(server) = Database::start_current(kind, more).await? else { return Ok(None) };
    let grants = if kind == Kind::Mysql {
        "REPLICATION CLIENT, SYSTEM_VARIABLES_ADMIN"
    } else {
        "SLAVE MONITOR, BINLOG MONITOR, SUPER"
    };
    server.query(&format!("CREATE USER unum IDENTIFIED BY 'hush'; GRANT PROCESS, {grants} ON *.* TO unum; \
         GRANT SELECT ON performance_schema.* TO unum; GRANT SELECT ON mysql.slow_log TO unum; CREATE DATABASE app; \
         GRANT SELECT ON app.* TO unum; CREATE TABLE app.t (id INT PRIMARY KEY, v TEXT); INSERT INTO app.t VALUES (1, 'a')"))?;
    let url = format!("mysql://unum:hush@127.0.0.1:{}", server.port);
    Ok(Some((server, url)))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn published_activity_matches_the_mysql_server() -> anyhow::Result<()> {
    activity(Kind::Mysql).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn published_activity_matches_the_mariadb_server() -> anyhow::Result<()> {
    activity(Kind::Mariadb).await
}

async fn activity(kind: Kind) -> anyhow::Result<()> {
    let more = [
        "--default-time-zone=+08:00",
        "--innodb-lock-wait-timeout=600",
        "--performance-schema-instrument=wait/lock/metadata/sql/mdl=ON",
    ];
    let Some((server, url)) = start(kind, &more).await? else { return Ok(()) };
    let mut monitor = Monitor::start(&node("n", &url, "")).await?;
    monitor.expect("SELECT version FROM nodes WHERE id = 'n'", &server.query("SELECT VERSION()")?).await;
    monitor.expect_secrets("'report_password', 'ssl_key', 'wsrep_sst_auth'").await;

    for (output, name) in [("TABLE", "a"), ("FILE", "b"), ("FILE", "c")] {
        let sql = format!(
            "SELECT DISTINCT SLEEP(4) AS slow_{name} FROM t WHERE id IN (1, -2) AND v <> 'x' AND v IS NOT NULL"
        );
        let printed = server
            .query(&format!("SET GLOBAL log_output = '{output}'; USE app; {sql}; SELECT UNIX_TIMESTAMP(NOW(3))"))?;
        let end = printed.lines().last().unwrap();
        let joined = format!(
            "SELECT s.db, s.user, m.exec_count, ABS(UNIX_TIMESTAMP(s.time) - {end}) < 2.5 AS at_end \
             FROM cluster_slow_query s LEFT JOIN cluster_statements_summary m ON m.digest = s.digest \
             WHERE s.node_id = 'n' AND s.query LIKE '%slow_{name}%'"
        );
        monitor.expect(&joined, "app root 1 1").await;
    }

    for setting in ["long_query_time = 2", "general_log = 0", "log_slow_admin_statements = 'on'"] {
        monitor.client.query(&format!("SET CONFIG db {setting} ENFORCE")).await?;
    }
    monitor.expect("SELECT state, MAX(attempts) FROM config_change_nodes GROUP BY state", "applied 1").await;

    // The agent has read the size once, which fills MySQL's cache.
    server.query("INSERT INTO app.t SELECT 1 + ROW_NUMBER() OVER (), 'b' FROM information_schema.COLLATIONS")?;
    let rows = "/*!80000 SET information_schema_stats_expiry = 0 */; SELECT TABLE_ROWS FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'app'";
    let rows = server.query(rows)?;
    monitor.restart(&node("n", &url, "").replace("ttl", "host = true\nttl"))?;
    monitor.expect("SELECT row_count FROM cluster_table_sizes", &rows).await;
    let now = server.query("SELECT UNIX_TIMESTAMP(); SHOW GLOBAL STATUS LIKE 'Uptime'")?.replace("Uptime", "-");
    let started = format!(
        "SELECT ABS(UNIX_TIMESTAMP(start_time) - ({now})) < 5 AS same FROM information_schema.cluster_info WHERE type = 'db'"
    );
    monitor.expect(&started, "1").await;
    monitor.expect("SELECT `key` FROM config_drift", "").await;

    let _holder = server.begin("BEGIN; UPDATE app.t SET v = 'c' WHERE id = 1; SELECT SLEEP(600)")?;
    let holder = "SELECT ID FROM information_schema.PROCESSLIST WHERE INFO = 'SELECT SLEEP(600)'";
    let holder = until("the lock is held", async || server.query(holder).ok().filter(|id| !id.is_empty())).await?;
    let _update = server.begin("UPDATE app.t SET v = 'd' WHERE id = 1")?;
    let waits = format!(
        "SELECT object, seconds BETWEEN 0 AND 300 AS recent FROM cluster_lock_waits WHERE blocking_id = {holder}"
    );
    monitor.expect(&waits, "app.t 1").await;
    let ages = "SELECT DISTINCT seconds BETWEEN 0 AND 300 AND ABS(TIMESTAMPDIFF(SECOND, started_at, NOW())) < 300 AS recent FROM cluster_transactions";
    monitor.expect(ages, "1").await;

    // The queue is too long for the server's table of pairs.
    let _queue: Vec<_> =
        (0..59).map(|_| server.begin("UPDATE app.t SET v = 'e' WHERE id = 1")).collect::<Result<_, _>>()?;
    let chains =
        "SELECT blocking_id, head_id, head_waiters, is_truncated, COUNT(*) FROM cluster_lock_waits GROUP BY 1, 2, 3, 4";
    monitor.expect(chains, &format!("{holder} {holder} 60 false 60")).await;
    let _alter = server.begin("ALTER TABLE app.t COMMENT 'x'")?;
    monitor.expect(&format!("{waits} AND waiting_query LIKE 'ALTER%'"), "app.t 1").await;
    let _insert = server.begin("INSERT INTO app.t VALUES (0, 'f')")?;
    let insert = "SELECT blocking_query LIKE 'ALTER%' AS behind_alter, head_id, head_waiters FROM cluster_lock_waits \
        WHERE waiting_query LIKE 'INSERT%'";
    monitor.expect(insert, &format!("1 {holder} 62")).await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn source_honors_tls_modes_and_reports_replication_without_performance_schema() -> anyhow::Result<()> {
    let more = ["--performance-schema=OFF", "--gtid-mode=ON", "--enforce-gtid-consistency"];
    let Some((server, url)) = start(Kind::Mysql, &more).await? else { return Ok(()) };
    let replica = server.replica().await?;
    until("the replica has the table", async || {
        replica.query("SET sql_log_bin = 0; INSERT INTO app.t VALUES (77, 'r')").ok()
    })
    .await?;
    server.query("INSERT INTO app.t VALUES (77, 's')")?;
    let replica_url = format!("mysql://unum:hush@127.0.0.1:{}", replica.port);
    let mut monitor = Monitor::start(&(node("n", &url, "") + &node("r", &replica_url, ""))).await?;
    let upstream = "SELECT r.node_id, r.server_role, s.node_id AS source, s.server_id, r.is_synchronous \
        FROM cluster_replication_topology r JOIN cluster_replication_topology s ON s.server_id = r.peer_id \
        WHERE r.direction = 'upstream' AND s.direction = 'downstream'";
    monitor.expect(upstream, &format!("r replica n {} false", server.query("SELECT @@server_uuid")?)).await;
    let own = "FROM cluster_replication WHERE node_id = 'r'";
    monitor.expect(&format!("SELECT error LIKE '%Duplicate entry ''?''%' AS has_cause {own}"), "1").await;
    monitor.expect(&format!("SELECT position {own}"), &replica.query("SELECT @@GLOBAL.gtid_executed")?).await;
    monitor
        .expect("SELECT DISTINCT `key` FROM config_drift WHERE `key` IN ('port', 'server_id', 'gtid_executed')", "port")
        .await;

    monitor
        .expect("SELECT status FROM cluster_processlist WHERE node_id = 'n' AND command LIKE 'Binlog Dump%'", "up")
        .await;
    let warns = async || {
        let result = monitor.client.query("SELECT COUNT(*) FROM cluster_lock_waits").await.ok()?;
        result.warnings.concat().contains("node db/n is up, but does not report cluster_lock_waits").then_some(())
    };
    until("the unreadable table gives a warning", warns).await?;

    server.query("ALTER USER unum REQUIRE SSL")?;
    let [ca, other_ca] = [&server, &replica].map(|of| format!("tls.ca = '{}'", of.path("data/ca.pem")));
    for (query, tls, connects) in [
        ("ssl-mode=DISABLED", "", false),
        ("ssl-mode=PREFERRED", "", true),
        ("ssl-mode=REQUIRED", "", true),
        ("ssl-mode=VERIFY_CA", &ca, true),
        ("ssl-mode=VERIFY_CA", &other_ca, false),
        ("ssl-mode=REQUIRED", &other_ca, false),
        ("ssl-mode=VERIFY_IDENTITY", &ca, false),
        ("require_ssl=true&verify_ca=false", "", false),
    ] {
        let checked = check(&format!("{url}?{query}"), &format!("tables = []\n{tls}"));
        assert_eq!(checked.is_ok(), connects, "{query} {tls}: {checked:?}");
    }
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_header_line_inside_a_literal_does_not_start_a_slow_query() -> anyhow::Result<()> {
    let Some((server, url)) = start(Kind::Mariadb, &["--log-output=FILE"]).await? else { return Ok(()) };
    server.query("SELECT SLEEP(0.6), 'a\n# Time: noon\nAnnabel'; SELECT SLEEP(0.6) AS later")?;
    let mut monitor = Monitor::start(&node("n", &url, "tables = ['slow_query']")).await?;
    let queries = "SELECT query FROM cluster_slow_query WHERE node_id = 'n' AND query REGEXP 'SLEEP|Annabel' ORDER BY LENGTH(query)";
    monitor.expect(queries, "SELECT SLEEP(?), ?\nSELECT SLEEP(?) AS later;").await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn slow_query_without_a_host_name_reports_the_client_address() -> anyhow::Result<()> {
    let Some((mut server, url)) = start(Kind::Mysql, &[]).await? else { return Ok(()) };
    server.query("CREATE USER root@'127.0.0.1'")?;
    server.kill()?;
    server.serve(&["--skip-name-resolve"]).await?;
    let host = server.query("SELECT SUBSTRING_INDEX(USER(), '@', -1) AS logged, SLEEP(1)")?.replace("\t0", "");
    let mut monitor = Monitor::start(&node("n", &url, "tables = ['slow_query']")).await?;
    monitor.expect("SELECT host FROM cluster_slow_query WHERE node_id = 'n' AND query LIKE '%AS logged%'", &host).await;
    monitor.finish()
}
