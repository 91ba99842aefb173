//! The cost budget and the periodic login.

use std::time::Duration;

use unum_chaos_tests::harness::cluster::{until, until_in};
use unum_chaos_tests::harness::databases::Database;

use super::{Monitor, node, postgres};

/// Gives the agent's role this `pg_hba.conf` method, and makes the agent log in at once.
async fn set_method(server: &Database, monitor: &Monitor, method: &str) -> anyhow::Result<()> {
    let rules = format!("host all unum all {method}\nlocal all all trust\nhost all all all trust\n");
    std::fs::write(server.path("data/pg_hba.conf"), rules)?;
    let before = server.query("SELECT pg_conf_load_time()")?;
    server.query("SELECT pg_reload_conf()")?;
    until("the server has reloaded", async || {
        server.query("SELECT pg_conf_load_time()").ok().filter(|time| *time != before).map(drop)
    })
    .await?;
    monitor.agent.as_ref().unwrap().signal("HUP")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn costly_table_is_slowed_and_rejected_logins_show_while_polls_succeed() -> anyhow::Result<()> {
    let Some((server, url)) = postgres::start(&[]).await? else { return Ok(()) };
    // No query fits this budget.
    let options = "tables = ['status', 'statements_summary']\ncost_budget = 0.0001";
    let mut monitor = Monitor::start(&node("n", &url, options)).await?;
    let costs = "SELECT collector, IF(interval_s = 1, 'regular', 'longer') AS pace, is_slowed \
         FROM cluster_source_costs WHERE collector LIKE 'stat%' AND server_time_s > 0 ORDER BY collector";
    monitor.expect(costs, "statements_summary longer true\nstatus regular false").await;

    let logins = "SELECT state, login_error LIKE '%pg_hba.conf%' AS rejected, \
         login_failing_since IS NOT NULL AS failing FROM cluster_sources";
    set_method(&server, &monitor, "reject").await?;
    monitor.expect(logins, "ok 1 1").await;
    set_method(&server, &monitor, "trust").await?;
    monitor.expect(logins, "ok NULL 0").await;

    let statuses = "SELECT table_name, status FROM information_schema.node_tables \
         WHERE node_id = 'n' AND table_name LIKE 'stat%' ORDER BY table_name";
    monitor.expect(statuses, "statements_summary stale\nstatus up").await;
    monitor.finish()
}

/// Definitions are read once a minute, and the budget takes effect after the second read. Locks make the pass take three.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn budget_does_not_delay_the_first_pass_of_definitions() -> anyhow::Result<()> {
    let Some((server, url)) = postgres::start(&[]).await? else { return Ok(()) };
    let mut locks = Vec::new();
    for table in ["a", "b"] {
        server.query(&format!("CREATE TABLE {table} (id INT DEFAULT 1)"))?;
        let session = server.begin(&format!("BEGIN; LOCK TABLE {table}; SELECT pg_sleep(900)"))?;
        let holder = format!("SELECT pid FROM pg_locks WHERE relation = '{table}'::regclass");
        let holder = until("the table is locked", async || server.query(&holder).ok().filter(|pid| !pid.is_empty()));
        locks.push((session, holder.await?));
    }
    let options = "tables = ['status', 'table_definitions']\ncost_budget = 0.0001";
    let mut monitor = Monitor::start(&node("n", &url, options)).await?;
    let unread = "SELECT COUNT(*) AS n FROM cluster_table_definitions WHERE fingerprint IS NULL";
    monitor.expect(unread, "2").await;
    for ((_session, holder), left) in locks.into_iter().zip(["1", "0"]) {
        server.query(&format!("SELECT pg_terminate_backend({holder})"))?;
        let is_read = async || (monitor.text(unread).await == left).then_some(());
        until_in(Duration::from_secs(90), &format!("{left} tables are unread"), is_read).await?;
        let is_slowed = "SELECT is_slowed FROM cluster_source_costs WHERE collector = 'table_definitions'";
        monitor.expect(is_slowed, "true").await;
    }
    monitor.finish()
}
