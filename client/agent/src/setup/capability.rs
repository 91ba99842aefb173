//! What an agent may do with a database besides reading its statistics.

use std::fmt;

use clap::ValueEnum;
use unum_proto::schemas::evidence::{LOG, PLANS};
use unum_proto::schemas::{collectors, processlist};
use unum_sdk::{DiagnosticCode, Value};

use crate::sources::grants::native_client;
use crate::sources::{Kind, Missing, TableSelection};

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
    pub(super) fn table(self) -> Option<&'static str> {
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

/// The value of `sources.capabilities` for a source that has been read. NULL unless the source is a database.
///
/// `gaps` are its missing and its unavailable data. `wanted` has `statement_plans` only with `plans = true`.
pub(crate) fn column(
    kind: Kind,
    allow_kill: bool,
    allow_collectors: bool,
    wanted: &TableSelection,
    gaps: &[&Missing],
) -> Value {
    if native_client(kind).is_none() {
        return Value::Null;
    }
    let is_allowed = |capability: &&Capability| match capability {
        _ if capability.table().is_some_and(|table| !wanted.has(table)) => false,
        Capability::Kill => allow_kill,
        Capability::Collectors => allow_collectors,
        Capability::Config => {
            !gaps.iter().any(|gap| gap.code == DiagnosticCode::ReadOnlyAccount && gap.exceptions.is_empty())
        }
        Capability::Plans => true,
        Capability::Logs => !gaps.iter().any(|gap| gap.table == LOG.name && gap.code != DiagnosticCode::Truncated),
    };
    let names: Vec<_> = Capability::value_variants().iter().filter(is_allowed).map(Capability::to_string).collect();
    Value::from(names.join(", ").as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capability_needs_its_table_its_switch_and_no_gap() {
        let all = TableSelection::of(Kind::Postgres, None).unwrap();
        let status = TableSelection::of(Kind::Postgres, Some(&["status".to_owned()])).unwrap();
        let read_only = Missing::new("config", "denied", "").with_code(DiagnosticCode::ReadOnlyAccount);
        let some_settings = Missing { exceptions: "work_mem".into(), ..read_only.clone() };
        let no_log = Missing::new(LOG.name, "unreadable", "");
        assert_eq!(
            column(Kind::Postgres, true, false, &all, &[&some_settings]),
            Value::from("kill, config, plans, logs")
        );
        assert_eq!(column(Kind::Postgres, false, true, &all, &[&read_only, &no_log]), Value::from("plans, collectors"));
        assert_eq!(column(Kind::Postgres, false, false, &status, &[]), Value::from(""));
        assert_eq!(column(Kind::Command, false, false, &status, &[]), Value::Null);
    }
}
