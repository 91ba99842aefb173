//! A benchmark of the CPU time that monitoring costs in the agent and in the database.
//!
//! Each server has 300 tables and 600 distinct statements, of which one session runs 20 a second. The database's cost is
//! the difference to a period without the agent. The agent's period covers one poll of the least frequent tables.
//! Logs and plans are collected, and another session causes one error a second.

use std::collections::HashMap;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use tokio::io::AsyncWriteExt;

use super::trial::{Trial, cannot_run, case};
use crate::harness::cluster::{Cluster, Process, binary, until};
use crate::harness::databases::{Database, Kind};
use crate::harness::host::print_line;

pub(super) const TRIAL: Trial =
    Trial { name: "sources", about: "the CPU cost of database sources", cases: &[case!(Manual 900 overhead_measured)] };

const TABLES: usize = 300;
const PAUSE: Duration = Duration::from_millis(50);
const BASELINE: Duration = Duration::from_secs(60);
const MONITORED: Duration = Duration::from_secs(300);
const ERROR_PAUSE: Duration = Duration::from_secs(1);

/// The maximum CPU overhead of monitoring, for the agent and for the database, in percent of one core.
const COST_MAX: f64 = 1.0;

async fn overhead_measured(_: u64) -> anyhow::Result<()> {
    let cluster = Cluster::start(1).await?;
    let mut servers = Vec::new();
    for kind in [Kind::Mariadb, Kind::Mysql, Kind::Postgres, Kind::Redis] {
        let server = Database::start_current(kind, evidence_options(kind)).await?;
        cannot_run(server.is_none().then(|| "run .ci/databases".to_owned()))?;
        servers.extend(server.map(|server| prepare(kind, &server).map(|url| (kind, server, url))).transpose()?);
    }
    let measured = servers.iter().map(async |(kind, server, url)| {
        tokio::select! {
            failed = load(*kind, server) => failed,
            failed = cause_errors(*kind, server) => failed,
            measured = measure(&cluster, *kind, server, url) => measured,
        }
    });
    futures::future::join_all(measured).await.into_iter().collect()
}

/// The server options for logs, error codes and plans.
fn evidence_options(kind: Kind) -> &'static [&'static str] {
    match kind {
        Kind::Mariadb | Kind::Mysql => &[
            "--log-error=error.log",
            "--performance-schema-consumer-events-statements-current",
            "--performance-schema-consumer-events-statements-history",
        ],
        Kind::Postgres => &[
            "--logging_collector=on",
            "--log_destination=csvlog",
            "--session_preload_libraries=auto_explain",
            // The workload has no slow statements, so sample all statements at a rate that logs one plan per second.
            "--auto_explain.log_min_duration=0",
            "--auto_explain.sample_rate=0.05",
        ],
        Kind::Redis => &["--logfile", "redis.log"],
    }
}

/// The workload's statement with index `number`.
fn statement(kind: Kind, number: usize) -> String {
    let table = number % TABLES;
    match (kind, number / TABLES % 2) {
        (Kind::Redis, 0) => format!("INCR t{table}\n"),
        (Kind::Redis, _) => format!("GET t{table}\n"),
        (_, 0) => format!("SELECT v FROM app.t{table} WHERE id = 1;\n"),
        _ => format!("SELECT count(*) FROM app.t{table} WHERE v > 1;\n"),
    }
}

/// Creates the tables and runs every statement once. Returns the URL for the agent.
pub(super) fn prepare(kind: Kind, server: &Database) -> anyhow::Result<String> {
    let address = format!("127.0.0.1:{}", server.port);
    if kind == Kind::Redis {
        return Ok(format!("redis://{address}"));
    }
    let table = |number| {
        format!("CREATE TABLE app.t{number} (id SERIAL PRIMARY KEY, v INT); INSERT INTO app.t{number} VALUES (1, 1);")
    };
    server.query(&format!("CREATE SCHEMA app; {}", (0..TABLES).map(table).collect::<String>()))?;
    server.query(&(0..2 * TABLES).map(|number| statement(kind, number)).collect::<String>())?;
    if kind == Kind::Postgres {
        server.query("CREATE EXTENSION pg_stat_statements")?;
        return Ok(format!("postgres://postgres@{address}/postgres"));
    }
    Ok(format!("mysql://root@{address}"))
}

/// Runs statements until it is dropped.
pub(super) async fn load(kind: Kind, server: &Database) -> anyhow::Result<()> {
    repeat(server.interactive_client(), PAUSE, |number| statement(kind, number)).await
}

/// Runs failing statements until it is dropped.
async fn cause_errors(kind: Kind, server: &Database) -> anyhow::Result<()> {
    let mut client = server.interactive_client();
    client.args(matches!(kind, Kind::Mariadb | Kind::Mysql).then_some("--force")).stderr(Stdio::null());
    let failing = if kind == Kind::Redis { "INCRBY t0 a\n" } else { "INSERT INTO app.t0 VALUES (1, 1);\n" };
    repeat(client, ERROR_PAUSE, |_| failing.to_owned()).await
}

