//! The privileges that a monitoring account needs, as one script.

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use super::{Capability, SourceError};

/// What [`Accounts::configure`] did, in sentences for the user.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Configured {
    pub changes: Vec<String>,
    /// How to restart the server, if this call's or an earlier call's changes wait for that.
    pub restart: Option<String>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Statement {
    /// The database in which the statement must run. `None` if any will do.
    pub database: Option<String>,
    pub text: String,
    /// Whether it opens more than monitoring needs, so that it is only printed, and never run by `--admin`.
    pub needs_consent: bool,
}

impl From<String> for Statement {
    fn from(text: String) -> Self {
        Self { database: None, text, needs_consent: false }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Script {
    pub statements: Vec<Statement>,
    /// Steps that the statements cannot perform, such as a restart.
    pub notes: Vec<String>,
}

impl Script {
    /// Whether `--admin` would run a statement.
    pub(crate) fn has_work_for_admin(&self) -> bool {
        self.statements.iter().any(|statement| !statement.needs_consent)
    }
}

/// Account management through a source's login.
#[async_trait]
pub(crate) trait Accounts: Send + Sync {
    async fn log_in(&self) -> Result<(), SourceError>;

    /// The privileges that the logged-in account lacks for monitoring and for `capabilities`. Changes nothing.
    async fn missing(&self, capabilities: &[Capability]) -> Result<Script, SourceError>;

    async fn exists(&self, user: &str) -> Result<bool, SourceError>;

    /// Creates an account without privileges, keeping the password out of the server's logs.
    async fn create(&self, user: &str, password: &str) -> Result<(), SourceError>;

    /// Like [`Self::create`], over a Unix socket, for an agent that connects to 127.0.0.1.
    async fn create_for_loopback(&self, user: &str, password: &str) -> Result<(), SourceError> {
        self.create(user, password).await
    }

    /// Limits what the queries of the collectors' new account can cost the server.
    async fn confine(&self, _user: &str) -> Result<(), SourceError> {
        Ok(())
    }

    /// What the collectors' account can do without any grant, in sentences for the user.
    async fn reach_of(&self, _user: &str) -> Result<Vec<String>, SourceError> {
        Ok(Vec::new())
    }

    /// Whether the server listens on this port of 127.0.0.1.
    async fn listens_on_loopback(&self, _port: u16) -> Result<bool, SourceError> {
        Ok(false)
    }

    /// Changes the server's configuration so that `user` can monitor all of it, also after a restart.
    async fn configure(&self, user: &str) -> Result<Configured, SourceError>;

    /// Runs a statement of a script.
    async fn execute(&self, statement: &Statement) -> Result<(), SourceError>;

    /// How to keep a changed account across a restart, if the server does not store it.
    async fn how_to_persist(&self, _user: &str) -> Option<String> {
        None
    }
}

pub(crate) fn random_bytes<const N: usize>() -> Result<[u8; N], String> {
    let mut bytes = [0; N];
    let filled = unum_proto::pki::tls::provider().secure_random.fill(&mut bytes);
    filled.map(|()| bytes).map_err(|_| "the system's random number generator failed".into())
}
