//! The rules for changing one PostgreSQL setting: what is rejected before the write, and what the result means.

use tokio_postgres::Error;
use tokio_postgres::error::SqlState;
use unum_proto::model::ConfigOutcome;
use unum_proto::schemas::measures::HOT_STANDBY_LIMITS;
use unum_sdk::config::{ConfigRequest, ConfigUpdate};

use super::files::Access;
use super::parameter::Parameter;
use super::published;
use super::values::elements;
use crate::engines::postgres::quoting::literal;
use crate::engines::postgres::session::{Server, Session, error_text};
use crate::source::adapter::Written;
use crate::source::{Persistence, Updated};

/// A value that is ready to be written.
pub(super) struct Plan {
    /// In the server's notation.
    pub native: String,
    number: Option<f64>,
    unit_warning: Option<String>,
    removes_override: bool,
}

impl Plan {
    /// The inner error is the reason for a rejection.
    pub(super) async fn new(
        session: &Session,
        access: &Access,
        before: &Parameter,
        update: &ConfigUpdate,
    ) -> Result<Result<Self, String>, Error> {
        let ConfigRequest { key, value, .. } = &update.request;
        let (native, number) = match before.native(value) {
            Ok(parsed) => parsed,
            Err(why) => return Ok(Err(why)),
        };
        if before.get("name") == "shared_preload_libraries" {
            let missing = missing_libraries(session, &native).await?;
            if let Some(missing) = missing.filter(|missing| !missing.is_empty()) {
                return Ok(Err(format!(
                    "the server has no library {}; check the name or install it",
                    missing.join(", ")
                )));
            }
        }
        if before.is_overridden() {
            return Ok(Err(format!(
                "the current value {} (source: {}) overrides the server's configuration files; remove the override first",
                before.get("value"),
                before.get("source")
            )));
        }
        if !access.reloads {
            return Ok(Err(format!(
                "permission denied to reload the server's configuration; {}",
                grants(key, session)
            )));
        }
        let unit_warning = before.unit_warning(value, &native);
        Ok(Ok(Self { native, number, unit_warning, removes_override: update.removes_override }))
    }

    /// The outcome if `ALTER SYSTEM` fails.
    pub(super) fn refused(&self, error: &Error, session: &Session, key: &str) -> ConfigOutcome {
        match &self.unit_warning {
            Some(hint) if error.code() == Some(&SqlState::INVALID_PARAMETER_VALUE) => {
                ConfigOutcome::Rejected(format!("{}; {hint}", error_text(error)))
            }
            _ => refused(error, session, key),
        }
    }

    /// The result, given the setting before the write and after the reload.
    pub(super) fn result(self, before: &Parameter, now: &Parameter, server: &Server) -> Written {
        let Self { native, number, unit_warning, removes_override } = self;
        let (name, is_pending) = (now.get("name"), now.get("pending_restart") == "t");
        // After a rollback, the value is the one from the remaining files.
        if !is_pending && !removes_override && now.is_adjusted(&native, number) {
            return match before.needs_reset(&native) {
                true => Written::Wrong {
                    why: "ALTER SYSTEM cannot set an empty list".into(),
                    remedy: "remove the setting from postgresql.conf",
                },
                false => Written::adjusted(&now.get("value")),
            };
        }
        let (outcome, value) = match is_pending {
            true => (ConfigOutcome::NeedsRestart, now.after_restart(&native)),
            false => (ConfigOutcome::Applied, now.get("value")),
        };
        let mut updated = Updated::new(outcome, Persistence::Kept, Some(published(&now.0, value)));
        let sets_libraries = name.ends_with("_preload_libraries") && !removes_override;
        let dropped = if sets_libraries { dropped_libraries(&before.get("value"), &native) } else { None };
        let is_lowered = number.zip(now.get("reset_val").parse::<f64>().ok()).is_some_and(|(new, old)| new < old);
        let standby = (server.is_standby && is_lowered && HOT_STANDBY_LIMITS.contains(&name.as_str()))
            .then(|| format!("this standby will not start until its primary runs with {native} or less"));
        [unit_warning, dropped, standby].into_iter().flatten().for_each(|warning| updated.warn(&warning));
        Written::Done(updated)
    }
}

/// The warning for a new list that omits libraries which are loaded.
fn dropped_libraries(loaded: &str, new: &str) -> Option<String> {
    let (mut dropped, kept) = (elements(loaded), elements(new));
    let name = |library: &String| std::path::Path::new(library).file_stem().map(ToOwned::to_owned);
    dropped.retain(|library| !library.is_empty() && kept.iter().all(|other| name(other) != name(library)));
    (!dropped.is_empty())
        .then(|| format!("{} will no longer be loaded; list every library to keep", dropped.join(", ")))
}

/// The libraries of a list that are not installed. `None` if that cannot be checked, which needs a superuser.
async fn missing_libraries(session: &Session, list: &str) -> Result<Option<Vec<String>>, Error> {
    let can_check = "SELECT 1 WHERE current_setting('is_superuser') = 'on' AND EXISTS \
        (SELECT FROM pg_settings WHERE name = 'dynamic_library_path' AND setting = '$libdir')";
    if session.rows(can_check).await?.is_empty() {
        return Ok(None);
    }
    let mut missing = Vec::new();
    for name in elements(list) {
        // `LOAD` would run the library's code, which may expect to run in the postmaster.
        let path = match name.strip_prefix("$libdir/").or((!name.contains('/')).then_some(name.as_str())) {
            Some(file) => {
                format!("(SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR') || '/' || {}", literal(file))
            }
            None => literal(&name),
        };
        let exists = format!(
            "SELECT 1 FROM unnest(ARRAY['', '.so', '.dylib', '.dll']) suffix WHERE NOT (pg_stat_file({path} || suffix, true)).isdir"
        );
        if session.rows(&exists).await?.is_empty() {
            missing.push(name);
        }
    }
    Ok(Some(missing))
}

/// The SQL that grants the privileges needed to set `key`.
fn grants(key: &str, session: &Session) -> String {
    let Server { user, number, is_managed, .. } = &session.server;
    if *is_managed {
        return format!("on a managed service, set {key} in the parameter group or database flags");
    }
    if *number < 150_000 {
        return format!("before PostgreSQL 15 this needs a superuser, so set {key} with ALTER SYSTEM in psql");
    }
    format!("GRANT ALTER SYSTEM ON PARAMETER {key} TO {user}; GRANT EXECUTE ON FUNCTION pg_reload_conf TO {user};")
}

/// The outcome for an error that the server has returned.
pub(super) fn refused(error: &Error, session: &Session, key: &str) -> ConfigOutcome {
    let why = error_text(error);
    match error.code() {
        Some(code) if *code == SqlState::INSUFFICIENT_PRIVILEGE => {
            ConfigOutcome::Rejected(format!("{why}; {}", grants(key, session)))
        }
        // The timeout may have struck after the write.
        Some(code) if *code == SqlState::QUERY_CANCELED => ConfigOutcome::Failed(why),
        _ => ConfigOutcome::Rejected(why),
    }
}
