//! Presence on real sockets. The simulation covers its timing.

use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, free_address, until};
use unum_chaos_tests::harness::host::{skip, skip_unless, too_few_files};
use unum_chaos_tests::harness::query::{first, reaches, texts};
use unum_client::{Client, Node};

const MEMBERS: &str = "SELECT CONCAT(address, ' ', status) FROM cluster_members";

/// The default.
const TTL: Duration = Duration::from_secs(15);

const FLEET: usize = 500;

fn member(cluster: &Cluster, address: &str) -> Result<Process> {
    let arguments = [cluster.endpoints().join(","), "a".to_owned(), address.to_owned()];
    Process::spawn(&binary("examples/member")?, &arguments, &cluster.dir().join(format!("{address}.log")))
}

async fn until_streams(cluster: &Cluster, count: usize) -> Result<()> {
    let open = || (1..=3).filter_map(|id| cluster.metric(id, "unum_presence_streams")).sum::<f64>();
    until("the presence streams are open", async || (open() == count as f64).then_some(())).await
}

#[tokio::test(flavor = "multi_thread")]
async fn crash_restart_and_stop_show_before_the_ttl() -> Result<()> {
    const SILENCE: &str = "SELECT TIMESTAMPDIFF(SECOND, received_at, status_since) AS s FROM nodes WHERE id = 'a'";
    let cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    let crashing = member(&cluster, "first")?;
    reaches(&client, MEMBERS, &["first up"]).await?;
    until_streams(&cluster, 1).await?;

    crashing.kill()?;
    reaches(&client, MEMBERS, &["first stale"]).await?;
    assert!(first::<u64>(&client, SILENCE, "s").await? < TTL.as_secs());

    let stopping = member(&cluster, "second")?;
    reaches(&client, MEMBERS, &["second up"]).await?;
    assert_eq!(stopping.terminate(WAIT_TIMEOUT)?, Some(0));
    reaches(&client, "SELECT status FROM last_known.members", &["stopped"]).await?;
    let result = client.query(MEMBERS).await?;
    assert_eq!((result.row_count(), result.nodes_total, result.warnings.len()), (0, 0, 0));
    until_streams(&cluster, 0).await
}

/// Returns once all nodes are up.
async fn start_fleet(client: &Client, endpoints: &[String]) -> Result<Vec<Node>> {
    let start = |number: usize| {
        let mut endpoints = endpoints.to_vec();
        let first = number % endpoints.len();
        endpoints.rotate_left(first);
        Node::builder(endpoints, "web", &format!("n{number}")).stop_timeout(Duration::ZERO).start()
    };
    let nodes = (0..FLEET).map(start).collect::<Result<_, _>>()?;
    let up = "SELECT CONCAT(COUNT(*)) FROM nodes WHERE node_type = 'web' AND status = 'up'";
    reaches(client, up, &[&FLEET.to_string()]).await?;
    Ok(nodes)
}

/// Runs a disturbance, and checks that no node's status has changed a TTL later.
async fn check_unnoticed(client: &Client, disturbance: impl Future<Output = Result<()>>) -> Result<()> {
    const STATUSES: &str =
        "SELECT CONCAT_WS(' ', id, status, status_since) FROM nodes WHERE node_type = 'web' ORDER BY 1";
    let before = texts(client, STATUSES).await?;
    disturbance.await?;
    tokio::time::sleep(TTL).await;

    let mut changed = texts(client, STATUSES).await?;
    changed.retain(|status| !before.contains(status));
    ensure!(changed.is_empty(), "{} nodes have changed, such as {}", changed.len(), changed[0]);
    Ok(())
}

fn has_room_for_fleet() -> bool {
    too_few_files(10 * FLEET as u64).inspect(|why| skip(why)).is_none()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn restart_of_haproxy_makes_no_node_stale() -> Result<()> {
    if skip_unless(&["haproxy", "-v"]) || !has_room_for_fleet() {
        return Ok(());
    }
    let (cluster, address) = (Cluster::start(3).await?, free_address()?);
    let servers = String::from_iter((1..=3).map(|id| format!("  server s{id} {}\n", cluster.member(id).addr)));
    let defaults =
        "global\n  maxconn 2000\ndefaults\n  mode tcp\n  timeout connect 5s\n  timeout client 1h\n  timeout server 1h";
    let file = cluster.dir().join("haproxy.cfg");
    std::fs::write(&file, format!("{defaults}\nlisten unum\n  bind {address}\n{servers}"))?;
    let arguments = ["-f".to_owned(), file.display().to_string()];
    let spawn = || Process::spawn(Path::new("haproxy"), &arguments, &cluster.dir().join("haproxy.log"));

    let (client, mut haproxy) = (cluster.client_of_all()?, Some(spawn()?));
    let _nodes = start_fleet(&client, std::slice::from_ref(&address)).await?;
    let restart = async {
        haproxy.take().map_or(Ok(()), Process::kill)?;
        tokio::time::sleep(Duration::from_secs(5)).await;
        haproxy = Some(spawn()?);
        Ok(())
    };
    check_unnoticed(&client, restart).await?;
    until_streams(&cluster, 0).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn killed_or_restarted_replica_makes_no_node_stale() -> Result<()> {
    if !has_room_for_fleet() {
        return Ok(());
    }
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    let _nodes = start_fleet(&client, &cluster.endpoints()).await?;
    until_streams(&cluster, FLEET).await?;

    let leader = cluster.leader(1).await?;
    check_unnoticed(&client, async { cluster.kill(leader) }).await?;
    cluster.spawn(leader)?;
    cluster.wait_until_answers(leader).await?;
    let restart = async {
        let other = leader % 3 + 1;
        assert_eq!(cluster.stop(other)?, Some(0));
        cluster.spawn(other)
    };
    check_unnoticed(&client, restart).await?;
    until_streams(&cluster, FLEET).await
}
