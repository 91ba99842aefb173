//! `unum agent`: periodically publishes this host's tables, and those of the nodes defined in `agent.toml`.
//!
//! This module handles arguments, enrollment and startup. The agent itself is in `unum_agent::runtime`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use clap::error::ErrorKind;
use futures::FutureExt;
use unum_agent::runtime::command_table::TablesArgs;
use unum_agent::runtime::config::ConfigArgs;
use unum_agent::runtime::file_problem::FileProblem;
use unum_agent::runtime::lease::{Kind, state_answers};
use unum_agent::runtime::manifest::Manifest;
use unum_agent::runtime::push_loop::{Node, ttl_of};
use unum_agent::runtime::{check, command_table, config, host, supervisor};
use unum_agent::setup::AgentFile;
use unum_host::collect::{HostTables, PROCESSES_DEFAULT, PROCESSES_MAX, host_ip};
use unum_host::{Program, signal};
use unum_proto::model::limits::TTL_MS_MAX;
use unum_sdk::{Client, Error, NodeKey, keep_renewed, state_directory};

use crate::connection::{Connection, Named};
use crate::default_agent::{CONFIG_FILE, RunningAgent};
use crate::enrollment::{self, AgentIdentity, Token};
use crate::identity::Identity;
use crate::owner::{Inherit, become_owner};
use crate::{container, print, service};

/// Delay between enrollment attempts.
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    #[command(flatten)]
    connection: Named,
    /// Agent configuration file that defines this host's nodes and their database sources (see
    /// docs/databases/SOURCES.md). It is reloaded when it changes and on SIGHUP.
    #[arg(long, value_name = "PATH", conflicts_with_all = ["node_type", "id", "config_file", "config_from", "on_config", "tables"])]
    config: Option<PathBuf>,
    /// Check the cluster, read every source once, print what would be published and what is missing, and exit.
    #[arg(long, conflicts_with_all = ["node_type", "id"])]
    check: bool,
    /// Enrollment token from `unum token create`. The agent exchanges it for a certificate, which it stores in --certs
    /// or, for a --host token, by default in the state directory. Not needed once the agent has a valid certificate.
    #[arg(long, env = "UNUM_ENROLL", hide_env_values = true, value_name = "TOKEN")]
    enroll: Option<String>,
    #[command(flatten)]
    host: HostArgs,
}

#[derive(Debug, Args)]
struct HostArgs {
    #[command(flatten)]
    identity: Identity,
    /// Time between pushes.
    #[arg(long, default_value = "1s", value_parser = humantime::parse_duration)]
    interval: Duration,
    /// Time without a push after which the node is marked stale. Default: ten intervals, at least 10s.
    #[arg(long, value_parser = crate::identity::parse_ttl)]
    ttl: Option<Duration>,
    /// Number of processes to publish, busiest first. 0 publishes none.
    #[arg(long, default_value_t = PROCESSES_DEFAULT, value_parser = parse_processes)]
    processes: usize,
    /// Also publish process command lines. Recognized secrets are masked, but others may be exposed.
    #[arg(long)]
    command_lines: bool,
    /// Report the whole host in node_info, ignoring the agent's cgroup limits.
    #[arg(long)]
    whole_host: bool,
    #[command(flatten)]
    settings: ConfigArgs,
    #[command(flatten)]
    tables: TablesArgs,
}

impl HostArgs {
    /// The flags that differ from their defaults although `--config` ignores them.
    fn ignored_with_config(&self) -> impl Iterator<Item = &'static str> {
        let own = [
            ("--interval", self.interval != Duration::from_secs(1)),
            ("--ttl", self.ttl.is_some()),
            ("--processes", self.processes != PROCESSES_DEFAULT),
            ("--command-lines", self.command_lines),
            ("--whole-host", self.whole_host),
        ];
        own.into_iter().chain(self.identity.optional_flags()).filter_map(|(flag, is_given)| is_given.then_some(flag))
    }
}

