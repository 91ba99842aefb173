//! `unum database add`: logs in, finds or grants the missing privileges, reads the database once and saves the entry.

mod account;
mod configure;

use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use clap::Args;
use toml_edit::{InlineTable, Value};
use unum_host::Program;
use unum_proto::io_error::{HIDDEN_NAME, may_be_secret};
use unum_proto::model::HostName;
use unum_sdk::{Error, NodeKey, NodeName};

pub(super) use self::account::new_password;
use super::administrator::{Prompt, Request, login, variable};
use super::advice::advise;
use super::edit::{AgentFile, name};
use super::target::{Target, sanitize};
use super::{collectors, identity_warnings};
use crate::engines::remedies;
use crate::runtime::check::{self, Print};
use crate::runtime::manifest::{File, NodeSpec};
use crate::runtime::warnings;
use crate::source::{Secret, SourceError, SourceSpec};

const PASSWORD_VARIABLE: &str = "UNUM_DB_PASSWORD";

const SHELL_QUOTING: &str = "with export, and in single quotes, since a shell expands $ even in double quotes";

const ALLOW_KILL: &str = "allow_kill = true";

/// Paths that name an open file of the current process, as the shell's `<(command)` does.
const DESCRIPTOR_PATHS: [&str; 3] = ["/dev/fd", "/dev/stdin", "/proc/self"];

/// The flags that describe a new database.
#[derive(Debug, Args)]
pub struct AddArgs {
    /// postgres://, mysql:// or redis://USER@HOST:PORT, without a password. Without a scheme, the engine is detected.
    /// The default user is unum.
    pub(super) url: String,
    /// Log in as this database administrator to create the monitoring account and grant its privileges. The password
    /// is read from UNUM_ADMIN_PASSWORD or prompted for, and is not stored.
    #[arg(long, value_name = "USER")]
    pub(super) admin: Option<String>,
    /// Also turn on statement statistics, save a Redis account in the server's file, and let the agent's service read
    /// the logs. Prints each change, and never restarts the database.
    #[arg(long, requires = "admin")]
    pub(super) configure: bool,
    /// File from which the agent reads the monitoring account's password.
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
    /// Node ID. Default: HOST__PORT, or HOST__NAME for a MySQL or Redis socket NAME.sock.
    #[arg(long)]
    id: Option<NodeName>,
    /// Node type. Default: postgres, mysql, mariadb, tidb or redis.
    #[arg(long = "type", alias = "node-type", value_name = "TYPE")]
    node_type: Option<NodeName>,
    /// Node label. Can be repeated.
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse_label)]
    labels: Vec<(String, String)>,
    /// Allow KILL … ON NODE for this database's sessions.
    #[arg(long)]
    allow_kill: bool,
    /// Allow CREATE COLLECTOR, under the account USER_collector. --admin creates it without privileges. The password of
    /// an existing one is read from UNUM_COLLECTOR_PASSWORD.
    #[arg(long)]
    pub(super) allow_collectors: bool,
    /// Require TLS, and verify the database's certificate with this CA.
    #[arg(long, value_name = "FILE")]
    pub(super) tls_ca: Option<PathBuf>,
}

/// Parses the value of `--label`.
pub fn parse_label(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(format!("invalid label {text:?}; use NAME=VALUE, for example zone=eu-1")),
    }
}

/// The agent and the terminal that [`add`] works with.
pub struct Environment<'a> {
    /// The agent's configuration file.
    pub file: &'a AgentFile,
    /// The name of the agent's host.
    pub host: String,
    /// Fails if the agent may not publish a node.
    pub authorize: &'a dyn Fn(&NodeKey) -> Result<(), Error>,
    /// Starts helper processes.
    pub program: &'a Program,
    /// The channel to the process that [serves](super::Administrator::serve) `--admin`, unless this one does.
    pub root_process: Option<&'a UnixStream>,
    /// Asks for a user's password.
    pub prompt: Prompt,
    /// Writes a line of the grant script.
    pub print: Print,
    /// Writes a line of progress or advice.
    pub note: Print,
}

struct Addition<'a> {
    args: AddArgs,
    target: Target,
    environment: &'a Environment<'a>,
    has_created_account: AtomicBool,
    /// Where the password was read, if that overrides the prompt and the variable.
    configured_password: OnceLock<Secret>,
}

/// Adds a database. For one that the file already has, repeats the checks and grants.
pub async fn add(args: AddArgs, environment: &Environment<'_>) -> Result<(), Error> {
    let target = Target::resolve(&args.url, args.admin.is_some()).await?;
    if args.allow_collectors {
        collectors::check_kind(target.database)?;
    }
    let (has_created_account, configured_password) = Default::default();
    Addition { args, target, environment, has_created_account, configured_password }.run().await
}

