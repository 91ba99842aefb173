//! `--configure`: the changes outside the monitoring account that complete monitoring needs.

use unum_proto::schemas::evidence::LOG;
use unum_sdk::{DiagnosticCode, Error};

use super::Addition;
use crate::readers::context::Context;
use crate::setup::administrator::{Access, Admin, Request};
use crate::source::grants::{Configured, Script};
use crate::source::{Missing, SourceError, SourceSpec};

fn failed(why: SourceError) -> Error {
    Error::Refused(format!("the database was added, but --configure is incomplete: {why}"))
}

impl Addition<'_> {
    /// Makes and reports the changes, and updates the advice in `script` and `gaps`. `context` has read the database.
    pub(super) async fn configure(
        &self,
        admin: &Admin<'_>,
        (spec, context): (&SourceSpec, &Context),
        script: &mut Script,
        gaps: &mut Vec<Missing>,
    ) -> Result<(), Error> {
        let note = self.environment.note;
        let Configured { changes, restart } = admin.ask(Request::Configure(Access::of(spec))).await.map_err(failed)?;
        changes.iter().try_for_each(|change| note(change))?;

        let is_about_log = |gap: &Missing| gap.table == LOG.name && gap.code != DiagnosticCode::Truncated;
        let log_gap = gaps.iter().cloned().chain(context.unavailable_data()).find(is_about_log);
        gaps.retain(|gap| !is_about_log(gap));
        if let Some(restart) = restart {
            note(&restart)?;
            // Most of them end with the restart, and `cluster_sources` then shows the others.
            gaps.clear();
            script.notes.retain(|note| Some(note.as_str()) != self.target.conventions().restart_note);
        }
        let Some(log_gap) = log_gap else { return Ok(()) };
        // The group opens only the journal and /var/log, so it must not replace the warning about another file.
        let may_help = context.knows_log() && context.log_path().is_none_or(|path| path.starts_with("/var/log"));
        let change: Option<String> = match may_help {
            true => admin.ask(Request::AllowLogs).await.map_err(failed)?,
            false => None,
        };
        if let Some(change) = change {
            return note(&change);
        }
        gaps.push(log_gap);
        Ok(())
    }
}
