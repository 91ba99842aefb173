//! PostgreSQL.

use unum_chaos_tests::harness::cluster::until;
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::host::{sh, skip_unless};

use super::{Monitor, check, node};

pub(super) async fn start(more: &[&str]) -> anyhow::Result<Option<(Database, String)>> {
    let Some(server) = Database::start_current(Kind::Postgres, more).await? else { return Ok(None) };
    server.query(
        "CREATE ROLE unum LOGIN; GRANT pg_monitor TO unum; CREATE SCHEMA ext; GRANT USAGE ON SCHEMA ext TO unum; \
         CREATE EXTENSION pg_stat_statements SCHEMA ext",
    )?;
    let url = format!("postgres://unum@127.0.0.1:{}/postgres", server.port);
    Ok(Some((server, url)))
}

/// Stops PostgreSQL with `signal`. `-INT` is a clean shutdown, and `-QUIT` leads to crash recovery.
pub(super) async fn stop(server: &Database, signal: &str) -> anyhow::Result<()> {
    sh("kill", &[signal, &server.process_id().unwrap().to_string()])?;
    let lock_file = server.path("data/postmaster.pid");
    until("the server has stopped", async || (!std::path::Path::new(&lock_file).exists()).then_some(())).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn published_activity_matches_the_postgres_server() -> anyhow::Result<()> {
    let Some((server, url)) = start(&["-c", "max_prepared_transactions=5"]).await? else { return Ok(()) };
    server.query("CREATE DATABASE app ENCODING 'LATIN1' LC_COLLATE 'C' LC_CTYPE 'C' TEMPLATE template0")?;
    server.query_in("app", "CREATE TABLE t (id INT PRIMARY KEY); INSERT INTO t VALUES (1)")?;
    let mut monitor = Monitor::start(&node("n", &url, "rows_max = 200")).await?;
    let size = server.query_in("app", "SELECT pg_total_relation_size('t')")?;
    monitor
        .expect("SELECT schema_name, table_name, total_bytes FROM cluster_table_sizes", &format!("app.public t {size}"))
        .await;
    monitor.expect_secrets("'primary_conninfo', 'ssl_passphrase_command'").await;

    server.query_in("app", "BEGIN; LOCK TABLE t; INSERT INTO t VALUES (2); PREPARE TRANSACTION 'x'")?;
    let prepared = server.query("SELECT transaction FROM pg_prepared_xacts")?;
    let transaction = "SELECT id, backend_xid FROM cluster_transactions WHERE state = 'prepared'";
    monitor.expect(transaction, &format!("{prepared} {prepared}")).await;
    let _waiter = server.begin_in("app", "SELECT 7 AS Müller FROM t")?;
    let waits = "SELECT blocking_id, object, waiting_query FROM cluster_lock_waits";
    monitor.expect(waits, "0 app.public.t SELECT ? AS M\u{fffd}ller FROM t").await;

    // The statement runs until the agent has sampled it.
    let _holder = server.begin("SELECT pg_advisory_lock(1), pg_sleep(600)")?;
    let holder = "FROM pg_locks WHERE locktype = 'advisory' AND granted";
    until("the lock is held", async || server.query(&format!("SELECT 1 {holder}")).ok().filter(|row| row == "1"))
        .await?;
    let _slow = server.begin("SELECT\npg_advisory_lock(1) AS sampled")?;
    let joined = "SELECT m.stmt_type, m.exec_count FROM cluster_slow_query s LEFT JOIN cluster_statements_summary m \
        ON m.digest = s.digest AND m.exec_count > 0 WHERE s.node_id = 'n' AND s.query LIKE '%sampled'";
    for seconds in [2, 3] {
        let running = format!(
            "SELECT time >= {seconds} AS slow FROM cluster_processlist WHERE node_id = 'n' AND info LIKE '%sampled'"
        );
        monitor.expect(&running, "1").await;
        monitor.client.query("CREATE SAMPLE").await?;
    }
    let rollbacks = server.query("SELECT xact_rollback FROM pg_stat_database WHERE datname = 'postgres'")?;
    server.query(&format!("SELECT pg_terminate_backend(pid) {holder}"))?;
    monitor.expect(joined, "SELECT 1").await;
    monitor.client.query("CREATE SAMPLE").await?;
    // History shows that the slow query's row was added once and never replaced.
    let changes = "SELECT change_type, query_time > 2 AS complete FROM changes('slow_query', 1, NOW(6)) \
        WHERE node_id = 'n' AND query LIKE '%sampled'";
    monitor.expect(changes, "added 1").await;
    monitor.expect("SELECT state FROM cluster_sources", "ok").await;
    monitor.finish()?;
    assert_eq!(rollbacks, "0");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replication_slots_are_published_and_standby_lag_excludes_idle_time() -> anyhow::Result<()> {
    let Some((server, url)) = start(&[]).await? else { return Ok(()) };
    let standby = server.replica().await?;
    let standby_url = format!("postgres://unum@127.0.0.1:{}/postgres", standby.port);
    let tables = "tables = ['replication', 'status']";
    let mut monitor = Monitor::start(&(node("n", &url, tables) + &node("r", &standby_url, tables))).await?;
    server.query("SELECT pg_create_physical_replication_slot('unused', true); CREATE TABLE t (id INT)")?;
    let position = server.query("SELECT restart_lsn FROM pg_replication_slots WHERE slot_name = 'unused'")?;
    let slot =
        "SELECT is_running, position, lag_bytes > 0 AS retains FROM cluster_replication WHERE channel = 'unused'";
    monitor.expect(slot, &format!("false {position} 1")).await;
    monitor
        .expect("SELECT node_id FROM cluster_status WHERE name = 'wal_receiver.last_message_age_s' AND number > 6", "r")
        .await;

    standby.query("SELECT pg_wal_replay_pause()")?;
    server.query("INSERT INTO t VALUES (1)")?;
    let last_replayed = standby.query("SELECT extract(epoch FROM pg_last_xact_replay_timestamp())")?;
    let lag = format!(
        "SELECT lag_s > 0 AND lag_s < UNIX_TIMESTAMP(collected_at) - {last_replayed} - 4 AS excludes_idle_time \
         FROM cluster_replication WHERE node_id = 'r'"
    );
    monitor.expect(&lag, "1").await;

    // The subscription's slot does not exist, so its worker fails at every start.
    server.query(&format!(
        "CREATE SUBSCRIPTION s CONNECTION 'host=127.0.0.1 port={} user=postgres' PUBLICATION p WITH (connect = false)",
        server.port
    ))?;
    let subscription = "SELECT node_id, role, state, is_running, error IS NOT NULL AS has_error \
        FROM cluster_replication WHERE channel = 's' AND role = 'replica'";
    monitor.expect(subscription, "n replica subscription disabled NULL 0").await;
    server.query("ALTER SUBSCRIPTION s ENABLE")?;
    monitor.expect(subscription, "n replica subscription stopped false 1").await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn lock_chains_lead_through_a_waiting_alter_to_the_holder() -> anyhow::Result<()> {
    let Some((server, url)) = start(&["-c", "autovacuum=off"]).await? else { return Ok(()) };
    server.query("CREATE TABLE t (n INT); INSERT INTO t VALUES (1)")?;
    let pid_when = async |sql: &str| until(sql, async || server.query(sql).ok().filter(|pid| !pid.is_empty())).await;
    let _holder = server.begin("BEGIN; UPDATE t SET n = 2; SELECT pg_sleep(600)")?;
    let holder = pid_when("SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep'").await?;
    let _writers = (0..10).map(|_| server.begin("UPDATE t SET n = 3")).collect::<anyhow::Result<Vec<_>>>()?;
    pid_when("SELECT min(pid) FROM pg_locks WHERE NOT granted HAVING count(*) = 10").await?;
    let _alter = server.begin("ALTER TABLE t ADD m INT")?;
    let alter = pid_when("SELECT pid FROM pg_locks WHERE NOT granted AND mode = 'AccessExclusiveLock'").await?;
    let _reader = server.begin("SELECT n FROM t")?;
    let reader = pid_when("SELECT pid FROM pg_locks WHERE NOT granted AND mode = 'AccessShareLock'").await?;
    let mut monitor =
        Monitor::start(&node("n", &url, "tables = ['processlist', 'transactions', 'lock_waits']")).await?;

    let heads = "SELECT head_id, head_waiters, is_truncated, COUNT(*) AS n FROM cluster_lock_waits GROUP BY 1, 2, 3";
    monitor.expect(heads, &format!("{holder} 12 false 12")).await;
    let blocker = format!("SELECT blocking_id, blocking_query FROM cluster_lock_waits WHERE waiting_id = {reader}");
    monitor.expect(&blocker, &format!("{alter} ALTER TABLE t ADD m INT")).await;
    monitor.expect(&format!("SELECT blocked_by FROM cluster_processlist WHERE id = {reader}"), &alter).await;
    for wait in monitor.text("SELECT waiting_id, blocking_id FROM cluster_lock_waits").await.lines() {
        let (waiter, blocker) = wait.split_once(' ').unwrap();
        assert_eq!(server.query(&format!("SELECT {blocker} = ANY (pg_blocking_pids({waiter}))"))?, "t", "{wait}");
    }
    let ids = format!("SELECT backend_xid, backend_xmin, age(backend_xmin) FROM pg_stat_activity WHERE pid = {holder}");
    let published =
        format!("SELECT backend_xid, backend_xmin, xmin_age FROM cluster_transactions WHERE session_id = {holder}");
    monitor.expect(&published, &server.query(&ids)?.replace('\t', " ")).await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn tls_modes_match_psql() -> anyhow::Result<()> {
    if skip_unless(&["openssl", "version"]) {
        return Ok(());
    }
    let Some((server, url)) = start(&[]).await? else { return Ok(()) };
    let script = "cd \"$0\"; for name in server other; do \
        openssl req -x509 -nodes -subj /CN=localhost -keyout $name.key -out $name.crt; done; chown --reference=. server.key";
    sh("sh", &["-ec", script, &server.path("data")])?;
    let [own, other] = ["data/server.crt", "data/other.crt"].map(|file| server.path(file));
    let refused = check(&url, &format!("tls.ca = '{own}'")).unwrap_err();
    assert!(refused.contains("server does not support TLS"), "{refused}");

    server.query("ALTER SYSTEM SET ssl = on")?;
    server.query("SELECT pg_reload_conf()")?;
    let psql = |url: &str| sh("psql", &["-X", url, "-c", "SELECT 1"]);
    until("TLS is on", async || psql(&format!("{url}?sslmode=require")).ok()).await?;
    for mode in ["require", "verify-ca", "verify-full"] {
        for (host, root) in [("localhost", &own), ("127.0.0.1", &own), ("localhost", &other)] {
            let url = format!("{}?sslmode={mode}&sslrootcert={root}", url.replace("127.0.0.1", host));
            let checked = check(&url, "tables = []");
            assert_eq!(checked.is_ok(), psql(&url).is_ok(), "{url}: {checked:?}");
        }
    }
    check(&format!("{url}?sslmode=require&uselibpqcompat=true"), "tables = []").unwrap();
    // Existing configurations keep their stricter checks.
    check(&format!("{url}?sslmode=require"), "").unwrap_err();
    check(&format!("{url}?sslmode=verify-ca"), &format!("tls.ca = '{own}'")).unwrap_err();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn source_works_with_a_low_row_limit_and_an_old_pg_stat_statements_version() -> anyhow::Result<()> {
    let Some((server, url)) = start(&[]).await? else { return Ok(()) };
    server.query(
        "DROP EXTENSION pg_stat_statements; CREATE EXTENSION pg_stat_statements VERSION '1.7'; CREATE TABLE t (id INT)",
    )?;
    server.query("SELECT 1 AS counted, 2")?;
    let mut monitor =
        Monitor::start(&(node("n", &url, "") + &node("few", &url, "tables = ['processlist']\nrows_max = 3"))).await?;
    let counted =
        "SELECT exec_count FROM cluster_statements_summary WHERE node_id = 'n' AND digest_text LIKE '%AS counted%'";
    monitor.expect(counted, "1").await;

    let _holder = server.begin("BEGIN; LOCK TABLE t; SELECT pg_sleep(600)")?;
    let held = "SELECT pid FROM pg_locks WHERE relation = 't'::regclass AND granted";
    let holder = until("the lock is held", async || server.query(held).ok().filter(|pid| !pid.is_empty())).await?;
    monitor
        .expect(&format!("SELECT state FROM cluster_processlist WHERE node_id = 'few' AND id = {holder}"), "active")
        .await;
    // Earlier versions do not record when a wait began.
    if server.query("SHOW server_version_num")?.parse::<u32>()? >= 140_000 {
        let _waiter = server.begin("SELECT pg_sleep(5); SELECT * FROM t")?;
        let began = "SELECT extract(epoch FROM waitstart) FROM pg_locks WHERE waitstart IS NOT NULL";
        let began = until("the wait begins", async || server.query(began).ok().filter(|at| !at.is_empty())).await?;
        let waits = format!(
            "SELECT object, seconds < UNIX_TIMESTAMP(collected_at) - {began} + 1 AS only_wait FROM cluster_lock_waits"
        );
        monitor.expect(&waits, "t 1").await;
    }
    monitor.finish()
}
