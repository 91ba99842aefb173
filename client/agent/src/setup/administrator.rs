//! The steps of `unum database add` and `allow` that need the administrator's password.
//!
//! Under root, the command continues as the agent's user, whose other processes can read and control it. The password
//! then stays in the root process, which answers [`Request`]s. It does not trust them: the server, the account and the
//! capabilities come from its own arguments, and it chooses the statements itself.

use std::fs::Metadata;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use unum_host::Program;
use unum_sdk::Error;

use super::add::AddArgs;
use super::collectors;
use super::service::Service;
use super::system_login::SystemLogin;
use super::target::Target;
use crate::readers::system_user::SystemUser;
use crate::runtime::check::{Print, SCRIPT_TIMEOUT};
use crate::source::grants::Accounts;
use crate::source::{Capability, SourceError, SourceSpec, Tls, within};

/// The variable that holds the administrator's password.
pub const ADMIN_PASSWORD_VARIABLE: &str = "UNUM_ADMIN_PASSWORD";

/// One command needs at most seven requests. The limit prevents guessing the password with [`Request::Describe`].
const REQUESTS_MAX: usize = 8;

const MESSAGE_BYTES_MAX: u64 = 1 << 20;

/// Asks for a user's password. Returns `None` without a terminal or an answer.
pub(super) type Prompt = fn(&str) -> Result<Option<String>, Error>;

pub(super) fn variable(name: &str) -> Result<Option<String>, Error> {
    match std::env::var(name) {
        Err(std::env::VarError::NotPresent) => Ok(None),
        Ok(value) if !value.contains(['\r', '\n']) => Ok(Some(value).filter(|value| !value.is_empty())),
        _ => Err(Error::Refused(format!("{name} must be one line of UTF-8 text; remove any final line break"))),
    }
}

/// The source with these credentials. `None` if the user needs a password.
pub(super) fn login(target: &Target, spec: &SourceSpec, user: &str, password: Option<&str>) -> Option<SourceSpec> {
    // The driver would skip authentication, and act as the default user.
    if target.conventions().anonymous_user.is_some_and(|anonymous| user != anonymous) && password.is_none() {
        return None;
    }
    Some(SourceSpec { url: Some(target.url(user, password)), password: None, ..spec.clone() })
}

/// A step for the administrator. Unless stated otherwise, the account is the monitoring account.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Returns [`PasswordFacts`], given the account's password.
    Describe(Option<String>),
    /// Returns whether the account exists.
    Exists(Access),
    /// Creates the account with this password.
    Create(Access, String),
    /// Creates the collectors' account with this password, unless it exists. Returns whether it did.
    CreateForCollectors(Access, String),
    /// Grants the privileges that the account lacks.
    Grant { access: Access, password: Option<String>, exclude_databases: Vec<String>, allow_kill: bool },
    /// Asks the user for the account's password, and returns it.
    Prompt,
    /// Changes the server's settings, and returns [`crate::source::grants::Configured`]. Needs `--configure`.
    Configure(Access),
    /// Lets the agent's service read the system's logs, and describes the change, if any. Needs `--configure`.
    AllowLogs,
}

/// What advice about a failed login needs to know of the administrator's password.
#[derive(Serialize, Deserialize)]
pub(super) struct PasswordFacts {
    pub is_monitoring_password: bool,
    pub is_user_name: bool,
}

/// The options of a source's entry that also apply to the administrator's connections.
#[derive(Serialize, Deserialize)]
pub(super) struct Access {
    ca: Option<PathBuf>,
    cert: Option<PathBuf>,
    key: Option<PathBuf>,
    timeout: Duration,
    rows_max: Option<usize>,
}

impl Access {
    pub(super) fn of(spec: &SourceSpec) -> Self {
        let Tls { ca, cert, key } = spec.tls.clone();
        Self { ca, cert, key, timeout: spec.timeout, rows_max: spec.rows_max }
    }
}

/// Who chose the server and the account.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Origin {
    Caller,
    /// A file that another user can edit. The caller sees the URL, and confirms it by answering the prompt.
    ShownFile,
    /// Such a file, without confirmation. Root does not log in as a system user for it.
    UnseenFile,
}

/// The login that `--admin` names.
pub struct Administrator {
    name: String,
    password: Option<String>,
    /// Replaces the password and the target's address.
    system_login: Option<SystemLogin>,
    target: Target,
    tls_ca: Option<PathBuf>,
    may_configure: bool,
    /// What the account gets besides monitoring.
    capabilities: Vec<Capability>,
    program: Program,
    prompt: Prompt,
    note: Print,
}

impl Administrator {
    /// Reads the password, or prompts for it. Returns `None` without `--admin`.
    pub async fn of(args: &AddArgs, program: &Program, prompt: Prompt, note: Print) -> Result<Option<Self>, Error> {
        let Some(name) = args.admin.clone() else { return Ok(None) };
        let target = Target::resolve(&args.url, true).await?;
        let capabilities = Vec::from_iter(args.allow_collectors.then_some(Capability::Collectors));
        let administrator = Self::new(name, (target, Origin::Caller), capabilities, program, (prompt, note))?;
        Ok(Some(Self { tls_ca: args.tls_ca.clone(), may_configure: args.configure, ..administrator }))
    }