fn how_to_change(file: &AgentFile, keys: &str) -> String {
    format!(
        "to change it, edit {0} and set {keys}. To list missing privileges, run as the agent's user: unum agent --config \
         {0} --check",
        file.path().display()
    )
}

fn entry_without_password() -> Error {
    Error::Refused(format!(
        "this database was added without a password; omit {PASSWORD_VARIABLE} and --admin, or to give it a password, \
         run `unum database remove ID`, and add it again"
    ))
}

pub(super) fn path_value(path: &Path) -> Result<Value, Error> {
    let absolute = std::path::absolute(path).ok().and_then(|path| path.to_str().map(Value::from));
    absolute.ok_or_else(|| Error::Refused(format!("cannot save the path {path:?}; use an absolute UTF-8 path")))
}

impl Addition<'_> {
    async fn run(&self) -> Result<(), Error> {
        let Environment { file, note, print, program, .. } = self.environment;
        let is_descriptor = |path: &&PathBuf| DESCRIPTOR_PATHS.iter().any(|prefix| path.starts_with(prefix));
        if let Some(path) = [&self.args.password_file, &self.args.tls_ca].into_iter().flatten().find(is_descriptor) {
            return Err(Error::Refused(format!(
                "{} exists only while this command runs, so the agent could not read it; name a permanent file, or pass \
                 a password in {PASSWORD_VARIABLE}",
                path.display()
            )));
        }
        if self.args.password_file.as_ref().is_some_and(|path| path.metadata().is_err_and(|e| may_be_secret(path, &e)))
        {
            return Err(Error::Refused(format!(
                "--password-file {HIDDEN_NAME} does not exist; pass the path of a file that contains the password, or \
                 set {PASSWORD_VARIABLE}"
            )));
        }
        let id = self.id()?;
        let section = self.section(&self.node_type(""), &id, self.args.password_file.as_deref())?;
        let requested = File::parse(section.as_bytes()).map_err(Error::Refused)?.nodes.remove(0);
        if let Some(why) = identity_warnings(&requested.node_type, None).next() {
            return Err(Error::Refused(why.into()));
        }
        for warning in warnings::of_node(&requested) {
            note(&format!("warning: {warning}"))?;
        }
        if self.target.user == self.usual_admin() && !self.target.is_anonymous(&self.target.user) {
            note(&format!(
                "warning: the agent will log in as the administrator; for an account with only monitoring privileges, \
                 remove the user from the URL and pass --admin {}",
                self.target.user
            ))?;
        }
        for name in self.target.relative_paths() {
            note(&format!("warning: {name} is relative, so it works only from this directory; use an absolute path"))?;
        }
        let existing = self.existing(&requested)?;
        let mut node = existing.clone().unwrap_or(requested);
        (self.environment.authorize)(&node.key().map_err(Error::Refused)?)?;
        // Find out about an unwritable file before the database is changed.
        file.create()?;
        if existing.is_none() {
            file.check_append(&section)?;
        }

        let source = &mut node.sources[0];
        let own_file = file.directory().join(self.password_name());
        let external = source.password.clone().filter(|secret| *secret != Secret::File(own_file.clone()));
        let may_save = external.is_none() && (existing.is_none() || source.password.is_some());
        if external.is_some() && variable(PASSWORD_VARIABLE)?.is_some() {
            note(&format!("warning: the configured password overrides {PASSWORD_VARIABLE}; unset the variable"))?;
        }
        let mut password = match (external, variable(PASSWORD_VARIABLE)?) {
            (Some(secret), _) => {
                let secret = self.configured_password.get_or_init(|| secret).clone();
                Some(self.explained(source, secret.now().await).await?)
            }
            (None, None) if may_save && own_file.exists() => {
                note(&format!("Using the password in {}; {PASSWORD_VARIABLE} overrides it.", own_file.display()))?;
                Some(self.explained(source, Secret::File(own_file.clone()).now().await).await?)
            }
            (None, Some(_)) if !may_save => return Err(entry_without_password()),
            (None, password) => password,
        };
        let admin = self.admin().await?;
        if let Some(admin) = self.args.admin.as_deref().zip(admin.as_ref()) {
            self.ensure_account(admin, source, &mut password, may_save).await?;
        }
        if password.is_none() && may_save {
            password = match &admin {
                Some(admin) => admin.ask(Request::Prompt).await.map_err(|why| Error::Refused(why.text))?,
                None => (self.environment.prompt)(self.target.shown_user())?,
            };
        }
        *source = login(&self.target, source, &self.target.user, password.as_deref()).ok_or_else(|| {
            Error::Refused(match self.target.user_may_be_password() {
                true => format!("no password was given; set {PASSWORD_VARIABLE}. {}", remedies::PASSWORD_AS_USER),
                false => format!("the user {} needs a password; set {PASSWORD_VARIABLE}", self.target.user),
            })
        })?;
        let mut script = self.grant((source, password.clone()), admin.as_ref()).await?;

        let source = node.numbered(Some(program)).map_err(Error::Refused)?.remove(0);
        let (version, mut gaps) = match check::read_partly(&source).await {
            Ok(reading) => {
                if let Some(warning) = self.target.database.warning(&reading) {
                    note(&format!("warning: {warning}"))?;
                }
                (reading.version.unwrap_or_default(), reading.missing)
            }
            Err(why)
                if self.target.conventions().needs_grants_to_read
                    && remedies::is_denied(&why)
                    && !script.statements.is_empty() =>
            {
                Default::default()
            }
            Err(why) => return self.explained(&source.spec, Err(why)).await,
        };
        let (mut password_file, mut new_file) = (self.args.password_file.as_deref(), None);
        if let Some(password) = password.filter(|_| may_save) {
            new_file = file.save_password(&self.password_name(), &password)?;
            password_file = Some(&own_file);
        }
        if existing.is_some() {
            note(&format!("{} is already in {}.", name(&node), file.path().display()))?;
        } else {
            let node_type = self.node_type(&version);
            let appended = self.section(&node_type, &id, password_file).and_then(|section| file.append(&section));
            appended.map_err(|error| file.discard_password(new_file.as_ref(), error))?;
            note(&format!("Added {node_type}/{id} to {}.", file.path().display()))?;
        }
        let configured = match admin.as_ref().filter(|_| self.args.configure) {
            Some(admin) => self.configure(admin, (&source.spec, &source.context), &mut script, &mut gaps).await,
            None => Ok(()),
        };
        advise(&script, &gaps, self.target.database, self.args.admin.as_deref(), (*note, *print)).and(configured)?;
        if self.args.allow_collectors {
            let (saved, url) =
                (file.find(&existing.as_ref().map_or(id, name))?, self.target.url(&self.target.user, None));
            let number = saved.sources.iter().position(|source| source.url.as_ref() == Some(&url));
            let number = number.ok_or_else(|| file.error("the file has changed; try again"))?;
            collectors::allow(file, (&saved, number), admin.as_ref(), *note).await?;
            collectors::review(&file.find(&name(&saved))?, number, program, *note).await?;
        }
        Ok(())
    }

    fn id(&self) -> Result<String, Error> {
        let Self { args, target, environment, .. } = self;
        if let Some(id) = &args.id {
            return Ok(id.to_string());
        }
        let key = |host: &str, suffix: &str| NodeKey::parse(&self.node_type(""), &HostName::node_id(host, suffix));
        let (server, instance) = (target.short_host(), target.instance());
        let spec = SourceSpec { url: Some(target.url(&target.user, None)), ..target.default_spec() };
        let key = match key(&server, &instance) {
            _ if spec.has_local_url() => key(&environment.host, &instance),
            Ok(key) if (environment.authorize)(&key).is_ok() => Ok(key),
            _ => key(&environment.host, &format!("{server}_{instance}")),
        };
        key.map(|key| key.id.to_string()).map_err(|invalid| Error::Refused(format!("{invalid}; pass --id")))
    }

    fn node_type(&self, version: &str) -> String {
        self.args.node_type.as_ref().map_or(self.target.database.node_type(version), NodeName::as_str).to_owned()
    }

    /// The name identifies the server and the account, so that a saved password is not sent elsewhere.
    fn password_name(&self) -> String {
        format!("{}@{}.password", sanitize(&self.target.user), sanitize(&self.target.server()))
    }

    /// The text of the entry.
    fn section(&self, node_type: &str, id: &str, password_file: Option<&Path>) -> Result<String, Error> {
        let Self { args, target, .. } = self;
        let mut text = format!("[[node]]\ntype = \"{node_type}\"\nid = \"{id}\"\n");
        if !args.labels.is_empty() {
            text += &format!("labels = {}\n", InlineTable::from_iter(args.labels.clone()));
        }
        let url = Value::from(target.url(&target.user, None));
        text += &format!("\n[[node.source]]\nkind = \"{}\"\nurl = {url}\n", target.database.name());
        if let Some(path) = password_file {
            text += &format!("password = {{ file = {} }}\n", path_value(path)?);
        }
        if let Some(path) = &args.tls_ca {
            text += &format!("tls = {{ ca = {} }}\n", path_value(path)?);
        }
        Ok(text + if args.allow_kill { "allow_kill = true\n" } else { "" })
    }

    /// The node that already monitors the server, with only that source. Fails if the flags contradict the file.
    fn existing(&self, requested: &NodeSpec) -> Result<Option<NodeSpec>, Error> {
        let (args, file, new) = (&self.args, self.environment.file, &requested.sources[0]);
        let nodes = file.read()?.nodes;
        let entry = file.list()?.into_iter().find(|entry| entry.address == self.target.server());
        let Some(mut node) = entry.and_then(|entry| nodes.iter().find(|node| name(node) == entry.node)).cloned() else {
            return match nodes.iter().find(|node| node.id == requested.id) {
                Some(node) => Err(Error::Refused(format!("{} already exists; choose another --id", name(node)))),
                None => Ok(None),
            };
        };
        let compared = node.sources.iter().map(|old| {
            let keys = [
                (old.url != new.url, "url (and password, for another user)"),
                (args.tls_ca.is_some() && old.tls.ca != new.tls.ca, "tls.ca"),
                (args.password_file.is_some() && old.password != new.password, "password"),
                (args.id.is_some() && node.id != requested.id, "id"),
                (args.node_type.is_some() && node.node_type != requested.node_type, "type"),
                (!args.labels.is_empty() && node.labels != requested.labels, "labels"),
                (new.allow_kill && !old.allow_kill, ALLOW_KILL),
            ];
            (old, keys.into_iter().filter_map(|(differs, key)| differs.then_some(key)).collect::<Vec<_>>())
        });
        let Some((old, keys)) = compared.min_by_key(|(_, keys)| keys.len()) else { return Ok(None) };
        if keys.is_empty() {
            node.sources = vec![old.clone()];
            return Ok(Some(node));
        }
        let (name, change) = (name(&node), how_to_change(file, &keys.join(", ")));
        if keys == [ALLOW_KILL] {
            return Err(Error::Refused(format!(
                "{name} already monitors this server; to set {ALLOW_KILL} and grant its privileges, run: unum database \
                 allow {name} kill --admin USER"
            )));
        }
        Err(Error::Refused(format!(
            "{name} already monitors this server, and one entry covers all its databases; {change}\nTo replace the \
             entry and all its options instead, first run: unum database remove {name}"
        )))
    }

    /// Adds the server and a remedy to a driver's error.
    async fn explained<T>(&self, spec: &SourceSpec, result: Result<T, impl Into<SourceError>>) -> Result<T, Error> {
        let (why, target): (SourceError, _) = match result {
            Ok(value) => return Ok(value),
            Err(why) => (why.into(), &self.target),
        };
        let mut advice = String::new();
        if remedies::is_rejected_login(&why) && self.has_created_account.load(Ordering::Relaxed) {
            advice =
                "\nThe new account's password is correct. Look for a proxy, an authentication rule or an anonymous \
                      account that takes precedence."
                    .into();
        } else if remedies::is_rejected_login(&why) {
            advice = match self.configured_password.get() {
                _ if target.database.uses_system_user(&why) => String::new(),
                Some(secret) => format!(
                    "\nCheck {secret:?}: its first line must be only the password, unlike in .pgpass, .my.cnf or .env."
                ),
                None => format!(
                    "\nEnter the password of {} at the prompt, or set {PASSWORD_VARIABLE} ({SHELL_QUOTING}).",
                    target.shown_user()
                ),
            };
            if self.args.admin.is_some() {
                advice += "\nThe account already exists, and --admin does not change it. To create another, put a new \
                           user name in the URL.";
            }
            // Do not suggest creating the built-in administrator account: setting a password for Redis's default user
            // would lock out its other clients.
            if self.args.admin.is_none() && target.user != self.usual_admin() {
                let create = self.create_statement(&why);
                advice += &format!("\nIf the account does not exist, pass --admin USER, or run: {create}");
            }
        }
        if target.socket().is_some()
            && target.database.uses_system_user(&why)
            && let Some(other_ways) = target.database.socket_login_advice()
        {
            advice += &format!("\n{other_ways}");
        }
        if matches!(self.configured_password.get(), Some(Secret::Env(name)) if std::env::var_os(name).is_none()) {
            advice +=
                "\nUnder root, this command drops the variable; run it as the agent's user with the variable set.";
        }
        let spec = SourceSpec { url: Some(target.url(&target.user, None)), ..spec.clone() };
        let why = remedies::after_probing(target.database, &spec, why).await;
        Err(Error::Refused(format!("cannot add {}: {why}{advice}", target.server())))
    }
}
