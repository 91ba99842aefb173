//! Tests of agents in unusual host environments, comparing their tables with the output of system tools.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, ensure};
use unum_chaos_tests::harness::cluster::{Cluster, Process, WAIT_TIMEOUT, binary, until};
use unum_chaos_tests::harness::host::{make_ext4, missing, sh, skip};
use unum_chaos_tests::harness::namespace::Namespace;
use unum_client::{Client, FromValue};

/// A single-replica cluster and a temporary directory.
struct Fixture {
    cluster: Cluster,
    dir: tempfile::TempDir,
}

impl Fixture {
    async fn new() -> anyhow::Result<Self> {
        Ok(Self { cluster: Cluster::start(1).await?, dir: tempfile::tempdir()? })
    }

    fn client(&self) -> anyhow::Result<Client> {
        self.cluster.client(1)
    }

    /// Starts an agent with the command prefix `before`.
    fn agent(&self, id: &str, before: &[String], more: &[&str]) -> anyhow::Result<Process> {
        let mut words = before.to_vec();
        words.push(binary("unum")?.display().to_string());
        words.extend(
            ["agent", "--node-type", "host", "--id", id, "--interval", "100ms", "--endpoints"].map(str::to_owned),
        );
        words.push(self.cluster.endpoints().join(","));
        words.extend(more.iter().map(|word| (*word).to_owned()));
        Process::spawn(Path::new(&words[0]), &words[1..], &self.dir.path().join(format!("{id}.log")))
    }
}

/// The column `v` of the first row, or `None` if the query fails or is empty.
async fn row<T: FromValue>(client: &Client, sql: &str) -> Option<T> {
    client.query(sql).await.ok()?.rows().next()?.get("v").ok()
}

/// A value of an agent's `node_info`, once it has pushed several times.
async fn node_info_value<T: FromValue>(client: &Client, id: &str, column: &str) -> anyhow::Result<T> {
    let sequence = format!("SELECT CAST(sequence AS SIGNED) AS v FROM nodes WHERE id = '{id}'");
    let first: i64 = until("the agent pushes", async || row(client, &sequence).await).await?;
    until("the agent pushes again", async || row::<i64>(client, &sequence).await.filter(|now| *now > first + 2))
        .await?;
    let sql = format!("SELECT {column} AS v FROM cluster_node_infos WHERE id = '{id}'");
    row(client, &sql).await.with_context(|| format!("no value for {column}"))
}

fn unavailable(why: Option<String>) -> bool {
    why.inspect(|why| skip(why)).is_some()
}

