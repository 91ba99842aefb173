//! Tests of the TiDB sources. The expected values are those of a real server, recorded in `tidb/recorded`.
//!
//! The tests in this file use the `tidb-server` binary in `UNUM_TIDB_SERVER` if that is set, and otherwise the mock.

mod cluster;
mod mock_only;
mod server;
mod storage;

use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, run, until};
use unum_chaos_tests::harness::host::skip_unless;
use unum_chaos_tests::harness::markers::assert_absent;
use unum_client::Client;

use self::server::Server;

const MARKER: &str = "Annabel";

/// A query for the execution count of the statement recorded in `recorded/rollover`.
const EXECUTIONS: &str =
    "SELECT SUM(exec_count) FROM cluster_statements_summary WHERE digest_text LIKE 'select `note`%'";

/// A replica and an agent.
struct Monitor {
    _agent: Process,
    client: Client,
    cluster: Cluster,
}

fn sql_source(server: &Server, keys: &str) -> String {
    format!(
        "[[node.source]]\nkind = 'mysql'\ninterval = '500ms'\nurl = 'mysql://unum@127.0.0.1:{}'\n{keys}\n",
        server.port
    )
}

impl Monitor {
    /// Monitors both ports as `tidb/a`. `keys` are added to the SQL source.
    async fn of(server: &Server, keys: &str) -> anyhow::Result<Self> {
        let status = format!("[[node.source]]\nkind = 'tidb'\nurl = 'http://127.0.0.1:{}'\n", server.status_port);
        let monitor = Self::start(&format!("type = 'tidb'\nid = 'a'\n{status}{}", sql_source(server, keys))).await?;
        monitor.expect("SELECT state, message FROM cluster_sources", "ok|NULL\nok|NULL").await;
        Ok(monitor)
    }

    async fn start(node: &str) -> anyhow::Result<Self> {
        let cluster = Cluster::start(1).await?;
        let (dir, endpoints) = (cluster.dir(), cluster.endpoints());
        let (file, state) = (dir.join("agent.toml"), dir.join("state"));
        std::fs::write(&file, format!("endpoints = {endpoints:?}\nstate_dir = {state:?}\n[[node]]\n{node}"))?;
        let args = ["agent", "--config", &file.to_string_lossy()].map(str::to_owned);
        let agent = Process::spawn(&binary("unum")?, &args, &dir.join("agent.log"))?;
        Ok(Self { _agent: agent, client: cluster.client(1)?, cluster })
    }

