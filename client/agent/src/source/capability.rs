//! What an agent may do with a database besides reading its statistics.

use std::fmt;

use clap::ValueEnum;
use unum_proto::schemas::evidence::{LOG, PLANS};
use unum_proto::schemas::{collectors, processlist};

/// A feature that `unum database allow` turns on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Capability {
    /// KILL … ON NODE may end the database's sessions.
    Kill,
    /// SET CONFIG may change the database's settings. On MariaDB, this grants SUPER.
    Config,
    /// Collect execution plans. On MySQL and MariaDB, this grants SELECT on the application's databases.
    Plans,
    /// Read the server's log.
    Logs,
    /// CREATE COLLECTOR may run queries, under a separate account that starts without privileges.
    Collectors,
}

impl Capability {
    /// The table that a source must publish for this capability.
    pub(crate) fn table(self) -> Option<&'static str> {
        match self {
            Self::Kill => Some(processlist::TABLE.name),
            Self::Config => Some("config"),
            Self::Plans => Some(PLANS.name),
            Self::Logs => Some(LOG.name),
            Self::Collectors => None,
        }
    }
}

impl fmt::Display for Capability {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Kill => "kill",
            Self::Config => "config",
            Self::Plans => "plans",
            Self::Logs => "logs",
            Self::Collectors => collectors::CAPABILITY,
        })
    }
}
