//! Benchmarks of the history: disk space, a point query against DuckDB, and the report's time by fleet size.
//!
//! `report_by_size` replays the recordings of the trial `fleet`.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use unum_client::Client;

use super::fleet::{NODES, replay_args, start_host_agent, unum};
use super::sources::{load, prepare, start_agent};
use super::trial::{Trial, cannot_run, case};
use crate::harness::cluster::{Cluster, Process, binary, run, until, until_in};
use crate::harness::databases::{self, Database, Kind};
use crate::harness::host::print_line;
use crate::harness::query::first;
use crate::harness::third_party::export_history;

pub(super) const TRIAL: Trial = Trial {
    name: "history-cost",
    about: "disk space and query times of the history (DuckDB)",
    cases: &[case!(Manual 4200 disk_per_day), case!(Manual 1800 one_node_for_a_day), case!(Manual 1800 report_by_size)],
};

const SAMPLES_PER_DAY: u64 = 1440;
const ROUNDS: usize = 5;

/// Prints the median time of a query on the export in the working directory, after one run that warms the caches.
const TIME_DUCKDB: &str = "import duckdb, os, statistics, sys, timeit; os.chdir(sys.argv[1]); \
    duckdb.sql('SET parquet_metadata_cache = true'); query = lambda: duckdb.sql(sys.argv[2]).to_arrow_table(); \
    print(query().num_rows, statistics.median(timeit.repeat(query, number=1, repeat=5)))";

/// A single replica that takes only manual samples.
async fn manual_cluster() -> anyhow::Result<(Cluster, Client)> {
    let cluster = Cluster::start(1).await?;
    let client = cluster.client(1)?.with_timeout(Duration::from_secs(120));
    client.query("ALTER HISTORY OFF").await?;
    Ok((cluster, client))
}

/// Waits until at least `blocks` history blocks are sealed. Returns their total size plus that of the derived files,
/// which store counter increases.
async fn sealed_bytes(cluster: &Cluster, blocks: usize) -> anyhow::Result<u64> {
    let sizes = async || {
        let files = cluster.member(1).data_dir.join("history").read_dir().ok()?.flatten();
        let sealed = files.filter(|file| file.path().extension().is_some_and(|extension| extension == "block"));
        let sizes: Vec<u64> = sealed.map(|file| Some(file.metadata().ok()?.len())).collect::<Option<_>>()?;
        let derived = cluster.member(1).data_dir.join("history/derived").read_dir().into_iter().flatten().flatten();
        let derived = derived.flat_map(|file| file.metadata()).map(|file| file.len());
        let is_merged = cluster.metric(1, "unum_history_underived_files")? == 0.0;
        (sizes.len() >= blocks && is_merged).then(|| derived.chain(sizes).sum())
    };
    until_in(Duration::from_secs(3900), "the blocks are sealed", sizes).await
}

/// Samples real agents for an hour at the default interval. A cluster without agents is the baseline.
async fn disk_per_day(_: u64) -> anyhow::Result<()> {
    cannot_run(databases::unavailable())?;
    let mariadb = Database::start(Kind::Mariadb, &[]).await?;
    let url = prepare(Kind::Mariadb, &mariadb)?;
    let (idle, database, host) = tokio::try_join!(Cluster::start(1), Cluster::start(1), Cluster::start(1))?;
    let _agents = tokio::try_join!(start_agent(&database, Kind::Mariadb, &url), start_host_agent(&host))?;
    let hour = async {
        tokio::time::sleep(Duration::from_secs(3540)).await;
        tokio::try_join!(sealed_bytes(&idle, 1), sealed_bytes(&database, 1), sealed_bytes(&host, 1))
    };
    let (idle, database, host) = tokio::select! {
        failed = load(Kind::Mariadb, &mariadb) => return failed,
        sizes = hour => sizes?,
    };
    let [database, host, idle] = [database - idle, host - idle, idle].map(|bytes| 24.0 * bytes as f64 / 1e6);
    print_line(&format!("MB per day: MariaDB {database:.1}, host {host:.1}, a replica's own node {idle:.1}"));
    Ok(())
}

