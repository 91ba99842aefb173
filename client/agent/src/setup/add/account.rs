//! Creates the monitoring account of a new database, and grants its privileges.

use std::sync::atomic::Ordering;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use unum_sdk::Error;

use super::{Addition, Environment, SHELL_QUOTING, entry_without_password};
use crate::engines::remedies;
use crate::runtime::check::SCRIPT_TIMEOUT;
use crate::setup::administrator::{ADMIN_PASSWORD_VARIABLE, Access, Admin, Administrator, PasswordFacts, Request};
use crate::source::grants::{Script, random_bytes};
use crate::source::{Capability, SourceError, SourceSpec, within};

pub(in crate::setup) fn new_password() -> Result<String, Error> {
    // The suffix satisfies policies that require each class of characters.
    Ok(URL_SAFE_NO_PAD.encode(random_bytes::<18>().map_err(Error::Refused)?) + "-Aa1")
}

impl Addition<'_> {
    /// The administrator that `--admin` names, if any.
    pub(super) async fn admin(&self) -> Result<Option<Admin<'_>>, Error> {
        let Environment { program, prompt, note, root_process, .. } = self.environment;
        Ok(match *root_process {
            Some(channel) => Some(Admin::RootProcess(channel)),
            None => Administrator::of(&self.args, program, *prompt, *note).await?.map(Box::new).map(Admin::ThisProcess),
        })
    }

    /// Creates the monitoring account unless it exists. Generates a missing password for it.
    pub(super) async fn ensure_account(
        &self,
        (admin, administrator): (&str, &Admin<'_>),
        spec: &SourceSpec,
        password: &mut Option<String>,
        may_save: bool,
    ) -> Result<(), Error> {
        let (Environment { file, note, .. }, user) = (self.environment, &self.target.user);
        let admin_password: PasswordFacts =
            administrator.ask(Request::Describe(password.clone())).await.map_err(|why| Error::Refused(why.text))?;
        if admin != user && admin_password.is_monitoring_password {
            note("warning: the monitoring password, which this host stores, is also the administrator's; use another")?;
        }
        let exists = match administrator.ask::<bool>(Request::Exists(Access::of(spec))).await {
            Err(why) if self.target.database.uses_system_user(&why) => Err(self.needs_system_user(admin, &why)),
            Err(why) if remedies::is_rejected_login(&why) => Err(Error::Refused(format!(
                "cannot log in as {admin}: {why}; check the name (usually {}), and enter its password at the prompt or \
                 set {ADMIN_PASSWORD_VARIABLE} ({SHELL_QUOTING}).\n{}",
                self.usual_admin(),
                self.without_admin(&why),
            ))),
            Err(why) if remedies::is_denied(&why) => Err(self.not_an_admin(admin, &why)),
            exists => self.explained(spec, exists).await,
        };
        if !exists? {
            if self.target.user_may_be_password() && admin_password.is_user_name {
                let why = "the URL has the administrator's password in place of a user name; remove it and the @";
                return Err(Error::Refused(why.into()));
            }
            if self.target.conventions().accounts_have_hosts && user.contains('@') {
                return Err(Error::Refused(format!(
                    "no account has the user name {user}; omit its @HOST, since --admin creates it for the agent's host"
                )));
            }
            if password.is_none() && !may_save {
                return Err(entry_without_password());
            }
            let password = password.get_or_insert(new_password()?);
            // Save the password before creating the account, so that an interrupted command can be repeated.
            let new_file = if may_save { file.save_password(&self.password_name(), password)? } else { None };
            if let Err(why) = administrator.ask::<()>(Request::Create(Access::of(spec), password.clone())).await {
                // After a timeout the account may exist, and the file has the only copy of its password.
                let is_absent = !remedies::is_unanswered(&why)
                    && administrator.ask::<bool>(Request::Exists(Access::of(spec))).await == Ok(false);
                let failed = match remedies::is_denied(&why) {
                    true => Err(self.not_an_admin(admin, &why)),
                    false => self.explained(spec, Err(why)).await,
                };
                return failed.map_err(|error| file.discard_password(new_file.as_ref().filter(|_| is_absent), error));
            }
            self.has_created_account.store(true, Ordering::Relaxed);
            let saved = new_file.map(|path| format!(" Its password is in {}.", path.display())).unwrap_or_default();
            note(&format!("Created the account {user}.{saved}"))?;
        }
        Ok(())
    }

    /// Grants the missing privileges if there is an administrator. Returns those that are still missing.
    pub(super) async fn grant(
        &self,
        (spec, password): (&SourceSpec, Option<String>),
        admin: Option<&Admin<'_>>,
    ) -> Result<Script, Error> {
        let Environment { note, program, .. } = self.environment;
        let account = self.explained(spec, self.target.database.accounts(spec, program)).await?;
        self.explained(spec, within(spec.timeout, account.log_in()).await).await?;
        let capabilities = Vec::from_iter(spec.allow_kill.then_some(Capability::Kill));
        let missing = async || self.explained(spec, within(SCRIPT_TIMEOUT, account.missing(&capabilities)).await).await;
        let script = missing().await?;
        let Some(admin) = admin.filter(|_| script.has_work_for_admin()) else { return Ok(script) };
        let (exclude_databases, allow_kill) = (spec.exclude_databases.clone(), spec.allow_kill);
        let request = Request::Grant { access: Access::of(spec), password, exclude_databases, allow_kill };
        if let Err(why) = admin.ask::<()>(request).await {
            note(&format!("warning: {why}"))?;
        }
        missing().await
    }

    pub(super) fn usual_admin(&self) -> &'static str {
        self.target.conventions().administrator
    }

    fn needs_system_user(&self, admin: &str, why: &SourceError) -> Error {
        let (create, user) = (self.create_statement(why), format!("the user {}", self.target.user));
        let remedy = self.target.database.allow_password(why, &user).zip(self.target.conventions().system_client);
        Error::Refused(match remedy {
            Some((remedy, client)) => {
                format!(
                    "cannot log in as {admin}: {why}; {remedy}.\nThen omit --admin after running in `{client}`: {create}"
                )
            }
            None => format!(
                "cannot log in as {admin}: {why}; the account is authenticated by its system user, or does not exist. \
                 Run this command with sudo on the server's host, use an administrator with a password, or omit --admin \
                 after running in the database's client: {create}"
            ),
        })
    }

    /// The alternative to an administrator's password, given the error of a rejected login.
    fn without_admin(&self, rejection: &str) -> String {
        let create = self.create_statement(rejection);
        let Some(client) = self.target.conventions().system_client else {
            return format!("Otherwise, omit --admin after running: {create}");
        };
        format!(
            "On a new installation, {} often has no password and can log in only with `{client}` on the server. \
             Run this command there with sudo and no password, or omit --admin after running in that client: {create}",
            self.usual_admin()
        )
    }

    fn not_an_admin(&self, admin: &str, why: &str) -> Error {
        Error::Refused(format!(
            "{admin} may not manage accounts: {why}; pass an administrator's account to --admin, such as {}",
            self.usual_admin()
        ))
    }

    /// The statement that creates the monitoring account, given the error of a rejected login.
    pub(super) fn create_statement(&self, rejection: &str) -> String {
        let user = if self.target.user_may_be_password() { "USER" } else { &self.target.user };
        self.target.database.create_statement(user, rejection)
    }
}
