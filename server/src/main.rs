//! The `unumd` entry point: command-line arguments and exit codes.
//!
//! Exit codes follow `sysexits.h`, so that a service manager can tell whether a restart will help. The cause of a
//! failure is printed to standard error.
//!
//! - 0: success or requested shutdown.
//! - 1: internal error.
//! - 64: usage error.
//! - 75: temporary failure; retry later.
//! - 78: configuration error; fix it before restarting.

use std::io::{self, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use ipnet::IpNet;
use rustix::fs::Mode;
use unum_host::log_writer::LogLines;
use unum_host::{Program, terminal};
use unum_proto::model::ReplicaId;
use unum_raft::{Failure, StopReason};
use unum_repl::Format;
use unum_sdk::Invalid;
use unum_server::bootstrap::restore;
use unum_server::bootstrap::restore::NewReplica;
use unum_server::config::{File, Flags, Served};
use unum_server::service::cluster::init;
use unum_server::telemetry::{LogFormat, Telemetry};
use unum_server::{check, demo, serve, telemetry};

/// Many small and short-lived values on several threads: the system's allocator takes a third of a small query for them.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The Unum server: query many nodes as one SQL table.
#[derive(Debug, Parser)]
#[command(name = "unumd", version)]
struct Cli {
    /// Log filter, in RUST_LOG syntax. Default: "info,openraft=error" for serve, "off" for demo, otherwise "error".
    #[arg(long, global = true, env = "UNUM_LOG")]
    log: Option<String>,
    /// Log format.
    #[arg(long, global = true, value_enum, default_value_t)]
    log_format: LogFormat,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run one replica.
    Serve(Box<ServeArgs>),
    /// Verify the integrity of a stopped replica's data directory without modifying it.
    Check(CheckArgs),
    /// Restore a backup as the first replica of a new cluster.
    Restore(RestoreArgs),
    /// Inspect data directories after a permanent loss of quorum, and optionally create a new cluster from them.
    Recover(RecoverArgs),
    /// Run a temporary three-replica cluster on loopback and open the SQL prompt.
    Demo(DemoArgs),
}

/// An address is a network of one.
fn network(text: &str) -> Result<IpNet, String> {
    let address = || text.parse::<IpAddr>().map(IpNet::from);
    text.parse().or_else(|_| address()).map_err(|_| {
        format!("{text:?} is not a valid IP address or network; use a form such as 10.0.0.7 or 10.0.0.0/8")
    })
}

#[derive(Debug, Args)]
struct ServeArgs {
    /// Replica ID. Must be listed in --initial-cluster or, with --join, never have been used. Defaults to 1 with
    /// --single.
    #[arg(long, required_unless_present_any = ["single", "config"])]
    id: Option<ReplicaId>,
    /// Data directory. Created if it does not exist.
    #[arg(long, required_unless_present = "config")]
    data_dir: Option<PathBuf>,
    /// Key file for encryption at rest, with one key per line (`openssl rand -base64 32`). The first key is the active
    /// one. Encryption can only be enabled on a new data directory.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Listen address for clients and agents (gRPC and Flight SQL).
    #[arg(long, default_value = "127.0.0.1:7400")]
    listen: SocketAddr,
    /// Listen address for traffic between replicas. Default: the --listen address with its port plus 2 (7402).
    #[arg(long)]
    peer_listen: Option<SocketAddr>,
    /// Listen address for MySQL and MariaDB clients, or "none" to disable. Default: the --listen address with its port
    /// plus 6 (7406).
    #[arg(long, value_name = "HOST:PORT|none")]
    mysql_listen: Option<Served>,
    /// Listen address for HTTP: SQL (/v1/query), health checks (/healthz, /readyz) and /metrics. The default does not
    /// depend on --listen. SQL from other hosts requires --certs or --insecure.
    #[arg(long, default_value = "127.0.0.1:7401")]
    http_listen: SocketAddr,
    /// IDs and peer addresses of a new cluster's initial members: 1=HOST:PORT,2=HOST:PORT,3=HOST:PORT. Pass the same
    /// value to each member, then run `unum init` to bootstrap the cluster.
    #[arg(long, conflicts_with_all = ["join", "single"])]
    initial_cluster: Option<String>,
    /// Join a running cluster as a learner, through the client address of one of its replicas.
    #[arg(long, value_name = "HOST:PORT", conflicts_with = "single")]
    join: Option<String>,
    /// Bootstrap a single-replica cluster. Other replicas can join later.
    #[arg(long)]
    single: bool,
    /// Ignored, because cluster IDs are random. Accepted so that existing service files keep working.
    #[arg(long = "cluster-name", hide = true)]
    _cluster_name: Option<String>,
    /// Peer address at which the other replicas reach this one. A changed address is announced to the cluster. Default
    /// for a new replica: its --initial-cluster entry, or --peer-listen.
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<String>,
    /// Ignore SET CONFIG overrides for this run, to recover from a bad setting.
    #[arg(long)]
    safe: bool,
    /// Also write the audit log to a file (JSON Lines) or to syslog.
    #[arg(long, value_name = "FILE|syslog")]
    audit_log: Option<String>,
    /// Certificate directory created by `unum cert issue`. Enables TLS and authentication: replicas and agents need a
    /// certificate, and users need a certificate or a password. See docs/SECURITY.md.
    #[arg(long, value_name = "DIR")]
    certs: Option<PathBuf>,
    /// Enrollment token from `unum token create --replica ID`. With --join, the replica uses it to obtain certificates
    /// and stores them in --certs. Not needed after enrollment.
    #[arg(long, env = "UNUM_TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// With --certs, the remote hosts allowed to read /metrics: comma-separated IP addresses or networks, such as
    /// 10.0.0.0/8. The local host is always allowed.
    #[arg(long, value_name = "NETWORKS", value_delimiter = ',', value_parser = network)]
    metrics_from: Vec<IpNet>,
    /// Allow non-loopback listen addresses without TLS or authentication. Every client has full access.
    #[arg(long, conflicts_with = "certs")]
    insecure: bool,
    /// TOML file with server settings and default values for these flags. See docs/SETTINGS.md.
    #[arg(long)]
    config: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct CheckArgs {
    /// Data directory of a stopped replica.
    #[arg(long)]
    data_dir: PathBuf,
    /// Key file, if the data directory is encrypted.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
struct RestoreArgs {
    /// Backup file created by `unum backup save`.
    file: PathBuf,
    /// Replica ID in the new cluster.
    #[arg(long)]
    id: ReplicaId,
    /// Data directory to create.
    #[arg(long)]
    data_dir: PathBuf,
    /// Key file for encryption at rest, with one key per line (`openssl rand -base64 32`). The first key is the active
    /// one. Encryption can only be enabled on a new data directory.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// ID and peer address of the new replica, such as 1=HOST:PORT.
    #[arg(long)]
    initial_cluster: String,
    /// Allow data from a secured cluster to be served without authentication, giving every client full access.
    /// Otherwise the new replica requires --certs.
    #[arg(long)]
    insecure: bool,
}

#[derive(Debug, Args)]
struct RecoverArgs {
    /// Data directory of a stopped replica. Repeat for each surviving directory. The directories are not modified.
    #[arg(long = "data-dir", value_name = "DIR", required = true)]
    data_dirs: Vec<PathBuf>,
    /// Key file for encrypted data directories. Also encrypts the new directory.
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Create a new cluster from the most up-to-date directory.
    #[arg(long, requires = "to", requires = "id", requires = "initial_cluster")]
    new_cluster: bool,
    /// Data directory to create for the new cluster's first replica.
    #[arg(long, value_name = "DIR", requires = "new_cluster")]
    to: Option<PathBuf>,
    /// ID of the new replica.
    #[arg(long, requires = "new_cluster")]
    id: Option<ReplicaId>,
    /// ID and peer address of the new replica, such as 1=HOST:PORT.
    #[arg(long, requires = "new_cluster")]
    initial_cluster: Option<String>,
    /// Allow data from a secured cluster to be served without authentication, giving every client full access.
    /// Otherwise the new replica requires --certs.
    #[arg(long, requires = "new_cluster")]
    insecure: bool,
}

#[derive(Debug, Args)]
struct DemoArgs {
    /// Run this SQL and exit. Can be repeated.
    #[arg(short = 'e', long = "execute", value_name = "SQL")]
    execute: Vec<String>,
    /// Output format.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
}

/// What a restart does not mend: arguments …
const USAGE: u8 = 64;
/// … and settings, a directory that is another's, a group that does not want this replica any more.
const CONFIGURATION: u8 = 78;
/// What it may mend: an address that is in use or not there yet, a directory that is in use, a group that does not answer.
const TRY_AGAIN: u8 = 75;

/// How long the process waits at its end for whoever reads its log.
const LOG_TIMEOUT: Duration = Duration::from_millis(500);

/// The arguments. Flags of `serve` that are not named are as `[replica]` in the file of `--config` has them.
fn arguments() -> Result<Cli, clap::Error> {
    let mut command = Cli::command();
    let matches = command.clone().try_get_matches()?;
    let cli = Cli::from_arg_matches(&matches)?;
    let (Command::Serve(args), Some(named)) = (&cli.command, matches.subcommand_matches("serve")) else {
        return Ok(cli);
    };
    // Whoever starts the replica reads all of it, and says what is wrong.
    let Some(file) = args.config.as_deref().and_then(|path| File::read(path).ok()) else { return Ok(cli) };
    for (key, value) in file.replica {
        let Some(serve) = command.find_subcommand("serve") else { return Ok(cli) };
        let is_it = |flag: &&clap::Arg| flag.get_id() == key.as_str() && key != "config";
        let Some(flag) = serve.get_arguments().find(is_it) else {
            let why = format!("unknown key {key:?} in [replica] of the config file: `unumd serve` has no such flag");
            return Err(command.error(ErrorKind::UnknownArgument, why));
        };
        let excludes = |one: &clap::Arg, other: &clap::Arg| {
            serve.get_arg_conflicts_with(one).iter().any(|excluded| excluded.get_id() == other.get_id())
        };
        let is_named = |flag: &clap::Arg| named.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine);
        // What is named goes before the file, and before what it excludes.
        if serve.get_arguments().any(|other| is_named(other) && (excludes(flag, other) || excludes(other, flag))) {
            continue;
        }
        let text = |value| match value {
            toml::Value::String(text) => text,
            other => other.to_string(),
        };
        let text = match value {
            toml::Value::Array(values) => values.into_iter().map(text).collect::<Vec<_>>().join(","),
            one => text(one),
        };
        // It holds as long as the process does.
        let text: &'static str = text.leak();
        command = command.mut_subcommand("serve", |serve| serve.mut_arg(&key, |flag| flag.default_value(text)));
    }
    Cli::from_arg_matches(&command.try_get_matches()?)
}

pub(crate) fn main() -> ExitCode {
    let program = unum_host::this_program();
    let cli = match arguments() {
        Ok(cli) => cli,
        Err(asked_or_wrong) => {
            // Help goes to standard output, which may be gone.
            let _ = asked_or_wrong.print();
            return if asked_or_wrong.use_stderr() { ExitCode::from(USAGE) } else { ExitCode::SUCCESS };
        }
    };
    // A page of 2 MB stays for a few bytes in it: an empty replica had half as much memory again, and one that was emptied never gave it back.
    // A system that has no such pages refuses, and that is as good.
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    // What a replica keeps is its user's alone.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let log = match LogLines::to(std::io::stderr()) {
        Ok(log) => log,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: cannot start the logging thread: {error}");
            return ExitCode::FAILURE;
        }
    };
    log.take_panics();
    let serves = matches!(cli.command, Command::Serve(_));
    let result = runtime().map_err(anyhow::Error::from).and_then(|runtime| {
        let result = runtime.block_on(run(cli, log.clone(), &program));
        // A thread may still read the terminal for a prompt that has ended: it must not hold the process up.
        runtime.shutdown_background();
        result
    });
    let code = match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log.last_line(&format!("error: {}", terminal::shown(&format!("{error:#}"))), LOG_TIMEOUT);
            return ExitCode::from(exit_code(&error, serves));
        }
    };
    log.flush_within(LOG_TIMEOUT);
    code
}

