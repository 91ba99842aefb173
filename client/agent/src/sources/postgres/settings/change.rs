//! Changing PostgreSQL settings: runs `ALTER SYSTEM`, reloads the configuration and reads the result back.

use std::time::{Duration, Instant};

use tokio_postgres::Error;
use tokio_postgres::error::SqlState;
use unum_proto::model::ConfigOutcome;
use unum_proto::model::config::parse_boolean;
use unum_sdk::config::{ConfigRequest, ConfigUpdate};

use super::published;
use super::values::{elements, number, shown, shown_list};
use crate::sources::config::is_adjusted;
use crate::sources::postgres::Postgres;
use crate::sources::postgres::session::{Server, Session, error_text};
use crate::sources::rows::{Named, text};
use crate::sources::source::{Persistence, Updated, adjusted_message};

/// How long to wait for a reload, and the pause between checks.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(5);
const RELOAD_PAUSE: Duration = Duration::from_millis(10);

/// `pg_settings` prints real numbers with six significant digits.
const REAL_PRECISION: f64 = 1e-5;

/// The list-valued settings whose elements are quoted separately, other than library lists. The server does not expose
/// which settings these are.
const LISTS: [&str; 3] = ["search_path", "temp_tablespaces", "unix_socket_directories"];

/// Sets the settings one by one.
pub(in crate::sources::postgres) async fn update(
    source: &Postgres,
    session: &Session,
    updates: &[ConfigUpdate],
) -> Vec<Updated> {
    let mut results = Vec::with_capacity(updates.len());
    for update in updates {
        let result = set(source, session, update).await;
        results.push(result.unwrap_or_else(|error| refused(&error, session, &update.request.key).into()));
    }
    results
}

/// A setting's row of `pg_settings`.
#[derive(Clone)]
struct Parameter(Named);

impl Parameter {
    async fn read(session: &Session, key: &str) -> Result<Option<Self>, Error> {
        Self::read_if(session, key, "true").await
    }

    async fn read_if(session: &Session, key: &str, condition: &str) -> Result<Option<Self>, Error> {
        let sql = format!(
            "SELECT pg_catalog.current_setting(name) AS value, reset_val, unit, \
             vartype, min_val, context, source, pending_restart, name, sourcefile, \
             pg_catalog.array_to_string(enumvals, ',') AS choices, \
             pg_catalog.has_function_privilege('pg_catalog.pg_reload_conf()', 'EXECUTE') AS reloads \
             FROM pg_catalog.pg_settings WHERE pg_catalog.lower(name) OPERATOR(pg_catalog.=) pg_catalog.lower({}) AND {condition}",
            quoted(key)
        );
        Ok(session.settings(&sql).await?.pop().map(Self))
    }

    fn get(&self, column: &str) -> String {
        text(&self.0, column).unwrap_or_default()
    }

    fn is_list(&self) -> bool {
        let name = self.get("name");
        name.ends_with("_libraries") || LISTS.contains(&name.as_str())
    }

    /// Whether `postgresql.auto.conf` may have an entry. A pending value does not show its file.
    fn may_have_override(&self) -> bool {
        self.get("sourcefile").ends_with("postgresql.auto.conf") || self.get("pending_restart") == "t"
    }

    /// Whether the value is an empty list that `ALTER SYSTEM` cannot write: it would become one file with an empty name.
    fn needs_reset(&self, value: &str) -> bool {
        self.is_list()
            && elements(value).is_empty()
            && !matches!(self.get("name").as_str(), "search_path" | "temp_tablespaces")
    }

    /// Converts `value` to the server's notation, and also to a number if it is numeric. Fails if the server would
    /// round the value.
    fn native(&self, value: &str) -> Result<(String, Option<f64>), String> {
        let (kind, unit) = (self.get("vartype"), text(&self.0, "unit"));
        let number = number(value, unit.as_deref(), kind == "integer").filter(|_| kind == "integer" || kind == "real");
        let native = match number {
            Some(number) if kind == "real" && unit.is_some() => number.to_string(),
            Some(number) if kind == "integer" => {
                let rounded = match self.get("name").ends_with("_permissions") || self.get("name") == "log_file_mode" {
                    true => format!("0{:03o}", number.round() as i64),
                    false => shown(number.round() as i64, unit.as_deref()),
                };
                if (number - number.round()).abs() > 1e-6 {
                    return Err(format!(
                        "the server would round the value to {rounded}; set the rounded value instead"
                    ));
                }
                rounded
            }
            _ => value.to_owned(),
        };
        Ok((native, number))
    }

