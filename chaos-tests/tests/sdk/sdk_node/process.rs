//! Crashes, exits and logs of a program that runs a node.

use anyhow::{Context, Result};
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, until};
use unum_chaos_tests::harness::query::{first, reaches};
use unum_client::{Client, Error};

use super::builder;

const FAILURE: &str = "cannot push; retrying";
const RECOVERY: &str = "pushes succeed again";
const CALL: &str = "provider called";

/// Starts `unum-test-node`, which exits once the file `exit` is in the cluster's directory.
fn spawn(cluster: &Cluster, log: &str) -> Result<Process> {
    let arguments = [cluster.endpoints().join(","), cluster.dir().join("exit").display().to_string()];
    Process::spawn(&binary("unum-test-node")?, &arguments, &cluster.dir().join(log))
}

fn lines(program: &Process, text: &str) -> usize {
    program.log().matches(text).count()
}

async fn logs(program: &Process, text: &str, count: usize) -> Result<()> {
    until(text, async || (lines(program, text) >= count).then_some(())).await.with_context(|| program.log())
}

/// Waits for a push of the program with an epoch above `after`, and returns that epoch.
async fn pushed_epoch(client: &Client, after: u64) -> Result<u64> {
    let sql = format!("SELECT epoch FROM nodes WHERE id = 'program' AND status = 'up' AND epoch > {after}");
    until("the program has pushed", async || first::<u64>(client, &sql, "epoch").await.ok()).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn restart_after_a_crash_resumes_by_itself_and_a_live_node_is_never_displaced() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let program = spawn(&cluster, "first.log")?;
    let epoch = pushed_epoch(&client, 0).await?;

    let rival = builder(&cluster, "program").start()?;
    let held = rival.push_now().await;
    let Err(Error::NameHeld(message)) = &held else { panic!("{held:?}") };
    assert!(message.contains("`Node` keeps trying") && !message.contains(" --"), "{message}");
    drop(rival);
    assert_eq!(pushed_epoch(&client, 0).await?, epoch);

    program.kill()?;
    let restarted = spawn(&cluster, "second.log")?;
    pushed_epoch(&client, epoch).await?;
    assert!(lines(&restarted, FAILURE) <= 1, "{}", restarted.log());
    reaches(&client, "SELECT message FROM cluster_agents WHERE problem = 'two publishers'", &[]).await
}

#[tokio::test(flavor = "multi_thread")]
async fn frozen_cluster_and_hung_provider_do_not_delay_the_exit() -> Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut program = spawn(&cluster, "program.log")?;
    pushed_epoch(&cluster.client(1)?, 0).await?;
    cluster.signal(1, "STOP")?;
    std::fs::write(cluster.dir().join("exit"), "")?;
    let (code, log) = until("the program exits", async || program.ended().ok()?).await?;
    // A request that waits for the replica takes 5 seconds. The margin over 1 second is for a busy machine.
    assert!(code == Some(0) && (0..4).any(|seconds| log.contains(&format!("dropped after {seconds} s"))), "{log}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn outage_logs_one_line_when_it_starts_and_one_when_it_ends() -> Result<()> {
    let mut cluster = Cluster::start(1).await?;
    let (client, program) = (cluster.client(1)?, spawn(&cluster, "program.log")?);
    pushed_epoch(&client, 0).await?;

    cluster.kill(1)?;
    logs(&program, FAILURE, 1).await?;
    // Let another push fail.
    let calls = program.log().split(FAILURE).next().unwrap_or_default().matches(CALL).count() + 2;
    logs(&program, CALL, calls).await?;
    cluster.spawn(1)?;
    logs(&program, RECOVERY, 1).await?;
    reaches(&client, &format!("SELECT status FROM cluster_readings WHERE value > {calls}"), &["up"]).await?;

    let log = program.log();
    for text in [FAILURE, RECOVERY, "table=hung", "provider hangs"] {
        assert_eq!(log.matches(text).count(), 1, "{text}:\n{log}");
    }
    assert!(["unum_sdk", "--endpoints", "--timeout"].iter().all(|text| !log.contains(text)), "{log}");
    Ok(())
}

#[cfg(target_os = "linux")]
#[tokio::test(flavor = "multi_thread")]
async fn refused_threads_make_tables_stale_and_changes_fail_until_threads_are_available() -> Result<()> {
    const CHANGE: &str = "SELECT state FROM config_change_nodes WHERE node_id = 'program'";
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let exit = cluster.dir().join("exit");
    let mut command = Vec::new();
    if unum_chaos_tests::harness::host::is_root() {
        // The limit does not apply to root. The effective user stays, so the files remain accessible.
        command.extend(["setpriv", "--ruid=65534", "--bounding-set=-all"].map(String::from));
    }
    command.push(binary("unum-test-node")?.display().to_string());
    command.extend([cluster.endpoints().join(","), exit.display().to_string()]);
    let program = Process::spawn(std::path::Path::new(&command[0]), &command[1..], &cluster.dir().join("program.log"))?;
    reaches(&client, "SELECT status FROM cluster_readings", &["up"]).await?;

    std::fs::write(exit.with_extension("no_threads"), "")?;
    let refused = "SELECT table_name FROM cluster_agents WHERE message LIKE 'stale: cannot start a thread%' ORDER BY 1";
    reaches(&client, refused, &["node_info", "readings"]).await?;
    client.query("SET CONFIG test level = '2'").await?;
    reaches(&client, CHANGE, &["failed"]).await?;

    std::fs::remove_file(exit.with_extension("no_threads"))?;
    reaches(&client, "SELECT status FROM cluster_readings", &["up"]).await?;
    reaches(&client, CHANGE, &["applied"]).await?;
    assert!(!program.log().contains("panicked"), "{}", program.log());
    Ok(())
}
