//! The fleet benchmark: records real agents, and measures the cost of each kind of node. `chaos-tests/bench` replays
//! the same recordings as large fleets, and against PostgreSQL.
//!
//! The databases are those of the trial `sources`, with 300 tables and 600 statements. Recordings are kept in
//! `UNUM_FLEET_RECORDINGS` if it is set, so that later runs and other builds replay the same data.

use std::path::{Path, PathBuf};

use anyhow::ensure;

use super::sources::{load, prepare, start_agent};
use super::trial::{Trial, cannot_run, case};
use crate::harness::cluster::{Cluster, Process, binary, run, until};
use crate::harness::databases::{self, Database, Kind};
use crate::harness::host::print_line;
use crate::harness::source_path;

pub(super) const TRIAL: Trial = Trial {
    name: "fleet",
    about: "the cost of real database nodes",
    cases: &[
        case!(Manual 400 record),
        case!(Manual 1800 cost_per_reading),
        case!(Manual 1800 throughput),
        case!(Manual 1800 queries),
        case!(Manual 1800 sustained),
    ],
};

const RECORDED_SECONDS: &str = "90";

/// The nodes that are recorded: two databases, and the host that their agents run on.
pub(super) const NODES: [&str; 3] = ["db/mariadb", "db/postgres", "host/machine"];

const ROUNDS: usize = 3;

fn recording(node: &str) -> anyhow::Result<String> {
    let dir = match std::env::var_os("UNUM_FLEET_RECORDINGS") {
        Some(dir) => PathBuf::from(dir),
        None => binary("unum")?.with_file_name("fleet-recordings"),
    };
    std::fs::create_dir_all(&dir)?;
    Ok(dir.join(node.replace('/', "-")).display().to_string())
}

pub(super) async fn unum(args: Vec<String>) -> anyhow::Result<String> {
    let program = binary("unum")?;
    let run = move || run(&program, &args.iter().map(String::as_str).collect::<Vec<_>>(), "");
    let ended = tokio::task::spawn_blocking(run).await??;
    ensure!(ended.code == Some(0), "{}{}", ended.stdout, ended.stderr);
    Ok(ended.stdout)
}

/// Starts the agent of the node `host/machine`, and waits for its first push.
pub(super) async fn start_host_agent(cluster: &Cluster) -> anyhow::Result<Process> {
    let endpoints = cluster.endpoints().join(",");
    let state = cluster.dir().join("host").display().to_string();
    let args = [
        "agent",
        "--endpoints",
        &endpoints,
        "--node-type",
        "host",
        "--interval",
        "5s",
        "--id",
        "machine",
        "--state-dir",
        &state,
    ]
    .map(str::to_owned);
    let agent = Process::spawn(&binary("unum")?, &args, &cluster.dir().join("host.log"))?;
    let client = cluster.client(1)?;
    let host = async || client.query("SELECT 1 FROM nodes WHERE id = 'machine'").await.ok()?.rows().next().map(drop);
    until("the host agent pushes", host).await?;
    Ok(agent)
}

async fn record(_: u64) -> anyhow::Result<()> {
    cannot_run(databases::unavailable())?;
    let cluster = Cluster::start(1).await?;
    let (mariadb, postgres) = (Database::start(Kind::Mariadb, &[]).await?, Database::start(Kind::Postgres, &[]).await?);
    let mut agents = Vec::new();
    for (kind, server) in [(Kind::Mariadb, &mariadb), (Kind::Postgres, &postgres)] {
        agents.push(start_agent(&cluster, kind, &prepare(kind, server)?).await?);
    }
    agents.push(start_host_agent(&cluster).await?);
    let endpoints = cluster.endpoints().join(",");
    let recorded = NODES.map(async |node| {
        let file = recording(node)?;
        let args = [
            "bench",
            "record",
            "--endpoints",
            &endpoints,
            "--of-node",
            node,
            "--recording",
            &file,
            "--seconds",
            RECORDED_SECONDS,
        ];
        print_line(&format!("{node}: {}", unum(args.map(str::to_owned).into()).await?.trim()));
        anyhow::Ok(())
    });
    tokio::select! {
        failed = load(Kind::Mariadb, &mariadb) => failed,
        failed = load(Kind::Postgres, &postgres) => failed,
        recorded = futures::future::try_join_all(recorded) => recorded.map(drop),
    }
}

/// The arguments of `unum bench fleet` that replay these nodes.
pub(super) fn replay_args(nodes: &[&str], args: &str) -> anyhow::Result<Vec<String>> {
    let mut all: Vec<String> =
        format!("bench fleet --format json --timeout 60s {args}").split(' ').map(str::to_owned).collect();
    for node in nodes {
        let file = recording(node)?;
        ensure!(Path::new(&file).exists(), "there is no recording; run the case `record` of the trial `fleet` first");
        all.extend(["--recording".to_owned(), file]);
    }
    Ok(all)
}

async fn cost_per_reading(_: u64) -> anyhow::Result<()> {
    for node in NODES.repeat(ROUNDS) {
        let cluster = Cluster::start(3).await?;
        let client = cluster.client_of_all()?;
        client.query("ALTER HISTORY ON").await?;
        let metrics: Vec<_> = cluster.members.iter().map(|member| member.http_addr.as_str()).collect();
        let (endpoints, metrics) = (cluster.endpoints().join(","), metrics.join(","));
        let args = format!("--nodes 200 --seconds 60 --select-rate 0 --endpoints {endpoints} --metrics {metrics}");
        print_line(&format!("{node}: {}", unum(replay_args(&[node], &args)?).await?.trim()));
    }
    Ok(())
}

async fn throughput(_: u64) -> anyhow::Result<()> {
    bench_script(&["fleet-throughput"]).await
}

async fn queries(_: u64) -> anyhow::Result<()> {
    bench_script(&["fleet-queries"]).await
}

async fn sustained(_: u64) -> anyhow::Result<()> {
    bench_script(&["fleet"]).await
}

/// Runs a benchmark of `chaos-tests/bench/run` with the binaries of this build.
pub(super) async fn bench_script(args: &[&str]) -> anyhow::Result<()> {
    let mut command = std::process::Command::new(source_path("chaos-tests/bench/run"));
    command.args(args).arg("--binaries").arg(binary("unum")?.with_file_name(""));
    let status = tokio::task::spawn_blocking(move || command.status()).await??;
    ensure!(status.success(), "chaos-tests/bench/run {}: {status}", args.join(" "));
    Ok(())
}
