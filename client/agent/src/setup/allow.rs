//! `unum database allow`: grants the privileges of capabilities, and turns them on in a database's entry.

use std::os::unix::net::UnixStream;
use std::path::PathBuf;

use clap::Args;
use unum_host::Program;
use unum_proto::schemas::evidence::{LOG, PLANS};
use unum_sdk::{DiagnosticCode, Error};

use super::add::path_value;
use super::administrator::{ADMIN_PASSWORD_VARIABLE, Access, Admin, Administrator, Origin, Prompt, Request, variable};
use super::advice::advise;
use super::collectors;
use super::edit::{AgentFile, name};
use super::source_edit::{Change, changed};
use super::target::Target;
use crate::engines::{Database, remedies};
use crate::runtime::check::{self, Print, SCRIPT_TIMEOUT};
use crate::runtime::manifest::NodeSpec;
use crate::source::grants::Script;
use crate::source::{Capability, Missing, SourceError, within};

/// The arguments of `unum database allow`.
#[derive(Debug, Args)]
pub struct AllowArgs {
    /// The node's ID, TYPE/ID, or the URL in its entry.
    node: String,
    /// What to turn on.
    #[arg(value_enum, required = true, value_name = "CAPABILITY")]
    capabilities: Vec<Capability>,
    /// Log in as this database administrator to grant the privileges. The password is read from UNUM_ADMIN_PASSWORD or
    /// prompted for, and is not stored.
    #[arg(long, value_name = "USER")]
    admin: Option<String>,
    /// The server's log file, or a directory with only its logs. Default: detected.
    #[arg(long, value_name = "PATH")]
    error_log: Option<PathBuf>,
    /// The systemd unit whose journal has the server's log.
    #[arg(long, value_name = "UNIT", conflicts_with = "error_log")]
    journal_unit: Option<String>,
}

/// The terminal that [`allow`] works with.
#[derive(Debug)]
pub struct Terminal {
    /// Asks for a user's password.
    pub prompt: Prompt,
    /// Writes a line of the grant script.
    pub print: Print,
    /// Writes a line of progress or advice.
    pub note: Print,
}

/// A database source in the agent's file.
struct Entry {
    node: NodeSpec,
    /// The source's index in the node.
    number: usize,
    engine: &'static dyn Database,
}

impl Entry {
    fn all_of(node: &NodeSpec) -> impl Iterator<Item = Self> {
        let sources = node.sources.iter().enumerate();
        sources.filter_map(|(number, source)| {
            Some(Self { node: node.clone(), number, engine: source.engine().database()? })
        })
    }

    /// The server and account, and the password if it is in the URL.
    fn target(&self) -> Result<(Target, Option<String>), Error> {
        Ok(Target::of_entry(self.node.sources[self.number].url.as_deref().unwrap_or_default())?)
    }

    /// Adds the node and a remedy to a driver's error.
    async fn failure(&self, why: SourceError) -> Error {
        let why = remedies::after_probing(self.engine, &self.node.sources[self.number], why).await;
        Error::Refused(format!("cannot check {}: {why}", name(&self.node)))
    }
}

fn own_url(target: &Target) -> String {
    target.url(&target.user, None)
}

impl AllowArgs {
    fn is_url(&self) -> bool {
        self.node.contains("://")
    }

    async fn find(&self, file: &AgentFile) -> Result<Entry, Error> {
        let mut found: Vec<Entry> = if self.is_url() {
            let wanted = own_url(&Target::resolve(&self.node, false).await?);
            let is_wanted = |found: &Entry| found.target().is_ok_and(|(target, _)| own_url(&target) == wanted);
            file.read()?.nodes.iter().flat_map(Entry::all_of).filter(is_wanted).collect()
        } else {
            // The discovered members of a TiDB cluster have the cluster's entry.
            let id = self.node.strip_prefix("tidb/").unwrap_or(&self.node);
            let is_cluster = |node: &NodeSpec| node.discover && id.starts_with(&format!("{}-", node.id));
            let cluster = file.read()?.nodes.into_iter().filter(is_cluster).max_by_key(|node| node.id.len());
            let node = file.find(&self.node).or_else(|error| cluster.ok_or(error))?;
            Entry::all_of(&node).collect()
        };
        match found.pop() {
            Some(database) if found.is_empty() => Ok(database),
            Some(_) => Err(file.error("several database sources match; name the one by its URL, or by its node's ID")),
            None => Err(file.error("no mysql, postgres or redis source matches; see `unum database list`")),
        }
    }

