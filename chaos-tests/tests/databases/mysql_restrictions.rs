//! MySQL and MariaDB with missing grants, overriding option files, and queries that fail or hang.
//!
//! RDS, Aurora and Cloud SQL are imitations: a real MySQL behind a proxy that rewrites a few queries.

use std::sync::{Arc, Mutex};

use mysql_async::Conn;
use mysql_async::prelude::Queryable;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use unum_chaos_tests::harness::cluster::until;
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::proxy::{self, Pipe};

use super::mysql::start;
use super::{Monitor, check, node};

/// A part of a query and its replacement.
type Rewrite = (&'static str, &'static str);

/// The replacement for a query that is never answered.
const HANG: &str = "HANG";
const COM_QUERY: u8 = 3;

/// The queries that a connection sent up to its `KILL` statement. Only the latest such connection is recorded.
type Queries = Arc<Mutex<Vec<String>>>;

/// Starts a proxy and returns its URL. The proxy must be able to read the queries.
async fn proxy(server: &Database, rewrites: &'static [Rewrite]) -> anyhow::Result<(String, Queries)> {
    let queries = Queries::default();
    let recorded = queries.clone();
    let handle = move |requests: Pipe, replies: Pipe| {
        tokio::spawn(forward(requests, rewrites, recorded.clone()));
        tokio::spawn(replies.copy());
    };
    let address = proxy::start(format!("127.0.0.1:{}", server.port), handle).await?;
    Ok((format!("mysql://unum:hush@{address}?ssl-mode=DISABLED"), queries))
}

async fn forward(requests: Pipe, rewrites: &[Rewrite], until_kill: Queries) -> std::io::Result<()> {
    let Pipe { from: mut from_client, to: mut to_server } = requests;
    from_client.as_ref().set_nodelay(true)?;
    let mut queries = Vec::new();
    loop {
        let header = from_client.read_u32_le().await?;
        let (sequence, mut payload) = (header >> 24, vec![0; (header & 0xff_ffff) as usize]);
        from_client.read_exact(&mut payload).await?;
        if sequence == 0 && payload.first() == Some(&COM_QUERY) {
            let sql =
                rewrites.iter().fold(String::from_utf8(payload).unwrap(), |sql, (old, new)| sql.replace(old, new));
            if sql.contains(HANG) {
                continue;
            }
            queries.push(sql.clone());
            if sql.contains("KILL ") {
                until_kill.lock().unwrap().clone_from(&queries);
            }
            payload = sql.into_bytes();
        }
        to_server.write_all(&[&(sequence << 24 | payload.len() as u32).to_le_bytes()[..], &payload].concat()).await?;
    }
}