    /// Reads the password, or prompts for it unless the server recognizes the system user.
    pub(super) fn new(
        name: String,
        (target, origin): (Target, Origin),
        capabilities: Vec<Capability>,
        program: &Program,
        (prompt, note): (Prompt, Print),
    ) -> Result<Self, Error> {
        // The database would log the whole value as a user name.
        if name.contains(':') {
            return Err(Error::Refused(format!(
                "--admin takes only a user name; enter its password at the prompt, or set {ADMIN_PASSWORD_VARIABLE}"
            )));
        }
        let mut password = variable(ADMIN_PASSWORD_VARIABLE)?;
        if password.is_none() && origin != Origin::Caller {
            password = prompt(&name)?;
        }
        let may_use_system_user = password.is_none() && origin != Origin::UnseenFile;
        let system_login = if may_use_system_user { SystemLogin::find(&target, &name, program) } else { None };
        if password.is_none() && system_login.is_none() && origin == Origin::Caller {
            password = prompt(&name)?;
        }
        if login(&target, &target.default_spec(), &name, password.as_deref()).is_none() {
            return Err(Error::Refused(format!("{name} needs a password; set {ADMIN_PASSWORD_VARIABLE}")));
        }
        let (tls_ca, may_configure, program) = (None, false, program.clone());
        Ok(Self { name, password, system_login, target, tls_ca, may_configure, capabilities, program, prompt, note })
    }

    /// Answers the process at the other end of `channel`, until that process closes it. It runs as the owner of
    /// `state_dir`.
    pub async fn serve(&self, channel: UnixStream, state_dir: Option<&Metadata>) -> Result<(), Error> {
        let agent = state_dir.map(SystemUser::owning);
        let failed = |error: io::Error| Error::Refused(format!("cannot act as {}: {error}", self.name));
        for _ in 0..REQUESTS_MAX {
            let Some(request) = receive(&channel).map_err(failed)? else { return Ok(()) };
            send(&channel, &self.answer(request, agent).await).map_err(failed)?;
        }
        Err(failed(io::Error::other("too many requests")))
    }

    async fn answer(&self, request: Request, agent: Option<SystemUser>) -> Result<Value, SourceError> {
        let user = &self.target.user;
        Ok(match request {
            Request::Describe(password) => json!(PasswordFacts {
                is_monitoring_password: password.is_some() && password == self.password,
                is_user_name: self.password.as_ref() == Some(user),
            }),
            Request::Exists(access) => {
                let admin = self.own_login(&access)?;
                Value::Bool(self.call(access.timeout, admin.exists(user)).await?)
            }
            Request::Create(access, password) => match self.create(user, &password, &access).await? {
                true => Value::Null,
                false => return Err("the account already exists; repeat the command".into()),
            },
            Request::CreateForCollectors(..) if !self.capabilities.contains(&Capability::Collectors) => {
                return Err("the command does not allow collectors".into());
            }
            Request::CreateForCollectors(access, password) => {
                let user = collectors::user_of(&self.target);
                let is_created = self.create(&user, &password, &access).await?;
                // This needs a superuser. The command then prints the statement.
                if is_created && let Err(why) = self.call(access.timeout, self.own_login(&access)?.confine(&user)).await
                {
                    tracing::debug!(%why, "cannot limit the collectors' account");
                }
                Value::Bool(is_created)
            }
            Request::Grant { access, password, exclude_databases, allow_kill } => {
                let account = self.login_of(user, password.as_deref(), &access, exclude_databases)?;
                self.grant(account.as_ref(), &access, allow_kill, agent).await?;
                Value::Null
            }
            Request::Prompt => {
                let typed = (self.prompt)(self.target.shown_user()).map_err(|error| error.to_string())?;
                typed.map_or(Value::Null, Value::String)
            }
            Request::Configure(_) | Request::AllowLogs if !self.may_configure => {
                return Err("--configure was not passed".into());
            }
            Request::Configure(access) => {
                let admin = self.own_login(&access)?;
                let configured = self.call(access.timeout, admin.configure(user)).await?;
                json!(configured)
            }
            Request::AllowLogs => match (Service::find()?, agent) {
                (Some(service), Some(agent)) if service.uid == agent.uid => {
                    service.allow_logs()?.map_or(Value::Null, Value::String)
                }
                _ => Value::Null,
            },
        })
    }

    /// Creates an account, unless it exists. Returns whether it did.
    async fn create(&self, user: &str, password: &str, access: &Access) -> Result<bool, SourceError> {
        let admin = self.own_login(access)?;
        // Redis would add the password to an existing account.
        if self.call(access.timeout, admin.exists(user)).await? {
            return Ok(false);
        }
        let create = match self.system_login.is_some() && self.target.loopback_port().is_some() {
            true => admin.create_for_loopback(user, password),
            false => admin.create(user, password),
        };
        self.call(access.timeout, create).await.map(|()| true)
    }

