//! The column `sources.capabilities`.

use clap::ValueEnum;
use unum_proto::schemas::evidence::LOG;
use unum_sdk::{DiagnosticCode, Value};

use crate::engines::Engine;
use crate::source::{Capability, Missing, TableSelection};

/// The value of `sources.capabilities` for a source that has been read. NULL unless the source is a database.
///
/// `gaps` are its missing and its unavailable data. `wanted` has `statement_plans` only with `plans = true`.
pub(super) fn column(
    engine: &dyn Engine,
    allow_kill: bool,
    allow_collectors: bool,
    wanted: &TableSelection,
    gaps: &[&Missing],
) -> Value {
    if engine.database().is_none() {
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
    use crate::engines;
    use crate::source::Kind;

    #[test]
    fn capability_needs_its_table_its_switch_and_no_gap() {
        let all = TableSelection::of(Kind::Postgres, None).unwrap();
        let status = TableSelection::of(Kind::Postgres, Some(&["status".to_owned()])).unwrap();
        let read_only = Missing::new("config", "denied", "").with_code(DiagnosticCode::ReadOnlyAccount);
        let some_settings = Missing { exceptions: "work_mem".into(), ..read_only.clone() };
        let no_log = Missing::new(LOG.name, "unreadable", "");
        assert_eq!(
            column(engines::of(Kind::Postgres), true, false, &all, &[&some_settings]),
            Value::from("kill, config, plans, logs")
        );
        assert_eq!(
            column(engines::of(Kind::Postgres), false, true, &all, &[&read_only, &no_log]),
            Value::from("plans, collectors")
        );
        assert_eq!(column(engines::of(Kind::Postgres), false, false, &status, &[]), Value::from(""));
        assert_eq!(column(engines::of(Kind::Command), false, false, &status, &[]), Value::Null);
    }
}