fn parse_processes(text: &str) -> Result<usize, String> {
    let within = |count: &usize| *count <= PROCESSES_MAX;
    text.parse().ok().filter(within).ok_or_else(|| format!("invalid process count {text:?}; use 0 to {PROCESSES_MAX}"))
}

/// Uses `token` to obtain certificates if the agent has no valid ones. Retries until a replica responds.
async fn enroll(token: &Token, connection: &Connection, node: Option<&NodeKey>) -> Result<(), Error> {
    loop {
        match token.enroll(connection, node).await {
            Err(error) if error.is_outage() => {
                tracing::warn!(%error, "enrollment failed; retrying");
                tokio::time::sleep(PAUSE).await;
            }
            done => return done,
        }
    }
}

pub(crate) async fn run(args: AgentArgs, program: &Program) -> Result<(), Error> {
    let AgentArgs { connection, config, check, enroll: token, mut host } = args;
    let is_default = config.is_none() && !host.identity.is_named();
    if is_default && host.settings.is_given() {
        let why = "flags for a node's settings need --node-type and --id; to read agent.toml, use --config PATH\n";
        clap::Error::raw(ErrorKind::MissingRequiredArgument, why).exit();
    }
    for flag in host.ignored_with_config().filter(|_| config.is_some()) {
        tracing::warn!(
            "{flag} is ignored with --config; remove it, and use the file's keys (see docs/databases/SOURCES.md)"
        );
    }
    if check && token.is_some() {
        tracing::warn!("--check does not enroll; if this host has no certificate yet, run the agent without --check");
    }
    // Parse errors do not include the token, which is a secret.
    let token: Option<Token> = token.filter(|_| !check).map(|text| text.parse()).transpose()?;
    // Install the signal handlers before any slow step. `--check` installs none, so any signal may end it.
    let signals = (!check).then(|| (signal::end().shared(), signal::hangups()));
    let mut manifest = match &config {
        Some(path) => Some(Manifest::load(path, program).await?.require_nodes()?),
        None => None,
    };
    let state_dir = manifest.as_ref().and_then(Manifest::state_dir).or(host.identity.state_dir());
    let state_dir = state_dir.map_or_else(state_directory, Path::to_owned);
    state_answers(program, Some(&state_dir)).await?;
    if check {
        service::join(&state_dir, config.as_deref(), Inherit::AllButAdmin)?;
    }
    if is_default {
        // The configuration file can define commands, so drop root privileges if another user owns its directory.
        become_owner(&state_dir, Inherit::AllButAdmin)?;
        let file = AgentFile::new(&state_dir.join(CONFIG_FILE))?;
        file.create()?;
        manifest = Some(Manifest::load(file.path(), program).await?);
    }
    let endpoints = manifest.as_ref().map(Manifest::endpoints).unwrap_or_default();
    let flags = enrollment::complete(connection, endpoints, token.as_ref(), &state_dir)?;
    let Some((end, hangups)) = signals else { return run_checks(manifest, flags, program).await };

    // After `--check` has returned, because it may run in a temporary container whose name must not be saved.
    if is_default {
        host.identity.name_after(container::host_name(&state_dir)?);
    }
    let node = config.is_none().then(|| host.identity.node()).transpose()?;
    if config.is_some() && manifest.as_ref().and_then(Manifest::state_dir).is_none() && state_dir != state_directory() {
        tracing::warn!(
            "with --config, --state-dir and UNUM_STATE_DIR apply only to certificates, and the nodes' state is in {}; \
             to move it, set state_dir in the file",
            state_directory().display()
        );
    }
    let connection = Connection::from(flags);
    if let Some(token) = &token {
        tokio::select! {
            enrolled = enroll(token, &connection, node.as_ref()) => enrolled?,
            _ = end.clone() => return Ok(()),
        }
    }
    let client = connection.long_lived()?;
    if let Some(dir) = connection.certs.clone().filter(|_| connection.user.is_none()) {
        let client = client.clone();
        tokio::spawn(async move { keep_renewed(&dir, &client).await });
    }
    let (problem, keys) = (FileProblem::default(), host.settings.keys());
    match manifest {
        None => publish_host(host, &client, problem, program, end, hangups).await,
        Some(manifest) if !is_default => supervisor::run(manifest, client, None, keys, problem, program, end).await,
        Some(manifest) => {
            if let Some(name) = AgentIdentity::of(&connection)?.enrolled_name() {
                host.identity.name_after(name);
            }
            let _announcement = RunningAgent::of(&connection).announce(&state_dir)?;
            let databases =
                supervisor::run(manifest, client.clone(), Some(state_dir), keys, problem.clone(), program, end.clone());
            tokio::try_join!(publish_host(host, &client, problem, program, end, hangups), databases).map(drop)
        }
    }
}

