//! The cost budget and the periodic login.

use unum_chaos_tests::harness::cluster::until;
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