fn assert_contains(report: &str, parts: &[&str]) {
    parts.iter().for_each(|part| assert!(report.contains(part), "{part:?} is not in {report}"));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_source_keeps_publishing_when_queries_fail_or_a_managed_service_restricts_access() -> anyhow::Result<()> {
    let Some((server, _)) = start(Kind::Mysql, &[]).await? else { return Ok(()) };
    named_grants_are_sufficient(&server)?;

    // Locks are read only while a session waits.
    let contend = "SET innodb_lock_wait_timeout = 600; BEGIN; UPDATE app.t SET v = 'b'; DO SLEEP(600) + 1";
    let _sessions = [server.begin(contend)?, server.begin(contend)?];
    let waits = "SELECT 1 FROM performance_schema.data_lock_waits";
    until("a session waits", async || server.query(waits).ok().filter(|rows| !rows.is_empty())).await?;
    let unsupported =
        &[("INNODB_METRICS", "absent"), ("prepared_statements_instances", "absent"), ("data_lock_waits", "absent")];
    let report = check(&proxy(&server, unsupported).await?.0, "").unwrap();
    for table in ["status", "statements_summary", "lock_waits"] {
        assert_contains(&report, &[&format!("{table} of db/n: "), &format!("missing {table}: ")]);
    }

    let (hanging, _) = proxy(&server, &[("data_lock_waits", HANG)]).await?;
    let mut monitor = Monitor::start(&node("hangs", &hanging, "").replace("'30s'", "'3s'")).await?;
    monitor
        .expect(
            "SELECT user FROM cluster_processlist WHERE node_id = 'hangs' AND command = 'Daemon'",
            "event_scheduler",
        )
        .await;
    monitor.expect("SELECT table_name FROM cluster_table_sizes WHERE node_id = 'hangs'", "t").await;
    monitor.expect("SELECT state, message LIKE '%lock_waits: %' AS named FROM cluster_sources", "partial 1").await;

    imitated_services(&server, &mut monitor).await?;
    monitor.finish()
}

/// Checks that an account without privileges is not reported as an outage, and that the grants printed by `--check`
/// make every table readable.
fn named_grants_are_sufficient(server: &Database) -> anyhow::Result<()> {
    server.query("SET NAMES utf8mb4; CREATE USER bare; CREATE DATABASE `café-2`; CREATE TABLE `café-2`.t (a INT)")?;
    let url = format!("mysql://bare@127.0.0.1:{}", server.port);
    // MariaDB lists the databases only with PROCESS, so their grants follow in a second round.
    for _ in 0..2 {
        let report = check(&url, "").unwrap();
        let report: String = report.lines().filter(|line| line.starts_with("  missing ")).collect();
        let grants = report.match_indices("GRANT ").filter_map(|(at, _)| report[at..].split_inclusive(';').next());
        server.query(&format!("SET NAMES utf8mb4; {}", grants.collect::<String>()))?;
    }
    let report = check(&url, "").unwrap();
    assert!(!report.contains("missing") && report.contains("table_sizes of db/n: 2 rows"), "{report}");
    let report = check(&url.replace("bare", "unum:hush"), "exclude_databases = ['caf*']").unwrap();
    assert!(!report.contains("missing"), "{report}");
    server.query("SET NAMES utf8mb4; DROP DATABASE `café-2`").map(drop)
}

async fn imitated_services(server: &Database, monitor: &mut Monitor) -> anyhow::Result<()> {
    const VARIABLES: &str = "SHOW GLOBAL VARIABLES WHERE Variable_name IN";
    server.query(
        "REVOKE SYSTEM_VARIABLES_ADMIN ON *.* FROM unum; SET GLOBAL slow_query_log = OFF; USE app; \
         CREATE VIEW rds (Variable_name, Value) AS SELECT 'basedir', '/rdsdbbin/mysql-8.4.2.R1/' UNION SELECT 'performance_schema', 'OFF'; \
         CREATE VIEW aurora (Variable_name, Value) AS SELECT 'aurora_server_id', 'b' UNION SELECT 'performance_schema', 'ON'; \
         CREATE TABLE hosts (SERVER_ID TEXT, SESSION_ID TEXT, REPLICA_LAG_IN_MILLISECONDS DOUBLE); \
         INSERT INTO hosts VALUES ('a', 'MASTER_SESSION_ID', 0), ('b', UUID(), 250); \
         CREATE PROCEDURE mysql.rds_kill(thread BIGINT) KILL thread",
    )?;
    let (rds, until_kill) = proxy(server, &[(VARIABLES, "SELECT * FROM app.rds WHERE Variable_name IN")]).await?;
    let aurora = &[
        (VARIABLES, "SELECT * FROM app.aurora WHERE Variable_name IN"),
        ("information_schema.replica_host_status", "app.hosts"),
    ];
    let (aurora, _) = proxy(server, aurora).await?;
    let (cloud_sql, _) = proxy(server, &[("VERSION()", "CONCAT(VERSION(), '-google')")]).await?;
    assert_contains(&check(&rds, "").unwrap(), &["set performance_schema in the instance's DB parameter group"]);
    assert_contains(&check(&cloud_sql, "").unwrap(), &["set slow_query_log = ON in the instance's database flags"]);

    // Not root: MySQL lets only a session with SYSTEM_USER kill another, even through a procedure.
    server.query("CREATE USER shop")?;
    let mut session = Conn::from_url(format!("mysql://shop@127.0.0.1:{}?prefer_socket=false", server.port)).await?;
    tokio::spawn(async move { session.query_drop("SELECT SLEEP(600)").await });
    monitor.restart(&(node("rds", &rds, "allow_kill = true") + &node("aurora", &aurora, "")))?;
    monitor.expect("SELECT peer, lag_s FROM cluster_replication WHERE node_id = 'aurora'", "a 0.25").await;
    let links = "SELECT server_id, server_role, peer_id FROM cluster_replication_topology WHERE node_id = 'aurora'";
    monitor.expect(links, "b replica a").await;
    server.query("UPDATE app.hosts SET SESSION_ID = IF(SERVER_ID = 'b', 'MASTER_SESSION_ID', UUID())")?;
    monitor.expect("SELECT node_id FROM cluster_database_events WHERE kind = 'promotion'", "aurora").await;
    monitor.expect("SELECT process_memory FROM cluster_node_infos WHERE id = 'rds'", "NULL").await;

    monitor.expect("SELECT COUNT(*) > 100 AS many FROM cluster_config WHERE node_id = 'rds'", "1").await;
    monitor.client.query("SET CONFIG 'rds' max_connections = 99").await?;
    monitor
        .expect("SELECT state, error LIKE '%parameter group' AS remedy FROM config_change_nodes", "rejected 1")
        .await;

    let victim = || server.query("SELECT ID FROM information_schema.PROCESSLIST WHERE INFO = 'SELECT SLEEP(600)'");
    monitor
        .expect("SELECT id FROM cluster_processlist WHERE node_id = 'rds' AND info LIKE '%SLEEP(?)'", &victim()?)
        .await;
    let kill = format!("KILL {} ON NODE 'db/rds'", victim()?);
    let grant = "GRANT EXECUTE ON PROCEDURE mysql.rds_kill TO `unum`@`%`;";
    assert_contains(&monitor.text(&kill).await, &[grant]);
    server.query(grant)?;
    monitor.client.query(&kill).await?;
    until("the session has ended", async || victim().ok().filter(String::is_empty)).await?;
    assert!(until_kill.lock().unwrap().len() <= 5, "{until_kill:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mariadb_source_works_with_the_suggested_grants_and_persists_settings_in_option_files() -> anyhow::Result<()> {
    let Some((mut server, url)) = start(Kind::Mariadb, &[]).await? else { return Ok(()) };
    named_grants_are_sufficient(&server)?;
    server.query(
        "USE app; CREATE SEQUENCE narrow START 101 NOCACHE; CREATE TABLE u (id TINYINT DEFAULT NEXTVAL(narrow)); \
         CREATE SEQUENCE down INCREMENT -2 MINVALUE -10 NOCACHE; CREATE SEQUENCE ring START 95 MAXVALUE 100 CYCLE",
    )?;
    let [root, own, directory, later] = ["my.cnf", "own.cnf", "conf.d", "later.cnf"].map(|name| server.path(name));
    let original = format!(
        "[mysqld]\nmax_connections = 100\nwait_timeout = 100\n[mariadb]\nloose-wait-timeout = 200\nskip-local-infile\n\
         key_buffer = 8M\n[mariadb-5.5]\nwait_timeout = 300\n!includedir {directory}\n"
    );
    std::fs::create_dir(&directory)?;
    std::fs::write(format!("{directory}/a.cnf"), "[server]\nmax_connections = 120\n")?;
    std::fs::write(&later, "[mariadbd]\nnet_read_timeout = 40\nback_log = 40\n")?;
    std::fs::write(&own, &original)?;
    std::fs::write(&root, format!("!include {own}\n!include {later}\n"))?;
    server.kill()?;
    server.serve(&[]).await?;

    let tables = format!("tables = ['config', 'sequence_usage']\nconfig_file = '{own}'");
    let mut monitor = Monitor::start(&node("n", &url, &tables)).await?;
    let sequences = "SELECT sequence_name, column_name, remaining FROM cluster_sequence_usage ORDER BY 1";
    monitor.expect(sequences, "down NULL 5\nnarrow id 27").await;
    monitor.expect("SELECT value FROM cluster_config WHERE node_id = 'n' AND `key` = 'max_connections'", "120").await;

    let lasting = "max_connections = 333, wait_timeout = 444, local_infile = 1, key_buffer_size = 16777216";
    monitor.client.query(&format!("SET CONFIG 'n' {lasting}")).await?;
    monitor.expect("SELECT DISTINCT state, error FROM config_change_nodes", "applied NULL").await;
    let change = monitor.text("SELECT MAX(change_id) FROM config_change_nodes").await;
    monitor.client.query("SET CONFIG 'n' net_read_timeout = 50, long_query_time = 50").await?;
    let warning = "%long_query_time (%command line overrides%net_read_timeout (%later.cnf overrides%will be lost%";
    monitor.expect(&format!("SELECT message LIKE '{warning}' AS warns FROM cluster_sources"), "1").await;
    let lost = "SELECT `key`, state FROM config_change_nodes WHERE error LIKE '%will be lost%overrides%' ORDER BY 1";
    monitor.expect(lost, "long_query_time applied\nnet_read_timeout applied").await;
    monitor.client.query("SET CONFIG 'n' back_log = 50").await?;
    let rejected =
        "SELECT `key`, state FROM config_change_nodes WHERE state <> 'applied' AND error LIKE '%later.cnf overrides%'";
    monitor.expect(rejected, "back_log rejected").await;
    server.kill()?;
    server.serve(&[]).await?;
    let values = "SELECT @@max_connections, @@GLOBAL.wait_timeout, @@local_infile, @@key_buffer_size, @@net_read_timeout, @@long_query_time";
    assert_eq!(server.query(values)?, "333\t444\t1\t16777216\t40\t0.500000");

    monitor.client.query(&format!("ROLLBACK CHANGE {change}")).await?;
    monitor.expect("SELECT `key` FROM config_change_nodes WHERE state = 'pending'", "").await;
    assert_eq!(std::fs::read_to_string(&own)?, original);
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_settings_survive_a_restart_despite_option_files_and_the_command_line() -> anyhow::Result<()> {
    let Some((mut server, url)) = start(Kind::Mysql, &[]).await? else { return Ok(()) };
    let [own, later] = ["my.cnf", "later.cnf"].map(|name| server.path(name));
    std::fs::write(&own, format!("[mysqld]\nmax_connections = 100\n!include {later}\n"))?;
    std::fs::write(&later, "[server]\nmax_connections = 120\nnet_read_timeout = 40\n")?;
    let mut monitor = Monitor::start(&node("n", &url, "tables = ['config']")).await?;
    monitor.expect("SELECT COUNT(*) > 100 AS many FROM cluster_config WHERE node_id = 'n'", "1").await;
    monitor.client.query("SET CONFIG 'n' max_connections = 333, long_query_time = 50").await?;
    monitor.expect("SELECT DISTINCT state, error FROM config_change_nodes", "applied NULL").await;
    monitor.finish()?;

    server.kill()?;
    server.serve(&["--long-query-time=2"]).await?;
    // The value of `net_read_timeout` proves that the server read the option files.
    assert_eq!(server.query("SELECT @@max_connections, @@long_query_time, @@net_read_timeout")?, "333\t50.000000\t40");
    Ok(())
}
