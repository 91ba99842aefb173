//! Events, drift, the report and the cost, at the agent's real pace.
//!
//! `UNUM_ZABBIX` is the directory into which `dpkg-deb -x` has extracted Debian's `zabbix-server-pgsql` and
//! `zabbix-server-mysql`.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use unum_chaos_tests::harness::cluster::{binary, run, until_in};
use unum_chaos_tests::harness::databases::Kind;
use unum_chaos_tests::harness::host::{print_line, skip};

use super::{Server, TABLES, cases};
use crate::databases::{Monitor, node};

const OPTIONS: &str = "cost_budget = 100";
const DRIFT: &str = "SELECT node_id, table_name, object, reason FROM inspection.schema_drift ORDER BY 1, 2, 3";
const EVENTS: &str = "SELECT message FROM cluster_database_events WHERE kind = 'ddl' ORDER BY object";

/// Like [`Monitor::expect`], but long enough for the agent's next reads.
async fn wait_for(monitor: &Monitor, sql: &str, expected: &str) -> Result<()> {
    let waited =
        until_in(Duration::from_secs(150), sql, async || (monitor.text(sql).await == expected).then_some(())).await;
    let found = monitor.text(sql).await;
    waited.with_context(|| format!("returned {found:?}, expected {expected:?}"))
}

/// Waits until a collector of node `a` has run `count` more times.
async fn wait_for_runs(monitor: &Monitor, collector: &str, count: u64) -> Result<()> {
    let from = format!("FROM cluster_source_costs WHERE node_id = 'a' AND collector = '{collector}'");
    let runs: u64 = monitor.text(&format!("SELECT runs {from}")).await.parse()?;
    wait_for(monitor, &format!("SELECT runs >= {} AS has_run {from}", runs + count), "1").await
}

async fn wait_for_definitions(monitor: &Monitor, nodes: usize) -> Result<()> {
    let sql = "SELECT COUNT(DISTINCT node_id) AS nodes, COUNT(*) - COUNT(fingerprint) AS unread FROM cluster_table_definitions";
    wait_for(monitor, sql, &format!("{nodes} 0")).await
}

