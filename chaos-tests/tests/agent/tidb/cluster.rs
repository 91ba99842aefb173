//! Tests of two TiDB servers in one cluster. With `UNUM_PD_SERVER` they are real, and otherwise mocks.

use std::time::Duration;

use mysql_async::prelude::Queryable;
use serde_json::Value as Json;
use unum_chaos_tests::harness::cluster::{until, until_in};

use super::server::Server;
use super::storage::Storage;
use super::{EXECUTIONS, Monitor, sql_source};

struct Pair {
    a: Server,
    b: Server,
    storage: Option<Storage>,
}

impl Pair {
    async fn start() -> anyhow::Result<Option<Self>> {
        if let Some(storage) = Storage::start().await? {
            let (a, b) = (Server::on(&storage).await?, Server::on(&storage).await?);
            return Ok(Some(Self { a, b, storage: Some(storage) }));
        }
        let (Some(a), Some(b)) = tokio::try_join!(Server::mock(), Server::mock())? else { return Ok(None) };
        form_cluster(&a, &b).await?;
        Ok(Some(Self { a, b, storage: None }))
    }

    /// Monitors the cluster through the address of `a`.
    async fn monitor(&self, keys: &str) -> anyhow::Result<Monitor> {
        Monitor::start(&format!("type = 'tidb_cluster'\nid = 'shop'\ndiscover = true\n{}", sql_source(&self.a, keys)))
            .await
    }

    async fn freeze_storage(&self, is_frozen: bool) -> anyhow::Result<()> {
        let signal = if is_frozen { "STOP" } else { "CONT" };
        match &self.storage {
            Some(storage) => storage.store.signal(signal),
            None => tokio::try_join!(self.a.run(signal), self.b.run(signal)).map(drop),
        }
    }
}

fn node_id(server: &Server) -> String {
    format!("shop-127.0.0.1-{}", server.port)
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
             DELETE FROM TIDB_TRX WHERE SESSION_ID {others} 2097160;; DELETE FROM PROCESSLIST WHERE ID {others} 2097160"
        );
        server.run(&sql).await?;
    }
    Ok(())
}

/// The mock answers the agent's `KILL` with the recorded refusal of an account that lacked the privilege.
async fn kill(monitor: &Monitor, server: &Server, session: u64) -> anyhow::Result<()> {
    let sql = format!("KILL {session} ON NODE '{}'", node_id(server));
    match server.is_real {
        true => drop(monitor.client.query(&sql).await?),
        false => monitor.assert_mentions(&sql, &["(1227)", "GRANT CONNECTION_ADMIN"]).await,
    }
    Ok(())
}

fn assert_finding(report: &Json, kind: &str, parts: &[&str]) {
    let found = report["findings"].as_array().unwrap().iter().find(|finding| finding["kind"] == kind);
    let found = found.unwrap_or_else(|| panic!("no {kind} in {}", report["findings"])).to_string();
    assert!(parts.iter().all(|part| found.contains(part)), "{parts:?}: {found}");
}

