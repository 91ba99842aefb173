//! `unumd demo`: three replicas, their web console and the SQL prompt in one process.
//!
//! The replicas are real: they use gRPC and sled. Each publishes this host's tables, and a small program publishes a table
//! and a setting. A [`Scenario`] adds other nodes.

mod agent;
mod cluster;
mod failover;
mod incident;
mod program;
mod service;
mod simulation;

use std::io::{IsTerminal, Write};
use std::time::Duration;

use anyhow::Context;
use futures::FutureExt;
use unum_host::{Program, signal};
use unum_repl::{Format, Script};
use unum_sdk::Client;

use self::cluster::{Cluster, REPLICAS};
use self::failover::Failover;
use self::incident::Incident;
use self::service::Service;
pub(crate) use self::service::run_backend;
use crate::telemetry::Telemetry;

/// The replicas and the program.
const NODES: u64 = REPLICAS + 1;

const SUGGESTIONS: &str = "Try these statements:
  SELECT node_id, name, depth, status FROM cluster_queues ORDER BY name;
  SELECT id, cpu, process_memory FROM cluster_node_infos;
  SET CONFIG web log.level = 'debug' WAIT;
";

/// How long the replicas may take to elect a leader and publish themselves, on a machine that is busy.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Further nodes, and what happens to them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Scenario {
    /// Twelve databases with a bad setting, a slow statement, a blocking chain and an outage
    Incident,
    /// Five programs push while the leader crashes and restarts, and every read is checked
    Failover,
    /// Six backends serve requests through a deploy, a crash, a drain and the rollout of a setting
    Service,
}

/// Starts the cluster, runs `statements` or the prompt, and stops it.
///
/// With a scenario, `statements` run after its last step. Without statements and a terminal, the cluster then runs
/// until a signal arrives.
pub(crate) async fn run(
    scenario: Option<Scenario>,
    first_port: Option<u16>,
    statements: &[String],
    format: Format,
    telemetry: Telemetry,
    program: &Program,
) -> anyhow::Result<()> {
    let prompt = statements.is_empty() && std::io::stdin().is_terminal();
    // Install the signal handlers before creating the data directory, so that a signal cannot leave the directory
    // behind. At the prompt, Ctrl-C only cancels a query.
    let stop = if prompt { signal::stop_but_interrupt().boxed() } else { signal::stop().boxed() };
    let mut cluster = Cluster::start(first_port, telemetry, program).await?;
    let endpoints = cluster.endpoints();
    let client = Client::connect(&endpoints).await?;
    let node = self::program::start(&endpoints)?;
    let failover = (scenario == Some(Scenario::Failover)).then(|| Failover::start(&endpoints)).transpose()?;
    let mut service = None;
    let session = async {
        wait_until_all_published(&client).await?;
        // With -e, the cluster stops before anyone could open the console.
        if statements.is_empty() {
            print_status(&format!("Console: {}\nEndpoints: {}", cluster.console(), endpoints.join(",")));
        }
        let play = async {
            if scenario == Some(Scenario::Service) {
                service.insert(Service::start(&client, &endpoints).await?).play().await?;
            }
            match &failover {
                Some(failover) => failover.play(&mut cluster).await,
                None => Ok(()),
            }
        };
        tokio::select! {
            biased;
            played = play => played?,
            // The prompt, where Ctrl-C only cancels a query, comes after the scenario.
            interrupted = tokio::signal::ctrl_c() => return Ok(interrupted?),
        }
        tokio::select! {
            used = use_cluster(&client, scenario, statements, format) => used,
            error = cluster.failed() => Err(error),
        }
    };
    let used = tokio::select! {
        used = session => used,
        _ = stop => Ok(()),
    };
    if let Some(service) = service {
        service.stop().await?;
    }
    tokio::task::spawn_blocking(move || {
        node.stop();
        failover.into_iter().for_each(Failover::stop);
    })
    .await?;
    cluster.stop().await?;
    used
}

async fn use_cluster(
    client: &Client,
    scenario: Option<Scenario>,
    statements: &[String],
    format: Format,
) -> anyhow::Result<()> {
    let incident = match scenario {
        Some(Scenario::Incident) => Some(Incident::prepare(client).await?),
        Some(Scenario::Failover | Scenario::Service) | None => None,
    };
    let mut out = std::io::stdout();
    let script = Script { format, force: false, output: None, file: None };
    if !statements.is_empty() {
        if let Some(incident) = &incident {
            incident.unfold(print_status).await?;
        }
        unum_repl::run_script(client, &statements.join(";\n"), script, &mut out).await?;
    } else if std::io::stdin().is_terminal() {
        print_status(SUGGESTIONS);
        tokio::select! {
            ended = unum_repl::run_interactive(client, format, true) => ended?,
            // Announcements would garble the prompt.
            () = play_forever(incident.as_ref(), |_| {}) => {}
        }
    } else if scenario.is_some() {
        play_forever(incident.as_ref(), print_status).await;
    } else {
        // Reading can block indefinitely, and the replicas must run meanwhile.
        let read = tokio::task::spawn_blocking(|| unum_proto::text::read(std::io::stdin())).await?;
        let text = read.context("standard input cannot be read")?;
        unum_repl::run_script(client, &text, script, &mut out).await?;
    }
    Ok(())
}

/// Plays the incident, if there is one. A step can fail because of what the user did, which must not end the demo.
async fn play_forever(incident: Option<&Incident>, announce: fn(&str)) {
    if let Some(incident) = incident
        && let Err(error) = incident.unfold(announce).await
    {
        print_status(&format!("warning: the scenario stopped early: {error:#}"));
    }
    std::future::pending().await
}

/// Writes a line to standard error. There is nowhere to report a failure to do so.
fn print_status(line: &str) {
    let _ = writeln!(std::io::stderr(), "{line}");
}

async fn wait_until_all_published(client: &Client) -> anyhow::Result<()> {
    const PAUSE: Duration = Duration::from_millis(20);
    let all = async {
        loop {
            let nodes = client.query("SELECT id FROM nodes WHERE node_type IN ('unum', 'web')").await;
            if nodes.is_ok_and(|nodes| nodes.row_count() as u64 == NODES) {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::time::timeout(START_TIMEOUT, all)
        .await
        .with_context(|| format!("the replicas did not form a cluster within {} s", START_TIMEOUT.as_secs()))
}
