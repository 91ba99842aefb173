//! The `unum` command: SQL shell, agent, file publishing and cluster administration.
//!
//! Exit codes: 0 success, 1 statement or request rejected, 2 usage error, 3 no replica reachable, 4 not permitted, 5
//! timeout, no quorum or unknown outcome, 6 another publisher holds the node's lease.

mod admin;
mod agent;
mod backup;
mod bench;
mod cert;
mod connection;
mod container;
mod database;
mod default_agent;
mod doctor;
mod enrollment;
mod followed;
mod generate;
mod history;
mod identity;
mod init;
mod load;
mod mcp;
mod output;
mod owner;
#[cfg(unix)]
mod pid1;
mod push;
mod push_advice;
mod push_input;
mod push_log;
mod render;
mod report;
mod rollout;
mod service;
mod setup;
mod sql;
mod token;
mod upgrade;
mod wait;

use std::io::Write;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory, Parser, Subcommand};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::writer::BoxMakeWriter;
use unum_host::log_writer::LogLines;
use unum_host::{Program, log_filter, terminal, usage};

use self::connection::Connection;
use self::output::print;

/// With the system allocator, small short-lived allocations across threads take a third of a small query's time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Unum command-line client: query, publish to and administer a cluster.
#[derive(Debug, Parser)]
#[command(name = "unum", version)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run SQL interactively, or from -e, -f or standard input.
    ///
    /// `WATCH SELECT ...` prints the changes of a result until Ctrl-C; see docs/reference/WATCH.md.
    Sql(sql::SqlArgs),
    Report(report::ReportArgs),
    /// Add, list and remove the databases that this host's agent monitors.
    #[command(subcommand, alias = "db")]
    Database(database::DatabaseCommand),
    /// Generate the CA, certificates, replica configuration and admin profile for a new cluster.
    Setup(setup::SetupArgs),
    /// Bootstrap a new cluster. Run it once, after starting the replicas with the same --initial-cluster.
    Init(init::InitArgs),
    /// Show the cluster status as seen by each endpoint.
    ///
    /// Works without quorum. Exits with 0 if an endpoint reports a leader or the replicas await `unum init`, 1 if
    /// there is no leader, and 3 if no endpoint responds.
    Status(Connection),
    /// Check quorum, versions, clocks, peer latency, disks and certificates, and print a remedy for each problem.
    ///
    /// Examines every member, including those that --endpoints omits, and works without quorum. Exits with 0 if there
    /// are at most warnings, 1 if a check failed or could not run, 3 if no endpoint responds, and 4 if the client
    /// certificate is not valid.
    Doctor(Connection),
    /// Follow a guarded rollout and print its evidence. Exits with 0 only if it completes.
    Rollout(rollout::RolloutArgs),
    /// Manage cluster membership.
    #[command(subcommand)]
    Member(admin::MemberCommand),
    /// List and remove nodes.
    #[command(subcommand)]
    Node(admin::NodeCommand),
    /// Save and verify backups.
    #[command(subcommand)]
    Backup(backup::BackupCommand),
    /// Export the history.
    #[command(subcommand)]
    History(history::HistoryCommand),
    /// Manage the CA and the TLS certificates of replicas, nodes and users.
    #[command(subcommand)]
    Cert(cert::CertCommand),
    /// Create enrollment tokens for agents and replicas.
    #[command(subcommand)]
    Token(token::TokenCommand),
    /// Manage cluster leadership.
    #[command(subcommand)]
    Leader(admin::LeaderCommand),
    /// Check and finalize a rolling upgrade.
    #[command(subcommand)]
    Upgrade(upgrade::UpgradeCommand),
    /// Run the agent: publish this host's metrics and databases, and apply SET CONFIG changes.
    ///
    /// By default, it publishes the node host/HOSTNAME and the databases from `unum database add`. With --node-type and
    /// --id, it publishes only that node, and with --config only the nodes of that file.
    Agent(agent::AgentArgs),
    Push(push::PushArgs),
    Load(load::LoadArgs),
    Render(render::RenderArgs),
    Wait(wait::WaitArgs),
    /// Give an AI assistant read-only access over the Model Context Protocol (MCP).
    ///
    /// The assistant starts this command and uses its standard input and output; see docs/reference/MCP.md.
    Mcp(Connection),
    Bench(bench::BenchArgs),
    /// Print a shell completion script.
    Completions {
        /// The shell to generate the script for.
        shell: clap_complete::Shell,
    },
    /// Write the man pages of this command and its subcommands.
    Man {
        /// Output directory. Created if it does not exist.
        dir: PathBuf,
    },
}

/// How long shutdown waits for blocked work, such as killing a hook or resolving a host name.
const END_LIMIT: Duration = Duration::from_millis(200);

/// How long shutdown waits for the log to be flushed.
const LOG_TIMEOUT: Duration = Duration::from_millis(500);

