//! Runs the example of docs/GO.md. `.ci/go` generates its gRPC code.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Context, Result, ensure};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, until};
use unum_chaos_tests::harness::host::{sh, skip_unless};
use unum_chaos_tests::harness::proxy::{self, Pipe};
use unum_chaos_tests::harness::query::{first, number, texts};

const SOURCE: &str = "../client/examples/go";

/// A command that fails unless Go, the modules and the generated code are present.
const PROBE: [&str; 6] = ["go", "-C", SOURCE, "list", "-deps", "."];

fn start_example(cluster: &Cluster, args: &[&str]) -> Result<Process> {
    let program = cluster.dir().join("go-example");
    sh("go", &["-C", SOURCE, "build", "-o", &program.to_string_lossy(), "."])?;
    let args: Vec<String> = ["-interval", "200ms"].iter().chain(args).map(|arg| (*arg).to_owned()).collect();
    Process::spawn(&program, &args, &program.with_extension("log"))
}

/// The row count and the last tick of each query that the example has printed.
fn results(example: &Process) -> Vec<(u64, u64)> {
    let parse = |line: &str| -> Option<(u64, u64)> {
        let (rows, last) = line.strip_prefix("rows=")?.split_once(" last=")?;
        Some((rows.parse().ok()?, last.parse().ok()?))
    };
    example.log().lines().filter_map(parse).collect()
}

/// Waits for two more results, so that one belongs to a push that started after this call.
async fn wait_for_progress(example: &Process) -> Result<()> {
    let wanted = results(example).len() + 2;
    until("the example pushes and queries", async || (results(example).len() >= wanted).then_some(()))
        .await
        .with_context(|| example.log())
}

async fn forward_unless_muted(mut replies: Pipe, is_muted: Arc<AtomicBool>) -> std::io::Result<()> {
    let mut buffer = [0; 4096];
    loop {
        let length = replies.from.read(&mut buffer).await?;
        if length == 0 {
            return Ok(());
        }
        if !is_muted.load(Ordering::Relaxed) {
            replies.to.write_all(&buffer[..length]).await?;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn pushes_apply_once_through_a_lost_reply_and_a_leader_kill() -> Result<()> {
    if skip_unless(&PROBE) {
        return Ok(());
    }
    let mut cluster = Cluster::start(3).await?;
    let client = cluster.client_of_all()?;
    let leader = cluster.leader(1).await?;
    let is_muted = Arc::new(AtomicBool::new(false));
    let shared = Arc::clone(&is_muted);
    let proxy = proxy::start(cluster.member(leader).addr.clone(), move |requests, replies| {
        tokio::spawn(requests.copy());
        tokio::spawn(forward_unless_muted(replies, Arc::clone(&shared)));
    })
    .await?;
    let (mut grpc, mut mysql) = (vec![proxy], vec![cluster.member(leader).mysql_addr.clone()]);
    for follower in cluster.members.iter().filter(|member| member.id != leader) {
        grpc.push(follower.addr.clone());
        mysql.push(follower.mysql_addr.clone());
    }
    let example = start_example(&cluster, &["-endpoints", &grpc.join(","), "-mysql", &mysql.join(",")])?;
    wait_for_progress(&example).await?;

    // The next push commits, but the example cannot know that.
    is_muted.store(true, Ordering::Relaxed);
    wait_for_progress(&example).await?;
    cluster.kill(leader)?;
    wait_for_progress(&example).await?;

    // Each push appends one row, so a duplicate or a loss makes the two numbers differ.
    ensure!(results(&example).iter().all(|(rows, last)| rows == last), "{}", example.log());
    assert_eq!(texts(&client, "SELECT name FROM cluster_queues ORDER BY name").await?, ["billing", "mail"]);
    let measured = "SELECT count(*) AS n FROM cluster_node_infos \
        WHERE id = 'web_1' AND process_cpu >= 0 AND process_memory > 1000000";
    assert_eq!(first::<i64>(&client, measured, "n").await?, 1);

    assert_eq!(example.terminate(WAIT_TIMEOUT)?, Some(0));
    assert_eq!(texts(&client, "SELECT status FROM publishers WHERE node_id = 'web_1'").await?, ["released"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn publishes_over_mtls_and_registers_again_after_drop_node() -> Result<()> {
    if skip_unless(&PROBE) {
        return Ok(());
    }
    let (cluster, authority) = Cluster::start_secured(1).await?;
    let root = cluster.client_of_all()?;
    root.query("CREATE USER web").await?;
    root.query("GRANT reader, PUSH AS TYPE web TO web").await?;
    let (certs, replica) = (authority.issue("user/web")?, cluster.member(1));
    let args = ["-endpoints", &replica.addr, "-mysql", &replica.mysql_addr, "-certs", &certs.to_string_lossy()];
    let example = start_example(&cluster, &args)?;
    wait_for_progress(&example).await?;

    root.query("DROP NODE 'web/web_1'").await?;
    let queues = async || number(&root, "SELECT count(*) AS n FROM cluster_queues").await.filter(|rows| *rows == 2);
    until("the node is back", queues).await.with_context(|| example.log())?;
    Ok(())
}
