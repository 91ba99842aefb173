//! Tests of `unumd` and agents as system services: signals, blocked log output and service manager notifications.

use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::time::{Duration, Instant};

use unum_chaos_tests::harness::cluster::{Cluster, Process, Setup, WAIT_TIMEOUT, binary, until};
use unum_chaos_tests::harness::query::{number, reaches};

/// The time limit for exiting on SIGTERM. `BUSY` adds slack for a loaded machine.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
const BUSY: Duration = Duration::from_secs(4);

/// A shell wrapper that sends all output to an open pipe that is never read.
const BLOCK_OUTPUT: &str = r#"mkfifo "$0" && exec 3<>"$0" && exec "$@" >"$0" 2>&1"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn blocked_log_output_stalls_neither_replica_nor_agent() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(1, "")?;
    let pipe = |name: &str| cluster.dir().join(name).display().to_string();
    let (of_replica, of_agent) = (pipe("replica.pipe"), pipe("agent.pipe"));
    cluster.spawn_under(1, &["env", "UNUM_LOG=trace", "sh", "-c", BLOCK_OUTPUT, &of_replica])?;
    cluster.wait_until_answers(1).await?;
    until("lines are lost", async || cluster.metric(1, "unum_log_lines_lost_total").filter(|lost| *lost > 0.0)).await?;
    cluster.wait_until_answers(1).await?;

    let words = ["RUST_LOG=trace", "sh", "-c", BLOCK_OUTPUT, &of_agent, &binary("unum")?.display().to_string()]
        .map(str::to_owned);
    let agent = ["agent", "--node-type", "tikv", "--id", "1", "--interval", "20ms", "--endpoints"].map(str::to_owned);
    let args = [&words[..], &agent[..], &[cluster.endpoints().join(",")]].concat();
    let agent = Process::spawn(Path::new("env"), &args, &cluster.dir().join("agent.log"))?;
    // Wait for enough pushes to fill the pipe. Each push logs more than one memory page, and a pipe buffers sixteen
    // pages.
    let (client, sequence) = (cluster.client(1)?, "SELECT CAST(sequence AS SIGNED) AS n FROM nodes WHERE id = '1'");
    until("the agent pushes", async || number(&client, sequence).await.filter(|now| *now > 100)).await?;
    let began = Instant::now();
    assert_eq!(agent.terminate(WAIT_TIMEOUT)?, Some(0));
    assert_eq!(cluster.stop(1)?, Some(0));
    assert!(began.elapsed() < 2 * EXIT_TIMEOUT + BUSY, "the processes took {:?} to exit", began.elapsed());
    Ok(())
}

/// The join target accepts connections but never responds, which blocks startup.
#[tokio::test(flavor = "multi_thread")]
async fn sigterm_interrupts_a_blocked_startup() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(1, "")?;
    let silent = std::net::TcpListener::bind("127.0.0.1:0")?;
    let at = silent.local_addr()?.to_string();
    let position = cluster.serve_args(1).iter().position(|arg| arg == "--single").expect("--single is present");
    let mut args = cluster.serve_args(1);
    args.splice(position.., ["--join".to_owned(), at]);
    let replica = Process::spawn(&binary("unumd")?, &args, &cluster.dir().join("joins.log"))?;
    // The connection shows that startup has reached the join.
    let asked = tokio::task::spawn_blocking(move || silent.accept());
    let _connection = tokio::time::timeout(WAIT_TIMEOUT, asked).await???;
    let began = Instant::now();
    assert_eq!(replica.terminate(WAIT_TIMEOUT)?, Some(0));
    assert!(began.elapsed() < EXIT_TIMEOUT + BUSY, "the agent took {:?} to exit", began.elapsed());
    // The data directory is still usable.
    cluster.spawn(1)?;
    cluster.wait_until_answers(1).await
}

