//! Redis and Valkey.

use unum_chaos_tests::harness::databases::{Database, Kind};

use super::{Monitor, node};

#[tokio::test(flavor = "multi_thread")]
async fn values_and_a_dead_replica() -> anyhow::Result<()> {
    let Some(server) = Database::start_current(Kind::Redis, &["--repl-diskless-sync-delay", "0"]).await? else {
        return Ok(());
    };
    server.ask("ACL SETUSER unum on >hush +info +client|list +slowlog|get +config|get +config|set +config|rewrite")?;
    server.ask("MSET a 1 b 2")?;
    let mut replica = server.replica().await?;
    let command = "[[node.source]]\nkind = 'command'\ntable = 'other'\ncommand = 'echo a=1 b=2'\ninterval = '1s'";
    let nodes = node("n", &format!("redis://unum:hush@127.0.0.1:{}", server.port), "")
        + &node("r", &format!("redis://127.0.0.1:{}", replica.port), command);
    let mut monitor = Monitor::start(&nodes).await?;
    monitor
        .expect("SELECT number FROM cluster_status WHERE node_id = 'r' AND name = 'db0.keys'", &server.ask("DBSIZE")?)
        .await;
    monitor
        .expect_secrets("'masterauth', 'primaryauth', 'requirepass', 'tls-client-key-file-pass', 'tls-key-file-pass'")
        .await;
    monitor.client.query("SET CONFIG 'n' lazyfree-lazy-expire = false").await?;
    monitor.expect("SELECT state FROM config_change_nodes", "applied").await;
    let idle = "SELECT lag_s FROM cluster_replication r JOIN cluster_status s ON s.node_id = r.node_id \
        WHERE name = 'master_last_io_seconds_ago' AND number > 1";
    monitor.expect(idle, "0").await;

    let own = "SELECT r.status, is_running, n.status AS node, o.status AS other FROM cluster_replication r, nodes n, cluster_other o \
        WHERE r.node_id = 'r' AND n.id = 'r'";
    monitor.expect(own, "up true up up").await;
    replica.kill()?;
    monitor.expect(own, "stale true stale up").await;
    let result = monitor.client.query("SELECT role FROM cluster_replication").await?;
    replica.serve(&["--replicaof", "127.0.0.1", &server.port.to_string()]).await?;
    monitor.expect(own, "up true up up").await;
    monitor.finish()?;
    assert!(result.nodes_up < result.nodes_total);
    assert!(result.warnings.concat().contains("db/r"), "{:?}", result.warnings);
    assert_eq!(server.ask("ACL LOG")?, "");
    Ok(())
}
