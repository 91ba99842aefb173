//! `unum agent`: periodically publishes this host's tables, or those of the nodes defined in `agent.toml`.
//!
//! This module handles arguments, enrollment and startup. The agent itself is in `unum_agent::runtime`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use unum_agent::runtime::command_table::TablesArgs;
use unum_agent::runtime::config::ConfigArgs;
use unum_agent::runtime::lease::{Kind, state_answers};
use unum_agent::runtime::push_loop::{Node, ttl_of};
use unum_agent::runtime::{check, command_table, config, host, supervisor};
use unum_host::collect::{HostTables, PROCESSES_DEFAULT, PROCESSES_MAX, host_ip};
use unum_host::{Program, signal};
use unum_proto::model::Who;
use unum_proto::pki::enrollment::EnrolmentToken;
use unum_sdk::{Error, Newcomer, NodeKey, keep_renewed};

use crate::connection::{Connection, Named};
use crate::identity::Identity;

/// Delay between enrollment attempts.
const PAUSE: Duration = Duration::from_secs(2);

#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    #[command(flatten)]
    connection: Named,
    /// Agent configuration file that defines this host's nodes and their database sources (see docs/SOURCES.md). It is
    /// reloaded when it changes and on SIGHUP.
    #[arg(long, value_name = "PATH", conflicts_with_all = ["node_type", "id", "config_file", "config_from", "on_config", "tables"])]
    config: Option<PathBuf>,
    /// Read every source in --config once, print what would be published and what is missing, and exit.
    #[arg(long, requires = "config")]
    check: bool,
    #[command(flatten)]
    identity: Identity,
    /// Time between pushes.
    #[arg(long, default_value = "1s", value_parser = humantime::parse_duration)]
    interval: Duration,
    /// Time without a push after which the node is marked stale. Default: ten intervals, at least 10s.
    #[arg(long, value_parser = humantime::parse_duration)]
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
    /// Enrollment token from `unum token create`. The agent exchanges it for a certificate, which it stores in --certs.
    /// Not needed once the agent has a valid certificate.
    #[arg(long, env = "UNUM_ENROLL", hide_env_values = true, value_name = "TOKEN", conflicts_with = "config")]
    enroll: Option<String>,
    #[command(flatten)]
    settings: ConfigArgs,
    #[command(flatten)]
    tables: TablesArgs,
}

fn parse_processes(text: &str) -> Result<usize, String> {
    let within = |count: &usize| *count <= PROCESSES_MAX;
    text.parse().ok().filter(within).ok_or_else(|| format!("invalid process count {text:?}; use 0 to {PROCESSES_MAX}"))
}

/// Uses `token` to obtain certificates if the agent has no valid ones. Retries until a replica responds.
async fn enroll(token: &EnrolmentToken, connection: &Connection, node: NodeKey) -> Result<(), Error> {
    let why = "--enroll needs a directory to store the certificates in; pass --certs DIR";
    let dir = connection.certs.clone().ok_or_else(|| Error::Refused(why.into()))?;
    let (endpoints, timeout) = (connection.endpoints.clone(), connection.timeout);
    let newcomer = Newcomer { who: Who::Node(node), hosts: Vec::new(), dir, endpoints, timeout };
    loop {
        match newcomer.enroll(token).await {
            Err(error @ (Error::Unreachable { .. } | Error::Deadline { .. } | Error::OutcomeUnknown { .. })) => {
                tracing::warn!(%error, "enrollment failed; retrying");
                tokio::time::sleep(PAUSE).await;
            }
            done => return done,
        }
    }
}

pub(crate) async fn run(args: AgentArgs, program: &Program) -> Result<(), Error> {
    let connection = Connection::from(args.connection);
    if let Some(path) = args.config {
        return match args.check {
            true => check::run(&path, program, crate::print).await,
            false => {
                let connect = |endpoints: &[String]| match endpoints {
                    [] => connection.lasting(),
                    _ => Connection { endpoints: endpoints.to_vec(), ..connection }.lasting(),
                };
                supervisor::run(path, connect, program).await
            }
        };
    }
    let end = signal::end();
    let mut hangups = signal::hangups();
    state_answers(program, args.identity.state_dir()).await?;
    if let Some(token) = &args.enroll {
        // Parse errors do not include the token, which is a secret.
        enroll(&token.parse()?, &connection, args.identity.node()?).await?;
    }
    let client = connection.lasting()?;
    if let Some(dir) = connection.certs.clone() {
        let client = client.clone();
        tokio::spawn(async move { keep_renewed(&dir, &client).await });
    }
    let mut tables = HostTables::new(program, args.processes);
    if args.whole_host {
        tables = tables.of_whole_host();
    }
    if args.command_lines {
        tables = tables.with_command_lines();
    }
    let ttl = args.ttl.unwrap_or_else(|| ttl_of(args.interval));
    let follows_route = args.identity.finds_ip();
    let publisher = args.identity.publisher(&client, Kind::Agent, host_ip(), ttl)?;
    tracing::info!(node = %publisher.node().key, ip = publisher.node().ip, interval = ?args.interval, "agent started");
    let described = publisher.node().clone();
    let mut node = Node::new(publisher, follows_route);
    config::start(args.settings, program, args.interval, &mut node)?;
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
