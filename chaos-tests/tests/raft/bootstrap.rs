//! Tests of cluster bootstrap, an explicit one-time operation.

use std::io::Read;
use std::time::Duration;

use unum_chaos_tests::counter::{counter, publisher, read_counter};
use unum_chaos_tests::faults::membership;
use unum_chaos_tests::harness::cluster::{Cluster, Process, Setup, binary, until};
use unum_client::Error;

/// Waits until a replica is running and awaiting bootstrap.
async fn until_waits(cluster: &Cluster, id: u64) -> anyhow::Result<()> {
    let waits =
        async || cluster.http_get(id, "/readyz").ok().filter(|ready| ready.text().contains("run `unum init` once"));
    let ready = until("the replica waits for bootstrap", waits).await?;
    assert_eq!(ready.status, 503, "{ready}");
    let query = cluster.http_get(id, "/v1/query")?;
    assert!(query.status == 503 && query.text().contains("run `unum init` once"), "{query}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn cluster_bootstraps_once_and_late_initial_members_join() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(3, "")?;
    cluster.spawn(1)?;
    until_waits(&cluster, 1).await?;
    assert_eq!(cluster.http_get(1, "/livez")?.status, 200);
    let alone = cluster.unum(&["init", "--timeout", "3s"])?;
    assert!(alone.code == Some(5) && alone.stderr.contains("but reached only replica 1 ("), "{alone:?}");
    assert!(alone.stderr.contains("start the others"), "{alone:?}");
    let asked = cluster.unum(&["sql", "--timeout", "3s", "-e", "SELECT 1"])?;
    assert!(asked.code == Some(5) && asked.stderr.contains("run `unum init` once"), "{asked:?}");
    let mut of_mysql = Vec::new();
    std::net::TcpStream::connect(&cluster.member(1).mysql_addr)?.read_to_end(&mut of_mysql)?;
    assert!(String::from_utf8_lossy(&of_mysql).contains("run `unum init` once"), "{of_mysql:?}");

    cluster.spawn(2)?;
    let founded = cluster.unum(&["init"])?;
    assert!(founded.code == Some(0) && founded.stdout.contains("bootstrapped with replicas 1, 2, 3"), "{founded:?}");
    let again = cluster.unum(&["init"])?;
    assert!(again.code == Some(1) && again.stderr.contains("is already bootstrapped"), "{again:?}");
    publisher(&cluster.client(1)?, "a").push(counter(7)).await?;

    cluster.spawn(3)?;
    cluster.wait_until_answers(3).await?;
    assert_eq!(read_counter(&cluster.client(3)?, "a").await?, 7);
    // Replica 3 now counts toward the quorum.
    cluster.kill(1)?;
    publisher(&cluster.client(2)?, "a").push(counter(8)).await?;

    // A wiped replica cannot reuse its ID.
    cluster.kill(3)?;
    std::fs::remove_dir_all(&cluster.member(3).data_dir)?;
    cluster.spawn(1)?;
    cluster.spawn(3)?;
    let (code, log) = cluster.wait_until_ended(3).await?;
    assert_eq!(code, Some(78), "{log}");
    assert_eq!(read_counter(&cluster.client(1)?, "a").await?, 8);
    Ok(())
}

/// With two of three replicas wiped and the third down, no running replica knows of the old cluster.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn wiped_initial_members_do_not_bootstrap_again() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(3).await?;
    // A replica records a peer's data directory ID after seeing it twice.
    let client = cluster.client(3)?;
    for value in 1..=2 {
        let revision = publisher(&client, "a").push(counter(value)).await?.revision;
        let heard = format!("SELECT 1 FROM replicas WHERE applied >= {revision}");
        let all = async || client.query(&heard).await.ok().filter(|rows| rows.row_count() == 3).map(drop);
        until("replica 3 has the progress of all members", all).await?;
    }
    for id in 1..=3 {
        cluster.kill(id)?;
    }
    for id in [1, 2] {
        std::fs::remove_dir_all(&cluster.member(id).data_dir)?;
        cluster.spawn(id)?;
    }
    for id in [1, 2] {
        until_waits(&cluster, id).await?;
    }
    // The surviving replica detects that the others were wiped.
    cluster.spawn(3)?;
    for id in [1, 2] {
        let (code, log) = cluster.wait_until_ended(id).await?;
        assert_eq!(code, Some(78), "{log}");
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_members_must_agree_on_the_membership() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(2, "")?;
    cluster.spawn(1)?;
    let other = format!("{},3=127.0.0.1:1", cluster.initial_cluster());
    cluster.spawn_under(2, &["bash", "-c", &format!("exec \"${{@/#1=*/{other}}}\""), "bash"])?;
    for id in [1, 2] {
        until_waits(&cluster, id).await?;
    }
    let refused = cluster.unum(&["init"])?;
    assert!(refused.code == Some(1) && refused.stderr.contains("start both with the same"), "{refused:?}");
    assert!(refused.stderr.contains(&other), "{refused:?}");
    Ok(())
}

/// Each request goes to a different initial member.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_bootstraps_create_one_cluster() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(3, "")?;
    for id in 1..=3 {
        cluster.spawn(id)?;
    }
    for id in 1..=3 {
        until_waits(&cluster, id).await?;
    }
    let clients = (1..=3).map(|id| cluster.client(id)).collect::<anyhow::Result<Vec<_>>>()?;
    let founded = futures::future::join_all(clients.iter().map(unum_client::Client::init)).await;
    assert_eq!(founded.iter().filter(|founded| founded.is_ok()).count(), 1, "{founded:?}");
    for id in 1..=3 {
        cluster.wait_until_answers(id).await?;
    }
    let mut ids = Vec::new();
    for client in &clients {
        ids.push(client.status().await?.cluster_id);
    }
    assert!(ids[0].is_some() && ids.iter().all(|id| *id == ids[0]), "{ids:?}");
    Ok(())
}

