//! The evidence tables of MySQL and MariaDB. Expected values are what the application's sessions did and were told.

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use unum_chaos_tests::harness::cluster::until;
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::markers;

use super::mysql::start;
use super::{Monitor, node};

const MARKER: &str = "zqplantedqz";

const OPTIONS: [&str; 5] = [
    "--log-error=error.log",
    "--log-bin",
    "--log-bin-trust-function-creators",
    "--performance-schema-consumer-events-statements-current",
    "--performance-schema-consumer-events-statements-history",
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mysql_errors_deadlocks_and_plans_are_published() -> anyhow::Result<()> {
    evidence(Kind::Mysql).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn mariadb_errors_deadlocks_and_plans_are_published() -> anyhow::Result<()> {
    evidence(Kind::Mariadb).await
}

fn fast_node(id: &str, url: &str) -> String {
    node(id, url, "plans = true").replace("'1s'", "'300ms'")
}

async fn evidence(kind: Kind) -> anyhow::Result<()> {
    let Some((mut server, url)) = start(kind, &OPTIONS).await? else { return Ok(()) };
    server.query(&format!(
        "CREATE USER shop; GRANT ALL ON app.* TO shop; INSERT INTO app.t VALUES (2, 'b'); \
         CREATE TABLE app.people (name VARCHAR(20), UNIQUE KEY by_name (name)); INSERT INTO app.people VALUES ('{MARKER}')"
    ))?;
    let mut monitor = Monitor::start(&fast_node("n", &url)).await?;
    monitor.expect("SELECT state, message FROM cluster_sources", "ok NULL").await;
    errors(kind, &server, &mut monitor).await?;
    prepared_statements(&server, &mut monitor).await?;
    deadlock(&server, &mut monitor).await?;
    plans(&server, &mut monitor).await?;
    log_and_crash(&mut server, &mut monitor).await?;
    if kind == Kind::Mariadb {
        promotion(&server, &url, &mut monitor).await?;
    }
    markers::assert_absent(&monitor.cluster, &[MARKER]).await;
    monitor.finish()
}

async fn connect(server: &Database) -> anyhow::Result<Conn> {
    let options = OptsBuilder::default().ip_or_hostname("127.0.0.1").tcp_port(server.port).prefer_socket(false);
    Ok(Conn::new(options.user(Some("shop")).db_name(Some("app"))).await?)
}

async fn errors(kind: Kind, server: &Database, monitor: &mut Monitor) -> anyhow::Result<()> {
    let mut session = connect(server).await?;
    // This is only a warning, but MySQL's error counters include it.
    session.query_drop(format!("SELECT '{MARKER}' + 1")).await?;
    // A session's history has only ten statements.
    for _ in 0..25 {
        let error = session.query_drop(format!("INSERT INTO people VALUES ('{MARKER}')")).await.unwrap_err();
        assert!(matches!(&error, mysql_async::Error::Server(error) if error.code == 1062), "{error}");
    }
    let label = if kind == Kind::Mysql { "error_name = 'ER_DUP_ENTRY'" } else { "digest_text LIKE 'INSERT%'" };
    let counts = format!(
        "SELECT SUM(error_count), SUM(IF({label}, error_count, 0)) > 10 AS labelled FROM cluster_database_errors"
    );
    monitor.expect(&counts, "25 1").await;
    let complete = "SELECT code, user, schema_name FROM cluster_database_errors \
        WHERE digest_text LIKE 'INSERT INTO `people`%' AND code IS NOT NULL";
    monitor.expect(complete, "1062 shop app").await;
    Ok(())
}

async fn prepared_statements(server: &Database, monitor: &mut Monitor) -> anyhow::Result<()> {
    const SQL: &str = "SELECT SLEEP(?) AS bound FROM t WHERE id = 1 AND v <> ?";
    let totals = "SELECT schema_name, exec_count, sum_result_rows FROM cluster_statements_summary \
        WHERE node_id = 'n' AND digest_text REGEXP '^(EXECUTE )?SELECT.*bound'";
    // The totals outlive a connection.
    for expected in ["app 3 3", "app 6 6"] {
        let mut session = connect(server).await?;
        for _ in 0..3 {
            session.exec_drop(SQL, (0, MARKER)).await?;
        }
        monitor.expect(totals, expected).await;
        session.disconnect().await?;
    }
    let mut session = connect(server).await?;
    let id = session.id();
    let endless = tokio::spawn(async move { session.exec_drop(SQL, (600, MARKER)).await });
    let _other = server.begin(&format!("SELECT SLEEP(600) AS endless, '{MARKER}'"))?;
    let activity = "SELECT a.user, a.client, a.digest_text, s.exec_count FROM cluster_session_activity a \
        JOIN cluster_statements_summary s ON s.digest = a.digest AND s.node_id = 'n' WHERE a.wait_class = 'sleep'";
    monitor.expect(activity, "shop localhost SELECT SLEEP(?) AS bound FROM t WHERE id = ? AND v <> ? 6").await;
    let program = server.query(
        "SELECT ATTR_VALUE FROM performance_schema.session_connect_attrs \
         WHERE ATTR_NAME = 'program_name' AND PROCESSLIST_ID = CONNECTION_ID()",
    )?;
    for rows in ["session_activity WHERE digest_text", "processlist WHERE info"] {
        let sql = format!("SELECT DISTINCT application FROM cluster_{rows} = 'SELECT SLEEP(?) AS endless, ?'");
        monitor.expect(&sql, &program).await;
    }
    server.query(&format!("KILL {id}"))?;
    endless.abort();
    Ok(())
}

async fn deadlock(server: &Database, monitor: &mut Monitor) -> anyhow::Result<()> {
    let (mut first, mut second) = (connect(server).await?, connect(server).await?);
    let ids = [first.id(), second.id()];
    let update = |id| format!("UPDATE t SET v = '{MARKER}' WHERE id = {id}");
    for (session, id) in [(&mut first, 1), (&mut second, 2)] {
        session.query_drop("BEGIN").await?;
        session.query_drop(update(id)).await?;
    }
    let texts = ["UPDATE t SET v = ? WHERE id = ?", "DELETE FROM t WHERE id = ? AND v <> ?"];
    let close_cycle = async {
        let idle_holder = "SELECT blocking_id, blocking_query FROM cluster_lock_waits";
        monitor.expect(idle_holder, &format!("{} {}", ids[1], texts[0])).await;
        second.query_drop(format!("DELETE FROM t WHERE id = 1 AND v <> 'a\n{MARKER}'")).await
    };
    let results: [_; 2] = tokio::join!(first.query_drop(update(2)), close_cycle).into();
    let victim = results.iter().position(Result::is_err).unwrap();
    let event = "SELECT session_id, digest_text, other_session_id, other_digest_text, user, object, \
        ABS(TIMESTAMPDIFF(SECOND, time, NOW())) < 120 AS recent FROM cluster_database_events WHERE kind = 'deadlock'";
    let [victim, other] = [victim, 1 - victim].map(|at| format!("{} {}", ids[at], texts[at]));
    monitor.expect(event, &format!("{victim} {other} shop app.t 1")).await;
    Ok(())
}

async fn plans(server: &Database, monitor: &mut Monitor) -> anyhow::Result<()> {
    let mut session = connect(server).await?;
    // MyISAM keeps a write even if its transaction is rolled back.
    server.query("CREATE TABLE app.calls (n INT) ENGINE = MyISAM; GRANT EXECUTE ON app.* TO unum")?;
    let function =
        "CREATE FUNCTION writes() RETURNS INT DETERMINISTIC BEGIN INSERT INTO calls VALUES (1); RETURN 1; END";
    session.query_drop(function).await?;
    let calls = || server.query("SELECT COUNT(*) FROM app.calls");
    session.query_drop("EXPLAIN SELECT v FROM t WHERE id = writes()").await?;
    assert_ne!(calls()?, "0", "a plain EXPLAIN writes");
    session.query_drop("SELECT v FROM t WHERE id = writes()").await?;
    let before = calls()?;

    session.query_drop(format!("SELECT name FROM people WHERE name = '{MARKER}'")).await?;
    let plans =
        "SELECT is_current, plan FROM cluster_statement_plans WHERE digest_text LIKE '%FROM people%' ORDER BY 1";
    let with_index = "1 SIMPLE table=people access=const key=by_name; Using index";
    monitor.expect(plans, &format!("true {with_index}")).await;
    server.query("ALTER TABLE app.people DROP INDEX by_name")?;
    monitor.expect(plans, &format!("false {with_index}\ntrue 1 SIMPLE table=people access=ALL; Using where")).await;
    monitor
        .expect(
            "SELECT COUNT(*) FROM cluster_database_events WHERE kind = 'plan_change' AND digest_text LIKE '%people%'",
            "1",
        )
        .await;
    // 1792: cannot execute statement in a READ ONLY transaction.
    monitor.expect("SELECT unavailable LIKE '%error 1792%' AS refused FROM cluster_sources", "1").await;
    assert_eq!(calls()?, before);
    let own = "SELECT DISTINCT is_monitoring FROM cluster_statements_summary \
        WHERE node_id = 'n' AND digest_text REGEXP '^(EXPLAIN FORMAT|SET SESSION TRANSACTION|USE)'";
    monitor.expect(own, "true").await;
    Ok(())
}

async fn log_and_crash(server: &mut Database, monitor: &mut Monitor) -> anyhow::Result<()> {
    let log = server.path("data/error.log");
    std::fs::rename(&log, format!("{log}.1"))?;
    server.query(&format!(
        "FLUSH ERROR LOGS; SET GLOBAL event_scheduler = ON; \
         CREATE EVENT app.fails ON SCHEDULE AT NOW() DO SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = '{MARKER}'"
    ))?;
    let logged = "SELECT DISTINCT message FROM cluster_database_log WHERE severity = 'error' AND message LIKE 'Event%'";
    monitor.expect(logged, "Event Scheduler: [root@localhost][app.fails] ?").await;
    assert!(std::fs::read_to_string(&log)?.contains(MARKER));
    let crashes = "SELECT COUNT(*) FROM cluster_database_events WHERE kind = 'crash'";
    monitor.expect(crashes, "0").await;
    server.kill()?;
    server.serve(&OPTIONS).await?;
    monitor.expect(crashes, "1").await;
    Ok(())
}

async fn promotion(primary: &Database, url: &str, monitor: &mut Monitor) -> anyhow::Result<()> {
    let replica = primary.replica().await?;
    until("the replica has the grants", async || replica.query("SELECT 1 FROM app.t").ok()).await?;
    primary.query("SET GLOBAL rpl_semi_sync_master_enabled = ON")?;
    replica.query("STOP SLAVE; SET GLOBAL rpl_semi_sync_slave_enabled = ON; START SLAVE")?;
    let replica_url = url.replace(&primary.port.to_string(), &replica.port.to_string());
    monitor.restart(&(fast_node("n", url) + &fast_node("r", &replica_url)))?;
    let links = "SELECT server_id, server_role, direction, peer_id, peer_port, is_synchronous \
        FROM cluster_replication_topology ORDER BY 1";
    let expected = format!("1 primary downstream NULL NULL true\n2 replica upstream 1 {} true", primary.port);
    monitor.expect(links, &expected).await;
    replica.query("STOP SLAVE; RESET SLAVE ALL")?;
    monitor.expect("SELECT node_id FROM cluster_database_events WHERE kind = 'promotion'", "r").await;
    Ok(())
}
