//! What differs between the engines that have accounts: addresses, logins, grants and remedies.

use std::fs::Metadata;

use url::Url;

use super::Engine;
use crate::config::file::Format;
use crate::readers::system_user::SystemUser;
use crate::source::grants::Script;
use crate::source::{Reading, SourceError};

/// The constant properties of a database.
#[derive(Debug)]
pub(crate) struct Conventions {
    /// The name in sentences.
    pub title: &'static str,
    /// The accepted URL schemes, each with the one that the driver gets. One that ends in `+unix` has no host.
    pub schemes: &'static [(&'static str, &'static str)],
    pub port: u16,
    /// The database of a URL that names none, if the driver needs one.
    pub database: Option<&'static str>,
    /// The URL parameter for the password of a URL without a host.
    pub password_parameter: &'static str,
    /// The program that runs a script.
    pub client: &'static str,
    /// The command with which an administrator logs in by system user, if the server supports that.
    pub system_client: Option<&'static str>,
    /// The usual name of the administrator.
    pub administrator: &'static str,
    /// The user of a connection that names none. Any other user is then ignored unless it has a password.
    pub anonymous_user: Option<&'static str>,
    /// Whether an account is written as `USER@HOST`.
    pub accounts_have_hosts: bool,
    /// Whether grants belong on the primary.
    pub replicates_grants: bool,
    /// Whether an account without privileges can read no table at all.
    pub needs_grants_to_read: bool,
    /// Whether execution plans come from the server's log.
    pub logs_plans: bool,
    /// The format of `config_file`, whatever its name.
    pub config_format: Format,
    /// Whether the server itself persists every setting.
    pub persists_settings: bool,
    /// The note of a script that a restart after `--configure` makes obsolete.
    pub restart_note: Option<&'static str>,
    /// Which grants would let collectors read too much. `None` if the engine runs no collectors.
    pub collector_caution: Option<&'static str>,
}

/// An engine that `unum database` can set up.
pub(crate) trait Database: Engine {
    fn conventions(&self) -> &'static Conventions;

    /// The default node type of a server with this version.
    fn node_type(&self, _version: &str) -> &'static str {
        self.name()
    }

    /// The path of the URL's socket, if that does not depend on a port.
    fn socket_file(&self, _url: &Url) -> Option<String> {
        None
    }

    /// The path of the Unix socket that the URL selects.
    fn socket(&self, url: &Url) -> Option<String> {
        self.socket_file(url)
    }

    /// The same database at the sockets where distributions put them. Any user could create one in `/tmp`.
    fn system_sockets(&self, _url: &Url) -> Vec<String> {
        Vec::new()
    }

    /// The system user whom the server at this socket takes for its administrator.
    fn system_administrator(&self, _socket: &Metadata) -> SystemUser {
        SystemUser::ROOT
    }

    /// Whether a login failed because the server checks the system user, so that no password helps.
    fn uses_system_user(&self, _why: &SourceError) -> bool {
        false
    }

    /// After such a failure, how to let this user log in with a password, if the server can be told to.
    fn allow_password(&self, _why: &SourceError, _user: &str) -> Option<String> {
        None
    }

    /// After such a failure at a socket, the other ways to log in.
    fn socket_login_advice(&self) -> Option<&'static str> {
        None
    }

    /// The statement that creates an account, given the error of its rejected login.
    fn create_statement(&self, user: &str, rejection: &str) -> String;

    /// The input for [`Conventions::client`].
    fn script_lines(&self, script: &Script) -> Vec<String> {
        script.statements.iter().map(|statement| statement.text.clone()).collect()
    }

    /// The remedy for an error that only this engine has. `url` is the source's.
    fn remedy(&self, why: &SourceError, url: &str) -> Option<String>;

    /// How to connect to a server whose certificate has no subjectAltName. It continues a sentence.
    fn without_alt_names(&self) -> &'static str {
        ""
    }

    /// A warning about a server setting that keeps a table empty without an error.
    fn warning(&self, _reading: &Reading) -> Option<String> {
        None
    }
}