fn main() -> ExitCode {
    let program = unum_host::this_program();
    // Use half the cores, because a cross-thread wakeup costs more than most of these tasks.
    let threads = std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2));
    match tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build() {
        Ok(runtime) => {
            let code = runtime.block_on(start(program));
            runtime.shutdown_timeout(END_LIMIT);
            code
        }
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: cannot start threads: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Escapes terminal control characters in the log. Each write is one log line.
struct EscapedLines(std::io::Stderr);

impl Write for EscapedLines {
    fn write(&mut self, line: &[u8]) -> std::io::Result<usize> {
        let text = String::from_utf8_lossy(line);
        let (text, end) = text.strip_suffix('\n').map_or((text.as_ref(), ""), |text| (text, "\n"));
        self.0.write_all(format!("{}{end}", terminal::shown(text).replace('\n', "\\n")).as_bytes())?;
        Ok(line.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.0.flush()
    }
}

/// The filter in `RUST_LOG`, if it is set and valid.
fn configured_log_filter() -> Option<EnvFilter> {
    let text = std::env::var(EnvFilter::DEFAULT_ENV).ok()?;
    let filter = EnvFilter::try_new(&text);
    let warning = match &filter {
        Ok(_) => log_filter::warning(&text),
        Err(error) => Some(format!("{error}, so it is ignored; use a level such as debug")),
    };
    if let Some(warning) = warning {
        output::warn(&format!("RUST_LOG: {warning}"));
    }
    filter.ok()
}

async fn start(program: Program) -> ExitCode {
    let done = |()| ExitCode::SUCCESS;
    let command = Cli::try_parse().unwrap_or_else(|error| usage::keep_corrections(error).exit()).command;
    // These commands report their follower's errors themselves.
    let follows = matches!(command, Command::Render(_) | Command::Wait(_));
    let default_filter = if follows { "info,unum_sdk::live=error" } else { "info" };
    let filter = configured_log_filter().unwrap_or_else(|| EnvFilter::new(default_filter));
    // A daemon must not block on its log. For other commands, the log is part of the output and must not be dropped.
    let is_daemon = match &command {
        Command::Agent(_) => true,
        Command::Render(args) => args.is_daemon(),
        _ => false,
    };
    let log = match is_daemon.then(|| LogLines::to(EscapedLines(std::io::stderr()))).transpose() {
        Ok(log) => log.map(LogLines::with_journal_priorities).inspect(LogLines::take_panics),
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "error: cannot start the logging thread: {error}");
            return ExitCode::FAILURE;
        }
    };
    let writer = match &log {
        Some(log) => BoxMakeWriter::new(log.clone()),
        None => BoxMakeWriter::new(|| EscapedLines(std::io::stderr())),
    };
    // Any field may contain untrusted text.
    tracing_subscriber::fmt().with_env_filter(filter).with_ansi(false).with_writer(writer).init();
    #[cfg(unix)]
    if matches!(command, Command::Agent(_)) && pid1::is_first() {
        return pid1::run().await.unwrap_or_else(|error| {
            let _ = writeln!(std::io::stderr(), "error: cannot start the agent: {error}");
            ExitCode::FAILURE
        });
    }
    let result = match command {
        Command::Sql(args) => sql::run(args).await,
        Command::Report(args) => report::run(args).await,
        Command::Agent(args) => agent::run(args, &program).await.map(done),
        Command::Push(args) => push::run(args, &program).await.map(done),
        Command::Load(args) => load::run(args, &program).await.map(done),
        Command::Render(args) => render::run(args).await.map(done),
        Command::Wait(args) => wait::run(args).await.map(done),
        Command::Mcp(connection) => mcp::run(connection).await.map(done),
        Command::Bench(args) => bench::run(args, &program).await.map(done),
        Command::Setup(args) => setup::run(&args).map(done),
        Command::Init(args) => init::run(args).await.map(done),
        Command::Database(command) => database::run(command, &program).await,
        Command::Status(connection) => admin::status(connection).await,
        Command::Rollout(args) => rollout::run(args).await,
        Command::Doctor(connection) => doctor::run(connection).await.map(done),
        Command::Member(command) => admin::member(command).await.map(done),
        Command::Node(command) => admin::node(command).await.map(done),
        Command::Backup(command) => backup::run(command).await.map(done),
        Command::History(command) => history::run(command).await.map(done),
        Command::Cert(command) => cert::run(command).await.map(done),
        Command::Leader(command) => admin::leader(command).await.map(done),
        Command::Upgrade(command) => upgrade::run(command).await.map(done),
        Command::Token(command) => token::run(command).await.map(done),
        Command::Completions { shell } => generate::completions(Cli::command(), shell).map(done),
        Command::Man { dir } => generate::man_pages(Cli::command(), &dir).map(done),
    };
    match result {
        Ok(code) => {
            log.iter().for_each(|log| log.flush_within(LOG_TIMEOUT));
            code
        }
        Err(error) => {
            let line = format!("error: {}", terminal::escape_message(&error.to_string()));
            match log {
                Some(log) => log.last_line(&line, LOG_TIMEOUT),
                // A failed write to stderr cannot be reported.
                None => drop(writeln!(std::io::stderr(), "{line}")),
            }
            ExitCode::from(error.exit_code())
        }
    }
}
