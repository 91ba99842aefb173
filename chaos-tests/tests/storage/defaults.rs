//! Nothing fills a replica's disk or the catalog's quota for good.

use anyhow::Result;
use unum_chaos_tests::counter::{counter, counter_with, publisher, read_counter};
use unum_chaos_tests::harness::assert_fails;
use unum_chaos_tests::harness::cluster::{Cluster, until};
use unum_chaos_tests::harness::host::{Mount, missing, skip};
use unum_chaos_tests::harness::query::{first, reaches};
use unum_client::{Node, Setting};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn replica_whose_log_has_filled_its_disk_recovers_by_itself() -> Result<()> {
    if let Some(why) = missing(true, &["mount"]) {
        skip(&why);
        return Ok(());
    }
    // Less than the retained log fits above the reserve.
    let mut cluster = Cluster::prepare(1, "[storage]\ndisk_reserve_bytes = 167772160\n")?;
    let disk = Mount::tmpfs(&cluster.member(1).data_dir, 200)?;
    cluster.start_all().await?;
    let client = cluster.client(1)?;
    let mut pushing = publisher(&client, "a");
    for value in 1..=1_200 {
        until("the push is accepted", async || pushing.push_whole(counter_with(value, 60_000)).await.ok()).await?;
    }
    let log = cluster.process(1)?.log();
    assert!(log.contains("less than the reserve") && log.contains("disk space recovered"), "{log}");
    assert_eq!(read_counter(&client, "a").await?, 1_200);
    assert_eq!(cluster.stop(1)?, Some(0));
    disk.unmount()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn desired_values_have_a_quota_and_no_copy_for_each_node() -> Result<()> {
    const BYTES: &str = "SELECT bytes FROM catalog_usage WHERE holder = 'catalog'";
    const KEYS: usize = 400;
    const SHARED_KEYS: usize = 25;
    const NODES: usize = 8;
    let cluster = Cluster::start_with(1, "[limits]\ncatalog_bytes_max = 4194304\n").await?;
    let client = cluster.client(1)?;
    let start = |node_type: &str, id: usize, keys: usize| {
        let node = Node::builder(cluster.endpoints(), node_type, &format!("n{id}"));
        (0..keys).fold(node, |node, key| node.setting(&format!("k{key}"), Setting::new(String::new()))).start()
    };
    let set = async |node_type: &str, key: usize| {
        client.query(&format!("SET CONFIG {node_type} k{key} = '{}' WAIT 30s", "x".repeat(4_000))).await
    };

    let mut nodes = vec![start("web", 0, SHARED_KEYS)?];
    nodes[0].push_now().await?;
    for key in 0..SHARED_KEYS {
        set("web", key).await?;
    }
    let before: u64 = first(&client, BYTES, "bytes").await?;
    for id in 1..=NODES {
        nodes.push(start("web", id, SHARED_KEYS)?);
    }
    let applied = "SELECT CAST(COUNT(*) AS CHAR) FROM config_change_nodes WHERE state = 'applied'";
    reaches(&client, applied, &[&((NODES + 1) * SHARED_KEYS).to_string()]).await?;
    // Each node publishes the values that it runs with, which is one copy.
    let per_node = (first::<u64>(&client, BYTES, "bytes").await? - before) as usize / NODES;
    assert!(per_node < SHARED_KEYS * 4_000 * 3 / 2, "{per_node} bytes for each node");

    let idle = start("idle", 0, KEYS)?;
    idle.push_now().await?;
    drop(idle);
    client.query("DROP NODE 'idle/n0'").await?;
    let mut refused = Ok(());
    for key in 0..KEYS {
        refused = set("idle", key).await.map(drop);
        if refused.is_err() {
            break;
        }
    }
    assert_fails(refused, "RESET CONFIG");
    assert_eq!(publisher(&client, "new").push(counter(1)).await?.refused, []);
    Ok(())
}
