//! Servers on which only the agent runs statements.

use anyhow::{Context, ensure};
use serde_json::Value as Json;
use unum_chaos_tests::harness::cluster::{binary, run, until};
use unum_chaos_tests::harness::databases::{Database, Kind};
use unum_chaos_tests::harness::query::{first, last_change};
use unum_chaos_tests::harness::rollouts::{sample_quickly, until_sampled, until_state};

use super::{Monitor, node};

/// The agent logs in as the administrator, so no server can tell its statements from others by their user.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn report_console_and_guard_see_no_application_on_idle_servers() -> anyhow::Result<()> {
    let (Some(redis), Some(postgres), Some(mysql)) = tokio::try_join!(
        Database::start_current(Kind::Redis, &[]),
        Database::start_current(Kind::Postgres, &[]),
        Database::start_current(Kind::Mysql, &[]),
    )?
    else {
        return Ok(());
    };
    for sql in ["CREATE EXTENSION pg_stat_statements", "CREATE DATABASE a", "CREATE DATABASE b"] {
        postgres.query(sql)?;
    }
    // The agent's own visits to other databases are too short to be sampled reliably.
    let _visit = postgres.begin_in("a", "SET application_name = 'unum agent'; SELECT pg_sleep(600)")?;
    let visits = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    until("the visit runs", async || postgres.query(visits).ok().filter(|row| row == "1")).await?;

    let nodes = node("redis", &format!("redis://127.0.0.1:{}", redis.port), "")
        + &node("postgres", &format!("postgres://postgres@127.0.0.1:{}/postgres", postgres.port), "")
        + &node("mysql", &format!("mysql://root@127.0.0.1:{}", mysql.port), "");
    let mut monitor = Monitor::start(&nodes).await?;
    for table in ["cluster_config", "cluster_statements_summary"] {
        monitor.expect(&format!("SELECT COUNT(DISTINCT node_id) AS n FROM {table} WHERE node_type = 'db'"), "3").await;
    }
    sample_quickly(&monitor.client, &[]).await?;
    until_sampled(&monitor.client, 3).await?;
    let from: String = first(&monitor.client, "CREATE SAMPLE", "sampled_at").await?;
    until_sampled(&monitor.client, 4).await?;

    // The sources and conditions of the console's statement ranking and load chart.
    for (function, arguments) in [("totals", ", digest_text"), ("node_totals", "")] {
        let sql = format!(
            "SELECT COUNT(DISTINCT node_id) AS busy, \
               GROUP_CONCAT(IF(IS_APPLICATION(is_top_level, is_monitoring{arguments}), node_id, NULL)) AS application \
             FROM {function}('statements_summary', '{from}', NOW()) WHERE node_type = 'db' AND exec_count > 0"
        );
        monitor.expect(&sql, "3 NULL").await;
    }
    monitor.expect("SELECT digest_text FROM cluster_session_activity WHERE application = 'unum agent'", "").await;

    let (endpoints, from) = (monitor.cluster.endpoints().join(","), from + "Z");
    let args = ["report", "--endpoints", &endpoints, "--from", &from, "--to", "now", "--format", "json"];
    let finished = run(&binary("unum")?, &args, "")?;
    ensure!(finished.code == Some(0), "{}", finished.stderr);
    let report: Json = serde_json::from_str(&finished.stdout)?;
    let rows = |id: &str| {
        let mut tables = report["sections"].as_array()?.iter().filter_map(|one| one["tables"].as_array()).flatten();
        tables.find(|table| table["id"] == id)?["rows"].as_array().cloned()
    };
    assert_eq!(rows("statement_totals").context("no totals")?.len(), 3);
    assert_eq!(rows("top_statements"), Some(Vec::new()));

    let mut changes = Vec::new();
    for setting in ["'redis' hz = 11", "'postgres' work_mem = '5MB'", "'mysql' max_connections = 200"] {
        monitor.client.query(&format!("SET CONFIG {setting} ROLLOUT 100% BAKE 6s")).await?;
        changes.push(last_change(&monitor.client).await?);
    }
    for change in changes {
        let state = until_state(&monitor.client, change, &["untested"]).await?;
        assert!(state.starts_with("untested at stage 1: the changed nodes are idle"), "{state}");
    }
    monitor.finish()
}
