//! PostgreSQL's errors, events, plans, session samples and topology.

use unum_chaos_tests::harness::cluster::{WAIT_TIMEOUT, until};
use unum_chaos_tests::harness::databases::Database;
use unum_chaos_tests::harness::host::sh;
use unum_chaos_tests::harness::markers::assert_absent;

use super::postgres::{start, stop};
use super::{Monitor, node};

const MARKER: &str = "zqpgmarker";
const NUMBER: &str = "918273645546";

const LOGGING: [&str; 5] = [
    "--logging_collector=on",
    "--log_filename=server.log",
    "--log_timezone=JST-9",
    "--log_line_prefix=%m [%p] %q%u@%d ",
    "--session_preload_libraries=auto_explain",
];

/// Checks the result of `sql` on the node of each log format. `sql` must end with a `WHERE` condition, because a node
/// filter is appended.
async fn expect_in_all(monitor: &mut Monitor, sql: &str, expected: &str) {
    for id in ["discovered", "csv", "stderr"] {
        monitor.expect(&format!("{sql} AND node_id = '{id}' ORDER BY 1"), expected).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn all_log_formats_publish_the_same_diagnostics_with_literals_redacted() -> anyhow::Result<()> {
    let Some((server, url)) = start(&LOGGING).await? else { return Ok(()) };
    let has_json = server.query("SHOW server_version_num")?.parse::<u32>()? >= 150_000;
    let destinations = if has_json { "stderr,csvlog,jsonlog" } else { "stderr,csvlog" };
    server.query(&format!("ALTER SYSTEM SET log_destination = '{destinations}'"))?;
    server.query("ALTER SYSTEM SET auto_explain.log_min_duration = '1h'")?;
    server.query(&format!(
        "SELECT pg_reload_conf(); CREATE TABLE t (id INT PRIMARY KEY, v TEXT UNIQUE); INSERT INTO t VALUES (1, '{MARKER}'), (2, '')"
    ))?;
    let file = |name| {
        let tables = "tables = ['database_log', 'database_errors', 'database_events', 'statement_plans']";
        format!("plans = true\nerror_log = '{}'\n{tables}", server.path(name))
    };
    let nodes = node("discovered", &url, "plans = true")
        + &node("csv", &url, &file("data/log/server.csv"))
        + &node("stderr", &url, &file("data/log/server.log"));
    let mut monitor = Monitor::start(&nodes).await?;
    expect_in_all(&mut monitor, "SELECT state FROM cluster_sources WHERE true", "ok").await;

    errors(&server, &mut monitor).await?;
    plans(&server, &mut monitor).await?;
    deadlock(&server, &mut monitor).await?;

    let _endless =
        server.begin(&format!("SET application_name = 'job'; SELECT pg_sleep(600), '{MARKER}' AS endless"))?;
    let text = "SET application_name = ?; SELECT pg_sleep(?), ? AS endless";
    let sampled = "SELECT `user`, client, digest_text FROM cluster_session_activity WHERE application = 'job' AND wait_class = 'sleep'";
    monitor.expect(sampled, &format!("postgres 127.0.0.1 {text}")).await;
    let process = server.query("SELECT pid FROM pg_stat_activity WHERE application_name = 'job'")?;
    sh("kill", &["-KILL", &process])?;
    let killed =
        "SELECT session_id, digest_text FROM cluster_database_log WHERE message LIKE '%terminated by signal 9%'";
    expect_in_all(&mut monitor, killed, &format!("{process} {text}")).await;
    expect_in_all(&mut monitor, "SELECT kind FROM cluster_database_events WHERE kind IN ('crash', 'restart')", "crash")
        .await;
    assert_absent(&monitor.cluster, &[MARKER, NUMBER]).await;
    monitor.finish()
}

async fn errors(server: &Database, monitor: &mut Monitor) -> anyhow::Result<()> {
    for (statement, error) in [
        (format!("INSERT INTO t VALUES (3, '{MARKER}')"), "duplicate key"),
        (format!("INSERT INTO t VALUES (4, '{MARKER}')"), "duplicate key"),
        (format!("SELECT '{NUMBER}'::int"), "out of range"),
        (format!("SELECT 'a\"\n{MARKER}'::int"), "invalid input"),
        (format!("SELECT 'O'{MARKER} {MARKER}'"), "syntax error"),
        (format!("DO $$ BEGIN RAISE 'no customer {MARKER} {NUMBER}'; END $$"), "no customer"),
    ] {
        assert!(server.query(&statement).unwrap_err().to_string().contains(error), "{statement}");
    }
    // The codes are those of the PostgreSQL manual's appendix A.
    let counts = "SELECT code, error_count, schema_name, digest_text FROM cluster_database_errors WHERE code < 'P' AND `user` = 'postgres'";
    let expected = "22003 1 postgres SELECT ?::int\n22P02 1 postgres SELECT ?::int\n\
        23505 2 postgres INSERT INTO t VALUES (?, ?)\n42601 1 postgres SELECT ?";
    expect_in_all(monitor, counts, expected).await;
    let recent = "SELECT DISTINCT message FROM cluster_database_log WHERE code = '23505' AND time BETWEEN NOW() - INTERVAL 5 MINUTE AND NOW(6)";
    expect_in_all(monitor, recent, "duplicate key value violates unique constraint \"t_v_key\"").await;
    Ok(())
}

async fn plans(server: &Database, monitor: &mut Monitor) -> anyhow::Result<()> {
    let select = format!("SELECT id FROM t WHERE v = '{MARKER}' AND id < {NUMBER}");
    let mut sampled = Vec::new();
    for settings in ["SET auto_explain.log_format = json", "SET enable_indexscan = off; SET enable_bitmapscan = off"] {
        let logged = format!("{settings}; SET auto_explain.log_min_duration = 0");
        assert!(server.interactive_client().args(["-c", &logged, "-c", &select]).output()?.status.success());
        let explained = server.query(&format!("{settings}; EXPLAIN (COSTS OFF) {select}"))?;
        let plan = explained.lines().next().unwrap();
        expect_in_all(monitor, "SELECT plan FROM cluster_statement_plans WHERE is_current", plan).await;
        monitor.client.query("CREATE SAMPLE").await?;
        sampled.push(plan.to_owned());
    }
    let history = "SELECT plan FROM history.statement_plans WHERE is_current AND node_id = 'discovered' \
        GROUP BY plan ORDER BY MIN(sample_id)";
    monitor.expect(history, &sampled.join("\n")).await;
    expect_in_all(monitor, "SELECT COUNT(*) FROM cluster_database_events WHERE kind = 'plan_change'", "1").await;
    Ok(())
}

/// Causes a deadlock between two sessions. The victim locks one row, waits until the other session blocks on that row,
/// and then requests a second row.
async fn deadlock(server: &Database, monitor: &mut Monitor) -> anyhow::Result<()> {
    let victim = "DELETE FROM t WHERE id = ?; SELECT await_waiter(); DELETE FROM t WHERE v <> ?";
    server.query(
        "CREATE FUNCTION await_waiter() RETURNS void LANGUAGE plpgsql AS \
         'BEGIN WHILE NOT EXISTS (SELECT FROM pg_locks WHERE NOT granted) LOOP PERFORM pg_sleep(0.05); END LOOP; END'",
    )?;
    let _victim = server.begin(&victim.replacen('?', "1", 1).replace('?', &format!("'{MARKER}'")))?;
    let sleeping = "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    let process =
        until("the first row is locked", async || server.query(sleeping).ok().filter(|pid| !pid.is_empty())).await?;
    server.query(&format!(
        "SET deadlock_timeout = '1h'; DELETE FROM t WHERE id = 2; DELETE FROM t WHERE v = '{MARKER}'"
    ))?;
    let other = "SET deadlock_timeout = ?; DELETE FROM t WHERE id = ?; DELETE FROM t WHERE v = ?";
    let events = "SELECT session_id, object, digest_text, other_digest_text FROM cluster_database_events WHERE kind = 'deadlock'";
    expect_in_all(monitor, events, &format!("{process} t {victim} {other}")).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn failover_shows_in_topology_and_events() -> anyhow::Result<()> {
    let Some((mut server, url)) = start(&[]).await? else { return Ok(()) };
    server.query("CREATE UNLOGGED TABLE u (id SERIAL PRIMARY KEY); GRANT SELECT ON u_id_seq TO unum")?;
    let standby = server.replica().await?;
    server.query("ALTER SYSTEM SET synchronous_standby_names = '*'")?;
    server.query("SELECT pg_reload_conf()")?;
    let standby_url = format!("postgres://unum@127.0.0.1:{}/postgres", standby.port);
    let mut monitor = Monitor::start(&(node("n", &url, "") + &node("r", &standby_url, ""))).await?;
    let group = server.query("SELECT system_identifier FROM pg_control_system()")?;
    let links = |id: &str| {
        format!(
            "SELECT server_role, timeline, direction, peer_port, is_synchronous, is_connected \
             FROM cluster_replication_topology WHERE node_id = '{id}' AND group_id = '{group}'"
        )
    };
    monitor.expect(&links("n"), "primary 1 downstream NULL true true").await;
    monitor.expect(&links("r"), &format!("replica 1 upstream {} NULL true", server.port)).await;
    monitor.expect("SELECT state FROM cluster_sources", "ok\nok").await;
    standby_holds_back_vacuum(&server, &standby, &monitor).await?;

    stop(&server, "-QUIT").await?;
    monitor.expect(&links("r"), &format!("replica 1 upstream {} NULL false", server.port)).await;
    standby.query("SELECT pg_promote()")?;
    server.serve(&[]).await?;
    monitor.expect(&links("r"), "primary 2 NULL NULL NULL NULL").await;
    let events = "SELECT node_id, kind FROM cluster_database_events WHERE kind IN ('crash', 'promotion') ORDER BY 1";
    monitor.expect(events, "n crash\nr promotion").await;
    monitor.finish()
}

async fn standby_holds_back_vacuum(primary: &Database, standby: &Database, monitor: &Monitor) -> anyhow::Result<()> {
    let _reader = standby.begin("SELECT pg_sleep(600)")?;
    let snapshot = "SELECT backend_xmin FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    let xmin =
        until("the reader has a snapshot", async || standby.query(snapshot).ok().filter(|xmin| !xmin.is_empty()))
            .await?;
    standby.query("ALTER SYSTEM SET hot_standby_feedback = on")?;
    standby.query("SELECT pg_reload_conf()")?;
    primary.query(&"BEGIN; SELECT txid_current(); COMMIT;".repeat(3))?;
    // Autovacuum can use further transaction IDs at any time.
    until("the age of the reader's snapshot is published", async || {
        let published = monitor.text("SELECT xmin_age FROM cluster_replication_topology WHERE node_id = 'n'").await;
        (published == primary.query(&format!("SELECT age('{xmin}'::xid)")).unwrap()).then_some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn log_is_followed_to_a_new_file_unless_the_source_is_not_local() -> anyhow::Result<()> {
    let Some((server, url)) = start(&["--logging_collector=on", "--log_destination=csvlog"]).await? else {
        return Ok(());
    };
    let mut monitor = Monitor::start(&(node("n", &url, "") + &node("tunnel", &url, "local = false"))).await?;
    monitor.expect("SELECT state FROM cluster_sources", "ok\nok").await;
    let host = "SELECT id, disk IS NOT NULL AS has_disk, process_memory IS NOT NULL AS has_process \
        FROM cluster_node_infos WHERE node_type = 'db' ORDER BY id";
    monitor.expect(host, "n 1 1\ntunnel 0 0").await;

    let fail = || assert!(server.query("SELECT 1 / 0").unwrap_err().to_string().contains("division by zero"));
    // Log file names that contain a weekday do not sort chronologically.
    for (file, expected) in [("Thu", "n 2"), ("Fri", "n 4")] {
        fail();
        server.query(&format!("ALTER SYSTEM SET log_filename = 'postgresql-{file}.log'"))?;
        server.query("SELECT pg_reload_conf()")?;
        let current = "SELECT pg_current_logfile('csvlog')";
        until("the log is rotated", async || server.query(current).ok().filter(|path| path.contains(file))).await?;
        fail();
        monitor.expect("SELECT node_id, error_count FROM cluster_database_errors WHERE code = '22012'", expected).await;
    }
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn log_is_read_by_the_servers_settings_across_copytruncate_and_a_restart_of_the_agent() -> anyhow::Result<()> {
    let settings = [
        "--logging_collector=on",
        "--log_filename=server.log",
        "--log_timezone=UTC+3",
        "--log_line_prefix=%m %p %q%u@%d/%a ",
    ];
    let Some((server, url)) = start(&settings).await? else { return Ok(()) };
    let nodes = node("n", &url, "tables = ['database_log', 'database_errors']");
    let mut monitor = Monitor::start(&nodes).await?;
    monitor.expect("SELECT state FROM cluster_sources", "ok").await;

    let fail = || assert!(server.query("SELECT 1 / 0").unwrap_err().to_string().contains("division by zero"));
    let log = server.path("data/log/server.log");
    let copytruncate = async |copy: &str, errors: usize| -> anyhow::Result<()> {
        let is_written =
            || std::fs::read_to_string(&log).unwrap().matches("STATEMENT:  SELECT 1 / 0").count() == errors;
        until("the collector has written the errors", async || is_written().then_some(())).await?;
        std::fs::copy(&log, format!("{log}.{copy}"))?;
        Ok(std::fs::write(&log, "")?)
    };
    let counts = "SELECT `user`, schema_name, error_count FROM cluster_database_errors WHERE code = '22012'";
    fail();
    copytruncate("1", 1).await?;
    fail();
    // Another server's file in the same directory.
    std::fs::write(server.path("data/log/other.log"), "[1] ERROR:  division by zero\n")?;
    monitor.expect(counts, "postgres postgres 2").await;
    let recent = "SELECT DISTINCT code FROM cluster_database_log WHERE code = '22012' \
        AND time BETWEEN NOW() - INTERVAL 5 MINUTE AND NOW(6)";
    monitor.expect(recent, "22012").await;

    // The next agent counts only the three errors that this one does not see, although the server is down by then.
    monitor.agent.take().unwrap().terminate(WAIT_TIMEOUT)?;
    (0..3).for_each(|_| fail());
    copytruncate("2", 4).await?;
    stop(&server, "-INT").await?;
    monitor.restart(&nodes)?;
    monitor.expect(counts, "postgres postgres 3").await;
    monitor.finish()
}