    /// Makes a call of [`Self::own_login`].
    async fn call<T: Send>(
        &self,
        limit: Duration,
        call: impl Future<Output = Result<T, SourceError>> + Send,
    ) -> Result<T, SourceError> {
        match &self.system_login {
            Some(login) => login.user.call(limit, call),
            None => within(limit, call).await,
        }
    }

    async fn grant(
        &self,
        account: &dyn Accounts,
        access: &Access,
        allow_kill: bool,
        agent: Option<SystemUser>,
    ) -> Result<(), String> {
        let note = |line: String| (self.note)(&line).map_err(|error| error.to_string());
        let admin = self.own_login(access)?;
        let mut capabilities = self.capabilities.clone();
        capabilities.extend(allow_kill.then_some(Capability::Kill));
        let mut script = within(SCRIPT_TIMEOUT, account.missing(&capabilities)).await;
        if let Some(agent) =
            agent.filter(|_| script.as_ref().is_err_and(|why| self.target.database.uses_system_user(why)))
        {
            script = agent.call(SCRIPT_TIMEOUT, account.missing(&capabilities));
        }
        let script = script?;
        for statement in script.statements.iter().filter(|statement| !statement.needs_consent) {
            let place = statement.database.as_ref().map_or_else(String::new, |name| format!(" in {name}"));
            note(format!("Running{place}: {}", statement.text))?;
            // A statement that fails stays in the script.
            if let Err(why) = self.call(access.timeout, admin.execute(statement)).await {
                note(format!("warning: {why}"))?;
            }
        }
        let user = &self.target.user;
        let Some(advice) = admin.how_to_persist(user).await else { return Ok(()) };
        // Only Redis must be told to save an account, and its default one is not saved.
        if !self.target.is_anonymous(user) {
            // `--configure` saves it later, and fails if it cannot.
            if self.may_configure {
                return Ok(());
            }
            match self.call(access.timeout, admin.configure(user)).await {
                Ok(saved) => return saved.changes.into_iter().try_for_each(note),
                Err(why) => return note(format!("warning: cannot save the account: {why}")),
            }
        }
        note(format!("warning: {advice}"))
    }

    fn own_login(&self, access: &Access) -> Result<Box<dyn Accounts>, String> {
        let Some(system) = &self.system_login else {
            return self.login_of(&self.name, self.password.as_deref(), access, Vec::new());
        };
        let url = Some(system.target.url(&self.name, None));
        let spec = SourceSpec { url, timeout: access.timeout, ..self.target.default_spec() };
        self.target.database.accounts(&spec, &self.program)
    }

    fn login_of(
        &self,
        user: &str,
        password: Option<&str>,
        access: &Access,
        exclude_databases: Vec<String>,
    ) -> Result<Box<dyn Accounts>, String> {
        let ca = self.tls_ca.as_ref().or(access.ca.as_ref()).cloned();
        let tls = Tls { ca, cert: access.cert.clone(), key: access.key.clone() };
        let spec = SourceSpec {
            tls,
            timeout: access.timeout,
            rows_max: access.rows_max,
            exclude_databases,
            ..self.target.default_spec()
        };
        let spec = login(&self.target, &spec, user, password).ok_or("the account needs a password")?;
        self.target.database.accounts(&spec, &self.program)
    }
}

/// Where the [`Administrator`] is.
pub(super) enum Admin<'a> {
    ThisProcess(Box<Administrator>),
    RootProcess(&'a UnixStream),
}

impl Admin<'_> {
    pub(super) async fn ask<T: DeserializeOwned>(&self, request: Request) -> Result<T, SourceError> {
        let answer: Result<Value, SourceError> = match self {
            Self::ThisProcess(administrator) => administrator.answer(request, None).await,
            Self::RootProcess(channel) => send(channel, &request)
                .and_then(|()| {
                    receive::<Result<Value, SourceError>>(channel)?.ok_or_else(|| io::Error::other("it has exited"))
                })
                .unwrap_or_else(|error| Err(format!("cannot reach the administrator's process: {error}").into())),
        };
        serde_json::from_value(answer?).map_err(|error| error.to_string().into())
    }
}

fn send(mut channel: &UnixStream, message: &impl Serialize) -> io::Result<()> {
    channel.write_all((serde_json::to_string(message)? + "\n").as_bytes())
}

/// Returns `None` if the other process has closed the channel. The two take turns, so only one line is ever buffered.
fn receive<T: DeserializeOwned>(channel: &UnixStream) -> io::Result<Option<T>> {
    let mut line = String::new();
    if BufReader::new(Read::take(channel, MESSAGE_BYTES_MAX)).read_line(&mut line)? == 0 {
        return Ok(None);
    }
    Ok(Some(serde_json::from_str(&line)?))
}