    /// The administrator of a root process whose child runs the command as the owner of `file`.
    ///
    /// That user could redirect the administrator's login by editing the file. So the URL must either be an argument,
    /// or be shown before the password is typed.
    pub async fn root_administrator(
        &self,
        file: &AgentFile,
        program: &Program,
        terminal: &Terminal,
        is_interactive: bool,
    ) -> Result<Option<Administrator>, Error> {
        let Some(admin) = &self.admin else { return Ok(None) };
        if self.is_url() {
            let target = Target::resolve(&self.node, false).await?;
            return self.administrator(admin, (target, Origin::Caller), program, terminal).map(Some);
        }
        let (target, _) = self.find(file).await?.target()?;
        let url = own_url(&target);
        if !is_interactive || variable(ADMIN_PASSWORD_VARIABLE)?.is_some() {
            return Err(Error::Refused(format!(
                "the agent's user can edit {}, so root logs in unattended only to a server in its arguments; if this \
                 URL is right, pass it in place of the node: {url}",
                file.path().display()
            )));
        }
        (terminal.note)(&format!("Enter the password only if this is the right server and account: {url}"))?;
        self.administrator(admin, (target, Origin::ShownFile), program, terminal).map(Some)
    }

    fn administrator(
        &self,
        admin: &str,
        target: (Target, Origin),
        program: &Program,
        terminal: &Terminal,
    ) -> Result<Administrator, Error> {
        Administrator::new(
            admin.to_owned(),
            target,
            self.capabilities.clone(),
            program,
            (terminal.prompt, terminal.note),
        )
    }

    /// The tables that the capabilities need.
    fn tables(&self, engine: &dyn Database) -> Vec<&'static str> {
        let mut tables: Vec<_> = self.capabilities.iter().filter_map(|capability| capability.table()).collect();
        tables.extend(
            (engine.conventions().logs_plans && self.capabilities.contains(&Capability::Plans)).then_some(LOG.name),
        );
        tables.sort_unstable();
        tables.dedup();
        tables
    }

    /// The changes that the entry still needs.
    fn changes(&self, database: &Entry) -> Result<Vec<Change>, Error> {
        let source = &database.node.sources[database.number];
        let tables = self.tables(database.engine);
        let wants = |capability| self.capabilities.contains(&capability);
        if wants(Capability::Plans) && !database.engine.tables().contains(&PLANS.name) {
            let title = database.engine.conventions().title;
            return Err(Error::Refused(format!("{title} has no execution plans; omit plans")));
        }
        if wants(Capability::Collectors) {
            collectors::check_kind(database.engine)?;
        }
        if (self.error_log.is_some() || self.journal_unit.is_some()) && !tables.contains(&LOG.name) {
            return Err(Error::Refused("--error-log and --journal-unit need the capability logs; add it".into()));
        }
        let mut changes = Vec::new();
        if wants(Capability::Kill) && !source.allow_kill {
            changes.push(Change::Set("allow_kill", true.into()));
        }
        if wants(Capability::Plans) && !source.plans {
            changes.push(Change::Set("plans", true.into()));
        }
        if let Some(path) = &self.error_log {
            let value = path_value(path)?;
            if value.as_str().map(PathBuf::from) != source.error_log {
                changes.push(Change::Set("error_log", value));
            }
        }
        if let Some(unit) = self.journal_unit.as_ref().filter(|_| self.journal_unit != source.journal_unit) {
            changes.push(Change::Set("journal_unit", unit.as_str().into()));
        }
        if let Some(listed) = &source.tables {
            let absent = tables.into_iter().filter(|table| !listed.iter().any(|name| name == table));
            changes.extend(absent.map(Change::AddTable));
        }
        Ok(changes)
    }
}