/// What a process ends with. One that serves is started again, unless that would mend nothing.
fn exit_code(error: &anyhow::Error, serves: bool) -> u8 {
    let of = |cause: &(dyn std::error::Error + 'static)| {
        if cause.is::<Invalid>() {
            return Some(CONFIGURATION);
        }
        if let Some(Failure::Stopped(stop)) = cause.downcast_ref() {
            // It would hear the same again.
            return matches!(
                stop.reason,
                StopReason::Removed | StopReason::Wiped | StopReason::Duplicate(_) | StopReason::Superseded(_)
            )
            .then_some(CONFIGURATION);
        }
        if let Some(init::Error::Refused(_)) = cause.downcast_ref() {
            return Some(CONFIGURATION);
        }
        if let Some(storage) = cause.downcast_ref::<unum_storage::Error>() {
            return match storage {
                unum_storage::Error::InUse(_) => Some(TRY_AGAIN),
                unum_storage::Error::Refused(_) => Some(CONFIGURATION),
                unum_storage::Error::Io(_) | unum_storage::Error::Corrupt(_) => None,
            };
        }
        if let Some(client) = cause.downcast_ref::<unum_sdk::Error>() {
            return match client {
                unum_sdk::Error::Unreachable { .. } | unum_sdk::Error::Deadline { .. } => Some(TRY_AGAIN),
                // The group does not take it in.
                unum_sdk::Error::Refused(_) | unum_sdk::Error::NotPermitted(_) if serves => Some(CONFIGURATION),
                _ => None,
            };
        }
        let io = cause.downcast_ref::<std::io::Error>()?;
        match io.kind() {
            // The network of a host that was just booted may lack its address.
            io::ErrorKind::AddrInUse | io::ErrorKind::AddrNotAvailable => Some(TRY_AGAIN),
            io::ErrorKind::PermissionDenied | io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {
                Some(CONFIGURATION)
            }
            _ => None,
        }
    };
    error.chain().find_map(of).unwrap_or(1)
}

