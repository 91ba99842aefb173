//! A benchmark of what the agent costs a large, busy server, and a check of its finding for a long lock queue.
//!
//! The server runs without the agent, with it, and without it again. Each period is a series of runs, whose p99 values
//! give the spread. The monitored period covers one poll of the least frequent tables. The agent's CPU time is judged
//! only in a release build.

mod server;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, ensure};

use self::server::{LargeServer, SQL_CONNECTIONS};
use super::session::Session;
use super::sources::{percent, spawn_agent};
use super::trial::{Trial, case};
use crate::harness::cluster::{Cluster, Process};
use crate::harness::databases::Kind;
use crate::harness::host::print_line;
use crate::harness::query::{reaches, texts};
use crate::harness::rollouts::sample_quickly;

pub(super) const TRIAL: Trial = Trial {
    name: "large-servers",
    about: "the cost of monitoring servers with 5,000 tables and statements, and 500 lock waiters",
    cases: &[
        case!(Manual 1500 postgres),
        case!(Manual 1500 mysql),
        case!(Manual 1500 mariadb),
        case!(Manual 1500 redis),
    ],
};

const RUN: Duration = Duration::from_secs(20);
const BASELINE_RUNS: u32 = 3;
const MONITORED_RUNS: u32 = 15;

/// The agent's first polls read every statement's text, and its budget slows a collector only after the second run.
const WARM_UP: Duration = Duration::from_secs(75);

const HOST_PROCESSES: usize = 500;

/// The node that an agent without `--config` publishes beside its databases.
const HOST_NODE: &str = "[[node]]\ntype = 'host'\nid = 'host'\nhost = true\ninterval = '1s'\n";

/// The limit for the agent and for the server, in percent of one core.
const COST_MAX: f64 = 2.0;
const P99_RISE_MAX: f64 = 1.1;

async fn postgres(_: u64) -> anyhow::Result<()> {
    measure(Kind::Postgres).await
}

async fn mysql(_: u64) -> anyhow::Result<()> {
    measure(Kind::Mysql).await
}

async fn mariadb(_: u64) -> anyhow::Result<()> {
    measure(Kind::Mariadb).await
}

async fn redis(_: u64) -> anyhow::Result<()> {
    measure(Kind::Redis).await
}

/// What the server did in a period.
#[derive(Debug, Default)]
struct Period {
    /// In percent of one core.
    cpu: f64,
    /// The latencies of the unrelated writes of each run.
    runs: Vec<Vec<Duration>>,
    temporary_files: u64,
}

async fn observe(kind: Kind, server: &mut LargeServer, writer: &mut Session, runs: u32) -> anyhow::Result<Period> {
    let process = server.database.process_id().context("the database is not running")?;
    let files = server.temporary_files().await?;
    let writes = async {
        let mut latencies = Vec::new();
        for _ in 0..runs {
            latencies.push(server::write(kind, writer, RUN).await?);
        }
        Ok(latencies)
    };
    let (cpu, runs) = tokio::try_join!(percent(process, RUN * runs), writes)?;
    Ok(Period { cpu, runs, temporary_files: server.temporary_files().await? - files })
}

fn percentile_ms(mut latencies: Vec<Duration>, percent: usize) -> f64 {
    latencies.sort_unstable();
    latencies.get(latencies.len().saturating_sub(1) * percent / 100).map_or(f64::NAN, |at| at.as_secs_f64() * 1e3)
}

/// Starts sleeping processes until the host has enough.
fn fill_host(dir: &Path) -> anyhow::Result<Vec<Process>> {
    let is_process = |entry: &std::fs::DirEntry| entry.file_name().to_string_lossy().parse::<u32>().is_ok();
    let running = std::fs::read_dir("/proc")?.flatten().filter(is_process).count();
    (running..HOST_PROCESSES)
        .map(|_| Process::spawn(Path::new("sleep"), &["3600".into()], &dir.join("sleep.log")))
        .collect()
}

async fn measure(kind: Kind) -> anyhow::Result<()> {
    let mut server = LargeServer::start(kind).await?;
    let cluster = Cluster::start(1).await?;
    let _sleepers = fill_host(cluster.dir())?;
    let reads = server::read(kind, server.connect().await?);
    let mut misses = tokio::select! {
        failed = reads => return failed,
        misses = compare(kind, &mut server, &cluster) => misses?,
    };
    misses.extend(find_holder(kind, &mut server, &cluster).await.err().map(|error| format!("{error:#}")));
    ensure!(misses.is_empty(), "{}", misses.join("; "));
    Ok(())
}

