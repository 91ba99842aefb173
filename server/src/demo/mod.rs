//! `unumd demo`: three replicas, their web console and the SQL prompt in one process.
//!
//! The replicas are real. They use gRPC on automatically chosen loopback ports and sled in a temporary directory that
//! is removed on exit. Each publishes this host's tables, and a small program publishes a table and a setting. A
//! [`Scenario`] adds simulated databases.

mod agent;
mod incident;
mod program;
mod simulation;

use std::collections::BTreeMap;
use std::io::{IsTerminal, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU64;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::FutureExt;
use futures::future::try_join_all;
use unum_host::{Program, signal};
use unum_proto::model::ReplicaId;
use unum_repl::{Format, Script};
use unum_sdk::Client;

use self::incident::Incident;
use crate::config::{self, Entry, File, Flags, Options};
use crate::replica::{Listeners, Replica};
use crate::telemetry::Telemetry;

const REPLICAS: u64 = 3;

/// The replicas and the program.
const NODES: u64 = REPLICAS + 1;

/// How long the replicas may take to elect a leader and publish themselves, on a machine that is busy.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Simulated nodes, and what happens to them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
#[non_exhaustive]
pub enum Scenario {
    /// Twelve databases with a bad setting, a slow statement, a blocking chain and an outage
    Incident,
}

/// Starts the cluster, runs `statements` or the prompt, and stops it.
pub async fn run(statements: &[String], format: Format, telemetry: Telemetry, program: &Program) -> anyhow::Result<()> {
    run_scenario(None, statements, format, telemetry, program).await
}

/// Like [`run`], with a scenario. `statements` then run after its last step. Without statements and a terminal, the
/// cluster runs until a signal arrives.
pub async fn run_scenario(
    scenario: Option<Scenario>,
    statements: &[String],
    format: Format,
    telemetry: Telemetry,
    program: &Program,
) -> anyhow::Result<()> {
    let prompt = statements.is_empty() && std::io::stdin().is_terminal();
    // Install the signal handlers before creating the data directory, so that a signal cannot leave the directory
    // behind. At the prompt, Ctrl-C only cancels a query.
    let stop = if prompt { signal::stop_but_interrupt().boxed() } else { signal::stop().boxed() };
    let dir = tempfile::Builder::new().prefix("unum-demo-").tempdir().context("cannot create a temporary directory")?;
    let mut listeners = Vec::new();
    for _ in 0..REPLICAS {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        listeners.push(Listeners::bind(any, any, Some(any), any).await?);
    }
    let addresses = listeners.iter().map(|listener| listener.client_addr().to_string()).collect::<Vec<_>>();
    let banner = format!("Console: http://{}/\nEndpoints: {}", listeners[0].http_addr(), addresses.join(","));
    let peers = listeners.iter().map(|listener| listener.peer_addr().to_string());
    let founders: BTreeMap<_, _> = (1..).map(ReplicaId::from).zip(peers).collect();
    let entry = Entry::Founds { cluster_id: rand::random::<NonZeroU64>().into(), founders };
    let mut starting = Vec::new();
    for (listeners, id) in listeners.into_iter().zip(1..) {
        // Unused, because the listeners are already bound.
        let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let flags = Flags::new(ReplicaId::from(id), dir.path().join(id.to_string()), listen, listen);
        let options = Options { entry: entry.clone(), ..config::build(flags, File::default())? };
        starting.push(Replica::start(options, listeners, telemetry.clone(), program, &|_| {}));
    }
    // A starting replica waits for its peers, so all must start together.
    let replicas = try_join_all(starting).await?;
    let client = Client::connect(addresses.clone()).await?;
    let node = self::program::start(&addresses)?;
    let used = tokio::select! {
        used = use_cluster(&client, &banner, scenario, statements, format) => used,
        failed = futures::future::select_all(replicas.iter().map(|replica| Box::pin(replica.failed()))) => {
            bail!("a replica failed: {}", failed.0)
        }
        _ = stop => Ok(()),
    };
    tokio::task::spawn_blocking(move || node.stop()).await?;
    try_join_all(replicas.into_iter().map(Replica::stop_without_transfer)).await?;
    dir.close().context("the temporary directory cannot be removed")?;
    used
}

async fn use_cluster(
    client: &Client,
    banner: &str,
    scenario: Option<Scenario>,
    statements: &[String],
    format: Format,
) -> anyhow::Result<()> {
    wait_until_all_published(client).await?;
    // With -e, the cluster stops before anyone could open the console.
    if statements.is_empty() {
        print_status(banner);
    }
    let incident = match scenario {
        Some(Scenario::Incident) => Some(Incident::prepare(client).await?),
        None => None,
    };
    let mut out = std::io::stdout();
    let script = Script { format, bail: true, output: None, file: None };
    if !statements.is_empty() {
        if let Some(incident) = &incident {
            incident.unfold(print_status).await?;
        }
        unum_repl::run_script(client, &statements.join(";\n"), script, &mut out).await?;
    } else if std::io::stdin().is_terminal() {
        tokio::select! {
            ended = unum_repl::run_interactive(client, format, true) => ended?,
            // Announcements would garble the prompt.
            () = play_forever(incident.as_ref(), |_| {}) => {}
        }
    } else if incident.is_some() {
        play_forever(incident.as_ref(), print_status).await;
    } else {
        // Reading can block indefinitely, and the replicas must run meanwhile.
        let read = tokio::task::spawn_blocking(|| std::io::read_to_string(std::io::stdin())).await?;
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
            let nodes = client.query("SELECT id FROM nodes").await;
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
