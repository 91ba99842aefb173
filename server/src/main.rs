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

mod allocator;
mod cli;

use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Duration;

use rustix::fs::Mode;
use unum_host::log_writer::LogLines;
use unum_host::{Program, terminal};
use unum_proto::model::ReplicaId;
use unum_raft::{Failure, StopReason};
use unum_sdk::Invalid;
use unum_server::bootstrap::auto_id::{AutoFlags, Retired};
use unum_server::bootstrap::restore;
use unum_server::bootstrap::restore::NewReplica;
use unum_server::config::{File, Flags};
use unum_server::service::cluster::init;
use unum_server::telemetry::Telemetry;
use unum_server::{check, demo, serve, telemetry, test_alert};

use self::cli::{Cli, Command, Id, RecoverArgs, RestoreArgs};

/// Many small and short-lived values on several threads: the system's allocator takes a third of a small query for them.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// What a restart does not mend: arguments …
const USAGE: u8 = 64;
/// … and settings, a directory that is another's, a group that does not want this replica any more.
const CONFIGURATION: u8 = 78;
/// What it may mend: an address that is in use or not there yet, a directory that is in use, a group that does not answer.
const TRY_AGAIN: u8 = 75;

/// How long the process waits at its end for whoever reads its log.
const LOG_TIMEOUT: Duration = Duration::from_millis(500);

pub(crate) fn main() -> ExitCode {
    let program = unum_host::this_program();
    let cli = match cli::parse() {
        Ok(cli) => cli,
        Err(error) => return if error.use_stderr() { ExitCode::from(USAGE) } else { ExitCode::SUCCESS },
    };
    if matches!(cli.command, Command::Serve(_)) {
        allocator::shorten_purge_delay();
    }
    // A page of 2 MB stays for a few bytes in it: an empty replica had half as much memory again, and one that was emptied never gave it back.
    // A system that has no such pages refuses, and that is as good.
    #[cfg(target_os = "linux")]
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
        if cause.is::<Retired>() {
            return Some(TRY_AGAIN);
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
        Command::Check(_) | Command::Restore(_) | Command::Recover(_) | Command::TestAlert { .. } => "error",
    };
    telemetry::init_logs(cli.log.as_deref().unwrap_or(default_log), cli.log_format, log.clone())
        .map_err(anyhow::Error::msg)?;
    let metrics = telemetry::init_metrics().map_err(anyhow::Error::msg)?;
    tokio::spawn(telemetry::keep_up(metrics.clone()));
    let telemetry = Telemetry { metrics, log };
    match cli.command {
        Command::Demo(args) => demo::run_scenario(args.scenario, &args.execute, args.format, telemetry, program).await,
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
        Command::TestAlert { config } => test_alert::run(&config).await,
        Command::Serve(args) => {
            let id = args.id.or_else(|| args.single.then(|| Id::Fixed(ReplicaId::from(1))));
            let (Some(id), Some(data_dir)) = (id, args.data_dir) else {
                // They may be missing for something that is wrong with the file.
                args.config.as_deref().map(File::read).transpose()?;
                let remedy = "pass them as flags or set them in [replica] of the config file";
                return Err(Invalid::new("--id and --data-dir are required", remedy).into());
            };
            let mut auto = AutoFlags::default();
            (auto.authority, auto.cert_hosts) = (args.authority, args.cert_hosts);
            if auto.authority.is_none() && !auto.cert_hosts.is_empty() {
                return Err(Invalid::new("--cert-hosts requires --authority", "pass --authority DIR or omit it").into());
            }
            if auto.authority.is_some() && id != Id::Auto {
                return Err(Invalid::new("--authority requires --id auto", "with a fixed ID, use --certs DIR").into());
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
                // Whatever is wrong with it does not repeat it.
                token: args.token.map(|token| token.parse()).transpose()?,
            };
            match id {
                Id::Fixed(_) => serve::run(flags, args.config, telemetry, program).await,
                Id::Auto => serve::run_with_auto_id(flags, auto, args.config, telemetry, program).await,
            }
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
