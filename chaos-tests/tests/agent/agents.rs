//! Tests of agents and replicas with a hung mount, agent reload on SIGHUP, and command tables.

use std::path::Path;
use std::time::{Duration, Instant};

use unum_chaos_tests::findings::rows;
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, until};
use unum_chaos_tests::harness::host::{print_line, skip};
use unum_chaos_tests::harness::hung_mount;
use unum_chaos_tests::harness::hung_mount::HungMount;
use unum_chaos_tests::harness::query::number;
use unum_client::{DataType, NodeDescription, NodeKey, Table};

/// The environment variable that extends the hang, for example to ten minutes.
const HANG_SECONDS: &str = "UNUM_HANG_SECONDS";
const HANG_DEFAULT: u64 = 5;

/// The time limit for exiting on SIGTERM. `BUSY` adds slack for a loaded machine.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);
const BUSY: Duration = Duration::from_secs(4);

/// Creates a hung mount, or reports a skip.
fn hung(dir: &Path) -> anyhow::Result<Option<HungMount>> {
    match hung_mount::unavailable() {
        Some(why) => {
            skip(&why);
            Ok(None)
        }
        None => Ok(Some(HungMount::make(&dir.join("hung"))?)),
    }
}

/// The number of descendants of a process, and the resident memory of the whole tree.
fn children(of: u32) -> (usize, u64) {
    let text = |pid: u32, file: &str| std::fs::read_to_string(format!("/proc/{pid}/{file}")).unwrap_or_default();
    let (mut open, mut count, mut bytes) = (vec![of], 0, 0);
    while let Some(pid) = open.pop() {
        let children: Vec<u32> =
            text(pid, &format!("task/{pid}/children")).split_whitespace().filter_map(|pid| pid.parse().ok()).collect();
        let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
        let of_threads = threads.filter_map(|thread| std::fs::read_to_string(thread.path().join("children")).ok());
        let all: Vec<u32> = of_threads
            .flat_map(|line| line.split_whitespace().filter_map(|pid| pid.parse().ok()).collect::<Vec<u32>>())
            .collect();
        debug_assert!(children.iter().all(|child| all.contains(child)));
        count += all.len();
        open.extend(all);
        let resident = text(pid, "statm").split_whitespace().nth(1).and_then(|pages| pages.parse::<u64>().ok());
        bytes += resident.unwrap_or(0) * 4096;
    }
    (count, bytes)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn agent_keeps_pushing_while_a_mount_hangs() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let dir = tempfile::tempdir()?;
    // Declare the mount last so that it is dropped first. Processes blocked in it cannot be killed.
    let mut running: Option<Process> = None;
    let lists: Option<Process>;
    let Some(mount) = hung(dir.path())? else { return Ok(()) };
    let client = cluster.client(1)?;
    let words = ["agent", "--node-type", "tikv", "--id", "1", "--interval", "200ms", "--endpoints"];
    let mut args = mount.enter();
    args.push(binary("unum")?.display().to_string());
    args.extend(words.map(str::to_owned));
    args.push(cluster.endpoints().join(","));
    // The agent's configuration file is also on the hung mount.
    args.extend(["--config-file".to_owned(), mount.path().join("a.toml").display().to_string()]);
    let spawn = || Process::spawn(Path::new(&args[0]), &args[1..], &dir.path().join("agent.log"));
    let agent = running.insert(spawn()?).id();

    let told = "SELECT COUNT(*) AS n FROM cluster_agents WHERE node_id = '1' AND problem = 'not read' \
                AND message LIKE 'disk hung on %/hung (fuse): no response since %'";
    until("the hung mount is reported", async || number(&client, told).await.filter(|rows| *rows == 1)).await?;
    let told = "SELECT COUNT(*) AS n FROM cluster_agents WHERE table_name = 'config' AND message LIKE '%a.toml: no response since %'";
    until("the file's problem is reported", async || number(&client, told).await.filter(|rows| *rows == 1)).await?;
    let known = "SELECT COUNT(*) AS n FROM cluster_node_infos WHERE id = '1' AND memory > 0 AND disk > 0";
    until("the other host data is published", async || number(&client, known).await.filter(|rows| *rows == 1)).await?;
    let null = "SELECT COUNT(*) AS n FROM cluster_hardware WHERE node_id = '1' AND device_name = 'hung' AND name = 'total' AND value IS NULL";
    until("the mount's space is NULL", async || number(&client, null).await.filter(|rows| *rows == 1)).await?;

    // A command blocked in the mount survives the kill, and no second instance may start.
    let mut listing = args[..args.len() - 2].to_vec();
    let list = format!("cat {}/list", mount.path().display());
    listing.extend(["--config-timeout", "200ms", "--config-from", &list].map(str::to_owned));
    if let Some(id) = listing.iter_mut().find(|word| *word == "1") {
        "2".clone_into(id);
    }
    let listing = Process::spawn(Path::new(&listing[0]), &listing[1..], &dir.path().join("listing.log"))?;
    lists = Some(listing);
    let told = "SELECT COUNT(*) AS n FROM cluster_agents WHERE node_id = '2' AND table_name = 'config' \
                AND message LIKE '%has not exited; it will not run again until it exits'";
    until("the command's problem is reported", async || number(&client, told).await.filter(|rows| *rows == 1)).await?;

    let sequence = "SELECT CAST(sequence AS SIGNED) AS n FROM nodes WHERE id = '1'";
    let (before, (processes, bytes)) = (number(&client, sequence).await.unwrap_or(0), children(agent));
    let seconds = std::env::var(HANG_SECONDS).ok().and_then(|text| text.parse().ok()).unwrap_or(HANG_DEFAULT);
    let began = Instant::now();
    while began.elapsed() < Duration::from_secs(seconds) {
        tokio::time::sleep(Duration::from_millis(200)).await;
        let (now, _) = children(agent);
        assert!(now <= processes + 1, "{now} processes, and {processes} at first");
    }
    // Require only continued pushes, because the rate depends on the machine's load.
    until("the agent keeps pushing", async || number(&client, sequence).await.filter(|now| *now > before + 5)).await?;
    let (now, bytes_now) = children(agent);
    print_line(&format!(
        "{seconds} s: {} pushes, {processes} to {now} processes, {} to {} MiB",
        number(&client, sequence).await.unwrap_or(0) - before,
        bytes >> 20,
        bytes_now >> 20,
    ));
    assert!(bytes_now < bytes * 3 / 2, "{bytes_now} bytes, and {bytes} at first");

    let lists = lists.expect("the database is not running");
    let (commands, _) = children(lists.id());
    assert!(commands <= 5, "{commands} processes of an agent whose command hangs");
    assert_eq!(lists.terminate(WAIT_TIMEOUT)?, Some(0));
    let began = Instant::now();
    assert_eq!(running.take().expect("the database is not running").terminate(WAIT_TIMEOUT)?, Some(0));
    assert!(began.elapsed() < EXIT_TIMEOUT + BUSY, "the agent took {:?} to exit", began.elapsed());
    // Leftover blocked children must not keep the next agent from acquiring the lease.
    running = Some(spawn()?);
    let epoch = number(&client, sequence).await;
    until("the next agent pushes", async || number(&client, sequence).await.filter(|now| Some(*now) != epoch)).await?;
    assert_eq!(running.take().expect("the database is not running").terminate(WAIT_TIMEOUT)?, Some(0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn a_replica_starts_and_serves_while_a_mount_hangs() -> anyhow::Result<()> {
    let dir = tempfile::tempdir()?;
    let mut cluster = Cluster::prepare(1, "")?;
    // Declare the mount last so that it is dropped first. Processes blocked in it cannot be killed.
    let Some(mount) = hung(dir.path())? else { return Ok(()) };
    let enter = mount.enter();
    let enter: Vec<&str> = enter.iter().map(String::as_str).collect();
    cluster.spawn_under(1, &enter)?;
    cluster.wait_until_answers(1).await?;
    let client = cluster.client(1)?;
    let told = "SELECT COUNT(*) AS n FROM cluster_agents WHERE node_type = 'unum' AND message LIKE 'disk hung %'";
    until("the hung mount is reported", async || number(&client, told).await.filter(|rows| *rows == 1)).await?;
    let began = Instant::now();
    assert_eq!(cluster.stop(1)?, Some(0));
    assert!(began.elapsed() < EXIT_TIMEOUT + BUSY, "the agent took {:?} to exit", began.elapsed());
    // Restart with the same port and directory while the old children are still blocked.
    cluster.spawn_under(1, &enter)?;
    cluster.wait_until_answers(1).await?;
    assert_eq!(cluster.stop(1)?, Some(0));
    Ok(())
}

/// SIGHUP reloads the files without stopping the agent.
#[tokio::test(flavor = "multi_thread")]
async fn sighup_makes_the_agent_reload_its_files() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let (dir, client) = (tempfile::tempdir()?, cluster.client(1)?);
    let file = dir.path().join("a.toml");
    std::fs::write(&file, "level = 1\n")?;
    let file_name = file.display().to_string();
    // With a one-hour interval, only the signal can trigger a read.
    let words =
        ["agent", "--node-type", "tikv", "--id", "1", "--interval", "1h", "--config-file", &file_name, "--endpoints"];
    let mut args: Vec<String> = words.map(str::to_owned).to_vec();
    args.push(cluster.endpoints().join(","));
    let agent = Process::spawn(&binary("unum")?, &args, &dir.path().join("agent.log"))?;
    let level = "SELECT CAST(value AS SIGNED) AS n FROM cluster_config WHERE node_id = '1' AND `key` = 'level'";
    until("the first value is published", async || number(&client, level).await.filter(|level| *level == 1)).await?;
    let info = "SELECT COUNT(*) AS n FROM cluster_node_infos WHERE id = '1'";
    until("the first poll has finished", async || number(&client, info).await.filter(|rows| *rows == 1)).await?;
    std::fs::write(&file, "level = 2\n")?;
    agent.signal("HUP")?;
    until("the second value is published", async || number(&client, level).await.filter(|level| *level == 2)).await?;
    assert_eq!(agent.terminate(WAIT_TIMEOUT)?, Some(0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn agent_with_a_config_file_warns_that_its_state_is_elsewhere() -> anyhow::Result<()> {
    let (cluster, dir) = (Cluster::start(1).await?, tempfile::tempdir()?);
    let path = |name: &str| dir.path().join(name).display().to_string();
    let node = "[[node]]\ntype = 'app'\nid = 'a'\n[[node.source]]\nkind = 'command'\ntable = 't'\ncommand = 'true'\n";
    std::fs::write(path("agent.toml"), node)?;
    let args = [
        format!("XDG_STATE_HOME={}", path("default")),
        binary("unum")?.display().to_string(),
        "agent".to_owned(),
        format!("--config={}", path("agent.toml")),
        format!("--state-dir={}", path("given")),
        format!("--endpoints={}", cluster.member(1).addr),
    ];
    let agent = Process::spawn(Path::new("env"), &args, &dir.path().join("agent.log"))?;
    let instance = path("default/unum/agent-app-a.instance");
    let warning = format!("the nodes' state is in {}", path("default/unum"));
    let has_both = async || (Path::new(&instance).exists() && agent.log().contains(&warning)).then_some(());
    until("the agent uses and names the default directory", has_both).await
}

/// A failing command is reported and does not affect the other tables.
#[tokio::test(flavor = "multi_thread")]
async fn command_output_is_published_as_tables() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let (dir, client) = (tempfile::tempdir()?, cluster.client(1)?);
    let switch = dir.path().join("switch").display().to_string();
    let tables = [
        "mounts=df -k -P".to_owned(),
        r#"pods=echo '{"items": [{"name": "a"}, {"name": "b"}], "kind": "List"}'"#.to_owned(),
        // Fails until the switch file exists.
        format!("odd=test -e {switch} && printf 'a;b\\n1;2\\n' || {{ echo broken >&2; exit 3; }}"),
        "hangs=sleep 600".to_owned(),
    ];
    let words = [
        "agent",
        "--node-type",
        "tikv",
        "--id",
        "1",
        "--interval",
        "100ms",
        "--every",
        "100ms",
        "--table-timeout",
        "500ms",
    ];
    let mut args: Vec<String> = words.map(str::to_owned).to_vec();
    args.extend(tables.iter().flat_map(|table| ["--table".to_owned(), table.clone()]));
    args.extend(["--endpoints".to_owned(), cluster.endpoints().join(",")]);
    let agent = Process::spawn(&binary("unum")?, &args, &dir.path().join("agent.log"))?;
    let mounts = "SELECT COUNT(*) AS n FROM cluster_mounts WHERE node_id = '1' AND mounted_on = '/'";
    until("df is a table", async || number(&client, mounts).await.filter(|rows| *rows == 1)).await?;
    let pods = "SELECT COUNT(*) AS n FROM cluster_pods WHERE name IN ('a', 'b')";
    until("the list in an object is a table", async || number(&client, pods).await.filter(|rows| *rows == 2)).await?;
    for (table, why) in
        [("odd", "%command failed with exit status: 3: broken; %"), ("hangs", "%timed out after 500ms%")]
    {
        let told = format!(
            "SELECT COUNT(*) AS n FROM cluster_agents WHERE problem = 'table refused' AND table_name = '{table}' AND message LIKE '{why}'"
        );
        until("the failure is reported", async || number(&client, &told).await.filter(|rows| *rows == 1)).await?;
    }
    std::fs::write(&switch, "")?;
    let odd = "SELECT CAST(b AS SIGNED) AS n FROM cluster_odd WHERE a = 1";
    until("the repaired command's table is published", async || number(&client, odd).await.filter(|b| *b == 2)).await?;
    let told = "SELECT COUNT(*) AS n FROM cluster_agents WHERE table_name = 'odd'";
    until("the problem is cleared", async || number(&client, told).await.filter(|rows| *rows == 0)).await?;
    assert_eq!(agent.terminate(WAIT_TIMEOUT)?, Some(0));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn first_push_keeps_all_digits_of_a_column_that_is_text_in_the_cluster() -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?;
    let earlier = Table::new("funds", &[("balance", DataType::Text, "")])?.row(["2.000000000000000002".into()]);
    client.publisher(NodeDescription::new(NodeKey::parse("web", "a")?)).push(vec![earlier.snapshot()]).await?;

    let table = r#"funds=echo '{"balance": 1.000000000000000001, "share": 0.250000000000000001}'"#;
    let endpoints = cluster.endpoints().join(",");
    let args =
        ["agent", "--node-type", "web", "--id", "b", "--every", "1h", "--table", table, "--endpoints", &endpoints];
    let dir = tempfile::tempdir()?;
    let _agent = Process::spawn(&binary("unum")?, &args.map(str::to_owned), &dir.path().join("agent.log"))?;
    let pushed =
        async || rows(&client, "SELECT balance, share FROM cluster_funds WHERE node_id = 'b'").await.ok()?.pop();
    assert_eq!(until("the agent has pushed", pushed).await?, "1.000000000000000001|0.25");
    Ok(())
}