async fn repeat(client: Command, pause: Duration, statement: impl Fn(usize) -> String) -> anyhow::Result<()> {
    let mut client = tokio::process::Command::from(client);
    let mut client = client.stdin(Stdio::piped()).stdout(Stdio::null()).kill_on_drop(true).spawn()?;
    let (mut input, mut ticks) = (client.stdin.take().context("no pipe")?, tokio::time::interval(pause));
    for number in 0.. {
        ticks.tick().await;
        input.write_all(statement(number).as_bytes()).await?;
    }
    Ok(())
}

fn node_id(kind: Kind) -> String {
    format!("{kind:?}").to_lowercase()
}

/// The number of rows that a healthy source reads.
async fn rows(cluster: &Cluster, kind: Kind) -> Option<u64> {
    let healthy = format!("SELECT `rows` FROM cluster_sources WHERE node_id = '{}' AND state = 'ok'", node_id(kind));
    cluster.client(1).ok()?.query(&healthy).await.ok()?.rows().next()?.get("rows").ok()
}

/// Starts the agent of the node `db/<kind>`, and waits for its first reading.
pub(super) async fn start_agent(cluster: &Cluster, kind: Kind, url: &str) -> anyhow::Result<Process> {
    start_agent_with(cluster, kind, url, "").await
}

/// Like `start_agent`, but appends the TOML lines in `keys` to the source's configuration.
pub(super) async fn start_agent_with(cluster: &Cluster, kind: Kind, url: &str, keys: &str) -> anyhow::Result<Process> {
    let agent = spawn_agent(cluster, kind, url, keys)?;
    until("the source is read", async || rows(cluster, kind).await).await?;
    Ok(agent)
}

/// Like `start_agent_with`, but does not wait.
pub(super) fn spawn_agent(cluster: &Cluster, kind: Kind, url: &str, keys: &str) -> anyhow::Result<Process> {
    let (id, source) = (node_id(kind), url.split(':').next().unwrap_or_default());
    let (file, endpoints) = (cluster.dir().join(format!("{id}.toml")), cluster.endpoints());
    let node = format!("[[node]]\ntype = 'db'\nid = '{id}'\n[[node.source]]\nkind = '{source}'\nurl = '{url}'\n{keys}");
    std::fs::write(&file, format!("endpoints = {endpoints:?}\nstate_dir = {:?}\n{node}", cluster.dir().join(&id)))?;
    let args = ["agent".into(), "--config".into(), file.display().to_string()];
    Process::spawn(&binary("unum")?, &args, &file.with_extension("log"))
}

async fn measure(cluster: &Cluster, kind: Kind, server: &Database, url: &str) -> anyhow::Result<()> {
    let database = server.process_id().context("the database is not running")?;
    let baseline = percent(database, BASELINE).await?;
    let keys = if kind == Kind::Redis { "" } else { "plans = true" };
    let (id, agent) = (node_id(kind), start_agent_with(cluster, kind, url, keys).await?);
    let (in_agent, in_database) = tokio::try_join!(percent(agent.id(), MONITORED), percent(database, MONITORED))?;
    let rows = rows(cluster, kind).await;
    ensure!(rows.is_some(), "{id} is no longer ok: {}", agent.log());
    print_line(&format!(
        "{id}: {} rows; agent {in_agent:.2}% of a core, database {:.2}% ({baseline:.2}% without the agent, {in_database:.2}% with it)",
        rows.unwrap_or(0),
        in_database - baseline
    ));
    ensure!(in_database - baseline <= COST_MAX, "monitoring costs {id} over {COST_MAX}% of a core");
    ensure!(cfg!(debug_assertions) || in_agent <= COST_MAX, "the agent of {id} uses over {COST_MAX}% of a core");
    Ok(())
}

/// The share of a core that a process and its descendants use over a period.
pub(super) async fn percent(process: u32, period: Duration) -> anyhow::Result<f64> {
    let (before, start) = (ticks(process)?, Instant::now());
    tokio::time::sleep(period).await;
    // A clock tick is 10 ms, which is 1% of a second.
    Ok((ticks(process)? - before) / start.elapsed().as_secs_f64())
}

/// The clock ticks of a process and its descendants, including those that have ended.
fn ticks(root: u32) -> anyhow::Result<f64> {
    let mut children: HashMap<u32, Vec<u32>> = HashMap::new();
    let mut own = HashMap::new();
    for entry in std::fs::read_dir("/proc")? {
        let Some(process) = entry?.file_name().to_str().and_then(|name| name.parse::<u32>().ok()) else { continue };
        // A process may exit at any moment.
        let Ok(stat) = std::fs::read_to_string(format!("/proc/{process}/stat")) else { continue };
        let fields: Vec<&str> = stat.rsplit(") ").next().unwrap_or_default().split(' ').collect();
        // The parent; and utime, stime, cutime and cstime.
        let (Some(parent), Some(times)) = (fields.get(1), fields.get(11..15)) else { continue };
        children.entry(parent.parse()?).or_default().push(process);
        own.insert(process, times.iter().map(|ticks| ticks.parse::<f64>()).sum::<Result<f64, _>>()?);
    }
    let (mut total, mut pending) = (0.0, vec![root]);
    while let Some(process) = pending.pop() {
        total += own.get(&process).with_context(|| format!("process {process} has ended"))?;
        pending.extend(children.remove(&process).unwrap_or_default());
    }
    Ok(total)
}
