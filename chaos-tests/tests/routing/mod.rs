//! `unum render`, `unum wait` and the agent's checks, alone and with the programs of `deploy/routing`.

mod checks;
mod programs;
mod recipes;
mod render;
mod traffic;

use std::path::PathBuf;

use anyhow::Result;
use unum_chaos_tests::harness::cluster::{Cluster, Process, binary, until};
use unum_chaos_tests::harness::source_path;
use unum_client::{Client, DataType, NodeDescription, NodeKey, Publisher, Table, Value};

const CREATE_DRAINED: &str = "CREATE TABLE drained (address VARCHAR(64) PRIMARY KEY, reason TEXT)";

const DAY_MS: u32 = 86_400_000;

/// The path of a file in the cluster's directory.
fn path(cluster: &Cluster, name: &str) -> String {
    cluster.dir().join(name).display().to_string()
}

/// Writes a file in the cluster's directory atomically, and returns its path.
fn write(cluster: &Cluster, name: &str, text: &str) -> Result<String> {
    let (path, new) = (path(cluster, name), path(cluster, ".new"));
    std::fs::write(&new, text)?;
    std::fs::rename(new, &path)?;
    Ok(path)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// Starts `unum` against all replicas. Its log is `NAME.log`.
fn start(cluster: &Cluster, name: &str, args: &[&str]) -> Result<Process> {
    let endpoints = cluster.endpoints().join(",");
    let args = Vec::from_iter(args.iter().copied().chain(["--endpoints", &endpoints]).map(str::to_owned));
    Process::spawn(&binary("unum")?, &args, &PathBuf::from(path(cluster, &format!("{name}.log"))))
}

/// Starts `unum render` with the recipes' query and the template of `program`.
fn render_recipe(cluster: &Cluster, name: &str, program: &str, more: &[&str]) -> Result<Process> {
    let (sql, template) = (recipe("backends.sql"), recipe(&format!("{program}.j2")));
    let args = ["render", "--sql-file", &sql, "--address", "address", "--template", &template, "--id", name];
    start(cluster, name, &[&args, more].concat())
}

fn recipe(name: &str) -> String {
    source_path(&format!("deploy/routing/{name}"))
}

async fn until_logged(process: &Process, text: &str) -> Result<()> {
    let logged = until(&format!("the log has {text:?}"), async || process.log().contains(text).then_some(())).await;
    logged.map_err(|error| error.context(process.log()))
}

async fn until_file_is(path: &str, expected: &str, writer: &Process) -> Result<()> {
    let written = until(&format!("{path} is {expected:?}"), async || (read(path) == expected).then_some(())).await;
    written.map_err(|error| error.context(format!("it is {:?}\n{}", read(path), writer.log())))
}

/// A node that publishes passing checks. It stays up without further pushes.
struct Backends(Publisher);

impl Backends {
    fn new(client: &Client, service: &str, id: &str) -> Result<Self> {
        Self::with_ttl(client, service, id, DAY_MS)
    }

    fn with_ttl(client: &Client, service: &str, id: &str, ttl_ms: u32) -> Result<Self> {
        let mut node = NodeDescription::new(NodeKey::parse(service, id)?);
        node.ttl_ms = ttl_ms;
        Ok(Self(client.publisher(node)))
    }

    async fn set(&mut self, addresses: &[&str]) -> Result<()> {
        let table = Table::new("checks", &[("address", DataType::Text, ""), ("is_passing", DataType::Bool, "")])?;
        let table = addresses.iter().fold(table, |table, address| table.row([(*address).into(), Value::Bool(true)]));
        self.0.push_whole(vec![table.snapshot()]).await?;
        Ok(())
    }
}
