//! Tests of replication over a low-bandwidth link.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use unum_chaos_tests::counter::{counter_with, publisher, read_counter};
use unum_chaos_tests::harness::cluster::{Cluster, Process, Setup, binary, free_address, run, until};
use unum_chaos_tests::harness::proxy;
use unum_chaos_tests::harness::query::first;

/// The throttling interval: the link carries `TURN_BYTES` per `TURN`. At this rate, the transfer runs for at least 3 s
/// before the link breaks. The sender keeps its snapshot for resumption only if the transfer lasted 2 s, so a shorter
/// transfer might restart from the beginning.
const TURN: Duration = Duration::from_millis(20);
const TURN_BYTES: usize = 16 * 1024;

const SNAPSHOT_ENTRIES: i64 = 50;

const NODES: usize = 80;
const NODE_BYTES: usize = 60 * 1024;

/// Starts a TCP proxy that breaks one connection after `breaks_at` bytes.
async fn link(to: String, breaks_at: Arc<AtomicU64>, carried: Arc<AtomicU64>) -> anyhow::Result<String> {
    proxy::start(to, move |mut requests, replies| {
        let (breaks_at, carried) = (Arc::clone(&breaks_at), Arc::clone(&carried));
        tokio::spawn(async move {
            let throttled = async {
                let (mut buffer, mut own) = (vec![0; TURN_BYTES], 0);
                while let Ok(read @ 1..) = requests.from.read(&mut buffer).await {
                    tokio::time::sleep(TURN.mul_f64(read as f64 / TURN_BYTES as f64)).await;
                    own += read as u64;
                    carried.fetch_add(read as u64, Ordering::Relaxed);
                    // Break only the first connection that reaches the limit.
                    let limit = breaks_at.load(Ordering::Relaxed);
                    if own > limit && breaks_at.swap(u64::MAX, Ordering::Relaxed) == limit {
                        return;
                    }
                    if requests.to.write_all(&buffer[..read]).await.is_err() {
                        return;
                    }
                }
            };
            // Close both connections when either direction ends.
            tokio::select! {
                () = throttled => {}
                _ = replies.copy() => {}
            }
        });
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn an_interrupted_snapshot_transfer_resumes() -> anyhow::Result<()> {
    let config = format!("[raft]\nraft_snapshot_entries = {SNAPSHOT_ENTRIES}\nraft_log_entries_kept = 5\n");
    // Use TLS, which buffers data that a slow link cannot take immediately.
    let mut cluster = Cluster::prepare_with(Setup { certificates: true, ..Setup::plain(1, &config) })?;
    cluster.start_all().await?;
    let authority = cluster.authority.clone().expect("the cluster has a CA");
    let certs = authority.issue("replica/2")?.display().to_string();
    let client = cluster.client(1)?;
    for node in 0..NODES {
        let ack = publisher(&client, &format!("n{node}")).push(counter_with(node as i64, NODE_BYTES)).await?;
        assert_eq!(ack.refused, []);
    }
    // Push until a Raft snapshot covers the large data, leaving only a short log.
    let built = |cluster: &Cluster| cluster.metric(1, "unum_raft_snapshots_asked_total").unwrap_or(0.0);
    let before = built(&cluster);
    let mut small = publisher(&client, "small");
    let mut value = 0;
    let again = async || {
        value += 1;
        let ack = small.push(counter_with(value, 0)).await.ok()?;
        (built(&cluster) >= before + 2.0).then_some(ack.revision)
    };
    let asked_at = until("a newer raft snapshot is due", again).await?;
    // A snapshot that is finished during the transfer would replace the one that is being sent.
    let purged = format!("SELECT 1 FROM cluster_raft_status WHERE first_log + {SNAPSHOT_ENTRIES} / 2 > {asked_at}");
    until("it is built", async || client.query(&purged).await.ok().filter(|rows| rows.row_count() == 1)).await?;
    let file = cluster.dir().join("backup").display().to_string();
    let operator = authority.issue("user/root")?.display().to_string();
    let endpoint = ["--endpoints", &cluster.member(1).addr, "--certs", &operator];
    let saved = run(&binary("unum")?, &[&["backup", "save", &file][..], &endpoint].concat(), "")?;
    assert_eq!(saved.code, Some(0), "{saved:?}");
    let bytes = std::fs::metadata(&file)?.len();

    let (own, peers) = (free_address()?, free_address()?);
    let (carried, breaks_at) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(bytes * 3 / 5)));
    let link = link(peers.clone(), Arc::clone(&breaks_at), Arc::clone(&carried)).await?;
    let data_dir = cluster.dir().join("2").display().to_string();
    let http = free_address()?;
    let args = ["serve", "--id", "2", "--data-dir", &data_dir, "--listen", &own, "--http-listen", &http];
    let joins = [
        "--certs",
        &certs,
        "--join",
        &cluster.member(1).addr,
        "--mysql-listen",
        "none",
        "--peer-listen",
        &peers,
        "--advertise",
        &link,
    ];
    let args: Vec<String> = args.into_iter().chain(joins).map(str::to_owned).collect();
    let mut joiner = Process::spawn(&binary("unumd")?, &args, &cluster.dir().join("2.log"))?;

    // Make the next snapshot due during the transfer. It must not replace the one that is being sent.
    until("the transfer has begun", async || (carried.load(Ordering::Relaxed) > bytes / 20).then_some(())).await?;
    for step in 1..=SNAPSHOT_ENTRIES {
        small.push(counter_with(value + step, 0)).await?;
    }

    let client = unum_client::Client::builder([own]).timeout(Duration::from_secs(2));
    let client = client.certificates(Some(authority.operator()?)).build()?;
    let last = format!("n{}", NODES - 1);
    let has_all = async || read_counter(&client, &last).await.ok().filter(|value| *value == NODES as i64 - 1);
    until("the replica behind the proxy has caught up", has_all).await?;
    assert_eq!(joiner.ended()?, None, "an interrupted transfer must not stop the replica");
    assert_eq!(breaks_at.load(Ordering::Relaxed), u64::MAX, "the link never broke");
    let carried = carried.load(Ordering::Relaxed);
    assert!(carried > bytes, "the snapshot bypassed the proxy: {carried} of {bytes} bytes");
    assert!(carried < bytes * 14 / 10, "the transfer restarted: {carried} bytes for {bytes}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn slow_follower_does_not_hold_back_the_leaders_log() -> anyhow::Result<()> {
    const KEPT_BYTES: u64 = 2 * 1024 * 1024;
    const PUSHES: i64 = 900;
    let config = format!("[raft]\nraft_log_bytes_kept = {KEPT_BYTES}\nraft_snapshot_log_bytes = {KEPT_BYTES}\n");
    let mut cluster = Cluster::prepare(3, &config)?;
    let mut peers = cluster.peers();
    peers[2] = link(peers[2].clone(), Arc::new(AtomicU64::new(u64::MAX)), Arc::default()).await?;
    cluster.route_peers_through(&peers);
    cluster.start_all().await?;
    cluster.make_leader(1).await?;

    let client = cluster.client(1)?;
    let (mut pushing, mut largest) = (publisher(&client, "a"), 0_u64);
    // This is about four times what the link carries.
    let mut turns = tokio::time::interval(TURN);
    for value in 1..=PUSHES {
        turns.tick().await;
        pushing.push_whole(counter_with(value, NODE_BYTES)).await?;
        if value > 100 && value % 10 == 0 {
            let sql = "SELECT log_bytes FROM cluster_raft_status WHERE replica = 1";
            largest = largest.max(first(&client, sql, "log_bytes").await?);
        }
    }
    // The bound is twice `KEPT_BYTES`. The rest is for the writes during a snapshot and a purge.
    assert!((KEPT_BYTES..6 * KEPT_BYTES).contains(&largest), "the leader's log reached {largest} bytes");

    let follower = cluster.client(3)?;
    let has_all = async || read_counter(&follower, "a").await.ok().filter(|value| *value == PUSHES);
    until("the follower has caught up", has_all).await.map(drop)
}