    /// Runs `sql` and returns its sorted rows, or the error, as text. For a statement that changes settings, the text
    /// includes the warnings.
    async fn text(&self, sql: &str) -> String {
        let result = match self.client.query(sql).await {
            Ok(result) => result,
            Err(error) => return error.to_string(),
        };
        let line = |row: unum_client::Row<'_>| {
            let cells = result.schema.fields().iter().map(|field| row.get::<Option<String>>(field.name()).unwrap());
            cells.map(|cell| cell.unwrap_or("NULL".into())).collect::<Vec<_>>().join("|")
        };
        let mut lines: Vec<_> = result.rows().map(line).collect();
        lines.sort();
        lines.extend(result.warnings.iter().filter(|_| sql.starts_with("SET CONFIG")).cloned());
        lines.join("\n")
    }

    async fn expect(&self, sql: &str, expected: &str) {
        if until(sql, async || (self.text(sql).await == expected).then_some(())).await.is_err() {
            assert_eq!(self.text(sql).await, expected, "{sql}");
        }
    }

    /// The query of a built-in rule.
    async fn rule(&self, name: &str) -> anyhow::Result<String> {
        let sql = format!("SELECT definition FROM inspection.rules WHERE name = '{name}'");
        until(&sql, async || Some(self.text(&sql).await).filter(|text| !text.is_empty())).await
    }

    /// Takes a history sample and returns its time.
    async fn sample(&self) -> anyhow::Result<String> {
        self.client.query("CREATE SAMPLE").await?;
        Ok(self.text("SELECT MAX(sampled_at) FROM information_schema.history_samples").await.replace(' ', "T") + "Z")
    }

    fn report(&self, from: &str, to: &str) -> anyhow::Result<serde_json::Value> {
        let args =
            ["report", "--endpoints", &self.cluster.member(1).addr, "--from", from, "--to", to, "--format", "json"];
        let report = run(&binary("unum")?, &args, "")?;
        assert_eq!(report.code, Some(0), "{}", report.stderr);
        Ok(serde_json::from_str(&report.stdout)?)
    }

    /// Runs `sql` once, without polling, and asserts that its output contains all of `parts`.
    async fn assert_mentions(&self, sql: &str, parts: &[&str]) {
        let text = self.text(sql).await;
        assert!(parts.iter().all(|part| text.contains(part)), "{sql}: {text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "gate tier"]
async fn locks_errors_and_plans_are_published_with_literals_redacted() -> anyhow::Result<()> {
    let Some(server) = Server::start().await? else { return Ok(()) };
    server.plant(MARKER).await?;
    let [holder, waiter, ddl] = server.stage_locks(&server).await?;
    let monitor = Monitor::of(&server, "plans = true").await?;
    let update = "update `invoices` set `paid` = ? where `id` = ?";
    for (sql, expected) in [
        (
            "waiting_id, blocking_id, object, mode, seconds > 0 FROM cluster_lock_waits",
            &*format!(
                "{waiter}|{holder}|app.invoices|X|1\n{ddl}|{holder}|app.invoices|METADATA|1\n{ddl}|{waiter}|app.invoices|METADATA|1"
            ),
        ),
        ("DISTINCT blocking_query, blocking_instance FROM cluster_lock_waits", &format!("{update}|NULL")),
        (
            &format!("blocked_by, transaction_s > 0 FROM cluster_processlist WHERE id = {waiter}"),
            &format!("{holder}|1"),
        ),
        (&format!("`user`, state, seconds > 0 FROM cluster_transactions WHERE session_id = {holder}"), "shop|Idle|1"),
        (
            "wait_event, `user`, client, digest_text FROM cluster_session_activity WHERE wait_class = 'lock'",
            "metadata lock|shop|127.0.0.1|ALTER TABLE invoices ADD COLUMN memo INT\n\
             row lock|shop|127.0.0.1|UPDATE invoices SET paid=? WHERE id=?",
        ),
        ("operation, object, phase FROM cluster_maintenance_progress", "ADD COLUMN|app.invoices|delete only"),
        (
            "kind, digest_text FROM cluster_database_events WHERE object = 'app.no_key'",
            "ddl|CREATE TABLE no_key (a INT)",
        ),
        (
            "object, LEFT(digest_text, 17), other_digest_text = digest_text FROM cluster_database_events WHERE kind = 'deadlock'",
            "app.invoices|update `invoices`|1",
        ),
        ("code, error_count FROM cluster_database_errors WHERE `user` = 'shop'", "1062|1\n1213|1"),
        (
            "DISTINCT message, digest_text FROM cluster_database_log WHERE code = '1062' AND digest_text LIKE '%INTO invoices%'",
            "Duplicate entry '?' for key 'invoices.invoices_code'|INSERT INTO invoices (id, code) VALUES (?, ?)",
        ),
        ("query FROM cluster_slow_query WHERE query LIKE '%AS document%'", "SELECT SLEEP(?), ? AS document"),
        ("plan FROM cluster_statement_plans WHERE digest_text LIKE '%`document`'", "Projection root\n└─TableDual root"),
        ("DISTINCT sample_user FROM cluster_statements_summary WHERE is_monitoring", "unum"),
        ("index_name FROM cluster_index_usage WHERE rows_read = 0 AND NOT is_unique", "orders_unused"),
        ("number >= 4 FROM cluster_status WHERE name = 'Threads_connected'", "1"),
    ] {
        monitor.expect(&format!("SELECT {sql}"), expected).await;
    }
    server.run("SET GLOBAL `max_connections` = 4").await?;
    monitor.expect(&format!("SELECT node_id FROM ({}) r", monitor.rule("connections_near_limit").await?), "a").await;
    assert_absent(&monitor.cluster, &[MARKER]).await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn statement_totals_keep_accumulating_across_tidb_summary_windows() -> anyhow::Result<()> {
    let Some(server) = Server::start().await? else { return Ok(()) };
    server.stage_window("1-before").await?;
    let monitor = Monitor::of(&server, "plans = true").await?;
    monitor.expect(EXECUTIONS, "20").await;
    monitor.client.query("CREATE SAMPLE").await?;
    for (state, total) in [("2-after-idle", "27"), ("3-after", "32"), ("4-second-plan", "34")] {
        server.stage_window(state).await?;
        monitor.expect(EXECUTIONS, total).await;
    }
    monitor.client.query("CREATE SAMPLE").await?;
    let increases = "SELECT SUM(exec_count), COUNT(DISTINCT plan_digest) \
        FROM deltas('statements_summary', NOW() - INTERVAL 1 HOUR, NOW(6)) \
        WHERE digest_text LIKE 'select `note`%' AND delta_kind <> 'unknown'";
    // Unlike the mock, a real server may start to report the statement's CPU time. That first value has no baseline,
    // which makes the row a lower bound.
    let cpu = monitor.text(&EXECUTIONS.replace("exec_count", "sum_cpu_time")).await;
    let exact = if cpu == "NULL" { " AND NOT is_lower_bound" } else { "" };
    monitor.expect(&format!("{increases}{exact}"), "14|2").await;
    monitor.expect("SELECT number >= 14, kind FROM cluster_status WHERE name = 'Questions'", "1|counter").await;
    let plans = "SELECT is_current, plan LIKE '%IndexRangeScan(Build) cop[tikv] table:orders, index:orders_unused\n%' \
        FROM cluster_statement_plans WHERE digest_text LIKE 'select `note`%'";
    monitor.expect(plans, "false|1\ntrue|0").await;
    drop(monitor);
    Monitor::of(&server, "").await?.expect(EXECUTIONS, "34").await;
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn set_config_respects_the_scope_of_each_variable() -> anyhow::Result<()> {
    let Some(server) = Server::start().await? else { return Ok(()) };
    let monitor = Monitor::of(&server, "").await?;
    let info = "SELECT instance, status_address, git_hash FROM information_schema.cluster_info WHERE type = 'tidb'";
    let hash = server.value("SELECT GIT_HASH FROM information_schema.CLUSTER_INFO WHERE TYPE = 'tidb'").await?;
    monitor.expect(info, &format!("127.0.0.1:{}|127.0.0.1:{}|{hash}", server.port, server.status_port)).await;
    let before = monitor.sample().await?;
    for (change, parts) in [
        ("tidb_index_lookup_size = 1 CANARY 1", &["a canary would change them all"][..]),
        ("tidb_index_lookup_size = 12345", &["applied", "all servers of the cluster"]),
        ("innodb_buffer_pool_size = 8GiB", &["rejected", "TiDB ignores"]),
        ("tidb_txn_mode = 'sideways'", &["rejected", "can't be set to the value of 'sideways'"]),
        ("instance.max_connections = 12", &["rejected", "set max_connections"]),
        ("log.level = 'warn'", &["applied"]),
        ("`pessimistic-txn.deadlock-history-capacity` = 30", &["applied", "will be lost"]),
        ("`pessimistic-txn.deadlock-history-collect-retryable` = true", &["applied"]),
        ("`transaction-summary.transaction-summary-capacity` = 300", &["applied"]),
        ("`transaction-summary.transaction-id-digest-min-duration` = 2000", &["applied"]),
        ("log.level = 'loud'", &["rejected", "unrecognized level"]),
        // This change is last, because the report lists only the latest ones.
        ("tidb_slow_log_threshold = 31000", &["applied"]),
    ] {
        monitor.assert_mentions(&format!("SET CONFIG '127.0.0.1:{}' {change} WAIT 20s", server.port), parts).await;
    }
    let lost =
        "SELECT source FROM cluster_sources WHERE message LIKE 'changes to tidb_slow_log_threshold will be lost%'";
    monitor.expect(lost, "mysql").await;
    let values = "SELECT `key`, value, IF(dynamic, 1, 0) FROM cluster_config WHERE node_id = 'a' \
        AND `key` IN ('innodb_buffer_pool_size', 'log.level', 'tidb_index_lookup_size', 'tidb_slow_log_threshold')";
    let expected = "innodb_buffer_pool_size|134217728|0\nlog.level|warn|1\ntidb_index_lookup_size|12345|1\ntidb_slow_log_threshold|31000|1";
    monitor.expect(values, expected).await;
    monitor.expect("SELECT value FROM cluster_config WHERE `key` = 'instance.tidb_slow_log_threshold'", "31000").await;
    let report = monitor.report(&before, &monitor.sample().await?)?;
    let changes = report["changes"].as_array().unwrap().iter().map(|change| change["text"].to_string());
    assert_eq!(changes.filter(|text| text.contains("tidb_slow_log_threshold")).count(), 1, "{}", report["changes"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn slow_queries_keep_arriving_when_the_time_zone_is_east_of_the_host() -> anyhow::Result<()> {
    let Some(server) = Server::start().await? else { return Ok(()) };
    let monitor = Monitor::of(&server, "local = false").await?;
    // Run two slow queries, because the agent filters the slow log by time only after it has seen an entry.
    for count in ["1", "2"] {
        server.run_slow_query().await?;
        monitor
            .expect("SELECT COUNT(*) FROM cluster_slow_query WHERE node_id = 'a' AND query LIKE '%AS east%'", count)
            .await;
    }
    if server.is_real {
        server
            .run(&format!(
                "SET GLOBAL tidb_query_log_max_len = 0; SELECT SLEEP(0.4) AS padded, '{}'",
                "a".repeat(4 << 20)
            ))
            .await?;
        // TiDB finds the end of the file's time range in its last entry.
        server.run_slow_query().await?;
        server.run("SET GLOBAL tidb_slow_log_threshold = 60000").await?;
        monitor
            .expect("SELECT COUNT(*) FROM cluster_slow_query WHERE node_id = 'a' AND query LIKE '%AS padded%'", "1")
            .await;
        server.assert_slow_log_is_not_reread().await?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn database_add_lists_every_grant_for_metadata_locks() -> anyhow::Result<()> {
    let Some(server) = Server::start().await? else { return Ok(()) };
    let (cluster, url) = (Cluster::start(1).await?, format!("mysql://bare@127.0.0.1:{}", server.port));
    let file = cluster.dir().join("agent.toml").display().to_string();
    let args = ["database", "add", &url, "--config", &file, "--endpoints", &cluster.member(1).addr];
    let added = run(&binary("unum")?, &args, "")?;
    for object in ["*.*", "mysql.tidb_mdl_view", "mysql.tidb_mdl_info", "mysql.tidb_ddl_job"] {
        assert!(added.stdout.contains(&format!(" ON {object} TO `bare`@`%`;")), "{object}: {added:?}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn discovered_status_port_is_read_with_mutual_tls() -> anyhow::Result<()> {
    if skip_unless(&["openssl", "version"]) {
        return Ok(());
    }
    let Some(server) = Server::with_status_tls().await? else { return Ok(()) };
    let (at, source) = (server.dir.path().display(), sql_source(&server, ""));
    let node = |identity: &str| {
        format!(
            "type = 'tidb_cluster'\nid = 'shop'\ndiscover = true\nstatus_tls = {{ ca = '{at}/ca.pem'{identity} }}\n{source}"
        )
    };
    let state = "SELECT state FROM cluster_sources WHERE kind = 'tidb'";
    Monitor::start(&node(&format!(", cert = '{at}/member.pem', key = '{at}/member.key'")))
        .await?
        .expect(state, "ok")
        .await;
    // The mock closes the connection without a TLS alert.
    let remedy = if server.is_real { "set cert and key" } else { "" };
    Monitor::start(&node("")).await?.expect(&format!("{state} AND message LIKE '%{remedy}%'"), "failing").await;
    Ok(())
}
