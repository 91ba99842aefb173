//! Reports what a database still lacks at the end of a command.

use std::collections::BTreeMap;

use unum_proto::schemas::evidence::SESSION_ACTIVITY;
use unum_sdk::{DiagnosticCode, Error};

use crate::engines::{Conventions, Database};
use crate::runtime::check::Print;
use crate::source::Missing;
use crate::source::grants::Script;

/// Notes the gaps that `script` does not close, and prints `script`. `admin` has already tried to run it.
pub(super) fn advise(
    script: &Script,
    gaps: &[Missing],
    database: &dyn Database,
    admin: Option<&str>,
    (note, print): (Print, Print),
) -> Result<(), Error> {
    let is_covered = |gap: &Missing| {
        let is_grant = matches!(gap.code, DiagnosticCode::MissingPrivilege | DiagnosticCode::MissingExtension);
        (is_grant && !script.statements.is_empty())
                // It is missing only together with `session_samples`.
                || gap.table == SESSION_ACTIVITY.name
                || (!gap.remedy.is_empty() && script.notes.iter().any(|note| note.contains(&gap.remedy)))
    };
    let mut causes = BTreeMap::<_, Vec<_>>::new();
    for gap in gaps.iter().filter(|gap| !is_covered(gap)) {
        causes.entry((&gap.why, &gap.remedy)).or_default().push(gap.table);
    }
    for ((why, remedy), tables) in causes {
        note(format!("warning: {}: {why}; {remedy}", tables.join(", ")).trim_end_matches("; "))?;
    }
    script.notes.iter().try_for_each(|text| note(&format!("warning: {text}")))?;
    if !script.statements.is_empty() {
        let Conventions { client, replicates_grants, .. } = database.conventions();
        let place = if *replicates_grants { " on the primary" } else { "" };
        if admin.is_some() && script.statements.iter().any(|statement| statement.needs_consent) {
            note(
                "warning: --admin leaves access to closed databases and schemas to you, because the account could \
                 then use all that PUBLIC may there, such as SECURITY DEFINER functions",
            )?;
        }
        note(&match admin {
            Some(_) if script.statements.iter().all(|statement| statement.needs_consent) => {
                format!("To monitor them too, run this script in {client}{place} as a superuser:")
            }
            Some(admin) => {
                format!("{admin} could not grant these privileges. Run this script in {client}{place} as a superuser:")
            }
            None => format!(
                "Privileges are missing. Run this script in {client}{place} as an administrator, or pass --admin USER:"
            ),
        })?;
    }
    database.script_lines(script).iter().try_for_each(|line| print(line))
}