/// Prints the figures, and returns the goals that they miss.
async fn compare(kind: Kind, server: &mut LargeServer, cluster: &Cluster) -> anyhow::Result<Vec<String>> {
    let writer = &mut server.connect().await?;
    // Let the server finish the background work of the setup.
    server::write(kind, writer, RUN).await?;
    let before = observe(kind, server, writer, BASELINE_RUNS).await?;

    let logged = server.log()?.len();
    let agent = spawn_agent(cluster, kind, &server.agent_url(), HOST_NODE)?;
    server::write(kind, writer, WARM_UP).await?;
    let (with, in_agent) =
        tokio::try_join!(observe(kind, server, writer, MONITORED_RUNS), percent(agent.id(), RUN * MONITORED_RUNS))?;
    let entries = server.log()?.split_off(logged);
    let report = "SELECT CONCAT_WS(' ', state, `rows`, 'rows', message) AS line FROM cluster_sources \
        WHERE node_type = 'db' UNION ALL (SELECT CONCAT(collector, ': ', ROUND(1000 * last_time_s, 1), ' ms every ', \
        ROUND(interval_s), ' s') FROM cluster_source_costs ORDER BY last_time_s / interval_s DESC LIMIT 8)";
    let report = texts(&cluster.client(1)?, report).await.with_context(|| agent.log())?;
    print_line(&format!("{kind:?}: {}", report.join("; ")));
    ensure!(report.len() > 1 && !report.iter().any(|line| line.starts_with("failing")), "{}", agent.log());
    agent.terminate(RUN)?;
    let after = observe(kind, server, writer, BASELINE_RUNS).await?;

    let added = with.cpu - (before.cpu + after.cpu) / 2.0;
    let without = [before.runs, after.runs].concat();
    let [p99, usual_p99] = [&with.runs, &without].map(|runs| percentile_ms(runs.concat(), 99));
    let [slowest, usual_slowest] = [&with.runs, &without].map(|runs| percentile_ms(runs.concat(), 100));
    let highest_p99 = without.into_iter().map(|run| percentile_ms(run, 99)).fold(0.0, f64::max);
    let (files, usual_files) = (with.temporary_files, before.temporary_files + after.temporary_files);
    // Redis's slow log measures elapsed time, so any command enters it if the host preempts the server meanwhile.
    let (counted, are_files) =
        if kind == Kind::Redis { ("slow log entries", false) } else { ("temporary files", true) };
    print_line(&format!(
        "{kind:?}: agent {in_agent:.2}% of a core, server {added:.2}% ({:.2}% before, {:.2}% with, {:.2}% after); write \
         p99 {p99:.2} ms against {usual_p99:.2} ms (runs up to {highest_p99:.2}), slowest {slowest:.0} ms against \
         {usual_slowest:.0}; {files} {counted} against {usual_files}; {} log entries",
        before.cpu,
        with.cpu,
        after.cpu,
        entries.len()
    ));
    let goals = [
        (added <= COST_MAX, format!("monitoring costs the server over {COST_MAX}% of a core")),
        (cfg!(debug_assertions) || in_agent <= COST_MAX, format!("the agent takes over {COST_MAX}% of a core")),
        (p99 <= highest_p99.max(P99_RISE_MAX * usual_p99), "the agent delays unrelated writes".to_owned()),
        (!are_files || files <= usual_files, "the agent causes temporary files".to_owned()),
        (entries.is_empty(), format!("the agent causes log entries: {entries:?}")),
    ];
    Ok(goals.into_iter().filter(|(is_met, _)| !is_met).map(|(_, miss)| miss).collect())
}

/// Makes every connection wait for the same row, and expects one finding with the holder and the count.
async fn find_holder(kind: Kind, server: &mut LargeServer, cluster: &Cluster) -> anyhow::Result<()> {
    let Some(holder) = server.holder_id().map(str::to_owned) else { return Ok(()) };
    let client = cluster.client(1)?;
    let _agent = spawn_agent(cluster, kind, &server.agent_url(), HOST_NODE)?;
    sample_quickly(&client, &["lock_wait"]).await?;
    server.add_waiters(SQL_CONNECTIONS - 1);
    let findings = "SELECT CONCAT(item, ' ', REGEXP_SUBSTR(value, 'blocks [0-9]+')) AS finding \
        FROM inspection.findings WHERE rule = 'lock_wait' AND state = 'firing'";
    let expected = format!("session {holder} blocks {SQL_CONNECTIONS}");
    reaches(&client, findings, &[&expected]).await?;
    print_line(&format!("{kind:?}: one finding: {expected}"));
    Ok(())
}
