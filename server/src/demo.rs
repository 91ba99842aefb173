//! `unumd demo`: three replicas and the SQL prompt in one process.
//!
//! Nothing is simulated. The replicas use gRPC on automatically chosen loopback ports and sled in a temporary directory
//! that is removed on exit. Each publishes this host's tables.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::net::{Ipv4Addr, SocketAddr};
use std::num::NonZeroU64;
use std::time::Duration;

use anyhow::{Context, bail};
use futures::FutureExt;
use unum_host::{Program, signal};
use unum_proto::model::ReplicaId;
use unum_repl::{Format, Script};
use unum_sdk::Client;

use crate::config::{self, Entry, File, Flags, Options};
use crate::replica::{Listeners, Replica};
use crate::telemetry::Telemetry;

const REPLICAS: u64 = 3;

/// How long the replicas may take to elect a leader and publish themselves, on a machine that is busy.
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// Starts the cluster, runs `statements` or the prompt, and stops it.
pub async fn run(statements: &[String], format: Format, telemetry: Telemetry, program: &Program) -> anyhow::Result<()> {
    // Before there is a directory that would be left behind.
    let prompt = statements.is_empty() && std::io::stdin().is_terminal();
    // At the prompt Ctrl-C ends a query, and not the cluster.
    let stop = if prompt { signal::stop_but_interrupt().boxed() } else { signal::stop().boxed() };
    let dir = tempfile::Builder::new().prefix("unum-demo-").tempdir().context("cannot create a temporary directory")?;
    let mut listeners = Vec::new();
    for _ in 0..REPLICAS {
        let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        listeners.push(Listeners::bind(any, any, Some(any), any).await?);
    }
    let addresses = listeners.iter().map(|listener| listener.client_addr().to_string()).collect::<Vec<_>>();
    let peers = listeners.iter().map(|listener| listener.peer_addr().to_string());
    let founders: BTreeMap<_, _> = (1..).map(ReplicaId::from).zip(peers).collect();
    let entry = Entry::Founds { cluster_id: rand::random::<NonZeroU64>().into(), founders };
    let mut replicas = Vec::new();
    for (listeners, id) in listeners.into_iter().zip(1..) {
        // Bound already.
        let listen = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let flags = Flags::new(ReplicaId::from(id), dir.path().join(id.to_string()), listen, listen);
        let options = Options { entry: entry.clone(), ..config::build(flags, File::default())? };
        replicas.push(Replica::start(options, listeners, telemetry.clone(), program, &|_| {}).await?);
    }
    let client = Client::connect(addresses.clone()).await?;
    let used = tokio::select! {
        used = use_cluster(&client, &addresses, statements, format) => used,
        failed = futures::future::select_all(replicas.iter().map(|replica| Box::pin(replica.failed()))) => {
            bail!("a replica failed: {}", failed.0)
        }
        _ = stop => Ok(()),
    };
    for replica in replicas {
        replica.stop().await?;
    }
    dir.close().context("the temporary directory cannot be removed")?;
    used
}

async fn use_cluster(
    client: &Client,
    addresses: &[String],
    statements: &[String],
    format: Format,
) -> anyhow::Result<()> {
    wait_until_all_published(client).await?;
    let mut out = std::io::stdout();
    let script = Script { format, bail: true, output: None, file: None };
    if !statements.is_empty() {
        unum_repl::run_script(client, &statements.join(";\n"), script, &mut out).await?;
    } else if std::io::stdin().is_terminal() {
        tracing::info!(
            endpoints = addresses.join(","),
            "three replicas are running; connect with `unum sql --endpoints …`"
        );
        unum_repl::run_interactive(client, format, true).await?;
    } else {
        // On a thread of its own: it may wait for ever, and the replicas must run meanwhile.
        let read = tokio::task::spawn_blocking(|| std::io::read_to_string(std::io::stdin())).await?;
        let text = read.context("standard input cannot be read")?;
        unum_repl::run_script(client, &text, script, &mut out).await?;
    }
    Ok(())
}

async fn wait_until_all_published(client: &Client) -> anyhow::Result<()> {
    const PAUSE: Duration = Duration::from_millis(20);
    let all = async {
        loop {
            let nodes = client.query("SELECT id FROM nodes").await;
            if nodes.is_ok_and(|nodes| nodes.row_count() as u64 == REPLICAS) {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    };
    tokio::time::timeout(START_TIMEOUT, all)
        .await
        .with_context(|| format!("the replicas did not form a cluster within {} s", START_TIMEOUT.as_secs()))
}
