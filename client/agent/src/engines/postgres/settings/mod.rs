//! Reading PostgreSQL settings.
//!
//! `adapter` changes them, with `change` for the rules of single values, `reload_log` for the server's complaints and
//! `next_start` for the last check.
//! `parameter` and `files` describe their running and persisted values, and `values` parses units and lists.

mod adapter;
mod change;
mod files;
mod next_start;
mod parameter;
mod preload;
mod reload_log;
mod values;

use unum_proto::model::ConfigType;
use unum_proto::stored_text::READ_ONLY_ACCOUNT;
use unum_sdk::DiagnosticCode;
use unum_sdk::config::ConfigEntry;

use self::files::{Access, Files};
use self::parameter::Parameter;
pub(super) use self::preload::preload_statistics;
use super::session::Session;
use crate::readers::rows::{Named, text, text_ref};
use crate::source::{Facts, Missing};

const SETTINGS: &str = "SELECT name, pg_catalog.current_setting(name) AS value, unit, vartype, context, source, min_val, short_desc, \
    reset_val, boot_val, sourcefile, pending_restart, \
    pg_catalog.array_to_string(enumvals, ',') AS choices FROM pg_catalog.pg_settings ORDER BY name";

/// Values of `pg_settings.source` that apply to the agent's session only. They hide the server's value.
const SESSION_SOURCES: [&str; 6] = ["user", "database", "database user", "global", "client", "session"];

/// Properties of the current transaction, which no configuration file can set.
const PER_TRANSACTION: [&str; 3] = ["transaction_deferrable", "transaction_isolation", "transaction_read_only"];

/// All settings, formatted as by `SHOW`.
pub(super) async fn read(session: &Session) -> Result<(Vec<ConfigEntry>, Facts), tokio_postgres::Error> {
    let mut rows = session.settings(SETTINGS).await?;
    PER_TRANSACTION.into_iter().for_each(|name| follow_default(&mut rows, name));
    let files = Files::read(session, &Access::read(session).await?).await?;
    let entries = rows.iter().filter_map(entry).collect();
    let facts =
        rows.into_iter().map(Parameter).map(|parameter| (parameter.get("name"), parameter.facts(files.as_ref())));
    Ok((entries, facts.collect()))
}

/// Reports which settings the role cannot change. Replicas and reports of earlier releases parse the text.
pub(super) async fn missing_privilege(session: &Session) -> Result<Option<Missing>, tokio_postgres::Error> {
    const GRANTED: &str = "(SELECT string_agg(parname, ' ' ORDER BY parname) FROM pg_catalog.pg_parameter_acl \
        WHERE pg_catalog.has_parameter_privilege(parname, 'ALTER SYSTEM') \
        AND pg_catalog.has_function_privilege('pg_catalog.pg_reload_conf()', 'EXECUTE'))";
    let user = &session.server.user;
    let (granted, remedy) = match session.server.number >= 150_000 {
        true => (
            GRANTED,
            format!(
                "grant {user} ALTER SYSTEM ON PARAMETER <setting> and EXECUTE ON FUNCTION pg_reload_conf \
                 (or on the agent's host: unum database allow ID config --admin USER)"
            ),
        ),
        false => ("NULL::text", format!("before PostgreSQL 15, {user} must be a superuser")),
    };
    let sql = format!("SELECT {granted} AS granted WHERE pg_catalog.current_setting('is_superuser') = 'off'");
    Ok(session.rows(&sql).await?.first().map(|row| {
        let granted = text(row, "granted");
        let except = granted.as_ref().map(|keys| format!(", except for {keys}")).unwrap_or_default();
        let missing = Missing::new("config", format!("{READ_ONLY_ACCOUNT}{except}"), remedy);
        Missing { code: DiagnosticCode::ReadOnlyAccount, exceptions: granted.unwrap_or_default(), ..missing }
    }))
}

/// Makes the per-transaction setting `name` describe the server instead of the agent's transaction. It inherits the
/// `source` of `default_<name>`, so it is hidden whenever that setting is.
fn follow_default(rows: &mut [Named], name: &str) {
    let position = |name: &str| rows.iter().position(|row| text_ref(row, "name") == Some(name));
    let Some((own, default)) = position(name).zip(position(&format!("default_{name}"))) else { return };
    // The agent sets the isolation level. On a standby, `transaction_read_only` rightly differs from its default.
    let is_inherited = |column: &str| column == "source" || (column == "value" && name == "transaction_isolation");
    let inherited: Named = rows[default].iter().filter(|(column, _)| is_inherited(column)).cloned().collect();
    rows[own].retain(|(column, _)| !is_inherited(column));
    rows[own].extend(inherited);
}

fn entry(row: &Named) -> Option<ConfigEntry> {
    let name = text(row, "name")?;
    let mut description = text(row, "short_desc").unwrap_or_default();
    let overridden = text(row, "source").filter(|source| SESSION_SOURCES.contains(&source.as_str()));
    if let Some(source) = &overridden {
        description += &format!(" (The server's value is hidden by a {source} override for the agent's session.)");
    }
    let is_fixed = matches!(text(row, "context").as_deref(), Some("postmaster" | "internal"));
    Some(ConfigEntry {
        value: text(row, "value").filter(|_| overridden.is_none()).map(|value| published(row, value)),
        dynamic: !is_fixed && !PER_TRANSACTION.contains(&name.as_str()),
        description,
        ..ConfigEntry::new(name, "", data_type(row))
    })
}

fn data_type(row: &Named) -> ConfigType {
    // -1 is a keyword, not a size or a duration.
    let has_special = text(row, "min_val").as_deref() == Some("-1");
    match (text(row, "vartype").as_deref(), text(row, "unit").as_deref()) {
        (Some("bool"), _) => ConfigType::Boolean,
        (Some("enum"), _) => {
            ConfigType::Enum(text(row, "choices").unwrap_or_default().split(',').map(str::to_owned).collect())
        }
        (Some("integer" | "real"), Some(_)) if has_special => ConfigType::Text,
        (Some("integer" | "real"), Some("ms" | "s" | "min")) => ConfigType::Duration,
        (Some("integer" | "real"), Some(_)) => ConfigType::Size,
        (Some("integer"), None) => ConfigType::Integer,
        (Some("real"), None) => ConfigType::Number,
        _ => ConfigType::Text,
    }
}

/// The form of a value from `SHOW` in the `config` table.
fn published(row: &Named, shown: String) -> String {
    if data_type(row) == ConfigType::Duration { own_duration(&shown) } else { shown }
}

/// Converts a PostgreSQL duration to our syntax, in which `min` is `m`.
fn own_duration(value: &str) -> String {
    match value.strip_suffix("min") {
        Some(minutes) => format!("{minutes}m"),
        None if value == "0" => "0s".to_owned(),
        None => value.to_owned(),
    }
}
