//! Clients and operator commands that know a cluster only by the address of a load balancer.
//!
//! The members' own addresses are reachable here. `operations/kubernetes.rs` covers a host from which they are not.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use anyhow::ensure;
use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Cluster, binary, until};
use unum_chaos_tests::harness::proxy;
use unum_chaos_tests::harness::query::{first, reaches};
use unum_chaos_tests::harness::release::{connection_flags, succeed};
use unum_client::{Client, Node, Setting};

/// Counts its rounds, and returns only if a call fails.
async fn push_and_read(client: Client, rounds: Arc<AtomicI64>) -> anyhow::Result<()> {
    let mut node = publisher(&client, "proxied");
    loop {
        let value = rounds.load(Ordering::Relaxed) + 1;
        node.push(counter(value)).await?;
        let read = read_counter(&client, "proxied").await?;
        ensure!(read == value, "read {read} after pushing {value}");
        rounds.store(value, Ordering::Relaxed);
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn client_fails_no_call_during_a_rolling_restart() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    let address = proxy::balance(cluster.endpoints()).await?;
    let client = Client::builder([address]).timeout(Duration::from_secs(30)).build()?;
    let rounds = Arc::new(AtomicI64::new(0));
    let calls = tokio::spawn(push_and_read(client, Arc::clone(&rounds)));
    for id in 1..=3 {
        assert_eq!(cluster.stop(id)?, Some(0));
        let before = rounds.load(Ordering::Relaxed);
        let has_progressed =
            async || (calls.is_finished() || rounds.load(Ordering::Relaxed) > before + 1).then_some(());
        until("the client has made more calls", has_progressed).await?;
        cluster.spawn(id)?;
        cluster.wait_until_answers(id).await?;
    }
    if calls.is_finished() {
        return calls.await?;
    }
    calls.abort();
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn node_stays_up_and_gets_settings_when_its_replica_freezes() -> anyhow::Result<()> {
    const STATUS: &str = "SELECT CONCAT(status, ' since ', status_since) AS s FROM nodes WHERE id = 'a'";
    let cluster = Cluster::start(3).await?;
    cluster.make_leader(2).await?;
    // The first connection goes to replica 1.
    let address = proxy::balance(cluster.endpoints()).await?;
    let (client, workers) = (cluster.client(2)?, Setting::new(4_u32));
    let node = Node::builder([address], "test", "a").interval(Duration::from_secs(2));
    let _node = node.setting("workers", workers.clone()).start()?;
    reaches(&client, "SELECT value FROM cluster_config WHERE node_id = 'a'", &["4"]).await?;
    client.query("SET CONFIG test workers = 5 WAIT 30s").await?;
    let before: String = first(&client, STATUS, "s").await?;

    cluster.signal(1, "STOP")?;
    client.query("SET CONFIG test workers = 6").await?;
    until("the node has the value", async || (workers.get() == 6).then_some(())).await?;
    assert_eq!(first::<String>(&client, STATUS, "s").await?, before);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn operator_commands_succeed() -> anyhow::Result<()> {
    let (cluster, _authority) = Cluster::start_secured(3).await?;
    let address = proxy::balance(cluster.endpoints()).await?;
    let mut flags = connection_flags(&cluster)?;
    flags[0] = format!("--endpoints={address}");
    let unum = |words: &[&str]| -> anyhow::Result<String> {
        let args: Vec<String> = words.iter().map(|word| (*word).to_owned()).chain(flags.iter().cloned()).collect();
        succeed(&binary("unum")?, &args)
    };
    let path = |name: &str| cluster.dir().join(name).display().to_string();

    let report = until("the cluster is healthy", async || unum(&["doctor"]).ok()).await?;
    assert!(report.contains("voters: 3"), "{report}");
    unum(&["sql", "-e", "CREATE SAMPLE"])?;
    assert!(unum(&["status"])?.starts_with(&address));
    assert!(unum(&["member", "list"])?.contains(&cluster.member(3).peer_addr));
    assert!(unum(&["upgrade", "status"])?.contains("no upgrade is in progress"));
    assert!(unum(&["backup", "save", &path("backup")])?.contains("state hash"));
    assert!(unum(&["history", "export", &path("export")])?.contains("exported to"));
    // All members are on this host, so the token has no better address than the load balancer's.
    assert!(unum(&["token", "create", "--host", "db1"])?.trim_end().ends_with(&format!("@{address}")));
    let advertised = unum(&["token", "create", "--host", "db1", "--advertise", "unum.test:7400"])?;
    assert!(advertised.trim_end().ends_with("@unum.test:7400"));
    assert!(unum(&["leader", "transfer"])?.contains("is the leader"));
    Ok(())
}