/// The threads of requests and of Raft: half as many as there are cores. Queries and the store have their own, and a task
/// that wakes another one on a second thread costs more than most of these tasks do.
fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    let cores = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    tokio::runtime::Builder::new_multi_thread().worker_threads(cores.div_ceil(2)).enable_all().build()
}

async fn run(cli: Cli, log: LogLines, program: &Program) -> anyhow::Result<()> {
    let default_log = match cli.command {
        Command::Serve(_) => "info,openraft=error",
        Command::Demo(_) => "off",
        Command::Check(_) | Command::Restore(_) | Command::Recover(_) => "error",
    };
    telemetry::init_logs(cli.log.as_deref().unwrap_or(default_log), cli.log_format, log.clone())
        .map_err(anyhow::Error::msg)?;
    let metrics = telemetry::init_metrics().map_err(anyhow::Error::msg)?;
    tokio::spawn(telemetry::keep_up(metrics.clone()));
    let telemetry = Telemetry { metrics, log };
    match cli.command {
        Command::Demo(args) => demo::run(&args.execute, args.format, telemetry, program).await,
        Command::Check(args) => {
            let report = check::run(&args.data_dir, args.key_file.as_deref()).await?;
            writeln!(std::io::stdout(), "{report}")?;
            Ok(())
        }
        Command::Restore(RestoreArgs { file, id, data_dir, key_file, initial_cluster, insecure }) => {
            let replica = NewReplica { id, data_dir, key_file, initial_cluster, insecure };
            writeln!(std::io::stdout(), "{}", restore::restore(&file, &replica).await?)?;
            Ok(())
        }
        Command::Recover(args) => recover(args).await,
        Command::Serve(args) => {
            let id = args.id.or_else(|| args.single.then(|| ReplicaId::from(1)));
            let (Some(id), Some(data_dir)) = (id, args.data_dir) else {
                // They may be missing for something that is wrong with the file.
                args.config.as_deref().map(File::read).transpose()?;
                let remedy = "pass them as flags or set them in [replica] of the config file";
                return Err(Invalid::new("--id and --data-dir are required", remedy).into());
            };
            let flags = Flags {
                id,
                data_dir,
                listen: args.listen,
                peer_listen: args.peer_listen,
                mysql_listen: args.mysql_listen,
                http_listen: args.http_listen,
                initial_cluster: args.initial_cluster,
                join: args.join,
                advertise: args.advertise,
                single: args.single,
                safe: args.safe,
                audit_log: args.audit_log,
                metrics_from: args.metrics_from,
                certs: args.certs,
                key_file: args.key_file,
                insecure: args.insecure,
                // Whatever is wrong with it does not repeat it.
                token: args.token.map(|token| token.parse()).transpose()?,
            };
            serve::run(flags, args.config, telemetry, program).await
        }
    }
}

async fn recover(args: RecoverArgs) -> anyhow::Result<()> {
    let survey = restore::survey(&args.data_dirs, args.key_file.as_deref()).await?;
    writeln!(std::io::stdout(), "{}", survey.told)?;
    // Arguments see to it that there are all or none.
    if let (Some(data_dir), Some(id), Some(initial_cluster)) = (args.to, args.id, args.initial_cluster) {
        let (key_file, insecure) = (args.key_file, args.insecure);
        let replica = NewReplica { id, data_dir, key_file, initial_cluster, insecure };
        writeln!(std::io::stdout(), "{}", survey.found(&replica).await?)?;
    }
    Ok(())
}