/// Turns capabilities on. Returns whether the file or the account may have changed.
///
/// `root_process` is the channel to the process that [serves](Administrator::serve) `--admin`, unless this one does.
pub async fn allow(
    args: &AllowArgs,
    file: &AgentFile,
    program: &Program,
    root_process: Option<&UnixStream>,
    terminal: &Terminal,
) -> Result<bool, Error> {
    let Terminal { note, print, .. } = *terminal;
    let database = args.find(file).await?;
    let (node, changes) = (name(&database.node), args.changes(&database)?);
    let edit = |text: &str| changed(text, &database.node, database.number, &changes);
    // Find out about an unwritable file before the database is changed.
    if !changes.is_empty() {
        file.check_edit(edit)?;
    }
    // The edit makes the agent reconnect, so grant first: some privileges apply only to new connections.
    let needs_account = args.capabilities.contains(&Capability::Collectors)
        && !collectors::is_ready(&database.node, database.number).await;
    let (script, has_granted, admin) = grant(args, (&database, needs_account), program, root_process, terminal).await?;
    if !changes.is_empty() {
        file.edit(edit)?;
    } else if !has_granted && !needs_account && script.statements.is_empty() {
        note(&format!("Nothing was changed: {node} already has the options and privileges."))?;
    }
    for change in &changes {
        note(&format!("{change} for {node} in {}.", file.path().display()))?;
    }
    let edited = Entry { node: file.find(&node)?, ..database };
    let mut gaps = match gaps(&edited, program).await {
        Ok(gaps) => gaps,
        // The script has the remedy.
        Err(why) if remedies::is_denied(&why) && !script.statements.is_empty() => Vec::new(),
        Err(why) => return Err(edited.failure(why).await),
    };
    let tables = args.tables(edited.engine);
    // The script and its notes cover the privileges for `SET CONFIG`.
    gaps.retain(|gap| tables.contains(&gap.table) && gap.code != DiagnosticCode::ReadOnlyAccount);
    advise(&script, &gaps, edited.engine, args.admin.as_deref(), (note, print))?;
    if needs_account {
        collectors::allow(file, (&edited.node, edited.number), admin.as_ref(), note).await?;
    }
    if args.capabilities.contains(&Capability::Collectors) {
        collectors::review(&file.find(&node)?, edited.number, program, note).await?;
    }
    Ok(has_granted || needs_account || !changes.is_empty())
}

/// Grants the missing privileges if there is an administrator. Returns those that are still missing, whether any were
/// granted, and the administrator if one was needed.
async fn grant<'a>(
    args: &AllowArgs,
    (database, needs_account): (&Entry, bool),
    program: &Program,
    root_process: Option<&'a UnixStream>,
    terminal: &Terminal,
) -> Result<(Script, bool, Option<Admin<'a>>), Error> {
    let source = &database.node.sources[database.number];
    let account = database.engine.accounts(source, program).map_err(Error::Refused)?;
    let missing = async || match within(SCRIPT_TIMEOUT, account.missing(&args.capabilities)).await {
        Ok(script) => Ok(script),
        Err(why) => Err(database.failure(why).await),
    };
    let before = missing().await?;
    let Some(admin_name) = args.admin.as_deref().filter(|_| needs_account || before.has_work_for_admin()) else {
        return Ok((before, false, None));
    };
    let (target, inline_password) = database.target()?;
    let admin = match root_process {
        Some(channel) => Admin::RootProcess(channel),
        None => {
            // With --config, root stays in this process, and the file may be another user's.
            let origin = if args.is_url() { Origin::Caller } else { Origin::UnseenFile };
            Admin::ThisProcess(Box::new(args.administrator(admin_name, (target, origin), program, terminal)?))
        }
    };
    // Without this check, a rejected login would be only a warning for each statement.
    if let Err(why) = admin.ask::<bool>(Request::Exists(Access::of(source))).await {
        return Err(Error::Refused(format!(
            "cannot act as {admin_name}: {why}; check the name, and enter its password at the prompt or set \
             {ADMIN_PASSWORD_VARIABLE}. Without --admin, the command prints the grants"
        )));
    }
    let password = match source.password.clone() {
        Some(secret) => Some(secret.now().await.map_err(Error::Refused)?),
        None => inline_password,
    };
    let (access, exclude_databases) = (Access::of(source), source.exclude_databases.clone());
    if let Err(why) = admin.ask::<()>(Request::Grant { access, password, exclude_databases, allow_kill: false }).await {
        (terminal.note)(&format!("warning: {why}"))?;
    }
    let after = missing().await?;
    let has_granted = after.statements != before.statements;
    Ok((after, has_granted, Some(admin)))
}

/// Reads the database once, and returns its missing and its unavailable data.
async fn gaps(database: &Entry, program: &Program) -> Result<Vec<Missing>, SourceError> {
    let sources = database.node.numbered(Some(program))?;
    let source = sources.get(database.number).ok_or("the file has changed; try again")?;
    let mut gaps = check::read_partly(source).await?.missing;
    gaps.extend(source.context.unavailable_data());
    Ok(gaps)
}