fn assert_has_rows(report: &Json, id: &str) {
    let mut tables =
        report["sections"].as_array().unwrap().iter().flat_map(|section| section["tables"].as_array().unwrap());
    assert!(tables.any(|table| table["id"] == id && table["rows"][0].is_object()), "{id}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn one_address_discovers_the_cluster_and_survives_the_loss_of_its_server() -> anyhow::Result<()> {
    let Some(pair) = Pair::start().await? else { return Ok(()) };
    let monitor = pair.monitor("").await?;
    let Pair { a, b, storage: _storage } = pair;
    for (sql, expected) in [
        ("node_type, COUNT(*) FROM cluster_sources GROUP BY 1", "pd|1\ntidb_cluster|1\ntidb|4\ntikv|1"),
        ("node_id FROM cluster_table_sizes WHERE table_name = 'orders'", "shop"),
        ("node_id FROM cluster_config WHERE `key` = 'tidb_index_lookup_size'", "shop"),
        ("node_type FROM cluster_config WHERE `key` = 'max_connections' AND node_type <> 'unum'", "tidb\ntidb"),
        ("DISTINCT node_id FROM cluster_database_events WHERE kind = 'ddl'", "shop"),
    ] {
        monitor.expect(&format!("SELECT {sql}"), expected).await;
    }
    monitor.assert_mentions("SET CONFIG tidb tidb_index_lookup_size = 1", &["applies to the whole cluster"]).await;
    monitor.assert_mentions("SET CONFIG tidb_cluster tidb_index_lookup_size = 1 WAIT 20s", &["applied"]).await;
    monitor
        .assert_mentions(&format!("SET CONFIG '{}' tidb_slow_log_threshold = 9 WAIT 20s", node_id(&a)), &["applied"])
        .await;
    if b.is_real {
        let values = "SELECT CONCAT(@@GLOBAL.tidb_index_lookup_size, ' ', @@GLOBAL.tidb_slow_log_threshold)";
        until("only the global variable reaches b", async || {
            b.value(values).await.ok().filter(|found| found == "1 300")
        })
        .await?;
        monitor.expect("SELECT COUNT(*) FROM cluster_pd_stores", "1").await;
        monitor
            .expect("SELECT node_type FROM cluster_database_log WHERE message LIKE 'Welcome to Placement%'", "pd")
            .await;
    } else {
        b.run(&format!("DELETE FROM CLUSTER_INFO WHERE INSTANCE = '127.0.0.1:{}'", a.port)).await?;
    }

    // After `a` is killed, the node that represents the cluster is read through `b`. Server `a` is reported as failing
    // even after it leaves the member list.
    let lost = format!("SELECT DISTINCT state FROM cluster_sources WHERE node_id = '{}'", node_id(&a));
    a.process.kill()?;
    monitor
        .expect(
            "SELECT address, state FROM cluster_sources WHERE node_id = 'shop'",
            &format!("127.0.0.1:{}|ok", b.port),
        )
        .await;
    monitor.expect(&lost, "failing").await;
    if !b.is_real {
        b.run("DELETE FROM CLUSTER_INFO").await?;
        monitor
            .expect("SELECT node_id FROM cluster_sources WHERE message LIKE '%cannot list the cluster%'", "shop")
            .await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn rules_and_the_report_name_a_lock_holder_on_another_server() -> anyhow::Result<()> {
    let Some(pair) = Pair::start().await? else { return Ok(()) };
    let (a, b, [on_a, on_b]) = (&pair.a, &pair.b, [&pair.a, &pair.b].map(node_id));
    let [holder, ..] = a.stage_locks(b).await?;
    match a.is_real {
        true => tokio::time::sleep(Duration::from_secs(300)).await,
        false => tokio::try_join!(a.run("AFTER 300"), b.run("AFTER 300")).map(drop)?,
    }
    let monitor = pair.monitor("allow_kill = true").await?;
    let waits = format!("SELECT node_id, mode, blocking_instance FROM cluster_lock_waits WHERE blocking_id = {holder}");
    monitor.expect(&waits, &format!("{on_a}|METADATA|127.0.0.1:{0}\n{on_a}|X|127.0.0.1:{0}", b.port)).await;
    let held = "update `invoices` set `paid` = ? where `id` = ?";
    for (rule, value, expected) in [
        ("lock_wait", format!("blocks 2 for up to 3__ s on app.invoices: {held}"), format!("{on_a}|session {holder}")),
        ("idle_in_transaction", format!("3__ s in session {holder} of shop"), format!("{on_b}|sessions")),
        ("long_query", "%".into(), String::new()),
    ] {
        let select = monitor.rule(rule).await?;
        monitor.expect(&format!("SELECT node_id, item FROM ({select}) r WHERE value LIKE '{value}'"), &expected).await;
    }

    let waited = "SELECT SUM(db_time_s) FROM cluster_session_samples WHERE wait_class = 'lock'";
    monitor.expect(&format!("SELECT ({waited}) > 0"), "1").await;
    monitor.sample().await?;
    let from = monitor.sample().await?;
    monitor.expect(&format!("SELECT ({waited}) > {} + 6", monitor.text(waited).await), "1").await;
    let report = monitor.report(&from, &monitor.sample().await?)?;
    assert_finding(
        &report,
        "lock_waits",
        &[
            &format!("Session {holder} directly blocked 2 sessions on app.invoices"),
            &format!(r#""id":"lock_holder","node":"tidb/{on_b}""#),
            &format!("Session {holder} (user shop"),
        ],
    );
    assert_has_rows(&report, "long_transactions");

    if !b.is_real {
        b.run("AFTER 1500").await?;
        let select = monitor.rule("long_transaction").await?;
        let sql = format!("SELECT node_id FROM ({select}) r WHERE value LIKE '18__ s in session {holder} of shop'");
        monitor.expect(&sql, &on_b).await;
    }

    kill(&monitor, b, holder).await?;
    if b.is_real {
        monitor.expect(&waits, "").await;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn sessions_can_be_listed_and_killed_while_the_storage_hangs() -> anyhow::Result<()> {
    let Some(pair) = Pair::start().await? else { return Ok(()) };
    let monitor = pair.monitor("allow_kill = true\ntimeout = '6s'").await?;
    let (on_b, mut idle) = (node_id(&pair.b), pair.b.connect("shop").await?);
    let session: u64 =
        if pair.b.is_real { idle.query_first("SELECT CONNECTION_ID()").await?.unwrap() } else { 2097160 };
    let sources =
        |condition: &str| format!("SELECT COUNT(*) FROM cluster_sources WHERE kind = 'mysql' AND {condition}");
    monitor.expect(&sources("last_success IS NOT NULL"), "3").await;

    let [_, waiter, _] = pair.a.stage_locks(&pair.b).await?;
    let holder = format!("SELECT blocking_id IS NOT NULL, status FROM cluster_lock_waits WHERE waiting_id = {waiter}");
    monitor.expect(&holder, "1|up").await;

    pair.freeze_storage(true).await?;
    monitor.expect(&sources("state = 'partial' AND message LIKE '%waiting for TiKV or PD%'"), "3").await;
    monitor
        .expect(&format!("SELECT node_id, status FROM cluster_processlist WHERE id = {session}"), &format!("{on_b}|up"))
        .await;
    if !pair.b.is_real {
        monitor.expect(&holder, "0|up").await;
        pair.b.run("AFTER 60").await?;
    }
    monitor.expect(&format!("SELECT `time` >= 15 FROM cluster_processlist WHERE id = {session}"), "1").await;
    kill(&monitor, &pair.b, session).await?;
    if pair.b.is_real {
        until("the session ends", async || idle.ping().await.err()).await?;
    }

    pair.freeze_storage(false).await?;
    // A table that failed slowly keeps its message during a pause of one minute.
    let recovered = sources("state <> 'failing' AND COALESCE(message, '') NOT LIKE '%TiKV or PD%'");
    until_in(Duration::from_secs(150), &recovered, async || (monitor.text(&recovered).await == "3").then_some(()))
        .await?;
    monitor.expect("SELECT COUNT(*) FROM cluster_database_events WHERE kind = 'restart'", "0").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn auto_increment_headroom_is_unknown_until_the_monitored_server_inserts() -> anyhow::Result<()> {
    let Some(pair) = Pair::start().await? else { return Ok(()) };
    let Pair { a, b, .. } = &pair;
    match a.is_real {
        true => {
            b.run("CREATE TABLE app.tiny (id TINYINT PRIMARY KEY AUTO_INCREMENT); INSERT INTO app.tiny VALUES (120)")
                .await?
        }
        false => a.run("LOAD cluster/auto-increment").await?,
    }
    let monitor = pair.monitor("").await?;
    monitor.expect("SELECT table_name, remaining, used_ratio FROM cluster_sequence_usage", "tiny|NULL|NULL").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn report_links_a_slower_statement_to_its_new_plan_and_the_dropped_index() -> anyhow::Result<()> {
    let Some(pair) = Pair::start().await? else { return Ok(()) };
    let server = &pair.a;
    if server.is_real {
        server
            .run(
                "SET cte_max_recursion_depth = 30000; INSERT INTO app.orders \
             WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000) SELECT i, i, '' FROM n; \
             ANALYZE TABLE app.orders",
            )
            .await?;
    }
    let mut totals = vec![run_queries(server, 0).await?];
    let (monitor, mut times) = (pair.monitor("").await?, Vec::new());
    for step in 0..3 {
        if step > 0 {
            totals.push(run_queries(server, step).await?);
        }
        monitor.expect(EXECUTIONS, &totals[step].to_string()).await;
        // The agent's own statements count too, but the mock does not record them.
        let operator = if server.is_real { ">=" } else { "=" };
        let requests = format!(
            "SELECT SUM(number) {operator} {} FROM cluster_status WHERE name = 'Questions'",
            totals[step] - totals[0]
        );
        monitor.expect(&requests, "1").await;
        let dropped = "SELECT COUNT(*) FROM cluster_database_events WHERE object = 'app.orders' AND digest_text LIKE 'DROP INDEX%'";
        monitor.expect(dropped, if step == 2 { "1" } else { "0" }).await;
        times.push(monitor.sample().await?);
    }
    let report = monitor.report(&times[1], &times[2])?;
    let plan = async |order| {
        let sql = format!(
            "SELECT LEFT(PLAN_DIGEST, 12) FROM information_schema.STATEMENTS_SUMMARY_HISTORY \
             WHERE DIGEST_TEXT LIKE 'select `note`%' ORDER BY PLAN LIKE '%IndexRangeScan%' {order}, SUM_LATENCY DESC LIMIT 1"
        );
        server.value(&sql).await
    };
    let changed = format!("plan changed from {} to {}", plan("DESC").await?, plan("ASC").await?);
    assert_finding(&report, "slower_statement", &[&changed, "DROP INDEX orders_unused"]);
    assert!(!report["findings"].to_string().contains("`information_schema`"), "{}", report["findings"]);
    assert_has_rows(&report, "load_by_node");
    assert_has_rows(&report, "load_profile");
    Ok(())
}

/// Runs one of three batches of a query, the last one without its index. Returns the executions so far.
///
/// The mock replays the recorded change of plan, with a higher cost and the `DROP INDEX` job moved to the present.
async fn run_queries(server: &Server, step: usize) -> anyhow::Result<usize> {
    if server.is_real {
        let mut conn = server.connect("shop").await?;
        if step == 2 {
            conn.query_drop("DROP INDEX orders_unused ON orders").await?;
        }
        let mut ticks = tokio::time::interval(Duration::from_millis(100));
        for _ in 0..150 {
            ticks.tick().await;
            conn.query_drop("SELECT note FROM orders WHERE total = 7").await?;
        }
        return Ok(150 * (step + 1));
    }
    let (sql, total) = [
        ("LOAD rollover/1-before", 20),
        ("LOAD rollover/3-after", 32),
        (
            "LOAD rollover/4-second-plan;; UPDATE STATEMENTS_SUMMARY SET SUM_LATENCY = 9000000000 WHERE EXEC_COUNT = 2;;
             LOAD jobs/drop-index;;
             UPDATE DDL_JOBS SET START_TIME = FROM_UNIXTIME(UNIXEPOCH()), END_TIME = FROM_UNIXTIME(UNIXEPOCH() + 1)",
            34,
        ),
    ][step];
    server.run(sql).await.map(|()| total)
}
