//! The `unumd` entry point: command dispatch and exit codes.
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
use std::process::ExitCode;
use std::time::Duration;

use rustix::fs::Mode;
use unum_common::thread_pool::cores;
use unum_host::log_writer::LogLines;
use unum_host::{Program, terminal};
use unum_proto::io_error;
use unum_proto::model::ReplicaId;
use unum_raft::{Failure, StopReason};
use unum_sdk::Invalid;
use unum_service::cluster::init;

use super::{Cli, Command, Id, RecoverArgs, RestoreArgs, allocator};
use crate::bootstrap::auto_id::{AutoFlags, Retired};
use crate::bootstrap::restore;
use crate::bootstrap::restore::NewReplica;
use crate::config::{File, Flags};
use crate::telemetry::Telemetry;
use crate::{check, demo, serve, telemetry, test_alert};

/// Exit code for invalid arguments. Restarting will not help.
const USAGE: u8 = 64;
/// Exit code for invalid settings, another replica's directory, or removal from the cluster. Restarting will not help.
const CONFIGURATION: u8 = 78;
/// Exit code for temporary failures: an unavailable address, a locked directory, or an unreachable cluster.
const TRY_AGAIN: u8 = 75;

/// How long to wait for the log to drain at exit.
const LOG_TIMEOUT: Duration = Duration::from_millis(500);

/// Runs the command of the process's arguments.
pub fn main() -> ExitCode {
    let program = unum_host::this_program();
    let cli = match super::parse() {
        Ok(cli) => cli,
        Err(error) => return if error.use_stderr() { ExitCode::from(USAGE) } else { ExitCode::SUCCESS },
    };
    if matches!(cli.command, Command::Serve(_)) {
        allocator::shorten_purge_delay();
    }
    // Disable transparent huge pages, because a few live bytes pin a whole 2 MB page. With them, an empty replica used
    // 50% more memory and never returned freed memory. The call fails harmlessly on systems without huge pages.
    #[cfg(target_os = "linux")]
    let _ = rustix::thread::disable_transparent_huge_pages(true);
    // Make new files accessible only to their owner.
    rustix::process::umask(Mode::RWXG | Mode::RWXO);
    let log = match LogLines::to(std::io::stderr()) {
        Ok(log) => log.with_journal_priorities(),
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: cannot start the logging thread: {error}");
            return ExitCode::FAILURE;
        }
    };
    log.take_panics();
    let serves = matches!(cli.command, Command::Serve(_));
    let result = runtime().map_err(anyhow::Error::from).and_then(|runtime| {
        let result = runtime.block_on(run(cli, log.clone(), &program));
        // Do not wait for blocking threads: one may still be reading the terminal for an abandoned prompt.
        runtime.shutdown_background();
        result
    });
    let code = match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let of_system = error.root_cause().downcast_ref::<io::Error>().filter(|io| io.raw_os_error().is_some());
            let message = match of_system.and_then(io_error::remedy) {
                Some(remedy) => format!("{error:#}; {remedy}"),
                None => format!("{error:#}"),
            };
            log.last_line(&format!("error: {}", terminal::shown(&message)), LOG_TIMEOUT);
            return ExitCode::from(exit_code(&error, serves));
        }
    };
    log.flush_within(LOG_TIMEOUT);
    code
}

/// Maps an error to an exit code, which tells a service manager whether restarting could help.
fn exit_code(error: &anyhow::Error, serves: bool) -> u8 {
    let of = |cause: &(dyn std::error::Error + 'static)| {
        if cause.is::<Invalid>() {
            return Some(CONFIGURATION);
        }
        if cause.is::<Retired>() {
            return Some(TRY_AGAIN);
        }
        if let Some(Failure::Stopped(stop)) = cause.downcast_ref() {
            // A restart would be rejected for the same reason.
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
                // The cluster rejected this replica.
                unum_sdk::Error::Refused(_) | unum_sdk::Error::NotPermitted(_) if serves => Some(CONFIGURATION),
                _ => None,
            };
        }
        let io = cause.downcast_ref::<std::io::Error>()?;
        match io.kind() {
            // Right after boot, the address may not be assigned to an interface yet.
            io::ErrorKind::AddrInUse | io::ErrorKind::AddrNotAvailable => Some(TRY_AGAIN),
            io::ErrorKind::PermissionDenied | io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => {
                Some(CONFIGURATION)
            }
            _ => None,
        }
    };
    error.chain().find_map(of).unwrap_or(1)
}

/// The runtime for requests uses half the cores. Raft, queries and the store have their own threads, and a cross-thread
/// wakeup costs more than most of these tasks.
fn runtime() -> std::io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(cores().div_ceil(2)).enable_all().build()
}

