//! A collector follows its fleet, and only some users can read it.

use anyhow::Result;
use unum_chaos_tests::harness::assert_denied;
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary};
use unum_chaos_tests::harness::databases::Kind;
use unum_chaos_tests::harness::query::reaches;

use super::{OPT_IN, create, entry, server};
use crate::databases::Monitor;

const STATES: &str = "SELECT node_id, state FROM inspection.collector_nodes ORDER BY 1";
const ROWS: &str = "SELECT node_id, n, status FROM cluster_c ORDER BY 1";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn collector_follows_a_leader_kill_a_restart_a_new_node_and_a_promotion() -> Result<()> {
    for (kind, flags, promotion) in [
        (Kind::Postgres, &[][..], "SELECT pg_promote()"),
        (Kind::Mariadb, &["--log-bin", "--server-id=1"], "STOP SLAVE; RESET SLAVE ALL"),
        (Kind::Mysql, &["--gtid-mode=ON", "--enforce-gtid-consistency"], "STOP REPLICA; RESET REPLICA ALL"),
    ] {
        let Some(primary) = server(kind, flags).await? else { return Ok(()) };
        let replica = primary.replica().await?;
        let (first, second) = (entry("a", kind, &primary, OPT_IN), entry("b", kind, &replica, OPT_IN));
        let mut monitor = Monitor::attach(Cluster::start(3).await?, &(entry("off", kind, &primary, "") + &first))?;
        monitor.client = monitor.cluster.client_of_all()?;
        monitor.expect("SELECT COUNT(capabilities) FROM cluster_sources", "2").await;
        let statement = create("PRIMARY ONLY EVERY '10s'", "SELECT n FROM shop.t") + " '5s'";
        let finished = monitor.cluster.unum(&["sql", "-e", &statement])?;
        assert!(
            finished.code == Some(1) && finished.stderr.contains("1 of 2 nodes (db/off: not allowed)"),
            "{finished:?}"
        );
        assert_eq!(monitor.text(ROWS).await, "a 1 up");

        let leader = monitor.cluster.leader(1).await?;
        monitor.cluster.kill(leader)?;
        primary.query("UPDATE shop.t SET n = 2")?;
        monitor.expect(ROWS, "a 2 up").await;
        monitor.restart(&(first + &second))?;
        monitor.expect(STATES, "a ok\nb skipped\noff down").await;
        replica.query(promotion)?;
        monitor.expect(ROWS, "a 2 up\nb 2 up").await;

        monitor.restart(&(entry("a", kind, &primary, "") + &second))?;
        monitor.expect(STATES, "a not allowed\nb ok\noff down").await;
        monitor.expect(ROWS, "a 2 stale\nb 2 up").await;
        monitor.client.query("DROP COLLECTOR c").await?;
        monitor.expect("SELECT collector FROM cluster_collector_runs WHERE node_id = 'b'", "").await;
        monitor.expect("SHOW TABLES LIKE 'cluster_c'", "").await;
        monitor.finish()?;
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn node_without_a_result_is_reported_and_resolves_no_finding() -> Result<()> {
    let Some(database) = server(Kind::Postgres, &[]).await? else { return Ok(()) };
    database.query("CREATE ROLE stranger LOGIN")?;
    let nodes = [("a", OPT_IN), ("b", "collector = { user = 'stranger' }"), ("off", "")];
    let mut monitor =
        Monitor::start(&nodes.map(|(id, more)| entry(id, Kind::Postgres, &database, more)).concat()).await?;
    monitor.expect("SELECT COUNT(capabilities) FROM cluster_sources", "3").await;
    let rule = "CREATE RULE r SEVERITY WARNING AS SELECT node_type, node_id, 'n' AS item, n AS value, 0 AS reference FROM cluster_c";
    for sql in [&create("", "SELECT 1 AS n"), rule, "CREATE SAMPLE"] {
        monitor.client.query(sql).await?;
    }
    let findings = "SELECT node_id, state FROM inspection.findings WHERE rule = 'r' ORDER BY 1";
    monitor.expect(findings, "a firing\nb firing").await;

    for sql in [&create("", "SELECT n FROM shop.t"), "CREATE SAMPLE"] {
        monitor.client.query(sql).await?;
    }
    monitor.expect(findings, "a firing\nb unknown").await;
    assert!(monitor.text("DROP TABLE cluster_c").await.contains("use DROP COLLECTOR"));
    for sql in [ROWS, "SELECT n FROM cluster_c RIGHT JOIN cluster_sources USING (node_id)"] {
        let result = monitor.client.query(sql).await?;
        assert_eq!((result.nodes_up, result.nodes_total, result.warnings.len()), (1, 3, 2), "{:?}", result.warnings);
        for (warning, node) in result.warnings.iter().zip(["db/b", "db/off"]) {
            assert!(warning.contains(&format!("no result from node {node}")), "{warning}");
        }
    }
    monitor.finish()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn reader_sees_no_result_now_or_in_history() -> Result<()> {
    let Some(database) = server(Kind::Postgres, &[]).await? else { return Ok(()) };
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let (dir, root) = (cluster.dir(), cluster.client(1)?);
    let file = dir.join("agent.toml").display().to_string();
    let source = entry("n", Kind::Postgres, &database, OPT_IN);
    std::fs::write(
        &file,
        format!("endpoints = {:?}\nstate_dir = {:?}\n{source}", cluster.endpoints(), dir.join("state")),
    )?;
    let certs = authority.issue("node/db/n")?.display().to_string();
    let arguments = ["agent".into(), "--config".into(), file, "--certs".into(), certs];
    let _agent = Process::spawn(&binary("unum")?, &arguments, &dir.join("agent.log"))?;
    reaches(&root, "SELECT capabilities FROM cluster_sources", &["collectors"]).await?;
    let creation = create("", "SELECT 'private' AS a");
    for sql in ["CREATE USER ann", "GRANT reader TO ann", &creation, "CREATE SAMPLE"] {
        root.query(sql).await?;
    }
    reaches(&root, "SELECT a FROM cluster_c", &["private"]).await?;

    let reader = cluster.client_as(authority.certificates("user/ann")?)?;
    assert_denied(&creation, reader.query(&creation).await);
    for table in ["cluster_c", "cluster_collector_runs", "inspection.collectors", "inspection.collector_nodes"] {
        assert_denied(table, reader.query(&format!("SELECT * FROM {table}")).await);
    }
    root.query("DROP COLLECTOR c").await?;
    let past = "SELECT DISTINCT a FROM history.c";
    for sql in [past, "SELECT a FROM cluster_c AS OF TIMESTAMP NOW(6)"] {
        assert_denied(sql, reader.query(sql).await);
    }
    root.query("GRANT SELECT ON cluster_c TO ann").await?;
    reaches(&reader, past, &["private"]).await?;
    let audited = "SELECT DISTINCT user FROM cluster_audit_log WHERE statement LIKE 'DROP COLLECTOR%'";
    reaches(&root, audited, &["root"]).await
}
