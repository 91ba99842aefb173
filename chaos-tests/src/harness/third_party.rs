//! Helpers that run third-party client scripts and start a cluster for them to query.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};

use crate::harness::cluster::{Cluster, Member, Process, binary, run, until, until_in};
use crate::harness::host::{skip, skip_unless};

/// How long a client program may take to start or to finish. This allows for compiling the program while other tests
/// run.
const SLOW_START: Duration = Duration::from_secs(90);

/// A `java` option that disables the optimizing compiler, which takes a third of a short program's CPU time.
pub const JAVA_QUICK_START: &str = "-XX:TieredStopAtLevel=1";

/// Starts one replica and waits until it appears in `nodes`.
pub async fn cluster_with_a_node() -> anyhow::Result<Cluster> {
    let cluster = Cluster::start_for_all_users().await?;
    wait_for_node(&cluster).await?;
    Ok(cluster)
}

/// Waits until `nodes` has a row.
pub async fn wait_for_node(cluster: &Cluster) -> anyhow::Result<()> {
    let client = cluster.client_of_all()?;
    until("the replica has published itself", async || {
        client.query("SELECT id FROM nodes").await.ok().filter(|nodes| nodes.row_count() > 0)
    })
    .await?;
    Ok(())
}

/// Runs a Python script, prints its output and fails if it does. The script itself reports missing client libraries.
pub fn python(script: &str, args: &[&str]) -> anyhow::Result<()> {
    if skip_unless(&["python3", "--version"]) {
        return Ok(());
    }
    let output = run(Path::new("python3"), &[&[script], args].concat(), "")?;
    show_output(&output.stdout);
    ensure!(output.code == Some(0), "{}{}", output.stdout, output.stderr);
    Ok(())
}

/// A command that fails unless DuckDB is installed, for [`skip_unless`].
pub const DUCKDB_PROBE: [&str; 3] = ["python3", "-c", "import duckdb"];

/// Runs statements in DuckDB with `directory` as the working directory. Returns the last one's rows as JSON objects.
pub fn duckdb(directory: &Path, sql: &str) -> anyhow::Result<Vec<serde_json::Value>> {
    let script = "import duckdb, json, os, sys; os.chdir(sys.argv[1]); \
        print(json.dumps(duckdb.sql(sys.stdin.read()).to_arrow_table().to_pylist(), default=float))";
    let output = run(Path::new("python3"), &["-c", script, &directory.to_string_lossy()], sql)?;
    ensure!(output.code == Some(0), "{sql}\n{}", output.stderr);
    Ok(serde_json::from_str(&output.stdout)?)
}

/// Runs `unum history export` against all replicas, and returns its summary.
pub fn export_history(cluster: &Cluster, directory: &Path) -> anyhow::Result<String> {
    let args = ["history", "export", &directory.to_string_lossy(), "--endpoints", &cluster.endpoints().join(",")];
    let output = run(&binary("unum")?, &args, "")?;
    ensure!(output.code == Some(0), "the export failed: {}", output.stderr);
    Ok(output.stdout)
}

/// Shows a script's output with the test's, and reports the parts that the script skipped.
pub fn show_output(output: &str) {
    eprintln!("{output}");
    output.lines().filter(|line| line.contains("not run: ")).for_each(|line| skip(&line.replace("not run: ", "")));
}

/// Tests a client program's failover and returns its output. The program gets `HOST` and `PORT,PORT,…` with the leader
/// first, prints "asks" once it is querying, and exits when another replica answers. The leader is killed in between,
/// and restarted afterwards.
pub async fn verify_failover(
    cluster: &mut Cluster,
    command: &[String],
    address: fn(&Member) -> &str,
) -> anyhow::Result<String> {
    let leader = cluster.leader(1).await?;
    let at = |id| address(cluster.member(id)).split_once(':').context("a port");
    let (host, first) = at(leader)?;
    let mut ports = vec![first];
    for id in [1, 2, 3].into_iter().filter(|id| *id != leader) {
        ports.push(at(id)?.1);
    }
    let args = [&command[1..], &[host.to_owned(), ports.join(",")]].concat();
    let log = tempfile::NamedTempFile::new()?;
    let mut program = Process::spawn(Path::new(&command[0]), &args, log.path())?;
    let mut has_begun = || program.log().contains("asks\n") || !matches!(program.ended(), Ok(None));
    until_in(SLOW_START, "the client program is querying", async || has_begun().then_some(())).await?;
    cluster.kill(leader)?;
    let (code, result) = until_in(SLOW_START, "the program is done", async || program.ended().ok().flatten()).await?;
    ensure!(code == Some(0) && result.contains("went on"), "{command:?}: {result}");
    cluster.spawn(leader)?;
    cluster.wait_until_answers(leader).await?;
    Ok(result)
}

/// The directory where `.ci/clients` installs the dependencies of third-party clients.
pub fn clients_dir() -> PathBuf {
    let cache = std::env::var_os("XDG_CACHE_HOME").map(PathBuf::from);
    let home = || PathBuf::from(std::env::var_os("HOME").unwrap_or_default()).join(".cache");
    cache.unwrap_or_else(home).join("unum/clients")
}