async fn only_ddl_gives_events_and_drift(kind: Kind) -> Result<()> {
    let package = if kind == Kind::Postgres { "pgsql" } else { "mysql" };
    let root = std::env::var("UNUM_ZABBIX").unwrap_or_default();
    let path = format!("{root}/usr/share/zabbix-server-{package}/schema.sql.gz");
    if !Path::new(&path).exists() {
        skip(&format!("{path} is missing; set UNUM_ZABBIX"));
        return Ok(());
    }
    let schema = run(Path::new("zcat"), &[path.as_str()], "")?.stdout;
    let (Some(a), Some(b)) = (Server::start(kind, &[]).await?, Server::start(kind, &[]).await?) else { return Ok(()) };
    a.run(&schema)?;
    a.create_tables().await?;
    b.run(&schema)?;
    b.create_tables().await?;
    let original = cases(kind).iter().map(|[table, ..]| a.dump(Some(table.as_str()))).collect::<Result<Vec<_>>>()?;
    // `b` is monitored twice, which makes it the majority.
    let nodes = [node("a", &a.url, OPTIONS), node("b", &b.url, OPTIONS), node("c", &b.url, OPTIONS)].concat();
    let nodes = nodes.replace("[[node]]\n", "[[node]]\nlabels = { schema_group = 'g' }\n");
    let mut monitor = Monitor::start(&nodes).await?;
    wait_for_definitions(&monitor, 3).await?;
    monitor.expect("SELECT COUNT(*) > 450 AS has_zabbix FROM cluster_table_definitions", "1").await;

    // This ends before the next read, which would otherwise see a dropped table.
    b.run(&b.dump(None)?)?;
    let (analyze, lock, revoke) = match kind {
        Kind::Postgres => {
            ("ANALYZE", "BEGIN; LOCK TABLE users; SELECT pg_sleep(900)", "REVOKE CONNECT ON DATABASE app FROM PUBLIC")
        }
        _ => (
            "ANALYZE TABLE c00",
            "LOCK TABLES app.users WRITE; SELECT SLEEP(900)",
            "REVOKE REFERENCES ON app.* FROM unum",
        ),
    };
    b.run(&format!("INSERT INTO c00 (id) VALUES (1); {analyze}"))?;
    let _lock = if kind == Kind::Postgres { b.database.begin_in("app", lock)? } else { b.database.begin(lock)? };

    a.change_tables()?;
    let schema = if kind == Kind::Postgres { "app.public" } else { "app" };
    let (mut events, mut drift) = (Vec::new(), Vec::new());
    for ([table, sql, object, verb], dumped) in cases(kind).into_iter().zip(original) {
        ensure!(a.dump(Some(table.as_str()))? != dumped, "the dump does not show {sql}");
        events.push(format!("The {object} of table {schema}.{table} was {verb}"));
        let reason = match verb.as_str() {
            "added" => "extra",
            "dropped" => "missing",
            _ => "different",
        };
        drift.push(format!("a {table} {object} {reason}"));
    }
    wait_for_runs(&monitor, TABLES[1], 2).await?;
    monitor.expect(EVENTS, &events.join("\n")).await;
    monitor.expect(DRIFT, &drift.join("\n")).await;

    // A new agent starts without events.
    monitor.restart(&nodes)?;
    monitor.expect(EVENTS, "").await;
    wait_for(&monitor, DRIFT, &drift.join("\n")).await?;

    a.run(revoke)?;
    wait_for(&monitor, "SELECT COUNT(*) AS n FROM cluster_table_definitions WHERE node_id = 'a'", "0").await?;
    wait_for_runs(&monitor, "status", 2).await?;
    monitor.expect(EVENTS, "").await;
    monitor.expect(DRIFT, "").await;
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn only_ddl_gives_events_and_drift_on_postgres() -> Result<()> {
    only_ddl_gives_events_and_drift(Kind::Postgres).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn only_ddl_gives_events_and_drift_on_mariadb() -> Result<()> {
    only_ddl_gives_events_and_drift(Kind::Mariadb).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn only_ddl_gives_events_and_drift_on_mysql() -> Result<()> {
    only_ddl_gives_events_and_drift(Kind::Mysql).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn drift_names_an_index_that_a_replica_lost_before_its_agent_started() -> Result<()> {
    let Some(primary) = Server::start(Kind::Mariadb, &["--log-bin", "--server-id=1"]).await? else { return Ok(()) };
    primary.create_tables().await?;
    let database = primary.database.replica().await?;
    let replica =
        Server { kind: Kind::Mariadb, url: format!("mysql://unum:hush@127.0.0.1:{}", database.port), database };
    replica.wait_for("SELECT DISTINCT 1 FROM information_schema.STATISTICS WHERE INDEX_NAME = 'c11_i'").await?;
    replica.run("DROP INDEX c00_i ON c00")?;
    let mut monitor =
        Monitor::start(&[node("a", &primary.url, OPTIONS), node("b", &replica.url, OPTIONS)].concat()).await?;
    monitor.expect(DRIFT, "b c00 index c00_i missing").await;
    replica.run(&monitor.text("SELECT expected FROM inspection.schema_drift").await)?;
    assert_eq!(replica.dump(Some("c00"))?, primary.dump(Some("c00"))?);
    monitor.finish()
}

/// Takes a sample that has all statements so far, and returns its time.
async fn sample(monitor: &Monitor) -> Result<String> {
    wait_for_runs(monitor, "statements_summary", 2).await?;
    let result = monitor.client.query("CREATE SAMPLE").await?;
    let time: String = result.rows().next().context("CREATE SAMPLE returned no row")?.get("sampled_at")?;
    Ok(time + "Z")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn statement_of_the_report_restores_the_fingerprint() -> Result<()> {
    let Some(server) = Server::start(Kind::Mariadb, &[]).await? else { return Ok(()) };
    server.create_tables().await?;
    server.run("INSERT INTO c00 (id, a, b) SELECT seq, seq, seq FROM seq_1_to_300000")?;
    let monitor = Monitor::start(&node("a", &server.url, OPTIONS)).await?;
    wait_for_definitions(&monitor, 1).await?;
    let fingerprint = "SELECT fingerprint FROM cluster_table_definitions WHERE table_name = 'c00'";
    let (original, load) = (monitor.text(fingerprint).await, "SELECT SUM(b) FROM c00 WHERE a = 7;".repeat(200));
    let mut from = String::new();
    for _ in 0..4 {
        server.run(&load)?;
        from = sample(&monitor).await?;
    }
    server.run("DROP INDEX c00_i ON c00")?;
    until_in(Duration::from_secs(150), "the agent sees the change", async || {
        server.run(&load).unwrap();
        (monitor.text(fingerprint).await != original).then_some(())
    })
    .await?;
    let (to, endpoints) = (sample(&monitor).await?, monitor.cluster.endpoints().join(","));
    let args = ["report", "--endpoints", &endpoints, "--from", &from, "--to", &to, "--format", "json"];
    let output = run(&binary("unum")?, &args, "")?;
    ensure!(output.code == Some(0), "{}", output.stderr);
    let report: serde_json::Value = serde_json::from_str(&output.stdout)?;
    let finding = report["findings"].as_array().unwrap().iter().find(|one| one["cause"]["id"] == "index_removed");
    let statement = finding.and_then(|one| one["next_steps"][0]["sql"].as_str());
    server.run(statement.with_context(|| format!("{:#}", report["findings"]))?)?;
    wait_for(&monitor, fingerprint, &original).await
}

/// The CPU time of a server's process and of its children that have ended.
fn cpu_s(server: &Server) -> Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{}/stat", server.database.process_id().unwrap()))?;
    let ticks = stat.rsplit(") ").next().unwrap().split(' ').skip(11).take(4);
    Ok(ticks.map(|ticks| ticks.parse::<f64>().unwrap()).sum::<f64>() / 100.0)
}

/// Measures an hour of definitions: one full read and 59 probes. That excludes the scans of `table_sizes`, which are
/// MySQL's probes, but run anyway.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn unchanged_tables_cost_under_three_thousandths_of_a_core() -> Result<()> {
    for kind in [Kind::Postgres, Kind::Mariadb, Kind::Mysql] {
        let Some(mut server) = Server::start(kind, &[]).await? else { return Ok(()) };
        // Visits to other databases are rate-limited.
        server.url = server.url.replace("/postgres", "/app");
        let create =
            |at: u32| format!("CREATE TABLE t{at} (id INT PRIMARY KEY, a INT UNIQUE, s VARCHAR(9) DEFAULT 'x');");
        server.run(&(0..5_000).map(create).collect::<Vec<_>>().join("\n"))?;
        let closed = match kind {
            Kind::Postgres => "SELECT 1 FROM pg_stat_activity WHERE usename = 'unum' HAVING count(*) = 0",
            _ => "SELECT COUNT(*) = 0 FROM information_schema.PROCESSLIST WHERE USER = 'unum'",
        };
        let count = server.reader()?.read().await?.len();
        ensure!(count >= 5_000, "{kind:?}: only {count} definitions");
        server.wait_for(closed).await?;
        let mut costs_s = Vec::new();
        for polls in [0, 60] {
            let (reader, before_s) = (server.reader()?, cpu_s(&server)?);
            reader.poll(&TABLES[..1]).await;
            for _ in 0..polls {
                reader.poll(&TABLES[1..]).await;
            }
            drop(reader);
            server.wait_for(closed).await?;
            costs_s.push(cpu_s(&server)? - before_s);
        }
        let percent = (costs_s[1] - costs_s[0]) / 3600.0 * 100.0;
        print_line(&format!(
            "{kind:?}: {percent:.3}% of a core; CPU seconds without and with definitions: {costs_s:?}"
        ));
        ensure!(percent < 0.3, "{kind:?} exceeds the limit");
    }
    Ok(())
}