/// Checks the cluster and the sources. The cluster fails the check only by rejecting the credentials, because
/// provisioning scripts check the sources before it exists.
async fn run_checks(manifest: Option<Manifest>, flags: Named, program: &Program) -> Result<(), Error> {
    let manifest = manifest.ok_or_else(|| Error::Refused("--check needs a file; pass --config PATH".into()))?;
    let has_cluster = !flags.endpoints.is_empty() || flags.certs.is_some();
    let connection = Connection::from(flags);
    let cluster = async {
        enrollment::check_cluster(&connection).await?;
        let identity = AgentIdentity::of(&connection)?;
        manifest.nodes().try_for_each(|node| identity.authorize(&node))
    };
    let cluster = match if has_cluster { Some(cluster.await) } else { None } {
        None => print("cluster: not checked; specify --endpoints"),
        Some(Ok(())) => print("cluster: ok"),
        Some(Err(error @ Error::NotPermitted(_))) => Err(error),
        Some(Err(error)) => print(&format!("cluster: warning: {error}")),
    };
    cluster.and(check::run(&manifest, program, print).await)
}

/// Publishes the node that the flags describe, until `end` completes.
async fn publish_host(
    args: HostArgs,
    client: &Client,
    file_problem: FileProblem,
    program: &Program,
    end: impl Future,
    mut hangups: signal::Requests,
) -> Result<(), Error> {
    let mut tables = HostTables::new(program, args.processes);
    if args.whole_host {
        tables = tables.of_whole_host();
    }
    if args.command_lines {
        tables = tables.with_command_lines();
    }
    let ttl = args.ttl.unwrap_or_else(|| ttl_of(args.interval));
    if args.ttl.is_none() && ttl.as_millis() > u128::from(TTL_MS_MAX) {
        let why = "the default TTL of ten intervals exceeds one day; lower --interval, or pass --ttl";
        return Err(Error::Refused(why.into()));
    }
    if ttl < args.interval {
        tracing::warn!(
            "--ttl is shorter than --interval, so the node can turn stale between pushes; raise or omit --ttl"
        );
    }
    let follows_route = args.identity.finds_ip();
    let state_dir = args.identity.state_dir().map(Path::to_owned);
    let publisher = args.identity.publisher(client, Kind::Agent, args.identity.describe(host_ip(), ttl, None)?)?;
    tracing::info!(node = %publisher.node().key, ip = publisher.node().ip, interval = ?args.interval, "agent started");
    let described = publisher.node().clone();
    let mut node = Node::new(publisher, follows_route);
    node.report(file_problem);
    config::start(args.settings, program, args.interval, state_dir.as_deref(), &mut node)?;
    command_table::start(args.tables, program, &mut node)?;
    let feeder = node.feeder();
    node.feed(host::feed(tables, described, follows_route, None, args.interval, feeder));
    let again = node.again();
    let end = async move {
        tokio::pin!(end);
        loop {
            tokio::select! {
                _ = &mut end => break,
                () = hangups.next() => {
                    tracing::info!("received SIGHUP; reloading");
                    again.ask();
                }
            }
        }
    };
    node.run(end).await?;
    tracing::info!("agent stopping");
    Ok(())
}