#[tokio::test(flavor = "multi_thread")]
async fn signals_reload_the_config_and_log_the_status() -> anyhow::Result<()> {
    let cluster = Cluster::start_with(1, "[sql]\nresult_rows_max = 1000\n").await?;
    let args = cluster.serve_args(1);
    let file = args.iter().skip_while(|arg| *arg != "--config").nth(1).expect("a file");
    let client = cluster.client(1)?;
    let rows = "SELECT CAST(value AS SIGNED) AS n FROM cluster_config WHERE `key` = 'sql.result_rows_max'";
    until("the first value is published", async || number(&client, rows).await.filter(|rows| *rows == 1000)).await?;
    // An invalid file changes no setting.
    std::fs::write(file, "[sql]\nresult_rows_max = 500\nqueries_max = 0\n")?;
    cluster.signal(1, "HUP")?;
    until("the invalid setting is rejected", async || {
        cluster.log(1).contains("sql.queries_max is 0; use 1 or more").then_some(())
    })
    .await?;
    std::fs::write(file, "[sql]\nresult_rows_max = 700\n[raft]\nheartbeat_interval_ms = 50\n")?;
    cluster.signal(1, "HUP")?;
    until("the second value is published", async || number(&client, rows).await.filter(|rows| *rows == 700)).await?;
    let named = "at_start=\"raft.heartbeat_interval_ms\"";
    until("the setting that needs a restart is logged", async || cluster.log(1).contains(named).then_some(())).await?;
    cluster.signal(1, "USR1")?;
    until("the process logs its status", async || {
        let log = cluster.log(1);
        ["replica 1 leads 1 replicas, term", ": leader, last entry", "catalog: revision", "disk: "]
            .iter()
            .all(|part| log.contains(part))
            .then_some(())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn only_a_watched_config_is_reloaded_without_a_signal() -> anyhow::Result<()> {
    const ROWS_MAX: &str = "SELECT value FROM cluster_config WHERE `key` = 'sql.result_rows_max'";
    let unwatched = Cluster::start_with(1, "[sql]\nresult_rows_max = 600\n").await?;
    std::fs::write(unwatched.dir().join("unum.toml"), "[sql]\nresult_rows_max = 900\n")?;
    let env = vec![("UNUMD_WATCH_CONFIG".to_owned(), "true".to_owned())];
    let mut cluster = Cluster::prepare_with(Setup { env, ..Setup::plain(1, "") })?;
    cluster.start_all().await?;
    let (client, file) = (cluster.client(1)?, cluster.dir().join("unum.toml"));
    let problem = |text: &str| format!("SELECT node_id FROM cluster_agents WHERE message LIKE '%{text}%'");

    std::fs::write(&file, "[sql]\nmisspelled = 1\n")?;
    reaches(&client, &problem("misspelled"), &["unum_1"]).await?;
    std::fs::write(&file, "[sql]\nresult_rows_max = 700\n[raft]\nheartbeat_interval_ms = 50\n")?;
    reaches(&client, &problem("raft.heartbeat_interval_ms"), &["unum_1"]).await?;
    reaches(&client, ROWS_MAX, &["700"]).await?;
    std::fs::write(&file, "[sql]\nresult_rows_max = 800\n")?;
    reaches(&client, ROWS_MAX, &["800"]).await?;
    reaches(&client, &problem("configuration"), &[]).await?;
    // The other replica has had the time of three reloads.
    reaches(&unwatched.client(1)?, ROWS_MAX, &["600"]).await
}

/// The sd_notify protocol: a socket named in the environment, and one assignment per line.
#[tokio::test(flavor = "multi_thread")]
async fn replica_reports_its_state_through_sd_notify() -> anyhow::Result<()> {
    let mut cluster = Cluster::prepare(1, "")?;
    let path = cluster.dir().join("notify");
    let socket = UnixDatagram::bind(&path)?;
    socket.set_read_timeout(Some(WAIT_TIMEOUT))?;
    let heard = |wanted: &str| -> anyhow::Result<()> {
        let mut message = [0; 4096];
        loop {
            let length = socket.recv(&mut message)?;
            if String::from_utf8_lossy(&message[..length]).lines().any(|line| line.starts_with(wanted)) {
                return Ok(());
            }
        }
    };
    let environment = format!("NOTIFY_SOCKET={}", path.display());
    cluster.spawn_under(1, &["env", &environment, "WATCHDOG_USEC=400000"])?;
    heard("READY=1")?;
    heard("WATCHDOG=1")?;
    heard("STATUS=replica 1 leads")?;
    assert_eq!(cluster.stop(1)?, Some(0));
    heard("STOPPING=1")
}