    /// The warning for a size without a unit that is so large that it was probably meant in bytes.
    fn unit_warning(&self, value: &str, native: &str) -> Option<String> {
        let unit = text(&self.0, "unit").filter(|unit| unit.ends_with("kB") || unit == "MB")?;
        // That is about 4 GB in kilobytes, and 128 GB in pages.
        let unusual = if unit == "8kB" { 16_000_000 } else { 4_000_000 };
        value.parse::<u64>().is_ok_and(|number| number >= unusual).then(|| {
            format!("a plain number counts units of {unit}, so {value} is {native}; add a unit, as in '512MB'")
        })
    }

    /// What `SHOW` will print for an accepted value after the restart, except for case.
    fn after_restart(&self, native: &str) -> String {
        let lower = native.to_ascii_lowercase();
        match (self.get("vartype").as_str(), parse_boolean(native)) {
            ("bool", _) => if lower.starts_with(['t', 'y', '1']) || lower == "on" { "on" } else { "off" }.to_owned(),
            ("enum", Some(on)) => if on { "on" } else { "off" }.to_owned(),
            ("enum", _) if matches!(lower.as_str(), "archive" | "hot_standby") => "replica".to_owned(),
            _ if self.is_list() => shown_list(&elements(native)),
            _ => native.to_owned(),
        }
    }

    /// Whether the server changed the value, as opposed to its spelling.
    fn is_adjusted(&self, native: &str, number: Option<f64>) -> bool {
        // Unlike the displayed value, `reset_val` is always a plain number.
        match (number.zip(self.get("reset_val").parse::<f64>().ok()), self.get("vartype").as_str()) {
            (Some((sent, actual)), "real") => (sent - actual).abs() > sent.abs() * REAL_PRECISION,
            (Some((sent, actual)), _) => sent.round() != actual,
            (None, "bool" | "enum") => is_adjusted(native, &self.get("value")),
            // A list that is missing from `LISTS` has become a single name.
            (None, _) if !self.is_list() => native.contains(',') && self.get("value") == format!("\"{native}\""),
            (None, _) => self.needs_reset(native) && !self.get("value").is_empty(),
        }
    }
}

/// A literal that does not depend on `standard_conforming_strings`.
fn quoted(value: &str) -> String {
    format!("E'{}'", value.replace('\\', "\\\\").replace('\'', "''"))
}

async fn set(source: &Postgres, session: &Session, update: &ConfigUpdate) -> Result<Updated, Error> {
    let ConfigRequest { key, value, .. } = &update.request;
    let Some(before) = Parameter::read(session, key).await? else {
        return Ok(Updated::rejected(format!("unknown setting {key}")));
    };
    let (native, number) = match before.native(value) {
        Ok(parsed) => parsed,
        Err(why) => return Ok(Updated::rejected(why)),
    };
    let mut is_validated = before.get("vartype") != "string";
    if before.get("name") == "shared_preload_libraries" {
        match missing_libraries(session, &native).await? {
            Some(missing) if !missing.is_empty() => {
                return Ok(Updated::rejected(format!(
                    "the server has no library {}; check the name or install it",
                    missing.join(", ")
                )));
            }
            checked => is_validated = checked.is_some(),
        }
    }
    let origin = before.get("source");
    if !matches!(origin.as_str(), "default" | "environment variable" | "configuration file" | "override") {
        return Ok(Updated::rejected(format!(
            "the current value {} (source: {origin}) overrides the server's configuration files; remove the override first",
            before.get("value")
        )));
    }
    if before.get("reloads") != "t" {
        return Ok(Updated::rejected(format!(
            "permission denied to reload the server's configuration; {}",
            grants(key, session)
        )));
    }
    let unit_warning = before.unit_warning(value, &native);
    let mut now = Some(before.clone());
    // Removing an entry does not clear `pending_restart`, so a rollback first writes the old value.
    if !update.removes_override || before.get("context") == "postmaster" {
        now = match (write(session, &before, Some(&native)).await, &unit_warning) {
            (Err(error), Some(warning)) if error.code() == Some(&SqlState::INVALID_PARAMETER_VALUE) => {
                return Ok(Updated::rejected(format!("{}; {warning}", error_text(&error))));
            }
            (written, _) => written?,
        };
    }
    if let Some(current) = now.as_ref().filter(|_| update.removes_override) {
        now = write(session, current, None).await?;
    }
    let Some(mut now) = now else {
        restore(session, &before).await?;
        let why = "the server did not reload its configuration; check its configuration files for errors";
        return Ok(ConfigOutcome::Failed(why.into()).into());
    };
    // These settings take effect only in new sessions, and an invalid value can prevent logins, so verify with a new
    // connection.
    if now.get("context").ends_with("backend")
        || (now.get("context") != "postmaster" && key.ends_with("_preload_libraries"))
    {
        match source.open(None).await {
            Ok(new) => {
                now = Parameter::read(&new, key).await?.unwrap_or(now);
                new.close().await;
            }
            Err(why) => {
                let restored = if restore(session, &before).await? { "was restored" } else { "could not be restored" };
                return Ok(Updated::rejected(format!(
                    "a new connection failed with this value: {why}; the previous value {restored}"
                )));
            }
        }
    }
    let is_pending = now.get("pending_restart") == "t";
    // After a rollback, the value is the one from the remaining files.
    if !is_pending && !update.removes_override && now.is_adjusted(&native, number) {
        let is_back = restore(session, &before).await?;
        return Ok(Updated::rejected(match before.needs_reset(&native) && is_back {
            true => "ALTER SYSTEM cannot set an empty list; remove the setting from postgresql.conf".to_owned(),
            false => adjusted_message(&now.get("value"), is_back),
        }));
    }
    let (outcome, value) = match is_pending {
        true => (ConfigOutcome::NeedsRestart, now.after_restart(&native)),
        false => (ConfigOutcome::Applied, now.get("value")),
    };
    let mut updated = Updated::new(outcome, Persistence::Kept, Some(published(&now.0, value)));
    updated.details.added_override =
        !update.removes_override && !before.may_have_override() && !before.needs_reset(&native);
    if is_pending && !is_validated && !update.removes_override {
        updated = updated.not_validated("PostgreSQL checks it fully only at startup");
    }
    let sets_libraries = before.get("name").ends_with("_preload_libraries") && !update.removes_override;
    let dropped = if sets_libraries { dropped_libraries(&before.get("value"), &native) } else { None };
    let warnings = [unit_warning, dropped, updated.details.warning.take()];
    updated.details.warning = warnings.into_iter().flatten().reduce(|first, second| format!("{first}; {second}"));
    Ok(updated)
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
                format!("(SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR') || '/' || {}", quoted(file))
            }
            None => quoted(&name),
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

