//! `unum database`: adds, changes, lists and removes the databases of this host's agent.
//!
//! Standard output carries only the grant script or the list, so that it can be piped.

use std::io::{IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use unum_agent::setup::{self, AddArgs, Administrator, AgentFile, AllowArgs, Environment, Terminal};
use unum_host::{Program, terminal};
use unum_sdk::{Error, state_directory};

use crate::connection::{Connection, Named};
use crate::default_agent::{CONFIG_FILE, RunningAgent};
use crate::enrollment::{self, AgentIdentity, Token};
use crate::owner::{self, Inherit, become_owner};
use crate::{print, service};

/// How long a service that has just started may take to announce its agent.
const ANNOUNCEMENT_TIMEOUT: Duration = Duration::from_secs(5);
const ANNOUNCEMENT_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Subcommand)]
pub(crate) enum DatabaseCommand {
    /// Check a database and the cluster, and add the database to this host's agent.
    ///
    /// The password is read from UNUM_DB_PASSWORD or prompted for, and saved in a private file. Without --admin, the
    /// database is not changed, and missing privileges are printed as a script. The command can be repeated.
    Add(Box<Add>),
    /// Turn on KILL, SET CONFIG, plans, logs or collectors for a database of this host's agent.
    ///
    /// The command edits the agent's file, which a running agent reloads. Without --admin, the database is not changed,
    /// and missing privileges are printed as a script. Server settings are never changed. The command can be repeated.
    Allow {
        #[command(flatten)]
        args: AllowArgs,
        #[command(flatten)]
        location: Location,
    },
    /// List the databases of this host's agent.
    List(Location),
    /// Stop monitoring a database. Its account and its published rows are kept.
    Remove {
        /// The node's ID, or TYPE/ID.
        node: String,
        #[command(flatten)]
        location: Location,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Add {
    #[command(flatten)]
    database: AddArgs,
    #[command(flatten)]
    location: Location,
    /// Enroll this host first, with a token from `unum token create --host`.
    #[arg(long, env = "UNUM_ENROLL", hide_env_values = true, value_name = "TOKEN")]
    enroll: Option<String>,
    #[command(flatten, next_help_heading = "Connection to Unum")]
    connection: Named,
}

#[derive(Debug, Args)]
pub(crate) struct Location {
    /// The agent's --config file. Default: agent.toml in the state directory.
    #[arg(long, value_name = "PATH")]
    config: Option<PathBuf>,
    /// The agent's state directory. Default: $XDG_STATE_HOME/unum or ~/.local/state/unum; /var/lib/unum-agent for root.
    #[arg(long, env = "UNUM_STATE_DIR", value_name = "DIRECTORY")]
    state_dir: Option<PathBuf>,
}

impl Location {
    fn state_dir(&self) -> PathBuf {
        self.state_dir.clone().unwrap_or_else(state_directory)
    }

    /// Like [`Self::open`], for a command that checks a database.
    fn open_in_service(&self) -> Result<AgentFile, Error> {
        if self.config.is_none() {
            service::join(&self.state_dir(), None, Inherit::Known)?;
        }
        self.open()
    }

    fn open(&self) -> Result<AgentFile, Error> {
        match &self.config {
            Some(path) => AgentFile::new(path),
            None => become_owner(&self.state_dir(), Inherit::Known)
                .and_then(|()| AgentFile::new(&self.state_dir().join(CONFIG_FILE))),
        }
    }
}

fn note(line: &str) -> Result<(), Error> {
    writeln!(std::io::stderr(), "{}", terminal::escape_message(line))
        .map_err(|error| Error::Refused(format!("cannot write to standard error: {error}")))
}

fn prompt(user: &str) -> Result<Option<String>, Error> {
    if !std::io::stdin().is_terminal() {
        return Ok(None);
    }
    let typed = rpassword::prompt_password(format!("Database password of {user} (empty for none): "));
    let typed = typed.map_err(|error| Error::Refused(format!("cannot read the password of {user}: {error}")))?;
    Ok(Some(typed).filter(|typed| !typed.is_empty()))
}

pub(crate) async fn run(command: DatabaseCommand, program: &Program) -> Result<ExitCode, Error> {
    if let DatabaseCommand::Add(args) = &command
        && args.location.config.is_none()
        && owner::must_keep_admin(&args.location.state_dir())
        && let Some(administrator) = Administrator::of(&args.database, program, prompt, note).await?
    {
        return owner::serve_child(&args.location.state_dir(), &administrator).await;
    }
    let terminal = Terminal { prompt, print, note };
    if let DatabaseCommand::Allow { args, location } = &command
        && location.config.is_none()
        && owner::must_keep_admin(&location.state_dir())
    {
        let file = AgentFile::new(&location.state_dir().join(CONFIG_FILE))?;
        let is_interactive = std::io::stdin().is_terminal();
        if let Some(administrator) = args.root_administrator(&file, program, &terminal, is_interactive).await? {
            return owner::serve_child(&location.state_dir(), &administrator).await;
        }
    }
    let result = match command {
        DatabaseCommand::Add(args) => add(*args, program).await,
        DatabaseCommand::Allow { args, location } => allow(&args, &location, program, &terminal).await,
        DatabaseCommand::List(Location { config: Some(path), .. }) if matches!(path.try_exists(), Ok(false)) => {
            note(&format!("{} does not exist; check the path, or omit --config.", path.display()))
        }
        DatabaseCommand::List(location) => list(&location.open()?),
        DatabaseCommand::Remove { node, location } => remove(&location.open()?, &node),
    };
    result.map(|()| ExitCode::SUCCESS).map_err(service::explained)
}

async fn add(Add { database, location, enroll, connection }: Add, program: &Program) -> Result<(), Error> {
    let file = location.open_in_service()?;
    let state_dir = file.state_dir()?.filter(|_| location.config.is_some()).unwrap_or_else(|| location.state_dir());
    if connection.user.is_some() && connection.certs.is_none() {
        let why =
            "--user is a Unum user and needs --certs; put the database user in the URL, as in postgres://USER@HOST";
        return Err(Error::Refused(why.into()));
    }
    let token: Option<Token> = enroll.map(|text| text.parse()).transpose()?;
    let mut start = "unum agent".to_owned();
    for (flag, path) in [("config", &location.config), ("state-dir", &location.state_dir), ("certs", &connection.certs)]
    {
        start.extend(path.as_ref().map(|path| format!(" --{flag} {}", path.display())));
    }
    start
        .extend((!connection.endpoints.is_empty()).then(|| format!(" --endpoints {}", connection.endpoints.join(","))));

    let running = if location.config.is_none() { running_agent(&state_dir).await? } else { None };
    let mut flags = connection;
    if let Some(running) = &running
        && token.is_none()
        && (flags.endpoints.is_empty() || flags.endpoints == running.endpoints)
    {
        (flags.endpoints, flags.certs) = (running.endpoints.clone(), flags.certs.or(running.certs.clone()));
    }
    let connection = Connection::from(enrollment::complete(flags, &file.endpoints()?, token.as_ref(), &state_dir)?);
    if let Some(token) = &token {
        token.enroll(&connection, None).await?;
    }
    enrollment::check_cluster(&connection).await?;
    let identity = AgentIdentity::of(&connection)?;
    let (host, authorize) = (identity.host_name(), |node: &_| identity.authorize(node));
    let channel = owner::root_process()?;
    let root_process = channel.as_ref();
    let environment =
        Environment { file: &file, host, authorize: &authorize, program, root_process, prompt, print, note };
    setup::add(database, &environment).await?;
    note(&match running {
        Some(running) if running == RunningAgent::of(&connection) => {
            "The running agent publishes it within seconds.".into()
        }
        Some(_) => format!(
            "The running agent uses other endpoints or certificates. If they are another cluster's, restart it as: {start}"
        ),
        None if location.config.is_some() => {
            format!("Unless it is running, start the agent as the file's owner: {start}")
        }
        None if service::is_running() == Some(false) => {
            "No agent is running for this file. Start it with: sudo systemctl enable --now unum-agent".into()
        }
        None => format!("No agent is running for this file. Start it with: {start}"),
    })
}

async fn running_agent(state_dir: &Path) -> Result<Option<RunningAgent>, Error> {
    let started = Instant::now();
    loop {
        let found = RunningAgent::find(state_dir)?;
        if found.is_some() || service::is_running() != Some(true) || started.elapsed() >= ANNOUNCEMENT_TIMEOUT {
            return Ok(found);
        }
        tokio::time::sleep(ANNOUNCEMENT_PAUSE).await;
    }
}

async fn allow(args: &AllowArgs, location: &Location, program: &Program, terminal: &Terminal) -> Result<(), Error> {
    let file = location.open_in_service()?;
    let channel = owner::root_process()?;
    if !setup::allow(args, &file, program, channel.as_ref(), terminal).await? {
        return Ok(());
    }
    note(if location.config.is_some() || RunningAgent::find(&location.state_dir())?.is_some() {
        "A running agent picks up a changed file within seconds, and new privileges within ten minutes."
    } else {
        "No agent is running for this file. The change applies when one starts."
    })
}

fn list(file: &AgentFile) -> Result<(), Error> {
    let entries = file.list()?;
    let Some(width) = entries.iter().map(|entry| entry.node.len()).max() else {
        return note(&format!(
            "{} has no databases; add one with `unum database add URL`, or list the whole cluster with `unum node list`.",
            file.path().display()
        ));
    };
    entries.iter().try_for_each(|entry| print(&format!("{:width$}  {:10}  {}", entry.node, entry.kind, entry.address)))
}

fn remove(file: &AgentFile, node: &str) -> Result<(), Error> {
    let entries = file.remove(node)?;
    let node = entries.first().map_or(node, |entry| &entry.node);
    note(&format!("Removed {node} from {}.", file.path().display()))?;
    for path in entries.iter().filter_map(|entry| entry.password_file.as_ref()) {
        note(&format!("The database account and its password in {} are kept.", path.display()))?;
    }
    note(&format!("The cluster reports the node as down until you run: unum node remove {node}"))
}
