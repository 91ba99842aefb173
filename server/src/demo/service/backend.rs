//! A backend of the `service` scenario. It is a process of its own, so that it can really crash.

use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep};
use unum_node::{Node, Setting, TableOptions};

use super::PUSH_INTERVAL;

/// The response to every request.
pub(super) const RESPONSE: &[u8] = b"ok";

/// The time that a request takes, with and without the setting `cache.enabled`.
const CACHED: Duration = Duration::from_millis(10);
const UNCACHED: Duration = Duration::from_millis(40);

#[derive(Serialize, Deserialize)]
struct Check {
    address: String,
    is_passing: bool,
}

#[derive(Clone, Copy, Default, Serialize, Deserialize)]
struct Requests {
    requests: u64,
    errors: u64,
    seconds: f64,
}

/// A running backend. It stops when its standard input closes, so it cannot outlive the demo.
pub(super) struct Process(Child);

impl Process {
    pub(super) fn start(endpoints: &[String], id: &str, version: &str) -> anyhow::Result<Self> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["demo-backend", &endpoints.join(","), id, version]);
        // In its own group, it does not get the Ctrl-C that cancels a query at the prompt.
        command.stdin(Stdio::piped()).stdout(Stdio::null()).process_group(0).kill_on_drop(true);
        Ok(Self(command.spawn().with_context(|| format!("cannot start {id}"))?))
    }

    pub(super) async fn stop(&mut self) -> anyhow::Result<()> {
        // Waiting closes its standard input.
        self.0.wait().await.map(drop).context("cannot stop a backend")
    }

    pub(super) async fn kill(&mut self) -> anyhow::Result<()> {
        self.0.kill().await.context("cannot kill a backend")
    }
}

/// Serves requests until standard input closes.
pub(crate) async fn run(endpoints: &str, id: &str, version: &str) -> anyhow::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let cache = Setting::new(false).description("Whether responses come from a cache");
    let counters = Arc::<Mutex<Requests>>::default();

    let published = Arc::clone(&counters);
    let roles = TableOptions::new().requests("requests").failures("errors").seconds("seconds");
    let node = Node::builder(endpoints.split(','), "shop", id)
        .version(version)
        .interval(PUSH_INTERVAL)
        .table("checks", move || [Check { address: address.to_string(), is_passing: true }])
        .table_with("http", move || [*published.lock()], roles)
        .setting("cache.enabled", cache.clone());
    let node = tokio::task::spawn_blocking(|| node.start()).await??;

    let mut closed = tokio::task::spawn_blocking(|| std::io::copy(&mut std::io::stdin(), &mut std::io::sink()));
    loop {
        tokio::select! {
            accepted = listener.accept() => drop(tokio::spawn(respond(accepted?.0, cache.get(), Arc::clone(&counters)))),
            read = &mut closed => break read?.map(drop)?,
        }
    }
    Ok(tokio::task::spawn_blocking(move || node.stop()).await?)
}

async fn respond(mut stream: TcpStream, is_cached: bool, counters: Arc<Mutex<Requests>>) {
    let started = Instant::now();
    sleep(if is_cached { CACHED } else { UNCACHED }).await;
    let written = stream.write_all(RESPONSE).await;

    let mut counters = counters.lock();
    counters.requests += 1;
    counters.errors += u64::from(written.is_err());
    counters.seconds += started.elapsed().as_secs_f64();
}