async fn median_s(mut work: impl AsyncFnMut() -> anyhow::Result<()>, rounds: usize) -> anyhow::Result<f64> {
    let mut times = Vec::new();
    for _ in 0..rounds {
        let started = Instant::now();
        work().await?;
        times.push(started.elapsed());
    }
    times.sort();
    Ok(times[rounds / 2].as_secs_f64())
}

fn start_bench(cluster: &Cluster, mut args: Vec<String>) -> anyhow::Result<Process> {
    args.extend(["--endpoints".to_owned(), cluster.member(1).addr.clone()]);
    Process::spawn(&binary("unum")?, &args, &cluster.dir().join("bench.log"))
}

async fn until_nodes(client: &Client, nodes: u64) -> anyhow::Result<()> {
    let count = "SELECT COUNT(*) AS n FROM cluster_node_info WHERE node_type <> 'unum'";
    let has_all = async || (first::<u64>(client, count, "n").await.ok()? == nodes).then_some(());
    until_in(Duration::from_secs(300), "all nodes have pushed", has_all).await
}

async fn one_node_for_a_day(_: u64) -> anyhow::Result<()> {
    let (cluster, client) = manual_cluster().await?;
    let args = "bench push --nodes 1000 --row-bytes 1 --seconds 1800".split(' ').map(str::to_owned).collect();
    let pushes = start_bench(&cluster, args)?;
    until_nodes(&client, 1000).await?;
    for _ in 0..SAMPLES_PER_DAY {
        client.query("CREATE SAMPLE").await?;
    }
    pushes.kill()?;
    sealed_bytes(&cluster, 24).await?;
    let directory = cluster.dir().join("export");
    print_line(export_history(&cluster, &directory)?.trim());

    let sql = "SELECT sampled_at, cpu, memory FROM history.node_info WHERE node_id = 'n000500'";
    let query = async || {
        ensure!(client.query(sql).await?.row_count() as u64 == SAMPLES_PER_DAY, "samples are missing");
        Ok(())
    };
    let unum_s = median_s(query, ROUNDS).await?;
    let sql = "SELECT sampled_at, cpu, memory FROM 'rows/node_info/*/*/*.parquet' JOIN 'samples/*/*/*.parquet' \
        ON sample_id BETWEEN first_sample_id AND last_sample_id WHERE node_id = 'n000500'";
    let output = run(Path::new("python3"), &["-c", TIME_DUCKDB, &directory.to_string_lossy(), sql], "")?;
    let duckdb_s = output.stdout.trim().strip_prefix("1440 ").with_context(|| format!("{output:?}"))?.parse::<f64>()?;
    print_line(&format!("one node's day among 1,000: Unum {:.1} ms, DuckDB {:.1} ms", 1e3 * unum_s, 1e3 * duckdb_s));
    Ok(())
}

/// Takes an hour's samples, between which every database pushes once on average, and times the report.
async fn report_by_size(_: u64) -> anyhow::Result<()> {
    for nodes in [100, 1000] {
        let (cluster, client) = manual_cluster().await?;
        let args = format!("--nodes {nodes} --seconds 1800 --interval {}ms --select-rate 0", 3 * nodes);
        let pushes = start_bench(&cluster, replay_args(&NODES[..2], &args)?)?;
        until_nodes(&client, nodes).await?;
        let (mut times, mut ticks) = (Vec::new(), tokio::time::interval(Duration::from_millis(3 * nodes)));
        for _ in 0..60 {
            ticks.tick().await;
            let sample = client.query("CREATE SAMPLE").await?;
            times.push(sample.rows().next().context("no row")?.get::<String>("sampled_at")? + "Z");
        }
        pushes.kill()?;
        let bytes = sealed_bytes(&cluster, 1).await?;
        until("the replica answers", async || client.query("SELECT 1").await.ok()).await?;
        let args = ["report", "--endpoints", &cluster.member(1).addr, "--from", &times[0], "--to", &times[59]];
        let seconds = median_s(async || unum(args.map(str::to_owned).into()).await.map(drop), 1).await?;
        let resident = cluster.metric(1, "process_resident_memory_bytes").unwrap_or_default() / 1e6;
        print_line(&format!("{nodes} databases: report {seconds:.1} s, block {bytes} bytes, replica {resident:.0} MB"));
    }
    Ok(())
}