/// As after a restore, a different cluster appears at the same address.
#[tokio::test(flavor = "multi_thread")]
async fn client_rejects_a_different_cluster_at_the_same_address() -> anyhow::Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let mut pushing = publisher(&client, "a");
    pushing.push(counter(7)).await?;
    let endpoint = cluster.member(1).addr.clone();
    let args = ["agent", "--node-type", "tikv", "--id", "1", "--interval", "50ms", "--endpoints", &endpoint];
    let mut agent = Process::spawn(&binary("unum")?, &args.map(str::to_owned), &cluster.dir().join("agent.log"))?;
    let is_published =
        async || client.query("SELECT 1 FROM nodes WHERE id = '1'").await.is_ok_and(|rows| rows.row_count() == 1);
    until("the agent pushes", async || is_published().await.then_some(())).await?;

    cluster.kill(1)?;
    std::fs::remove_dir_all(&cluster.member(1).data_dir)?;
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await?;
    let asked = client.query("SELECT 1").await;
    assert!(matches!(&asked, Err(Error::OtherCluster(why)) if why.contains("restart the client")), "{asked:?}");
    let pushed = pushing.push(counter(8)).await;
    assert!(matches!(pushed, Err(Error::OtherCluster(_))), "{pushed:?}");
    let (code, log) = until("the agent exits", async || agent.ended().ok().flatten()).await?;
    assert!(code == Some(1) && log.contains("this client is pinned to cluster"), "{log}");
    // The rejected requests had no effect.
    let nodes =
        cluster.client(1)?.with_timeout(Duration::from_secs(10)).query("SELECT 1 FROM nodes WHERE id = 'a'").await?;
    assert_eq!(nodes.row_count(), 0);
    Ok(())
}

/// The initial members' addresses may now belong to other replicas with different certificates.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn wiped_initial_member_discovers_the_cluster_through_replacement_replicas() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(3, "") })?;
    cluster.start_all().await?;
    for id in [1, 2] {
        membership::replace(&mut cluster, id).await?;
    }
    cluster.kill(3)?;
    cluster.wipe(3)?;
    cluster.spawn(3)?;
    let (code, log) = cluster.wait_until_ended(3).await?;
    assert_eq!(code, Some(78), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_replica_reaches_its_feature_level_before_it_serves_clients() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    cluster.client(1)?.query("ALTER HISTORY SIZE 8 MIB").await?;
    // Also check the order of the log messages. The statement above would expose a late rise of the feature level only
    // on a busy host.
    let log = until("the start is logged", async || Some(cluster.log(1)).filter(|log| log.contains("replica started")))
        .await?;
    let (before, after) = log.split_once("replica started").unwrap();
    assert!(before.contains("feature level raised") && !after.contains("feature level raised"), "{log}");
    Ok(())
}
