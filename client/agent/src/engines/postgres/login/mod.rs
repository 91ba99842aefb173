//! Chooses one of a URL's hosts and its password, and opens a session there.
//!
//! The driver can try several hosts itself, but it would send one host's password to all of them.

mod hosts;
pub(crate) mod password_file;

use std::path::PathBuf;

use tokio_postgres::Config;
use tokio_postgres_rustls::MakeRustlsConnect;
use unum_sdk::DiagnosticCode;

use self::hosts::Host;
use super::session::{APPLICATION, OpenError, Session};
use super::url::{self, Role, Url, variable};
use crate::readers::tls;
use crate::source::Account;
use crate::source::{SourceError, SourceSpec};

#[derive(Debug)]
pub(super) struct Login {
    url: Url,
    spec: SourceSpec,
}

impl Login {
    pub(super) fn new(spec: &SourceSpec) -> Result<Self, String> {
        Ok(Self { url: url::parse(spec)?, spec: spec.clone() })
    }

    /// The same server under another account, which never gets this one's password. `None` if it is the same account.
    pub(super) fn with_account(mut self, account: &Account) -> Option<Self> {
        if self.url.config.get_user() == Some(account.user.as_str()) {
            return None;
        }
        // The default database is named after the user.
        if let Some(database) = self.url.config.get_dbname().or(self.url.config.get_user()).map(str::to_owned) {
            self.url.config.dbname(database);
        }
        self.url.config.user(&account.user).password("");
        self.spec.password.clone_from(&account.password);
        Some(self)
    }

    /// Connects to `database`, by default the URL's. Rereads the password and the certificates, which may have been
    /// rotated. If no host is usable, returns the last one's error.
    pub(super) async fn open(&self, database: Option<&str>, search_path: &[String]) -> Result<Session, OpenError> {
        self.open_with(database, search_path, "").await
    }

    /// Like [`Self::open`], with further options for the server process, such as `-c name=value`.
    pub(super) async fn open_with(
        &self,
        database: Option<&str>,
        search_path: &[String],
        options: &str,
    ) -> Result<Session, OpenError> {
        let hosts = hosts::of(&self.url.config).map_err(failed)?;
        let password = self.spec.password().await.map_err(failed)?.map(String::into_bytes);
        let password = password.or_else(|| self.url.config.get_password().map(<[u8]>::to_vec));
        let tls = self.connector().await.map_err(failed)?;
        let mut error =
            failed("the url has no host; add one, or a socket directory as in ?host=/run/postgresql".into());
        for &role in self.url.roles {
            for host in &hosts {
                let mut config = host.config(&self.url.config);
                config.application_name(APPLICATION).connect_timeout(self.spec.timeout);
                if let Some(database) = database {
                    config.dbname(database);
                }
                if !options.is_empty() {
                    config.options(format!("{} {options}", self.url.config.get_options().unwrap_or_default()));
                }
                let note = match &password {
                    Some(password) => {
                        config.password(password);
                        None
                    }
                    None => self.inherit_password(host, &mut config).await,
                };
                error = match Session::open(&config, tls.clone(), self.spec.timeout / 2, search_path).await {
                    Ok(session) if role == Role::Any || session.server.is_standby == (role == Role::Standby) => {
                        return Ok(session);
                    }
                    Ok(session) => {
                        session.close().await;
                        let wanted = if role == Role::Standby { "standby" } else { "primary" };
                        failed(format!("the server is not a {wanted}; check target_session_attrs and the url's hosts"))
                    }
                    Err(OpenError::Refused(why)) => OpenError::Refused(annotate(why, note)),
                    Err(OpenError::Failed(why)) => OpenError::Failed(annotate(why, note)),
                };
            }
        }
        Err(error)
    }

    pub(super) async fn connector(&self) -> Result<Option<MakeRustlsConnect>, String> {
        let Some((files, verify)) = self.url.tls.clone() else { return Ok(None) };
        let read = tokio::task::spawn_blocking(move || tls::client_config(&files, verify));
        Ok(Some(MakeRustlsConnect::new(read.await.map_err(|error| error.to_string())??)))
    }

    /// Sets the password from `PGPASSWORD` or the password file. Returns what to add to the error if the login is
    /// rejected. An unusable file is no error in itself, because the server may need no password.
    async fn inherit_password(&self, host: &Host, config: &mut Config) -> Option<String> {
        let user = self.url.config.get_user()?.to_owned();
        let inherited = variable("PGPASSWORD");
        if let Some(password) = inherited.as_ref().filter(|_| is_named_by(variable, host, &user)) {
            config.password(password);
            return Some("the password is from PGPASSWORD".into());
        }
        let unused = inherited.map(|_| {
            "PGPASSWORD applies only to the server in PGHOST and PGPORT, or with password = { env = \"PGPASSWORD\" }"
                .to_owned()
        });
        let named = self.url.passfile.clone().or_else(|| variable("PGPASSFILE").map(PathBuf::from));
        let default = variable("HOME").map(|home| PathBuf::from(home).join(".pgpass"));
        let is_named = named.is_some();
        let Some(path) = named.or(default) else { return unused };
        // A role has one password for all databases, so the line for the URL's database also serves the others.
        let database = self.url.config.get_dbname().unwrap_or(&user).to_owned();
        let key = password_file::Key { hosts: host.names(), port: host.port, database, user };
        let read = tokio::task::spawn_blocking(move || match is_named || path.exists() {
            true => password_file::read(&path).map(|text| password_file::find(&text, &key)),
            false => Ok(None),
        });
        match read.await.unwrap_or_else(|error| Err(error.to_string())) {
            Ok(Some(password)) => {
                config.password(password);
                Some("the password is from the password file".into())
            }
            Ok(None) if is_named => Some("no line of the password file matches".into()),
            Ok(None) => unused,
            Err(why) => Some(format!("the password file is ignored: {why}")),
        }
    }
}

/// Whether libpq's variables name this server and allow this user. An agent monitors many servers, and the others must
/// not receive the password in `PGPASSWORD`.
fn is_named_by(variable: impl Fn(&str) -> Option<String>, host: &Host, user: &str) -> bool {
    variable("PGHOST").is_some_and(|name| name == host.name())
        && variable("PGPORT").map_or(Ok(hosts::DEFAULT_PORT), |port| port.parse()) == Ok(host.port)
        && variable("PGUSER").is_none_or(|name| name == user)
}

fn failed(why: String) -> OpenError {
    OpenError::Failed(why.into())
}

fn annotate(why: SourceError, note: Option<String>) -> SourceError {
    match note.filter(|_| why.code() == DiagnosticCode::AuthenticationFailed) {
        Some(note) => SourceError { text: format!("{why} ({note})"), ..why },
        None => why,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pgpassword_applies_only_to_the_server_that_the_variables_name() {
        let hosts = hosts::of(&"postgres://a,a:1,b".parse().unwrap()).unwrap();
        for (variables, expected) in [
            (&[][..], [false; 3]),
            (&[("PGHOST", "a")][..], [true, false, false]),
            (&[("PGHOST", "a"), ("PGPORT", "1"), ("PGUSER", "unum")][..], [false, true, false]),
            (&[("PGHOST", "a"), ("PGUSER", "postgres")][..], [false; 3]),
        ] {
            let variable = |name: &str| variables.iter().find(|pair| pair.0 == name).map(|pair| pair.1.to_owned());
            let found: Vec<_> = hosts.iter().map(|host| is_named_by(variable, host, "unum")).collect();
            assert_eq!(found, expected, "{variables:?}");
        }
    }
}