async fn run(cli: Cli, log: LogLines, program: &Program) -> anyhow::Result<()> {
    let default_log = match cli.command {
        Command::Serve(_) => "info,openraft=error",
        Command::Demo(_) | Command::DemoBackend { .. } => "off",
        Command::Check(_) | Command::Restore(_) | Command::Recover(_) | Command::TestAlert { .. } => "error",
    };
    telemetry::init_logs(cli.log.as_deref().unwrap_or(default_log), cli.log_format, log.clone())
        .map_err(anyhow::Error::msg)?;
    let metrics = telemetry::init_metrics().map_err(anyhow::Error::msg)?;
    tokio::spawn(telemetry::keep_up(metrics.clone()));
    let telemetry = Telemetry { metrics, log };
    match cli.command {
        Command::Demo(args) => {
            demo::run(args.scenario, args.first_port, &args.execute, args.format, telemetry, program).await
        }
        Command::DemoBackend { endpoints, id, release } => demo::run_backend(&endpoints, &id, &release).await,
        Command::Check(args) => {
            let report = check::run(&args.data_dir, args.key_file.as_deref()).await?;
            writeln!(std::io::stdout(), "{report}")?;
            Ok(())
        }
        Command::Restore(RestoreArgs { file, id, data_dir, key_file, unencrypted, initial_cluster, insecure }) => {
            let replica = NewReplica { id, data_dir, key_file, initial_cluster, insecure };
            writeln!(std::io::stdout(), "{}", restore::restore(&file, &replica, unencrypted).await?)?;
            Ok(())
        }
        Command::Recover(args) => recover(args).await,
        Command::TestAlert { config } => test_alert::run(&config).await,
        Command::Serve(args) => {
            let id = args.id.or_else(|| args.single.then(|| Id::Fixed(ReplicaId::from(1))));
            let (Some(id), Some(data_dir)) = (id, args.data_dir) else {
                // Report an invalid config file first, since it may be why the options are missing.
                args.config.as_deref().map(File::read).transpose()?;
                let (flag, key) = if id.is_none() { ("--id", "id") } else { ("--data-dir", "data_dir") };
                let single =
                    if id.is_none() { "; a cluster of one replica needs only --single and --data-dir" } else { "" };
                let remedy = format!("pass it, or set {key} in [replica] of the config file{single}");
                return Err(Invalid::new(format!("{flag} is required"), remedy).into());
            };
            let auto = AutoFlags { authority: args.authority, cert_hosts: args.cert_hosts };
            if auto.authority.is_none() && !auto.cert_hosts.is_empty() {
                return Err(Invalid::new("--cert-hosts requires --authority", "pass --authority DIR or omit it").into());
            }
            if auto.authority.is_some() && id != Id::Auto {
                return Err(Invalid::new("--authority requires --id auto", "with a fixed ID, use --certs DIR").into());
            }
            // Only a host's token ends with the endpoints.
            if args.token.as_ref().is_some_and(|token| token.contains('@')) {
                let remedy = "pass it to `unum agent --enroll`, or run `unum token create --replica ID`";
                return Err(Invalid::new("--token is a token for a host's agent, not for a replica", remedy).into());
            }
            let flags = Flags {
                id: match id {
                    Id::Fixed(id) => id,
                    Id::Auto => ReplicaId::default(),
                },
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
                all_local_users: args.all_local_users,
                http_hosts: args.http_hosts,
                // Parse errors do not echo the token.
                token: args.token.map(|token| token.parse()).transpose()?,
            };
            let auto_id = (id == Id::Auto).then_some(auto);
            let startup = serve::Startup { auto_id, config: args.config, watch_config: args.watch_config };
            serve::run(flags, startup, telemetry, program).await
        }
    }
}

async fn recover(args: RecoverArgs) -> anyhow::Result<()> {
    let survey = restore::survey(&args.data_dirs, args.key_file.as_deref()).await?;
    writeln!(std::io::stdout(), "{}", survey.told)?;
    // Argument parsing ensures that all three or none are set.
    if let (Some(data_dir), Some(id), Some(initial_cluster)) = (args.to, args.id, args.initial_cluster) {
        let (key_file, insecure) = (args.key_file, args.insecure);
        let replica = NewReplica { id, data_dir, key_file, initial_cluster, insecure };
        writeln!(std::io::stdout(), "{}", survey.found(&replica).await?)?;
    } else {
        let next = "nothing was changed; if a quorum is permanently lost, add --new-cluster --to NEW_DIR --id ID \
                    --initial-cluster ID=HOST:7402 (docs/operate/BACKUP.md#disaster-recovery-after-quorum-loss)";
        writeln!(std::io::stderr(), "note: {next}")?;
    }
    Ok(())
}