/// Puts back the entry that `postgresql.auto.conf` had, or removes the new one. Returns whether the server reloaded.
async fn restore(session: &Session, before: &Parameter) -> Result<bool, Error> {
    let old = before.may_have_override().then(|| before.get("value"));
    Ok(write(session, before, old.as_deref()).await?.is_some())
}

/// Writes or removes the entry in `postgresql.auto.conf`. Returns the setting after the reload, or `None` if there was none.
async fn write(session: &Session, before: &Parameter, value: Option<&str>) -> Result<Option<Parameter>, Error> {
    let key = before.get("name");
    let name = key.split('.').map(|part| format!("\"{}\"", part.replace('"', "\"\""))).collect::<Vec<_>>().join(".");
    let change = match value.filter(|value| !before.needs_reset(value)) {
        Some(list) if before.is_list() && !elements(list).is_empty() => {
            let literals: Vec<_> = elements(list).iter().map(|element| quoted(element)).collect();
            format!("SET {name} = {}", literals.join(", "))
        }
        Some(_) if before.is_list() => format!("SET {name} = ''"),
        Some(value) => format!("SET {name} = {}", quoted(value)),
        None => format!("RESET {name}"),
    };
    session.alter_system(&change).await?;
    let reload = session.rows("SELECT extract(epoch FROM now()) AS at, pg_reload_conf()").await?.concat();
    // Each server process reloads on its own, and a pooler may use another one for each query.
    let has_reloaded = format!(
        "pg_catalog.pg_conf_load_time() OPERATOR(pg_catalog.>=) pg_catalog.to_timestamp({})",
        text(&reload, "at").unwrap_or_default()
    );
    let deadline = Instant::now() + RELOAD_TIMEOUT;
    while Instant::now() < deadline {
        match Parameter::read_if(session, &key, &has_reloaded).await? {
            Some(now) => return Ok(Some(now)),
            None => tokio::time::sleep(RELOAD_PAUSE).await,
        }
    }
    Ok(None)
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

fn refused(error: &Error, session: &Session, key: &str) -> ConfigOutcome {
    let why = error_text(error);
    match error.code() {
        Some(code) if *code == SqlState::INSUFFICIENT_PRIVILEGE => {
            ConfigOutcome::Rejected(format!("{why}; {}", grants(key, session)))
        }
        Some(_) => ConfigOutcome::Rejected(why),
        None => ConfigOutcome::Failed(why),
    }
}