/// The total, used and available bytes that `df` reports for `path`.
fn df(namespace: &Namespace, path: &Path) -> anyhow::Result<[u64; 3]> {
    let output = namespace.command("df").args(["--block-size=1", "--output=size,used,avail"]).arg(path).output()?;
    ensure!(output.status.success(), "df: {}", String::from_utf8_lossy(&output.stderr));
    let text = String::from_utf8(output.stdout)?;
    let words = text.lines().nth(1).context("a line")?.split_whitespace().map(str::parse);
    words.collect::<Result<Vec<_>, _>>()?.try_into().map_err(|words| anyhow::anyhow!("df printed {words:?}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn disk_usage_matches_df() -> anyhow::Result<()> {
    let root_is_disk = std::fs::read_to_string("/proc/self/mounts")?
        .lines()
        .any(|line| line.starts_with("/dev/") && line.contains(" / "));
    let lacking = Namespace::unavailable().or_else(|| missing(true, &["mkfs.ext4", "df", "losetup"]));
    let lacking = lacking.or_else(|| (!root_is_disk).then(|| "the root file system is not on a disk".to_owned()));
    if unavailable(lacking) {
        return Ok(());
    }
    let fixture = Fixture::new().await?;
    let namespace = Namespace::new(&["mount"])?;
    let at = |name: &str| fixture.dir.path().join(name);
    let text = |path: &Path| path.to_string_lossy().into_owned();
    // A half-full file system with reserved blocks and an unusual path, plus a bind mount and an overlay.
    let image = at("image");
    make_ext4(&image, 64)?;
    let odd = fixture.dir.path().join(OsStr::from_bytes(b"a b\\c\n\xff'd"));
    for dir in [&odd, &at("bound"), &at("memory"), &at("layer"), &at("hidden")] {
        std::fs::create_dir(dir)?;
    }
    let mut mount = namespace.command("mount");
    ensure!(mount.args(["-o", "loop"]).arg(&image).arg(&odd).status()?.success(), "mount");
    let mut fill = namespace.command("dd");
    let fill = fill.args(["if=/dev/zero", "bs=1M", "count=20", "status=none"]);
    let mut to = std::ffi::OsString::from("of=");
    to.push(odd.join("file"));
    ensure!(fill.arg(to).status()?.success(), "dd");
    let mut bind = namespace.command("mount");
    ensure!(bind.arg("--bind").arg(&odd).arg(at("bound")).status()?.success(), "mount --bind");
    namespace.sh(&["mount", "--bind", "/", &text(&at("hidden"))])?;
    namespace.sh(&["mount", "-t", "tmpfs", "-o", "size=8m", "memory", &text(&at("memory"))])?;
    namespace.sh(&["mount", "-t", "tmpfs", "-o", "size=8m", "over", &text(&at("hidden"))])?;
    let overlay = format!("lowerdir={}:{}", text(&at("memory")), text(&at("bound")));
    namespace.sh(&["mount", "-t", "overlay", "-o", &overlay, "overlay", &text(&at("layer"))])?;
    let before: [u64; 3] = df(&namespace, Path::new("/"))?;

    let _agent = fixture.agent("a", &namespace.enter(), &[])?;
    let client = fixture.client()?;
    let percent: f64 = node_info_value(&client, "a", "disk").await?;
    let total: u64 = node_info_value(&client, "a", "disk_total").await?;
    // Only the root disk counts, not loop devices, tmpfs, overlays or bind mounts.
    let after = df(&namespace, Path::new("/"))?;
    let said = |[_, used, available]: [u64; 3]| 100.0 * used as f64 / (used + available) as f64;
    let (low, high) = (said(before).min(said(after)), said(before).max(said(after)));
    assert!((low - 0.5..=high + 0.5).contains(&percent), "{percent} and df {low} to {high}");
    assert_eq!(total, before[0]);

    let of_loop = "SELECT GROUP_CONCAT(value ORDER BY FIELD(name, 'total', 'used', 'free')) AS v FROM cluster_load \
                   WHERE node_id = 'a' AND device_name LIKE 'loop%' AND name IN ('total', 'used', 'free')";
    let expected = df(&namespace, &odd)?.map(|bytes| bytes.to_string()).join(",");
    let shown = until("the file system is published", async || row::<String>(&client, of_loop).await).await?;
    assert_eq!(shown, expected);
    // Of the test's mounts, only the loop device is listed, under its shortest path.
    let dir = text(fixture.dir.path());
    let paths = format!(
        "SELECT GROUP_CONCAT(value) AS v FROM cluster_hardware WHERE node_id = 'a' AND name = 'path' AND value LIKE '{dir}%'"
    );
    let shown = until("the mount path is published", async || row::<String>(&client, &paths).await).await?;
    assert_eq!(shown, text(&at("bound")));
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn cores_follow_a_resized_machine() -> anyhow::Result<()> {
    if unavailable(Namespace::unavailable()) {
        return Ok(());
    }
    let (fixture, namespace) = (Fixture::new().await?, Namespace::new(&["mount"])?);
    let stat = fixture.dir.path().join("stat");
    let resize = |cores: u64| {
        let names = std::iter::once(" ".to_owned()).chain((0..cores).map(|core| core.to_string()));
        let lines: String = names.map(|name| format!("cpu{name} 10 0 10 100 0 0 0 0 0 0\n")).collect();
        std::fs::write(&stat, format!("{lines}intr 1\nctxt 1\nbtime 1700000000\n"))
    };
    resize(3)?;
    namespace.sh(&["mount", "--bind", &stat.to_string_lossy(), "/proc/stat"])?;
    let _agent = fixture.agent("a", &namespace.enter(), &[])?;
    for cores in [3, 8, 1] {
        resize(cores)?;
        assert_eq!(node_info_value::<u64>(&fixture.client()?, "a", "cores").await?, cores);
    }
    Ok(())
}

/// An unreadable kernel file must yield NULL, because 0 would look like a measurement.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn unreadable_host_measurements_are_null() -> anyhow::Result<()> {
    if unavailable(Namespace::unavailable()) {
        return Ok(());
    }
    let fixture = Fixture::new().await?;
    let client = fixture.client()?;
    let cases: [(&str, &[&str]); 8] = [
        ("/proc/stat", &["cpu", "cpu_iowait"]),
        ("/proc/meminfo", &["memory", "memory_total", "memory_used", "swap_total", "swap_used"]),
        ("/proc/loadavg", &["load1", "load5", "load15"]),
        ("/proc/net/dev", &["net", "net_recv", "net_sent"]),
        ("/proc/self/mountinfo", &["disk", "disk_total", "disk_used"]),
        ("/proc/cpuinfo", &["physical_cores"]),
        ("/proc/sys/kernel/hostname", &[]),
        ("/proc/diskstats", &[]),
    ];
    for (number, (file, columns)) in cases.iter().enumerate() {
        let namespace = Namespace::new(&["mount"])?;
        let empty = fixture.dir.path().join("empty");
        std::fs::write(&empty, "")?;
        // Per-process files cannot be masked individually, so mask all of /proc.
        if *file == "/proc/self/mountinfo" || *file == "/proc/net/dev" {
            namespace.sh(&["mount", "-t", "tmpfs", "none", "/proc"])?;
        } else {
            namespace.sh(&["mount", "--bind", &empty.to_string_lossy(), file])?;
        }
        let id = format!("n{number}");
        let _agent = fixture.agent(&id, &namespace.enter(), &[])?;
        let arch: String = node_info_value(&client, &id, "arch").await.with_context(|| format!("without {file}"))?;
        assert!(!arch.is_empty());
        for column in *columns {
            let value: Option<f64> = node_info_value(&client, &id, &format!("CAST({column} AS DOUBLE)")).await?;
            assert_eq!(value, None, "{column} without {file}");
        }
    }
    Ok(())
}

/// A v1 or v2 cgroup that is removed on drop.
struct Cgroup(PathBuf);

impl Cgroup {
    fn make(dir: &str, limits: &[(&str, &str)]) -> anyhow::Result<Self> {
        let path = Path::new(dir).join(format!("unum-test-{}", std::process::id()));
        std::fs::create_dir(&path).with_context(|| path.display().to_string())?;
        let group = Self(path);
        for (file, limit) in limits {
            std::fs::write(group.0.join(file), limit).with_context(|| (*file).to_owned())?;
        }
        Ok(group)
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir(&self.0);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn node_info_reflects_cgroup_limits() -> anyhow::Result<()> {
    const LIMIT: u64 = 512 << 20;
    let limit = LIMIT.to_string();
    let v1 = || -> anyhow::Result<Vec<Cgroup>> {
        Ok(vec![
            Cgroup::make("/sys/fs/cgroup/memory", &[("memory.limit_in_bytes", &limit)])?,
            Cgroup::make("/sys/fs/cgroup/cpu", &[("cpu.cfs_period_us", "100000"), ("cpu.cfs_quota_us", "50000")])?,
            Cgroup::make("/sys/fs/cgroup/cpuacct", &[])?,
            Cgroup::make("/sys/fs/cgroup/pids", &[("pids.max", "200")])?,
        ])
    };
    let v2 = || -> anyhow::Result<Vec<Cgroup>> {
        let limits = [("memory.max", limit.as_str()), ("cpu.max", "50000 100000"), ("pids.max", "200")];
        Ok(vec![Cgroup::make("/sys/fs/cgroup", &limits)?])
    };
    let groups = match v1().or_else(|_| v2()) {
        Ok(groups) => groups,
        Err(why) => {
            skip(&format!("cannot create a cgroup: {why:#}"));
            return Ok(());
        }
    };
    let fixture = Fixture::new().await?;
    let client = fixture.client()?;
    // The shell joins the cgroups and execs the agent.
    let into: Vec<String> =
        groups.iter().map(|group| format!("echo $$ > {}/cgroup.procs; ", group.0.display())).collect();
    let words = ["sh".to_owned(), "-c".to_owned(), format!("{}exec \"$@\"", into.concat()), "sh".to_owned()];
    let agent = fixture.agent("bound", &words, &[])?;
    let whole = fixture.agent("whole", &words, &["--whole-host"])?;
    assert_eq!(node_info_value::<u64>(&client, "bound", "memory_total").await?, LIMIT);
    assert_eq!(node_info_value::<f64>(&client, "bound", "cpu_limit").await?, 0.5);
    assert_eq!(node_info_value::<u64>(&client, "bound", "memory_limit").await?, LIMIT);
    assert_eq!(node_info_value::<u64>(&client, "bound", "pids_limit").await?, 200);
    assert!(node_info_value::<u64>(&client, "bound", "memory_used").await? <= LIMIT);
    assert!(node_info_value::<u64>(&client, "whole", "memory_total").await? > LIMIT);
    assert_eq!(node_info_value::<u64>(&client, "whole", "memory_limit").await?, LIMIT);
    let capacity =
        "SELECT value + 0 > 536870912 AS v FROM cluster_hardware WHERE node_id = 'bound' AND name = 'capacity'";
    until("the host's total memory is published", async || {
        row::<i64>(&client, capacity).await.filter(|more| *more == 1)
    })
    .await?;
    for agent in [agent, whole] {
        assert_eq!(agent.terminate(WAIT_TIMEOUT)?, Some(0));
    }
    Ok(())
}

/// Bridge and veth traffic also crosses the NIC. The published address must track the current default route.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn published_host_address_follows_the_interface_of_the_default_route() -> anyhow::Result<()> {
    if unavailable(Namespace::unavailable().or_else(|| missing(true, &["ip", "socat"]))) {
        return Ok(());
    }
    let fixture = Fixture::new().await?;
    let client = fixture.client()?;
    let namespace = Namespace::new(&["net"])?;
    let ip = |words: &str| namespace.sh(&std::iter::once("ip").chain(words.split(' ')).collect::<Vec<_>>());
    for words in [
        "link set lo up",
        "link add first type veth peer name other1",
        "link add second type veth peer name other2",
        // A decoy with the lowest address and no default route.
        "link add docker0 type bridge",
        "addr add 10.9.0.1/24 dev docker0",
        "addr add 10.11.0.5/24 dev first",
        "addr add 10.12.0.6/24 dev second",
        "link set docker0 up",
        "link set first up",
        "link set second up",
        "link set other1 up",
        "link set other2 up",
        "route add default via 10.12.0.1",
    ] {
        ip(words)?;
    }
    // Reach the replica outside the namespace through a Unix socket.
    let door = fixture.dir.path().join("door");
    let endpoint = fixture.cluster.endpoints().remove(0);
    let outside = [format!("UNIX-LISTEN:{},fork", door.display()), format!("TCP:{endpoint}")];
    let _outside = Process::spawn(Path::new("socat"), &outside, &fixture.dir.path().join("outside.log"))?;
    let mut inside = namespace.enter();
    inside.extend([
        "socat".to_owned(),
        format!("TCP-LISTEN:{},fork,bind=127.0.0.1", endpoint.rsplit(':').next().context("a port")?),
    ]);
    inside.push(format!("UNIX-CONNECT:{}", door.display()));
    let _inside = Process::spawn(Path::new(&inside[0]), &inside[1..], &fixture.dir.path().join("inside.log"))?;
    let _agent = fixture.agent("r", &namespace.enter(), &[])?;
    let address = "SELECT ip AS v FROM cluster_node_infos WHERE id = 'r'";
    let is = async |wanted: &str| row::<String>(&client, address).await.filter(|ip| ip == wanted);
    until("the address is that of the default route", async || is("10.12.0.6").await).await?;
    ip("route replace default via 10.11.0.1")?;
    until("the address follows the new route", async || is("10.11.0.5").await).await?;
    ip("route del default")?;
    ip("-6 addr add fd00:1::7/64 dev second nodad")?;
    ip("-6 route add default via fd00:1::1")?;
    until("the address is IPv6 when only IPv6 has a route", async || is("fd00:1::7").await).await?;
    Ok(())
}

/// As PID 1 in a container, the agent must reap the orphans of its hooks.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "area tier"]
async fn agent_as_pid_1_reaps_orphans() -> anyhow::Result<()> {
    if unavailable(missing(true, &["unshare", "ps"])) {
        return Ok(());
    }
    let fixture = Fixture::new().await?;
    let client = fixture.client()?;
    let words = ["unshare", "--pid", "--fork", "--mount-proc", "--kill-child"].map(str::to_owned);
    // Each run of the command leaves a short-lived orphan.
    let list = "(sleep 0.05 &) ; echo level=1";
    let agent = fixture.agent("first", &words, &["--config-from", list])?;
    let processes: u64 = node_info_value(&client, "first", "processes").await?;
    let sequence = "SELECT CAST(sequence AS SIGNED) AS v FROM nodes WHERE id = 'first'";
    let first: i64 = row(&client, sequence).await.context("a sequence")?;
    until("the agent has polled 30 times", async || {
        row::<i64>(&client, sequence).await.filter(|now| *now > first + 30)
    })
    .await?;
    let zombies = "SELECT COUNT(*) AS v FROM cluster_processes WHERE node_id = 'first' AND state = 'zombie'";
    let count: i64 = row(&client, zombies).await.context("a count")?;
    assert!(count <= 3, "{count} zombies of {processes} processes at first");
    // `unshare` does not forward signals, so signal the agent directly.
    let children = Command::new("ps").args(["-o", "pid=", "--ppid", &agent.id().to_string()]).output()?;
    let pid = String::from_utf8(children.stdout)?.trim().to_owned();
    sh("kill", &["-TERM", &pid])?;
    let mut agent = agent;
    until("the agent exits", async || agent.ended().ok().flatten().filter(|(code, _)| *code == Some(0))).await?;
    Ok(())
}
